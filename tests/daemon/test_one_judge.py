"""Start, reload, ``--check-config``, edits and a partner's changes agree on which configurations are valid."""

import contextlib
import random
import tempfile
from ipaddress import IPv4Network
from pathlib import Path
from unittest import mock

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from ddhcp.console.errors import StartError
from ddhcp.core import Node
from ddhcp.daemon import config_check, main, start
from ddhcp.daemon.core_config import node_config
from ddhcp.daemon.links import interfaces
from ddhcp.daemon.reload import prepare_reload
from ddhcp.daemon.shared_config import document
from ddhcp.daemon.shared_config.change_log import Origin
from ddhcp.daemon.shared_config.manager import Runtime
from ddhcp.settings import Settings, combine, load
from ddhcp.testbed.virtual.host import run_inline

LAN = interfaces.Interface("lan0", 1, b"\2\0\0\0\0\1", 1500, True, (0x0A000002, 24), None)
RELAYED = '[[subnet]]\nnetwork = "10.5.0.0/24"\nrelays = "10.5.0.1"\n'
IN_RELAYED = '[[reservation]]\nmac = "02:00:00:00:00:01"\naddress = "10.5.0.9"\n'
HOME = '[[subnet]]\nnetwork = "10.0.0.0/24"\n'
TABLES = [
    HOME,
    RELAYED,
    IN_RELAYED,
    '[[subnet]]\nnetwork = "10.5.0.0/16"\n',
    '[[subnet]]\nnetwork = "::/64"\n',
    '[[subnet]]\nnetwork = "10.6.0.0/24"\nonly = "phones"\n',
    '[[class]]\nname = "phones"\nvendor-class = "phone"\n',
    '[[class]]\nname = "tills"\nuser-class = "till"\nranges = "10.5.0.20-10.5.0.29"\n',
    '[[reservation]]\nmac = "02:00:00:00:00:02"\naddress = "10.0.0.9"\n',
    '[[reservation]]\nmac = "02:00:00:00:00:03"\naddress = "10.5.0.9"\n',
    '[[reservation]]\nmac = "02:00:00:00:00:04"\nclasses = "phones"\n',
    '[[reservation]]\nmac = "02:00:00:00:00:05"\naddress = "::9"\n',
]
FILES = st.lists(st.sampled_from(TABLES), unique=True, max_size=5).map("".join)


class Started(Exception):
    """Ends a start where the daemon would open its sockets."""


@pytest.fixture(autouse=True, scope="module")
def machine():
    def make_parts(shared, config, store, hook, log, invocation, *others):
        raise Started(shared, config, invocation)

    with pytest.MonkeyPatch.context() as patch:
        for module in (interfaces, config_check, start):
            patch.setattr(module, "get_interface", {LAN.name: LAN}.get)
        patch.setattr("ddhcp.daemon.config_review.detect_network_defaults", lambda interface: None)
        patch.setattr(start, "_make_parts", make_parts)
        yield


class Server:
    def __init__(self, directory: Path) -> None:
        self.path, key = directory / "lan.toml", directory / "key"
        key.write_text("a key for all of these servers")
        key.chmod(0o600)
        self._head = f'client-interfaces = ["lan0"]\nswarm.key-file = "{key}"\nstore.path = "{directory}/store"\n'
        self.write("")
        assert self.start()

    def write(self, text: str) -> None:
        self.path.write_text(self._head + text)

    def start(self) -> bool:
        try:
            main.main(["-F", str(self.path)])
        except Started as started:
            self.manager, config, self.invocation = started.args
            self.manager.start(Runtime(Node(config, random.Random(0)), run_inline, mock.Mock(), mock.Mock()))
            return True
        return False

    def reload(self, text: str) -> None:
        """Reload with another file, and put the old one back if that is refused."""
        before = self.path.read_text()
        self.write(text)
        is_valid = main.main(["--check-config", str(self.path)]) == 0
        try:
            prepare_reload(self.invocation.settings, self.manager)
        except StartError:
            assert not is_valid
            self.path.write_text(before)
            raise
        assert is_valid
        self.manager.finish_reload()
        own = [each for each in self.manager.effective.config.policy.reservations if not each.is_shared]
        assert len(own) == text.count("[[reservation]]")

    def _changes(self, text: str) -> dict[str, str | None]:
        return dict.fromkeys(self.manager.shared.values) | document.read(text, "shared", lambda _: True).values

    def edit(self, text: str) -> None:
        before = self.manager.effective
        self.manager.edit(lambda _: self._changes(text), Origin("", "")).unwrapped()
        assert self.manager.effective.rejected.keys() <= before.rejected.keys()
        assert self.manager.effective.stranded_hosts().keys() <= before.stranded_hosts().keys()

    def hear_partner(self, text: str) -> None:
        theirs = self.manager.shared.edited(self._changes(text), "00" * 8, "cellar", 1)
        self.manager.merge(theirs.records.values)
        assert self.manager.shared.values == theirs.values


@pytest.mark.slow
@settings(max_examples=30, deadline=None)
@given(st.lists(st.tuples(st.sampled_from(["reload", "edit", "hear_partner"]), FILES), min_size=3, max_size=6))
@example([("edit", RELAYED), ("reload", IN_RELAYED), ("edit", HOME), ("hear_partner", HOME), ("hear_partner", "")])
def test_what_is_accepted_takes_effect_and_survives_a_restart(steps):
    with tempfile.TemporaryDirectory() as directory:
        server = Server(Path(directory))
        for way, text in steps:
            with contextlib.suppress(StartError, ValueError):
                getattr(server, way)(text)
            running = server.manager.effective.config.policy
            assert server.start()
            assert server.manager.effective.config.policy == running


@pytest.mark.slow
@settings(max_examples=40, deadline=None)
@given(FILES, FILES)
def test_a_file_that_is_valid_alone_starts_whole_as_in_every_release(own, shared):
    with tempfile.TemporaryDirectory() as directory:
        server = Server(Path(directory))
        server.write(own)
        try:
            alone = node_config(combine(load(server.path), Settings()), IPv4Network("10.0.0.0/24"), [LAN])
        except StartError:
            assert not server.start()  # nothing is shared that it could build on
            return
        server.hear_partner(shared)
        assert server.start()
        assert set(map(str, alone.policy.reservations)) <= set(
            map(str, server.manager.effective.config.policy.reservations)
        )


def test_an_own_reservation_comes_and_goes_with_its_shared_subnet(tmp_path):
    server = Server(tmp_path)
    server.edit(RELAYED)
    server.reload(IN_RELAYED)
    with pytest.raises(ValueError, match=r"lan\.toml has reservation 02:00:00:00:00:01, which this would break"):
        server.edit(HOME)
    server.hear_partner(HOME)
    assert "10.5.0.9 is in no subnet" in server.manager.note()
    server.hear_partner(RELAYED)
    assert server.manager.note() == ""
    assert len(server.manager.effective.config.policy.reservations) == 1


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('process.user = "nobody-of-that-name"', "no user"),
        ('http = { listen = 8067, token-file = "/nonexistent/token" }', "/nonexistent/token"),
    ],
)
def test_a_reload_refuses_a_setting_with_which_the_next_start_would_fail(tmp_path, text, message):
    with pytest.raises(StartError, match=message):
        Server(tmp_path).reload(text)


def test_a_reload_reports_the_warnings_that_are_new(tmp_path):
    server = Server(tmp_path)
    server.write("dhcp.lease-time = 12")
    (warning,) = prepare_reload(server.invocation.settings, server.manager).warnings
    assert 'write "12h"' in warning
