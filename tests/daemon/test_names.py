"""Which names clients get, and the file that tells them to a name server."""

from __future__ import annotations

import os
import random
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.daemon.names import LeaseNames, NamesFile
from ddhcp.daemon.names.holders import MAX_OF_ONE, Holder, Holders
from ddhcp.daemon.names.labels import label, line, names_of_others
from ddhcp.daemon.names.table import Claim, NameTable
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.bridged import BridgedNode

PATIENCE_S = 20


@pytest.mark.parametrize(
    ("hostname", "name"),
    [
        (b"printer", "printer"),
        (b"Annas_Laptop.local", "annas-laptop"),
        (b"my phone", "my-phone"),
        (b"a" * 63, "a" * 63),
        (b"a" * 64, None),
        (b"", None),
        (b"<img src=x>", None),
        (b"-x", None),
        (b"x-", None),
        (b"10", None),
        ("caf\N{LATIN SMALL LETTER E WITH ACUTE}".encode(), None),
        (b"\xff\xfe", None),
        (b"evil\n10.0.0.1 bank", None),
        (b"...", None),
    ],
)
def test_what_a_client_calls_itself_becomes_a_name_or_nothing(hostname: bytes, name: str | None) -> None:
    assert label(hostname) == name


@given(st.binary(max_size=80) | st.text(max_size=80).map(str.encode))
def test_nothing_but_a_label_gets_into_the_file(hostname: bytes) -> None:
    name = label(hostname)
    assert name is None or (len(name) <= 63 and set(name) <= set("abcdefghijklmnopqrstuvwxyz0123456789-"))


def test_both_formats() -> None:
    address = 0x0A000009
    assert line("pc", address, None, "hosts") == "10.0.0.9\tpc\n"
    assert line("pc", address, "mesh.example", "hosts") == "10.0.0.9\tpc.mesh.example pc\n"
    assert line("pc", address, "mesh.example", "unbound").splitlines() == [
        'local-data: "pc.mesh.example. 60 IN A 10.0.0.9"',
        'local-data-ptr: "10.0.0.9 60 pc.mesh.example."',
    ]


# -- who gets a name ------------------------------------------------------------------------------------------


PRINTER, STRANGER = ("0200000000b1", ""), ("0200000000b2", "")


def claim(name: str, holder: Holder, *, is_configured: bool = False) -> Claim:
    return Claim(name, holder, is_configured)


def test_the_first_holder_has_its_name_whenever_it_is_there() -> None:
    table = NameTable(Holders())
    table.put(9, claim("printer", PRINTER))
    table.put(2, claim("printer", STRANGER))
    assert table.names == {9: "printer"}
    table.put(9, None)  # it is off
    assert table.names == {2: "printer"}
    table.put(7, claim("printer", PRINTER))  # with another address than before
    assert table.names == {7: "printer"}


def test_who_was_first_is_known_after_a_restart() -> None:
    table = NameTable(Holders())
    table.put(9, claim("printer", PRINTER))
    table.put(9, None)
    table.put(2, claim("printer", STRANGER))
    again = NameTable(Holders(table.holders.text()))
    again.put(2, claim("printer", STRANGER))
    again.put(9, claim("printer", PRINTER))
    assert again.names == {9: "printer"}


def test_a_machine_is_known_by_what_its_interfaces_have_in_common() -> None:
    table = NameTable(Holders())
    table.put(9, claim("laptop", ("0200000000c1", "aabb")))
    table.put(9, None)
    table.put(3, claim("laptop", STRANGER))
    table.put(4, claim("laptop", ("0200000000c2", "aabb")))
    assert table.names == {4: "laptop"}


def test_configured_names_are_for_their_hosts_alone() -> None:
    table = NameTable(Holders())
    table.put(2, claim("printer", STRANGER))
    table.reserve(frozenset({"printer", "gateway"}), {})
    assert table.names == {}
    table.put(9, claim("printer", PRINTER, is_configured=True))
    table.put(8, claim("gateway", PRINTER, is_configured=True))
    assert table.names == {9: "printer", 8: "gateway"}
    table.reserve(frozenset(), {})
    table.put(9, None)
    assert table.names == {8: "gateway", 2: "printer"}


def test_names_of_other_machines_are_not_to_be_had() -> None:
    hosts = (
        "127.0.0.1 localhost\n10.0.0.1\tNode7.mesh.example node7 # the router\n10.0.0.9 nas\n0.0.0.0 pc.ads.example\nx"
    )
    others = names_of_others(hosts, "mesh.example", "node8.mesh.example")
    assert set(others) == {"localhost", "node7", "nas", "node8"}
    table = NameTable(Holders())
    table.reserve(frozenset(), others)
    for address, name in enumerate(("localhost", "wpad", "node7", "node8", "router", "nas", "pc"), 1):
        table.put(address, claim(name, (str(address), "")))
    assert table.names == {7: "pc"}
    table.put(0x0A000009, claim("nas", STRANGER))
    assert table.names[0x0A000009] == "nas", "that address is known by that name already"


def test_who_changes_its_name_for_ever_makes_nobody_forgotten() -> None:
    holders = Holders()
    holders.note("printer", PRINTER)
    for number in range(3 * MAX_OF_ONE):
        holders.note(f"x{number}", STRANGER)
    assert len(list(holders)) == 1 + MAX_OF_ONE
    assert holders.is_first("printer", PRINTER)


