"""After the lease time is lowered, every server gives the lease's end, although it holds the address for longer."""

import contextlib
import random
from dataclasses import replace

import pytest

from ddhcp.core import dotted
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.bindings import record_merge
from ddhcp.core.state.lease import LEASED, Lease
from ddhcp.swarm.sync import HAS_GRANTED, IS_CONFIRMED, AddressRecord
from support.managed_lan6 import NAMES, ManagedLan6
from support.repetitions import repeated_after
from support.virtual_lan import LEASE_S, VirtualLan, mac
from support.virtual_mesh import Packet

DEVICE = mac(1).hex(":").upper()
SHORT_S = 240
LISTS = [("latest-leases", {}), *(("leases", each) for each in ({}, {"copies": True}, {"everywhere": True}))]
either_granter = pytest.mark.parametrize("granter", [0, 1])


@pytest.fixture
def start(tmp_path, monkeypatch):
    def with_device(names=NAMES):
        lan = ManagedLan6(tmp_path, monkeypatch, resources, names)
        assert lan.boot(1, at=0)
        lan.pass_time(5)
        assert lan.renew_by_unicast([1], 0) == {LEASE_S}
        lan.run_for(20)
        return lan

    with contextlib.ExitStack() as resources:
        yield with_device


@pytest.fixture
def lan(start):
    return start()


def shorten(lan, granter):
    """Let the device get a shorter lease, and return its end."""
    lan.set_lease_time(SHORT_S)
    lan.run_for(10)
    assert lan.renew_by_unicast([1], granter) == {SHORT_S}
    return lan.now + SHORT_S


def listed(lan):
    """Return the end of the lease and of the hold, if any, in each list of each running server."""
    ends = []
    for number in lan.running():
        for command, arguments in LISTS:
            for row in lan.servers[number].ask(command, **arguments)["leases"]:
                if row["address"] == dotted(lan.held[1]):
                    ends.append((lan.now + row["expires_in_s"], "held_s" in row and lan.now + row["held_s"]))
    assert len(ends) >= 2 * len(lan.running())
    return ends


def assert_shortened(lan, ends_at):
    for end, held_until in listed(lan):
        assert end == pytest.approx(ends_at, abs=3)
        assert held_until > ends_at + LEASE_S / 2


def said(server):
    return server.json("explain", DEVICE)["because"]


@pytest.mark.parametrize(
    ("names", "granter"), [(NAMES, 0), (NAMES, 1), pytest.param((*NAMES, "shed"), 1, marks=pytest.mark.slow)]
)
def test_every_list_of_every_server_has_the_end_at_once(start, names, granter):
    lan = start(names)
    assert not any(held_until for _, held_until in listed(lan))
    lan.run_for(5)
    ends_at = shorten(lan, granter)
    lan.run_for(0.1)
    assert_shortened(lan, ends_at)
    assert sum(lan.servers[0].ask("latest-leases")["by_node"].values()) == 1
    lan.run_for(SHORT_S + 10)  # the device may have missed the ACK, and so keeps its address
    assert_shortened(lan, ends_at)
    assert sum(lan.servers[0].ask("latest-leases")["by_node"].values()) == 0  # on the tiles


@pytest.mark.parametrize(
    ("at", "seconds", "is_taken"), [(100, 90, True), (99, 30, True), (99, 90, False), (90, 30, False)]
)
def test_a_later_ack_counts_and_so_does_a_correction_of_the_last(at, seconds, is_taken):
    lease = Lease(1, b"", b"", LEASED, 3600.0)
    lease.term_s = 3600
    lease.note_ack(100, 60)
    lease.note_ack(at, seconds)
    assert lease.shortened_end() == (at + seconds if is_taken else 160)


def test_the_record_of_a_member_that_has_granted_nothing_tells_of_no_ack():
    record = AddressRecord(1, 1, b"")
    record.remaining_s = 3480
    assert record_merge._ack_of(record, 120.0) is None
    record.flags = HAS_GRANTED | IS_CONFIRMED
    assert record_merge._ack_of(record, 120.0) == (120, 3480)


@either_granter
def test_explain_tells_the_lease_from_the_hold(lan, granter):
    shorten(lan, granter)
    for server in lan.servers:
        assert "was shortened, and ends in 3m" in said(server)[1]
    lan.run_for(SHORT_S)
    for server in lan.servers:
        first, second, third, *_ = said(server)
        assert "was last leased to" in first
        assert "ran out" in second
        assert f"is held for {DEVICE} for up to 1h" in third


@pytest.mark.first_case_quick
@either_granter
@pytest.mark.parametrize("second_granter", [0, 1])
def test_the_next_renewal_replaces_the_end(lan, granter, second_granter):
    shorten(lan, granter)
    lan.run_for(SHORT_S / 2)
    assert lan.renew_by_unicast([1], second_granter) == {SHORT_S}
    ends_at = lan.now + SHORT_S
    lan.run_for(20)
    assert all(end == pytest.approx(ends_at, abs=3) for end, _ in listed(lan))


