"""A DHCPv4 server loads no module of a feature that is off, since code is most of an idle daemon's memory."""

import subprocess
import sys
from pathlib import Path

import pytest

from support.platforms import FROM_SOURCE, flags, lease, links, running  # noqa: F401

pytestmark = pytest.mark.netns

REPORT = "import atexit, sys; old = {*sys.modules}; atexit.register(lambda: print('modules', *{*sys.modules} - old)); "
UNUSED_STANDARD = {"_hashlib", "asyncio", "csv", "decimal", "difflib", "email", "http", "ssl", "subprocess", "tempfile"}
UNUSED_PARTS = {"answers", "ctl", "ddns", "dhcp6", "http", "migrate", "plan", "registry", "sim", "testbed"}


@pytest.mark.slow
@pytest.mark.usefixtures("links")
@pytest.mark.parametrize("user", [[], ["--user", "root"]], ids=["plain", "user"])  # root can read every module
def test_a_server_with_a_file_and_a_key(user: list[str], tmp_path: Path) -> None:
    (tmp_path / "ddhcp.toml").write_text('dhcp.lease-time = "1h"\n')
    (tmp_path / "key").write_text("a key for all of these nodes")
    (tmp_path / "key").chmod(0o600)
    files = ["-F", str(tmp_path / "ddhcp.toml"), "--key-file", str(tmp_path / "key")]
    with running([sys.executable, "-c", REPORT + FROM_SOURCE, *flags(tmp_path), *files, *user], tmp_path / "log"):
        lease()
    loaded = set((tmp_path / "log").read_text().rpartition("modules ")[2].split())
    loaded.discard("_missing_stdlib_info")  # a part of Python 3.15 that its list of standard modules lacks
    assert {name.partition(".")[0] for name in loaded} - sys.stdlib_module_names == {"ddhcp"}
    assert loaded & UNUSED_STANDARD == set()
    assert {name for name in loaded if name.startswith("ddhcp.") and UNUSED_PARTS & set(name.split("."))} == set()


def loaded_after(program: str) -> set[str]:
    command = [sys.executable, "-c", f"{program}\nimport sys; print(*sys.modules)"]
    return set(subprocess.run(command, capture_output=True, text=True, check=True).stdout.split())


@pytest.mark.slow
def test_http_loads_no_library_before_its_use() -> None:
    assert not {"prometheus_client", "rich"} & loaded_after("import ddhcp.daemon.http.uvicorn_runner")


@pytest.mark.slow
def test_the_help_of_ddhcpctl_loads_nothing_that_only_a_command_needs() -> None:
    loaded = loaded_after("import ddhcp.ctl.main; ddhcp.ctl.main.build_parser()")
    assert not {"_hashlib", "datetime", "ddhcp.ctl.daemon_client", "json", "rich"} & loaded