@given(st.lists(st.tuples(st.integers(1, 5), st.sampled_from(["pc", "tv", None]), st.integers(1, 3), st.booleans())))
def test_each_name_has_one_address_and_each_address_one_name(
    steps: list[tuple[int, str | None, int, bool]],
) -> None:
    table = NameTable(Holders())
    now: dict[int, str] = {}
    for address, name, holder, is_configured in steps:
        table.put(address, claim(name, (str(holder), ""), is_configured=is_configured) if name else None)
        now.pop(address, None)
        if name:
            now[address] = name
    assert set(table.names.values()) == set(now.values()), "a name that somebody wants is given"
    assert len(set(table.names.values())) == len(table.names)
    assert table.names.items() <= now.items()


# -- the file -------------------------------------------------------------------------------------------------


class Daemon(BridgedNode):
    """A node with a client."""

    def __init__(self) -> None:
        node = Node(NodeConfig(Pool(0x0A000000, 20, 32), learning_phase=False), random.Random(1))
        node.handle(e.ClientLinkUp(e.ClientLink("client0", 0x0A000001, 20, bytes(6))), 0.0)
        node.handle(e.Start(), 0.0)
        node.handle(e.ServerLinkUp(b"\x02\0\0\0\0\1", b"\xfe\x80" + bytes(13) + b"\1"), 0.0)
        super().__init__(node, 0.0)
        self.wait(30.0)
        self._leases = LeaseNames(node, self.api.host_names, lambda: self.now)

    def wait(self, seconds: float) -> None:
        """Let time pass."""
        until = self.now + seconds
        while self.now < until:
            self.now = max(self.now + 0.01, self.node.deadline() or 0.0)
            self.node.handle(e.Wake(), self.now)

    def lease(self, number: int, hostname: bytes) -> None:
        """Have a client lease an address; the file is told as the daemon tells it."""
        self.wait(2.0)  # until addresses are known to be free
        chaddr = bytes((2, 0, 0, 0, 0, number)).ljust(16, b"\0")
        options = {c.OPT_MESSAGE_TYPE: bytes((c.DISCOVER,)), c.OPT_HOSTNAME: hostname}
        effects = self.say(Message(xid=1, chaddr=chaddr, options=options))
        (offer,) = (Message.decode(effect.payload) for effect in effects if isinstance(effect, f.SendDhcp))
        options |= {c.OPT_MESSAGE_TYPE: bytes((c.REQUEST,)), 50: offer.yiaddr.to_bytes(4, "big"), 54: b"\x0a\0\0\1"}
        for effect in self.say(Message(xid=1, chaddr=chaddr, options=options)):
            if isinstance(effect, f.RunHook):
                self.leases.note(effect.arguments)

    def say(self, message: Message) -> list[f.Effect]:
        return self.node.handle(e.DhcpReceived("client0", message.encode(), 0, 0xFFFFFFFF), self.now)

    @property
    def leases(self) -> LeaseNames:
        """What the file asks."""
        return self._leases


@pytest.fixture
def daemon() -> Iterator[Daemon]:
    daemon = Daemon()
    yield daemon
    daemon.close()


@pytest.fixture
def make_file(daemon: Daemon, tmp_path: Path) -> Callable[..., NamesFile]:
    def make(path: Path = tmp_path / "hosts") -> NamesFile:
        return NamesFile(
            path, "mesh.example", "hosts", memory=tmp_path / "memory", leases=daemon.leases, bridge=daemon.bridge,
            log=daemon.log,
        )  # fmt: skip

    return make


def test_the_file_follows_the_leases(
    daemon: Daemon, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, make_file: Callable[..., NamesFile]
) -> None:
    monkeypatch.setattr("ddhcp.daemon.names.file.SETTLE_S", 0.0)
    path = tmp_path / "hosts"
    written = threading.Event()
    replace = os.replace

    def noticed(source: str, target: Path) -> None:
        replace(source, target)
        if target == path:
            written.set()

    monkeypatch.setattr("os.replace", noticed)
    names = make_file()
    names.start()
    assert written.wait(PATIENCE_S)
    assert len(path.read_text().splitlines()) == 1
    assert path.stat().st_mode & 0o777 == 0o644
    written.clear()
    daemon.bridge.tell(lambda: daemon.lease(7, b"Printer"))
    assert written.wait(PATIENCE_S)
    assert path.read_text().splitlines()[1].endswith("\tprinter.mesh.example printer")
    names.close()
    assert {file.name for file in tmp_path.iterdir()} == {"hosts", "memory"}


def test_only_what_has_changed_is_asked_for(
    daemon: Daemon, tmp_path: Path, make_file: Callable[..., NamesFile], monkeypatch: pytest.MonkeyPatch
) -> None:
    """However many leases there are, one more costs one more line."""
    for number in range(1, 20):
        daemon.lease(number, f"host{number}".encode())
    names = make_file()
    names.update()
    asked: list[object] = []
    monkeypatch.setattr(daemon.leases, "page", lambda *arguments: asked.append(arguments))
    daemon.lease(20, b"late")
    daemon.lease(3, b"renamed")
    names.update()
    text = (tmp_path / "hosts").read_text()
    assert len(text.splitlines()) == 21
    assert " late\n" in text
    assert " renamed\n" in text
    assert " host3\n" not in text
    assert asked == []


def test_a_file_that_cannot_be_written_is_told_once(
    daemon: Daemon, tmp_path: Path, make_file: Callable[..., NamesFile]
) -> None:
    names = make_file(tmp_path / "missing" / "hosts")
    names.update()
    names.update()
    heard = threading.Event()
    daemon.bridge.tell(heard.set)  # behind what the file had to tell
    assert heard.wait(PATIENCE_S)
    assert [event.name for event in daemon.log.recent.last(10)] == ["names-failed"]
    assert names.error == "No such file or directory"
    (tmp_path / "missing").mkdir()
    names.update()
    assert (tmp_path / "missing" / "hosts").exists()
    assert names.error is None
