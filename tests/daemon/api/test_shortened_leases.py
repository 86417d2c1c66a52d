"""After the lease time is lowered, every server gives the lease's end, although it holds the address for longer."""

from __future__ import annotations

import contextlib

import pytest

from ddhcp.core import dotted
from ddhcp.core import events as e
from support.managed_lan6 import NAMES, ManagedLan6
from support.virtual_lan import LEASE_S, mac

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
    assert lan.renew_by_unicast([1], granter) == {SHORT_S}
    return lan.now + SHORT_S


def listed(lan):
    """Return the end of the lease and of the hold, if any, in each list of each running server."""
    ends = []
    for number in lan.running():
        for command, arguments in LISTS:
            for row in lan.servers[number].ask(command, **arguments)["leases"]:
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
    lan.run_for(SHORT_S + 10)  # the device may have missed the ACK, and so keeps its address
    assert_shortened(lan, ends_at)


@either_granter
def test_explain_tells_the_lease_from_the_hold(lan, granter):
    shorten(lan, granter)
    for server in lan.servers:
        assert "was shortened, and ends in 3m" in said(server)[1]
    lan.run_for(SHORT_S)
    for server in lan.servers:
        first, second, third, *_ = said(server)
        assert "was last leased to" in first
        assert "was shortened, and ran out" in second
        assert f"is held for {DEVICE} for up to 1h" in third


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


@either_granter
@pytest.mark.parametrize("restarted", [0, 1])
@pytest.mark.parametrize("is_crash", [False, True])
def test_a_restarted_server_learns_the_end_from_its_partner(lan, granter, restarted, is_crash):
    ends_at = shorten(lan, granter)
    lan.run_for(5)
    (lan.kill if is_crash else lan.stop)(restarted)
    assert_shortened(lan, ends_at)
    lan.start(restarted)
    lan.manage_anew(restarted)
    lan.pass_time(5)
    assert_shortened(lan, ends_at)


@pytest.mark.parametrize("crashed", [0, 1])
def test_a_record_that_a_crash_has_prolonged_is_no_shortened_lease(lan, crashed):
    lan.renew_by_unicast([1], 1 - crashed)
    lan.kill(crashed)
    lan.arrive(1)  # so that the records differ, and all are sent
    lan.start(crashed)
    lan.manage_anew(crashed)
    assert not any(held_until for _, held_until in listed(lan))


def test_a_partner_lists_the_lead_time_that_a_device_got_while_it_was_slow(lan):
    lan.give_back(1, 0)
    lan.run_for(5)
    lan.cut = lambda sender, receiver: sender == 1  # the record arrives, but no acknowledgement
    granted_s = lan.boot(2, at=0)
    lan.cut = lambda sender, receiver: False
    assert granted_s < LEASE_S
    lan.run_for(10)
    for server in lan.servers:
        (row,) = [row for row in server.ask("latest-leases")["leases"] if row["address"] == dotted(lan.held[2])]
        assert row["expires_in_s"] == pytest.approx(granted_s - 10, abs=4)


@pytest.mark.interpreted
@either_granter
def test_a_peer_lists_the_end_if_only_the_granter_knows_it(lan, granter, monkeypatch):
    """The owner may run an older version, and a mesh node has no copy of most leases."""
    unaware = lan.servers[1 - granter]
    monkeypatch.setattr(unaware.node.inspect, "shortened_end", lambda lease: None)
    ends_at = shorten(lan, granter)
    (peer,) = [server for server in lan.servers if server.ask("leases", copies=True)["leases"]]
    (row,) = peer.json("leases")["clients"]
    assert lan.now + row["expires_in_s"] == pytest.approx(ends_at, abs=3)


@either_granter
def test_a_released_lease_has_no_shortened_end(lan, granter):
    shorten(lan, granter)
    lan.run_for(90)
    other = lan.servers[1 - granter]
    assert "held_s" in str(other.json("leases"))
    lan.stopped.add(granter)
    other.feed_event(e.EndLease(lan.held[1]))
    assert "held_s" not in str(other.json("leases", "--here")) + str(other.json("leases", "--copies"))


@either_granter
def test_the_history_ends_with_the_lease_also_after_the_hold(lan, granter):
    def ends():
        return [row["ended_at"] for each in lan.servers for row in each.ask("history", subject=DEVICE)["history"]]

    ends_at = shorten(lan, granter)
    assert ends() == [None, None]
    for wait_s in (SHORT_S + 10, 2 * LEASE_S):
        lan.run_for(wait_s)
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
