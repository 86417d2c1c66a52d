"""Configuration reload: applied settings, settings that need a restart, and invalid files."""

import logging
import os
import selectors
import socket
import threading
from ipaddress import IPv4Network
from pathlib import Path

import pytest

from ddhcp.console.errors import SettingsError
from ddhcp.daemon.cli import parse
from ddhcp.daemon.core_config import node_config
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.daemon.process.sd_notify import ServiceManager
from ddhcp.daemon.reload import Change, ReloadRunner, level_number, prepare_reload
from ddhcp.daemon.runtime.background_task import BackgroundTasks
from ddhcp.daemon.runtime.exception_guard import Callback
from ddhcp.daemon.shared_config.manager import ConfigManager
from ddhcp.daemon.shared_config.storage import ConfigFile
from ddhcp.settings import dhcp, schema

NETWORK = IPv4Network("10.0.0.0/16")
TIMEOUT_S = 30


class Reloader:
    """The configuration of a daemon that was started with a file and flags."""

    def __init__(self, path: Path, *flags: str) -> None:
        self._read = parse(["-F", str(path), *flags]).settings
        self.shared = ConfigManager(self._read(), ConfigFile(None), lambda settings: node_config(settings, NETWORK))

    def prepare(self) -> Change:
        return prepare_reload(self._read, self.shared)


def test_reloadable_settings_are_applied_and_the_rest_reported(tmp_path: Path) -> None:
    path = tmp_path / "f.toml"
    path.write_text('server-interface = "a"\nblock-bits = 4\n[dhcp]\nlease-time = 300\n')
    service = Reloader(path)
    path.write_text(
        'server-interface = "b"\nblock-bits = 5\n[dhcp]\nlease-time = 600\n[claiming]\nspare-leases = 7\n'
        '[options]\nrouters = ["10.0.0.1"]\n[log]\nlevel = "debug"\n[hook]\ncommand = "true"\n'
        '[[reservation]]\nmac = "02:00:00:00:00:01"\n'
    )
    change = service.prepare()
    assert set(change.applied) == {
        "dhcp.lease-time", "claiming.spare-leases", "options", "log.level", "hook.command", "reservation",
    }  # fmt: skip
    assert set(change.needs_restart) == {"server-interface", "block-bits"}
    assert change.settings[schema.SERVER_INTERFACE] == "a", "as long as the daemon runs"
    assert (change.config.lease_time_s, change.config.spare_leases) == (600, 7)
    assert change.config.pool.block_size == 16
    assert len(change.config.policy.reservations) == 1
    assert level_number(change.settings) == logging.DEBUG
    assert change.handler is None, "only the level changed"
    assert change.hook is not None
    service.shared.finish_reload()
    again = service.prepare()
    assert again.applied == ()
    assert set(again.needs_restart) == {"server-interface", "block-bits"}, "reported until the restart"


def test_removed_settings_return_to_their_defaults(tmp_path: Path) -> None:
    path = tmp_path / "f.toml"
    path.write_text("[dhcp]\nlease-time = 600\n[[subnet]]\nnetwork = '10.0.5.0/24'\n")
    service = Reloader(path)
    path.write_text("")
    change = service.prepare()
    assert set(change.applied) == {"dhcp.lease-time", "subnet"}
    assert change.config.lease_time_s == 300
    assert change.config.policy.subnets == ()


def test_flags_override_the_file_after_a_reload(tmp_path: Path) -> None:
    path = tmp_path / "f.toml"
    path.write_text("[claiming]\nspare-leases = 1\n")
    service = Reloader(path, "-s", "9")
    path.write_text("[claiming]\nspare-leases = 3\n")
    assert service.prepare().applied == ()


@pytest.mark.parametrize(
    "text",
    [
        "nonsense",
        "[dhcp]\nlease-time = 'x'",
        "[hook]\ncommand = '/no/such/hook'",
        "[claiming]\nblock-timeout = 5",
        "[[reservation]]\nmac = '02:00:00:00:00:01'\naddress = '10.9.0.1'",
    ],
)
def test_a_broken_file_changes_nothing(text: str, tmp_path: Path) -> None:
    path = tmp_path / "f.toml"
    path.write_text("[dhcp]\nlease-time = 600\n")
    service = Reloader(path)
    path.write_text(text)
    with pytest.raises(Exception, match=r"f\.toml|hook command"):
        service.prepare()
    path.write_text("[dhcp]\nlease-time = 600\n")
    change = service.prepare()
    assert change.applied == change.needs_restart == ()


