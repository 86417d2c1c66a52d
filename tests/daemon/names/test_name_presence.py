"""A contested host name stays with a holder that answers, and leaves one that does not."""

from collections.abc import Mapping
from ipaddress import ip_address

import pytest

from ddhcp.core.policy import Reservation
from ddhcp.daemon.names import messages
from ddhcp.daemon.names.directory import Directory
from ddhcp.daemon.names.first_use import FirstUseTimes
from ddhcp.daemon.names.leases import NamedLease
from ddhcp.daemon.names.messages import Presence, PresenceQuery
from ddhcp.daemon.names.presence import PresenceChecks
from ddhcp.daemon.names.table import ABSENT_FOR_S, PRESENT_FOR_S, SETTLE_S, NameTable
from ddhcp.swarm import MAX_MEMO_BYTES
from ddhcp.testbed.waiting import wait_until

CABLE, RADIO, THIRD = 1, 2, 3


class Network:
    """A name table whose queries are answered at once. All clients are called "laptop"."""

    def __init__(self) -> None:
        self.table = NameTable(FirstUseTimes())
        self.now = 1000.0
        self.present: set[int] = set()
        self.probed: list[int] = []

    def renew(self, address: int, *, is_configured: bool = False) -> None:
        self.present.add(address)
        lease = NamedLease(address, "laptop", bytes([address] * 6), is_configured=is_configured, renewed_at=self.now)
        self.table.put(lease, "lan", self.now)

    def holder_after(self, seconds: float) -> int:
        for _ in range(int(seconds)):
            self.now += 1
            self.table.resolve()
            for query, result in list(self.table.presence_queries(self.now)):
                if result is None or result.probed_at < query.since:
                    self.probed.append(query.address)
                    self.table.note_presence(
                        Presence(query.address, query.mac, self.now, query.address in self.present)
                    )
        self.table.resolve()
        (holder,) = self.table.names
        return holder


@pytest.fixture
def network() -> Network:
    network = Network()
    network.renew(CABLE)
    assert (network.holder_after(100), network.probed) == (CABLE, [])
    return network


def test_the_name_follows_a_laptop_to_wifi_and_back(network: Network) -> None:
    network.present.remove(CABLE)
    network.renew(RADIO)
    assert network.holder_after(1) == network.holder_after(1000) == RADIO
    assert network.table.take_refusals() == []
    network.renew(CABLE)
    assert network.holder_after(1) == CABLE


def test_a_holder_keeps_the_name_while_it_answers_and_the_refusal_is_reported_once(network: Network) -> None:
    for _ in range(3):
        network.renew(RADIO)
        assert network.holder_after(PRESENT_FOR_S) == CABLE
    assert len(network.probed) <= 4
    assert [(x.name, x.client.address, x.holder.address) for x in network.table.take_refusals()] == [
        ("laptop.lan", RADIO, CABLE)
    ]
    network.present.remove(CABLE)
    assert network.holder_after(PRESENT_FOR_S + 1) == RADIO


def test_a_holder_is_not_probed_while_it_checks_its_address(network: Network) -> None:
    network.renew(CABLE)
    network.renew(RADIO)
    network.present.remove(CABLE)
    assert (network.holder_after(SETTLE_S - 1), network.probed) == (CABLE, [])


def test_if_nobody_answers_the_last_to_renew_has_the_name(network: Network) -> None:
    for address in (RADIO, THIRD):
        network.renew(address)
        network.holder_after(5)
    network.present.clear()
    assert network.holder_after(100) == THIRD


def test_a_reservation_keeps_its_name_while_its_host_is_off(network: Network) -> None:
    network.renew(RADIO, is_configured=True)
    network.present.remove(RADIO)
    assert (network.holder_after(100), network.probed) == (RADIO, [])


class ReservedNetwork(Network):
    """The name is reserved with the address CABLE. The host uses the second of its MAC addresses."""

    def __init__(self) -> None:
        super().__init__()
        self._directory = Directory()
        host = Reservation(hardware_addresses=(b"\2first", b"\2other"), address=CABLE, hostname=b"laptop")
        self._directory.set_reservations([host])

    def renew(self, address: int, *, is_configured: bool = True) -> None:
        self.present.add(address)
        lease = NamedLease(address, "laptop", b"\2other", is_configured=is_configured, renewed_at=self.now)
        self._directory.update_local({address: lease})
        for each in self._directory.take_changed().values():
            self.table.put(each, "lan", self.now)


def test_a_reserved_name_stays_at_its_address_while_the_host_is_there() -> None:
    network = ReservedNetwork()
    for address in (CABLE, RADIO, CABLE, RADIO):
        network.renew(address)
        assert network.holder_after(1) == network.holder_after(100) == CABLE
    assert network.table.take_refusals() == []
    network.present.remove(CABLE)
    assert network.holder_after(PRESENT_FOR_S + 1) == RADIO
    network.renew(CABLE)
    assert network.holder_after(1) == CABLE


def test_a_reserved_address_without_a_lease_has_the_name_once_it_answers() -> None:
    network = ReservedNetwork()
    network.renew(RADIO)
    network.table.resolve()
    assert list(network.table.names) == [RADIO]
    assert network.holder_after(100) == RADIO
    network.present.add(CABLE)
    assert network.holder_after(ABSENT_FOR_S) == CABLE


def test_one_probe_serves_all_who_ask() -> None:
    batches: list[Mapping[int, bytes]] = []
    checks = PresenceChecks(lambda macs: batches.append(macs) or {CABLE})

    def result(address: int, since: float, now: float) -> Presence:
        return wait_until(lambda: checks.check(PresenceQuery(address, bytes(6), since), now), 20, "a result", 0.01)

    assert result(CABLE, 0, 10) == result(CABLE, 5, 20) == Presence(CABLE, bytes(6), 10, True)
    assert not result(RADIO, 0, 20).is_present
    assert result(CABLE, 15, 30).probed_at == 30
    assert len(batches) == 3


@pytest.mark.parametrize(
    "message",
    [
        PresenceQuery(9, b"abcdef", 7.5, True),
        Presence(9, b"abcdef", 7.5, False),
        messages.ServerName(
            "x" * 63, (ip_address("10.0.0.2"), *[ip_address("fd00::2")] * (messages.MAX_SERVER_ADDRESSES - 1))
        ),
    ],
)
def test_messages_round_trip_and_are_refused_when_cut(message: messages.Message) -> None:
    data = messages.encode(message, 10)
    assert len(data) <= MAX_MEMO_BYTES
    assert messages.decode(data, 10) == message
    for size in (1, len(data) - 1):
        with pytest.raises(ValueError, match=r"memo|unpack"):
            messages.decode(data[:size], 10)


def test_a_client_without_its_name_is_told_who_has_that(network: Network) -> None:
    table = network.table
    table.put(NamedLease(4, "laptop", bytes([4] * 6)), "guests", network.now)
    table.put(NamedLease(5, "laptop", bytes([5] * 6)), "guests", network.now + 1)
    for address, label in enumerate(("wpad", "attic"), start=6):
        table.put(NamedLease(address, label, bytes([address] * 6)), "lan", network.now)
    table.protect({"attic": frozenset()})
    network.renew(RADIO)
    assert table.why_unnamed(4) is None, "nothing is decided yet"
    table.resolve()
    assert [table.why_unnamed(address) for address in range(CABLE, 8)] == [
        None,
        "laptop.lan belongs to 0.0.0.1",
        None,
        None,
        "laptop.guests belongs to 0.0.0.4",
        "only a reservation can give the name wpad",
        "the name attic belongs to a server, a reservation or an entry in /etc/hosts",
    ]
