"""The links to peers of a node without a server interface, and the resolution of their names."""

import errno
import logging
import selectors
import socket
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing
from ipaddress import IPv6Address
from typing import Any

import pytest

from ddhcp.console.errors import SettingsError, StartError
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.records import StoredNode
from ddhcp.daemon.cli import parse
from ddhcp.daemon.links.named_peers import FIRST_ANSWER_S, REFRESH_S, RETRY_S
from ddhcp.daemon.links.peer_links import PeerLinks
from ddhcp.daemon.links.routed_port import RoutedPort
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.daemon.runtime.deferred import Deferred
from ddhcp.settings import schema
from ddhcp.system.clock import boot_time

LOOPBACK = IPv6Address("::ffff:127.0.0.1").packed
FAR, FURTHER = IPv6Address("::ffff:192.0.2.1").packed, IPv6Address("2001:db8::1").packed


def free_port() -> int:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.bind(("", 0))
        return int(sock.getsockname()[1])


class Rig:
    """``fed``: the events passed to the node. ``lookups``: the name lookups, which the test answers."""

    def __init__(self) -> None:
        self.fed: list[e.Event] = []
        self.lookups: list[Deferred[tuple[bytes, ...]]] = []
        self.port = free_port()
        self.selector = selectors.DefaultSelector()
        self.links = PeerLinks(
            self.selector, EventLog(logging.NullHandler(), logging.ERROR), Counter(),
            lambda event, now: self.fed.append(event), interface="no-such-link", registry=None,
            routed_port=self.port, run_in_thread=self._look_up,
        )  # fmt: skip

    def _look_up(self, work: Callable[[], tuple[bytes, ...]]) -> Deferred[tuple[bytes, ...]]:
        self.lookups.append(Deferred())
        return self.lookups[-1]

    def refresh(self, after_s: float = 0.0) -> list[e.Event]:
        self.fed.clear()
        self.links.refresh(boot_time() + after_s)
        return self.fed

    def name(self, *hosts: str) -> list[e.Event]:
        self.links.name_peers(hosts, boot_time())
        return self.refresh()


@pytest.fixture
def rig() -> Iterator[Rig]:
    made = Rig()
    with made.selector, closing(made.links):
        yield made


def kinds(events: list[e.Event]) -> list[type]:
    return [type(event) for event in events]


def test_an_open_port_alone_is_no_server_link_and_a_lost_multicast_is_reported(rig: Rig) -> None:
    """Otherwise the node would rely on a claim that was never sent."""
    assert rig.refresh() == []
    rig.links.send(f.SendUnicast(b"answer", IPv6Address("fe80::2").packed), 1.0)
    rig.links.send(f.SendMulticast(b"claim", durable=True), 1.0)
    assert kinds(rig.fed) == [e.SendFailed]
    assert not rig.links.is_up


def test_named_peers_make_the_link_count_as_up_until_they_are_removed(rig: Rig) -> None:
    named, up = rig.name("192.0.2.1", "[2001:db8::1]")
    assert named == e.PeersNamed((FAR, FURTHER))
    assert isinstance(up, e.ServerLinkUp)
    assert IPv6Address(up.address).is_link_local
    assert rig.refresh() == []
    rig.links.send(f.SendMulticast(b"claim", durable=True), 1.0)
    assert rig.fed == []
    assert rig.name() == [e.PeersNamed(()), e.ServerLinkDown()]


def test_a_node_that_is_named_elsewhere_gets_its_link_when_it_answers(rig: Rig) -> None:
    rig.links.stored = StoredNode(IPv6Address("fe80::ff:fe00:7").packed, bytes.fromhex("0200000000070000"), 0, False)
    rig.refresh()
    rig.links.send(f.SendUnicast(b"challenge", LOOPBACK), boot_time())
    assert rig.links.deadline() <= boot_time()
    assert rig.refresh() == [e.ServerLinkUp(rig.links.stored.node_id[:6], rig.links.stored.address)]


def test_a_new_node_waits_for_a_name_and_keeps_the_last_answer(rig: Rig) -> None:
    assert rig.name("dhcp2.example") == []
    rig.lookups.pop().settle((FAR, LOOPBACK))
    assert kinds(rig.refresh()) == [e.PeersNamed, e.ServerLinkUp]
    assert rig.fed[0] == e.PeersNamed((FAR,)), "its own address is left out"
    rig.refresh(REFRESH_S)
    rig.lookups.pop().settle(socket.gaierror(socket.EAI_AGAIN, "no answer"))
    assert rig.refresh(RETRY_S) == []
    assert rig.links.unresolved() == ("dhcp2.example (no answer)",)
    rig.lookups.pop().settle((FURTHER,))
    assert rig.refresh() == [e.PeersNamed((FURTHER,))]
    assert rig.links.unresolved() == ()


