"""Who can read and replace the secrets that the set-up commands write, and what a rotation reports."""

import json
import os
import pwd
import shutil
import stat
from pathlib import Path
from unittest.mock import Mock

import pytest

from ddhcp.console.errors import StartError
from ddhcp.ctl import join_token
from ddhcp.ctl.main import main as ddhcpctl
from ddhcp.daemon.config_check import check
from ddhcp.daemon.process.open_directories import open_directory_warnings
from ddhcp.daemon.process.swarm_keys import signing_secret
from ddhcp.settings import parse
from ddhcp.setup import instance, notify, rotation
from ddhcp.setup.arguments import build_parser
from ddhcp.store.database import SqliteStore
from ddhcp.swarm import Key

SERVER = instance.Instance("lan")
SECRET = b"s" * 32
NEW_TOKEN = join_token.encode(b"n" * 32)


@pytest.fixture(autouse=True)
def _server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(instance, "SERVICE_CONFIGURATIONS", tmp_path)
    monkeypatch.setattr(instance, "SYSTEM_DIRECTORY", tmp_path)
    monkeypatch.setattr(instance, "service_store", lambda name: tmp_path / "store")
    monkeypatch.setattr(shutil, "chown", Mock())
    monkeypatch.setattr(rotation, "IN_FLIGHT_S", 0)
    settings = f"""
        network = "10.0.0.0/24"
        store.path = "{SERVER.store}"
        swarm.key-file = "{SERVER.file("key")}"
        http.listen = "8067"
        http.token-file = "{SERVER.file("token")}"
    """
    token = join_token.dashboard_token(SECRET)
    for suffix, content in {"toml": settings.encode(), "key": SECRET, "token": token.encode(), "notify": b""}.items():
        instance.write_file(SERVER.file(suffix), content)


def rotate(*arguments: str) -> None:
    rotation.Rotation(build_parser().parse_args(["rotate-key", *arguments])).run()


def start_daemon(monkeypatch: pytest.MonkeyPatch) -> None:
    """Stand in for a daemon that keeps the present key."""
    answer = {"id": Key.derive(signing_secret(SERVER.file("key"))).key_id.hex(), "unfinished": False, "peers": []}
    monkeypatch.setattr(instance.Daemon, "ask", Mock(return_value=answer))


@pytest.mark.parametrize("umask", [0, 0o077])
def test_new_directories_get_their_mode_whatever_the_umask(tmp_path: Path, umask: int) -> None:
    before = os.umask(umask)
    try:
        instance.write_file(tmp_path / "etc/ddhcp/key", SECRET)
        ddhcpctl(["key", "generate", str(tmp_path / "keys/key")])
        SqliteStore(tmp_path / "lib/lan/store").close()
    finally:
        os.umask(before)
    modes = {each.name: stat.S_IMODE(each.stat().st_mode) for each in tmp_path.rglob("*") if each.is_dir()}
    assert modes == {"etc": 0o755, "ddhcp": 0o755, "keys": 0o755, "lib": 0o755, "lan": 0o700}


@pytest.mark.parametrize(("mode", "count"), [(0o777, 1), (0o1777, 1), (0o775, 0)])
def test_a_directory_that_others_can_write_to_is_noticed(tmp_path: Path, mode: int, count: int) -> None:
    tmp_path.chmod(mode)
    warnings = check(SERVER.settings())
    assert sum("Other users" in each for each in warnings) == count
    assert any("chmod go-w" in each for each in warnings) == (mode == 0o777), "nobody should close /tmp"


def test_a_read_only_kubernetes_secret_is_not_open(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    tmp_path.chmod(0o1777)
    monkeypatch.setattr(os, "statvfs", lambda path: Mock(f_flag=os.ST_RDONLY))
    assert not open_directory_warnings(SERVER.settings())


@pytest.mark.parametrize(("mode", "count"), [(0o777, 1), (0o1777, 0), (0o775, 0)])
def test_an_ancestor_in_which_others_can_rename_is_noticed(tmp_path: Path, mode: int, count: int) -> None:
    (tmp_path / "above/keys").mkdir(0o755, parents=True)
    (tmp_path / "above").chmod(mode)
    settings = parse(f'swarm.key-file = "{tmp_path}/above/keys/key"'.encode(), "lan.toml")
    assert [each.endswith(f"chmod go-w {tmp_path}/above") for each in open_directory_warnings(settings)] == [
        True
    ] * count


@pytest.mark.parametrize(
    ("owner", "count"),
    [(4240, 1), (4241, 0), (4242, 0), (4243, 0), (998, 0), (65534, 0)],
    ids=["stranger", "caller", "caller-of-sudo", "configured-user", "system-user", "root-outside-the-namespace"],
)
def test_a_directory_of_another_person_is_noticed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, owner: int, count: int
) -> None:
    settings = parse(f'process.user = "dhcp"\nswarm.key-file = "{tmp_path}/key"'.encode(), "lan.toml")
    with monkeypatch.context() as patch:
        patch.setattr(os, "geteuid", lambda: 4241)
        patch.setenv("SUDO_UID", "4242")
        patch.setattr(pwd, "getpwnam", lambda name: Mock(pw_uid={"dhcp": 4243}[name]))
        patch.setattr(Path, "stat", lambda x: Mock(st_mode=stat.S_IFDIR | 0o755, st_uid=owner if x == tmp_path else 0))
        warnings = open_directory_warnings(settings)
    assert len(warnings) == count


def test_a_rewritten_secret_keeps_its_owner_group_mode_and_link(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Only root can give a file to any group, so the test records to whom each new file is given."""
    owners = {}
    monkeypatch.setattr(os, "fchown", lambda file, *owner: owners.update({os.fstat(file).st_ino: owner}))
    paths = [SERVER.file(suffix) for suffix in ("key", "token", "notify", "toml")]
    for path in paths:
        path.chmod(0o440)
        path.symlink_to(path.rename(tmp_path / f"linked{path.suffix}"))
    before = {path: path.read_bytes() for path in paths}
    rotate("--force", NEW_TOKEN)
    notify.set_destinations(SERVER, [])
    for path in paths:
        status = path.stat()
        assert path.read_bytes() != before[path]
        assert owners.get(status.st_ino) == (status.st_uid, status.st_gid)
        assert stat.S_IMODE(status.st_mode) == 0o440
        assert path.is_symlink()


def test_a_rotation_that_never_began_cannot_be_finished(monkeypatch: pytest.MonkeyPatch) -> None:
    start_daemon(monkeypatch)
    with pytest.raises(StartError, match="no rotation has begun"):
        rotate("--finish")


@pytest.mark.parametrize("again", [["--finish"], ["--force", NEW_TOKEN]])
def test_a_repeated_last_step_says_that_the_key_stays(
    again: list[str], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    rotate("--force", NEW_TOKEN, "--json")
    assert json.loads(capsys.readouterr().out)["changed"]
    start_daemon(monkeypatch)
    rotate(*again)
    assert capsys.readouterr().out.startswith("No rotation was under way")


@pytest.mark.parametrize("arguments", [[], ["--force", NEW_TOKEN]])
def test_a_key_that_the_daemon_does_not_take_is_an_error(arguments: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    start_daemon(monkeypatch)
    with pytest.raises(StartError, match="has not taken the key"):
        rotate(*arguments)
