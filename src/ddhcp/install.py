"""``ddhcp-install``: copy the wheel's systemd unit, man pages and completions to the system directories."""

from __future__ import annotations

import argparse
import subprocess
import sys
from collections.abc import Iterator, Sequence
from importlib.metadata import distribution
from pathlib import Path

from . import __version__

_SHARE = Path("/usr/local/share")  # where man and the shells look besides /usr/share
_SERVICE = {
    "ddhcp@.service": Path("/etc/systemd/system/ddhcp@.service"),
    "ddhcp.sysusers": Path("/etc/sysusers.d/ddhcp.conf"),
    "ddhcp.tmpfiles": Path("/etc/tmpfiles.d/ddhcp.conf"),
}
_POST_INSTALL_COMMANDS = (["systemd-sysusers"], ["systemd-tmpfiles", "--create"], ["systemctl", "daemon-reload"])
_PACKAGED_PROGRAMS = "/usr/bin/"  # the path in the Debian package's unit
_OTHERS_READ = 0o005
_HIDDEN = (Path("/home"), Path("/root"), Path("/tmp"))  # from the service, by ProtectHome= and PrivateTmp=
_EPILOG = """\
Run it again after an upgrade. To set up and start a server:
  ddhcp init"""


def build_parser() -> argparse.ArgumentParser:
    """Build the argument parser of ``ddhcp-install``."""
    parser = argparse.ArgumentParser(
        prog="ddhcp-install",
        description="Install the ddhcp@ systemd unit, man pages and shell completions after an\n"
        "installation with pip, pipx or uv. The Debian package includes them.",
        epilog=_EPILOG,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--remove", action="store_true", help="uninstall these files")
    parser.add_argument(
        "--root", metavar="PATH", type=Path, default=Path("/"), help="root directory to install into (default: /)"
    )
    parser.add_argument("-V", "--version", action="version", version=f"ddhcp-install {__version__}")
    return parser


def main(arguments: Sequence[str] | None = None) -> int:
    """Run ``ddhcp-install`` and return its exit status."""
    options = build_parser().parse_args(arguments)
    try:
        programs = Path(sys.executable).parent
        if not options.remove:
            _require_readable(programs)
        files = dict(_files())
        if not files:
            raise ValueError(
                "this installation includes no unit or man pages; install the wheel that `make wheel` builds"
            )
        for source, target in files.items():
            target = options.root / target.relative_to("/")
            if options.remove:
                target.unlink(missing_ok=True)
            elif target.resolve() != source.resolve():
                target.parent.mkdir(parents=True, exist_ok=True)
                target.write_text(source.read_text().replace(_PACKAGED_PROGRAMS, f"{programs}/"))
        if options.root == Path("/") and Path("/run/systemd/system").is_dir():  # systemd runs
            for command in _POST_INSTALL_COMMANDS[-1:] if options.remove else _POST_INSTALL_COMMANDS:
                subprocess.run(command, check=True)
        print(f"The unit ddhcp@, man pages and completions are {'removed' if options.remove else 'installed'}.")
    except (ValueError, OSError, subprocess.SubprocessError) as error:
        print(f"ddhcp-install: {error}", file=sys.stderr)
        return 2
    return 0


def _files() -> Iterator[tuple[Path, Path]]:
    """Yield (source, destination) for each file to install."""
    for file in distribution("ddhcp").files or ():
        if "share" in file.parts:
            source = Path(file.locate()).resolve()
            below = Path(*file.parts[file.parts.index("share") + 1 :])
            yield source, _SERVICE.get(source.name, _SHARE / below)


def _require_readable(programs: Path) -> None:
    """Raise :class:`ValueError` if the service user cannot access the programs or their interpreter."""
    for path, remedy in (
        (programs, "install ddhcp elsewhere, as the manual says (PIPX_HOME, UV_TOOL_DIR)"),
        (Path(sys.executable).resolve().parent, "install ddhcp with the system's Python (pipx --python, uv --python)"),
    ):
        for directory in (path, *path.parents):
            if directory.stat().st_mode & _OTHERS_READ != _OTHERS_READ or directory in _HIDDEN:
                raise ValueError(f"the service runs as user ddhcp, who cannot access {directory}; {remedy}")


if __name__ == "__main__":
    sys.exit(main())