def test_a_silent_name_server_delays_the_start_only_briefly(rig: Rig) -> None:
    rig.name("dhcp2.example")
    assert rig.links.deadline() <= boot_time() + FIRST_ANSWER_S
    assert kinds(rig.refresh(FIRST_ANSWER_S)) == [e.ServerLinkUp]
    assert len(rig.lookups) == 1


def test_a_taken_port_is_an_error_only_with_named_peers(rig: Rig) -> None:
    with closing(RoutedPort(rig.port)):
        rig.links.open_port()
        assert kinds(rig.name("192.0.2.1")) == [e.PeersNamed]
        with pytest.raises(StartError, match=f"port {rig.port} is taken"):
            rig.links.open_port()
    assert kinds(rig.refresh()) == [e.ServerLinkUp]
    assert not rig.links.port_error


@pytest.mark.parametrize("has_ipv6", [True, False])
def test_ipv4_peers_have_mapped_addresses(has_ipv6: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    real = socket.socket

    def without_ipv6(family: int, *arguments: Any) -> socket.socket:
        if family == socket.AF_INET6:
            raise OSError(errno.EAFNOSUPPORT, "not supported")
        return real(family, *arguments)

    if not has_ipv6:
        monkeypatch.setattr(socket, "socket", without_ipv6)
    with closing(RoutedPort(free_port())) as port, selectors.DefaultSelector() as selector:
        port.send(f.SendUnicast(b"hello", LOOPBACK))
        selector.register(port.socket, selectors.EVENT_READ)
        selector.select(10)
        assert [(each.data, each.source, each.multicast) for each in port.receive()] == [(b"hello", LOOPBACK, False)]


def test_the_routed_port_sends_from_the_named_address_or_the_one_that_was_called() -> None:
    number, named = free_port(), LOOPBACK[:-1] + b"\x07"
    with closing(RoutedPort(number)) as port, selectors.DefaultSelector() as selector:
        selector.register(port.socket, selectors.EVENT_READ)

        def source_for(destination: bytes) -> bytes:
            port.send(f.SendUnicast(b"hello", destination))
            selector.select(10)
            return port.receive()[0].source

        port.send_from([named])
        assert source_for(LOOPBACK[:-1] + b"\x35") == named  # so 127.0.0.7 has called 127.0.0.53
        assert source_for(named) == LOOPBACK[:-1] + b"\x35"


def test_peers_are_addresses_or_names() -> None:
    hosts = ("10.2.0.2", "fd00::2", "[fd00::3]", "dhcp2", "DHCP-2.example.org.", "lan_ddhcp_1")
    arguments = [word for host in hosts for word in ("--peer", host)]
    assert parse(["--key-file", "key", *arguments]).settings()[schema.PEERS] == hosts


@pytest.mark.parametrize(
    ("host", "reason"),
    [
        ("10.2.0.2:1236", "has a port"), ("[fd00::2]:1236", "has a port"), ("10.2.0.256", "is not an IP address"),
        ("10.2.0.2/24", "is not an IP address"), ("http://dhcp2", "is not an IP address"),
        ("fe80::2%eth0", "is link-local"), ("224.0.0.1", "another server"), ("127.0.0.1", "another server"),
    ],
)  # fmt: skip
def test_a_wrong_peer_is_explained(host: str, reason: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises((SystemExit, StartError)) as raised:
        parse(["--key-file", "key", "--peer", host]).settings()
    assert reason in capsys.readouterr().err + str(raised.value)


@pytest.mark.parametrize(
    ("more", "reason"),
    [
        ((), "needs a key"),
        (("--key-file", "key", "--key-mode", "mixed"), "strict mode"),
        (("--key-file", "key", "--registry", "http://10.1.0.1:2379"), "with a registry"),
    ],
)
def test_peers_need_the_key_and_exclude_a_registry(more: tuple[str, ...], reason: str) -> None:
    with pytest.raises(SettingsError, match=reason):
        parse(["--peer", "10.2.0.2", *more]).settings()
