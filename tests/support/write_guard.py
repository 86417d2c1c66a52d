"""A pytest plugin that refuses writes outside the checkout, the temporary folders and the test's own mounts.

It sees the test's process only. For the programs that quick tests start, the kernel refuses: see tools/as-user.
"""

import os
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

_ROOT = Path(__file__).resolve().parents[2]
_KERNEL_INTERFACES = ("/dev", "/proc", "/sys")
_WRITING_FLAGS = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC
# For each audit event: the positions of a changed path, and of the directory descriptor that it is relative to.
_CHANGED_PATHS = {
    "open": {0: None},
    "os.chmod": {0: 2},
    "os.chown": {0: 3},
    "os.link": {1: 3},
    "os.mkdir": {0: 2},
    "os.remove": {0: 1},
    "os.rename": {0: 2, 1: 3},
    "os.rmdir": {0: 1},
    "os.symlink": {1: 2},
    "os.truncate": {0: None},
    "os.utime": {0: 3},
    "sqlite3.connect": {0: None},
}
_FOLLOWING_LINKS = {"open", "os.chmod", "os.truncate", "sqlite3.connect"}

_allowed: list[Path] = []
_host_devices: set[int] = set()
refused: list[str] = []


def pytest_configure(config: pytest.Config) -> None:
    temporary = ("/tmp", tempfile.gettempdir(), config.option.basetemp or "/tmp")
    _allowed.extend(Path(each).resolve() for each in (_ROOT, *temporary, *_KERNEL_INTERFACES))
    mount_points = [line.split()[4] for line in Path("/proc/self/mountinfo").read_text().splitlines()]
    _host_devices.update(_device(Path(each)) for each in ("/", *mount_points))
    sys.addaudithook(_audit)


@pytest.hookimpl(tryfirst=True)
def pytest_sessionfinish() -> None:
    _allowed.append(Path("/"))  # pytest writes its reports where the user asks


@pytest.fixture(autouse=True)
def _no_refused_write() -> Iterator[None]:
    """Fail the test even if the code under test has caught the refusal."""
    yield
    attempts = refused.copy()
    refused.clear()
    assert not attempts, "a test may write only to the checkout and to temporary folders"


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    if event not in _CHANGED_PATHS:
        return
    if event == "open" and not arguments[2] & _WRITING_FLAGS:
        return
    for path in _changed_paths(event, arguments):
        if not _is_bound_to_fail(event, path) and not _is_allowed(path, follows_link=event in _FOLLOWING_LINKS):
            refused.append(f"{event} {path}")
            raise PermissionError(f"{path} is outside the checkout and the temporary folders")


def _changed_paths(event: str, arguments: tuple[Any, ...]) -> Iterator[Path]:
    for position, directory_position in _CHANGED_PATHS[event].items():
        if isinstance(arguments[position], int):  # a file that is open already
            continue
        directory = "/proc/self/cwd"
        if directory_position is not None and arguments[directory_position] >= 0:
            directory = f"/proc/self/fd/{arguments[directory_position]}"
        yield Path(directory, os.fsdecode(arguments[position]).removeprefix("file:"))


def _is_bound_to_fail(event: str, path: Path) -> bool:
    """Tests of error messages name such paths, and need the system's own error."""
    if not os.path.isdir(path.parent):
        return True
    return event in ("open", "os.mkdir") and os.path.isdir(path)


def _is_allowed(path: Path, *, follows_link: bool) -> bool:
    if "__pycache__" in path.parts:  # the interpreter's own cache
        return True
    place = Path(os.path.realpath(path if follows_link else path.parent))
    return any(map(place.is_relative_to, _allowed)) or _device(path) not in _host_devices


def _device(path: Path) -> int:
    """Return the file system of the nearest directory. On an overlay, a file would report that of its layer."""
    return next(os.stat(each).st_dev for each in (path, *path.parents) if os.path.isdir(each))