@either_granter
def test_a_full_lease_replaces_a_shortened_one(lan, granter):
    shorten(lan, granter)
    lan.set_lease_time(LEASE_S)
    lan.run_for(10)
    assert lan.renew_by_unicast([1], 1 - granter) == {LEASE_S}
    lan.run_for(20)
    assert all(end > lan.now + LEASE_S - 60 and not held_until for end, held_until in listed(lan))


@pytest.mark.first_case_quick
@either_granter
@pytest.mark.parametrize("restarted", [0, 1])
@pytest.mark.parametrize("is_crash", [False, True])
def test_a_restarted_server_learns_the_end_from_its_partner(lan, granter, restarted, is_crash):
    ends_at = shorten(lan, granter)
    lan.run_for(5)
    (lan.kill if is_crash else lan.stop)(restarted)
    assert_shortened(lan, ends_at)
    if is_crash:
        assert lan.boot(2)  # so that the records differ, and all are sent
    lan.start(restarted)
    lan.manage_anew(restarted)
    lan.pass_time(5)
    assert_shortened(lan, ends_at)


def reserve(lan):
    """Move the device to a reserved address outside the range."""
    lan.servers[0].ask("config-apply", toml='subnet = [{ network = "10.0.0.0/24", ranges = "10.0.0.130-10.0.0.250" }]')
    lan.servers[0].ctl("reserve", DEVICE, "10.0.0.20")
    lan.pass_time(5)
    lan.set_lease_time(LEASE_S)
    assert lan.boot(1) or lan.boot(1)
    lan.run_for(60)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("seed", repeated_after(3, range(8)))
def test_all_lists_have_the_devices_end_after_any_renewals_edits_and_restarts(lan, seed):
    rng = random.Random(seed)
    if seed % 2:
        reserve(lan)
    lease_s = LEASE_S
    for _ in range(10):
        if rng.random() < 0.4:
            lease_s = rng.choice([SHORT_S, 900, LEASE_S])
        lan.set_lease_time(lease_s)  # also after a restart, whose shared configuration lacks it
        at = rng.choice([0, 1, None])
        (granted_s,) = lan.renew([1]) if at is None else lan.renew_by_unicast([1], at)
        ends_at = lan.now + granted_s
        lan.run_for(20)
        if rng.random() < 0.3:
            number = rng.randrange(2)
            lan.stop(number)
            lan.start(number)
            lan.manage_anew(number)
        lan.pass_time(2)
        ends = [end for end, _ in listed(lan)]
        assert ends == pytest.approx([ends_at] * len(ends), abs=5)
        lan.run_for(rng.choice([0, granted_s / 3]))


@pytest.mark.slow
@either_granter
def test_the_end_of_a_reserved_address_outlasts_restarts_although_only_one_server_holds_it_longer(lan, granter):
    """Outside the ranges, a binding's term is never lowered, and so the partner keeps the former end."""
    reserve(lan)
    assert lan.renew_by_unicast([1], granter) == {LEASE_S}
    shorten(lan, granter)
    lan.run_for(SHORT_S / 2)
    assert lan.renew_by_unicast([1], granter) == {SHORT_S}
    ends_at = lan.now + SHORT_S
    lan.run_for(30)  # a rejoining server is sent the latest renewals anyway
    assert all(end == pytest.approx(ends_at, abs=3) for end, _ in listed(lan))
    for number in (1 - granter, granter, 1 - granter):
        lan.stop(number)
        lan.start(number)
        rows = lan.nodes[number].inspect.running_with(mac(1).ljust(16, b"\0"))
        ends = [lan.nodes[number].inspect.client_end(row, lan.now) or row.expires_at for row in rows]
        assert ends == pytest.approx([ends_at], abs=3)


@pytest.mark.parametrize("crashed", [0, 1])
def test_a_record_that_a_crash_has_prolonged_is_no_shortened_lease(lan, crashed):
    lan.renew_by_unicast([1], 1 - crashed)
    lan.kill(crashed)
    assert lan.boot(2)
    lan.start(crashed)
    lan.manage_anew(crashed)
    assert not any(held_until for _, held_until in listed(lan))


def test_a_partner_lists_the_lead_time_that_a_device_got_while_it_was_slow(lan):
    lan.cut = lambda sender, receiver: sender == 1  # the record arrives, but no acknowledgement
    granted_s = lan.boot(2, at=0)
    lan.cut = lambda sender, receiver: False
    assert granted_s < LEASE_S
    lan.run_for(10)
    for server in lan.servers:
        (row,) = [row for row in server.ask("latest-leases")["leases"] if row["address"] == dotted(lan.held[2])]
        assert row["expires_in_s"] == pytest.approx(granted_s - 10, abs=4)
        assert ("held_s" in row) == (server is lan.servers[1])  # only the partner has recorded the full lease


