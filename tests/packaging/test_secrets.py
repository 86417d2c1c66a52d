"""Permissions of keys and tokens created with the manual's commands."""

import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from ddhcp.console.errors import StartError
from ddhcp.daemon.http.tokens import read_tokens
from ddhcp.daemon.process.swarm_keys import load_keys

ROOT = Path(__file__).resolve().parents[2]
SERVICE, OTHER_USER = 12345, 12346  # a user, and the group of the same number

pytestmark = [pytest.mark.netns, pytest.mark.slow]  # chown needs root


@pytest.fixture
def etc() -> Iterator[Path]:
    """A copy of the package's /etc/ddhcp in a world-readable directory."""
    mode = re.search(r"^d /etc/ddhcp (\d+) root ddhcp ", (ROOT / "packaging/systemd/ddhcp.tmpfiles").read_text(), re.M)
    assert mode is not None
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        os.chmod(directory, 0o755)
        path = Path(directory, "ddhcp")
        path.mkdir()
        os.chown(path, 0, SERVICE)
        path.chmod(int(mode[1], 8))
        yield path


def can(user: int, read: Callable[[], object]) -> bool:
    """Whether that user can read a secret."""
    child = os.fork()
    if child == 0:
        status = 1
        try:
            os.setgroups([])
            os.setresgid(user, user, user)
            os.setresuid(user, user, user)
            read()
            status = 0
        except StartError, OSError:
            status = 2
        finally:
            os._exit(status)
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    assert status in (0, 2)
    return status == 0


@pytest.mark.parametrize(
    ("page", "file", "read"),
    [
        ("reference/api.md", "http.token", lambda path: read_tokens(str(path))),
        ("how-to/security.md", "keys", lambda path: load_keys(path, is_mixed=False)),
    ],
)
def test_only_the_service_user_can_read_secrets(
    page: str, file: str, read: Callable[[Path], object], etc: Path
) -> None:
    commands = re.findall(r"^(?:mkdir|\(umask|ddhcpctl key generate) .*", (ROOT / "docs" / page).read_text(), re.M)
    assert commands
    environment = os.environ | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    groups = etc.parent / "group"
    groups.write_text(f"ddhcp:x:{SERVICE}:\n")  # as the package creates it
    for command in commands:
        script = f"mount --bind {groups} /etc/group; {command.replace('/etc/ddhcp', str(etc))}"
        subprocess.run(["unshare", "--mount", "sh", "-ec", script], check=True, env=environment)
    assert can(SERVICE, lambda: read(etc / file))
    assert not can(OTHER_USER, lambda: read(etc / file))