def test_a_file_that_is_gone_changes_nothing(tmp_path: Path) -> None:
    path = tmp_path / "f.toml"
    path.write_text("[dhcp]\nlease-time = 600\n")
    service = Reloader(path)
    path.unlink()
    with pytest.raises(Exception, match="No such file"):
        service.prepare()


def test_options_are_compared_by_encoded_value(tmp_path: Path) -> None:
    path = tmp_path / "f.toml"
    path.write_text('[options]\ndns-servers = ["10.0.0.1"]\n')
    service = Reloader(path)
    path.write_text('[options]\n6 = "10.0.0.1"  # the same\n')
    change = service.prepare()
    assert change.applied == ()
    assert change.settings[dhcp.GLOBAL_OPTIONS] == {6: bytes([10, 0, 0, 1])}


# --- background reload ---------------------------------------------------------------------------------------


class Slow:
    """A reloader that blocks until the test releases it."""

    def __init__(self, wanted: Reloader) -> None:
        self._wanted = wanted
        self.may_end = threading.Semaphore(0)

    def prepare(self) -> Change:
        assert self.may_end.acquire(timeout=TIMEOUT_S)
        return self._wanted.prepare()


def test_a_reload_does_not_block_the_event_loop(tmp_path: Path) -> None:
    path = tmp_path / "f.toml"
    path.write_text("[dhcp]\nlease-time = 300\n")
    service = Reloader(path)
    slow = Slow(service)
    applied: list[int] = []
    with selectors.DefaultSelector() as selector:

        def turn() -> None:
            ((key, _),) = selector.select(TIMEOUT_S)
            key.data(0.0)

        def watch(descriptor: int, callback: Callback) -> None:
            selector.register(descriptor, selectors.EVENT_READ, callback)

        def apply(change: Change) -> None:
            service.shared.finish_reload()
            applied.append(change.config.lease_time_s)

        tasks = BackgroundTasks(watch, selector.unregister)  # type: ignore[arg-type]
        log = EventLog(logging.NullHandler(), logging.INFO)
        reloads = ReloadRunner(slow.prepare, log, ServiceManager({}), tasks.run, apply)
        answers: list[object] = []
        path.write_text("[dhcp]\nlease-time = 600\n")
        reloads.start().then(answers.append)
        assert selector.select(0) == [], "nobody waits for it"
        slow.may_end.release()
        turn()
        assert (applied, answers) == ([600], [{"applied": ["dhcp.lease-time"], "needs_restart": []}])

        reloads.start().then(answers.append)
        reloads.start().then(answers.append)  # the file may have changed since it was read
        slow.may_end.release()
        turn()
        path.write_text("nonsense")
        slow.may_end.release()
        turn()
        assert applied == [600, 600]
        assert answers[1] == {"applied": [], "needs_restart": []}
        assert isinstance(answers[2], ValueError)


# -- the service manager --------------------------------------------------------------------------------------


def test_the_service_manager_gets_state_and_watchdog_notifications(tmp_path: Path) -> None:
    path = tmp_path / "notify"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(path))
        manager.settimeout(10)
        service = ServiceManager(
            {"NOTIFY_SOCKET": str(path), "WATCHDOG_USEC": "30000000", "WATCHDOG_PID": str(os.getpid())}
        )
        service.ready()
        service.alive(100.0)
        service.alive(105.0)
        assert service.deadline() == 110.0
        service.alive(110.0)
        service.reloading()
        service.stopping()
        reported = [manager.recv(200).decode() for _ in range(5)]
    assert reported[:3] == ["READY=1", "WATCHDOG=1", "WATCHDOG=1"]
    assert reported[3].startswith("RELOADING=1\nMONOTONIC_USEC=")
    assert reported[4] == "STOPPING=1"


@pytest.mark.parametrize(
    "environment",
    [
        {},
        {"WATCHDOG_USEC": "30000000"},
        {"NOTIFY_SOCKET": "/no/such/socket"},
        {"NOTIFY_SOCKET": "@ddhcp-nobody-listens"},
        {"NOTIFY_SOCKET": "/no/such/socket", "WATCHDOG_USEC": "soon"},
        {"NOTIFY_SOCKET": "/no/such/socket", "WATCHDOG_USEC": "30000000", "WATCHDOG_PID": "1"},
    ],
)
def test_without_a_manager_nothing_happens(environment: dict[str, str]) -> None:
    service = ServiceManager(environment)
    service.ready()
    service.alive(1.0)
    service.stopping()
    assert service.deadline() is None


def test_a_settings_error_has_one_line_per_problem() -> None:
    error = SettingsError(["a", "b"])
    assert str(error) == "a\nb"