def test_the_renewal_of_a_lease_that_no_partner_has_stored_is_shortened_to_the_lead_time(lan):
    table = lan.nodes[0]._leases
    table.at(lan.held[1]).is_pending = True
    lan.cut = lambda sender, receiver: True
    (granted_s,) = lan.renew_by_unicast([1], 0)
    assert table.at(lan.held[1]).shortened_end() == pytest.approx(lan.now + granted_s, abs=2)


@pytest.mark.parametrize("is_same_client", [False, True])
def test_a_shortened_end_is_not_passed_on_to_another_binding(lan, is_same_client):
    shorten(lan, 0)
    node = lan.nodes[0]
    lease = node._leases.at(lan.held[1])
    other = replace(lease.stored(), identity=b"\0other")
    assert node.inspect.client_end(lease.stored(), lan.now)
    assert node.inspect.client_end(other, lan.now) is None
    if is_same_client:
        node._leases.keep(lease, lease.expires_at)
    identity = lease.identity if is_same_client else other.identity
    node._leases.bind(lease.address, identity, lease.chaddr, LEASED, lease.expires_at)
    assert lease.shortened_end() is None


class WatchedLan(VirtualLan):
    """``sent``: the address and the shortened length in each record of a binding that the first server has sent."""

    def __init__(self):
        self.sent = set()
        super().__init__()

    def _perform(self, number, effect):
        if number == 0 and isinstance(effect, f.SendUnicast):
            sections = getattr(Packet(0, 0, 1, effect.data).message, "sections", ())
            self.sent |= {(x.address, x.shortened_s) for section in sections for x in section.records if x.state}
        super()._perform(number, effect)


def test_a_shortened_lease_costs_no_traffic_after_its_release():
    lan = WatchedLan()
    lan.arrive(2, at=0)
    shorten(lan, 0)
    lan.stopped.add(1)
    lan.sent.clear()
    lan.start(1)
    assert lan.sent == {(lan.held[1], SHORT_S)}
    lan.sent.clear()
    lan.give_back(1, 0)
    assert lan.sent == {(lan.held[1], 0)}


@pytest.mark.interpreted
@either_granter
def test_a_peer_lists_the_end_if_only_the_granter_knows_it(lan, granter, monkeypatch):
    """A mesh node has no copy of most leases."""
    unaware = lan.servers[1 - granter]
    monkeypatch.setattr(unaware.node.inspect, "client_end", lambda lease, now: None)
    ends_at = shorten(lan, granter)
    (peer,) = [server for server in lan.servers if server.ask("leases", copies=True)["leases"]]
    (row,) = peer.json("leases")["clients"]
    assert lan.now + row["expires_in_s"] == pytest.approx(ends_at, abs=3)


@either_granter
def test_a_peer_lists_the_owners_later_renewal_before_it_is_replicated(lan, granter):
    lan.renew_by_unicast([1], granter)
    lan.run_for(100)
    lan.renew_by_unicast([1], 1 - granter)
    (peer,) = [server for server in lan.servers if server.ask("leases", copies=True)["leases"]]
    assert peer.json("leases")["clients"][0]["expires_in_s"] > LEASE_S - 10


@either_granter
def test_a_released_lease_has_no_shortened_end(lan, granter):
    shorten(lan, granter)
    lan.run_for(90)
    other = lan.servers[1 - granter]
    assert "held_s" in str(other.json("leases"))
    lan.stopped.add(granter)
    other.feed_event(e.EndLease(lan.held[1]))
    assert "held_s" not in str(other.json("leases", "--here")) + str(other.json("leases", "--copies"))


@pytest.mark.slow
@either_granter
def test_after_the_hold_the_history_ends_with_the_lease(lan, granter):
    def ends():
        return [row["ended_at"] for each in lan.servers for row in each.ask("history", subject=DEVICE)["history"]]

    ends_at = shorten(lan, granter)
    assert ends() == [None, None]
    assert lan.servers[0].ask("history", subject=DEVICE)["history"][0]["heard_at"] <= lan.now
    lan.run_for(SHORT_S + 10 + 2 * LEASE_S)
    assert ends() == pytest.approx([ends_at] * 2, abs=3)


def test_a_dhcpv6_lease_is_shortened_too(lan):
    client = lan.client()
    assert client.boot()
    lan.run_for(20)
    assert client.renew()
    lan.set_lease_time(SHORT_S)
    assert client.renew()
    lan.run_for(10)
    for server in lan.servers:
        rows = server.ask("latest-leases", family="6")["leases"]
        assert [row["expires_in_s"] < SHORT_S < row["held_s"] for row in rows] == [True, True]
