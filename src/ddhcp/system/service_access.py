"""Decide whether the service's user could run this Python and the programs that are installed with it.

``./install`` runs this file with each Python that it considers, so it imports nothing of ddhcp.
"""

import stat
import sys
from pathlib import Path

_OTHERS_ENTER = stat.S_IROTH | stat.S_IXOTH
_HIDDEN = (Path("/home"), Path("/root"), Path("/tmp"))  # ProtectHome= and PrivateTmp= hide these from the service
_REMEDY = "install ddhcp with `sudo ./install` in a clone"


def obstacle() -> str | None:
    """Return why the service could not start, with the remedy; None if it could."""
    closed = _closed_directory() or _closed_file()
    return None if closed is None else f"the service runs as user ddhcp, who cannot access {closed}; {_REMEDY}"


def _closed_directory() -> Path | None:
    interpreter = Path(sys.executable)
    # The environment may reach its interpreter through a link in a home, as pyenv's are.
    for path in (interpreter.parent, interpreter.resolve().parent, Path(sys.base_prefix)):
        for directory in (path, *path.parents):
            if directory in _HIDDEN or not _is_open(directory):
                return directory
    return None


def _closed_file() -> Path | None:
    """Search the environment, whose files an upgrade writes by its own umask. Python does without closed bytecode."""
    if sys.prefix == sys.base_prefix:
        return None
    for directory, folders, files in Path(sys.prefix).walk():
        folders[:] = (name for name in folders if name != "__pycache__")
        for name in (*folders, *files):
            if not name.startswith(".") and not _is_open(directory / name):
                return directory / name
    return None


def _is_open(path: Path) -> bool:
    """Return whether any user may read a file, and enter or run it if its owner may."""
    mode = path.stat(follow_symlinks=path.exists()).st_mode
    needed = _OTHERS_ENTER if mode & stat.S_IXUSR else stat.S_IROTH
    return mode & needed == needed


if __name__ == "__main__":
    sys.exit(obstacle())
