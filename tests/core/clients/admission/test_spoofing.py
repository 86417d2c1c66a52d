"""Resistance to address starvation and forged messages from a host on the client network."""

import pytest

from ddhcp.core import Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.bindings.lease_time import FIRST_LEASE_S
from ddhcp.core.bindings.termination import DECLINED_WITHIN_S
from ddhcp.core.clients.admission.rate_limits import INFORM_BURST, INFORMS_PER_S
from ddhcp.core.policy import Limits, Network, Policy
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.segment import POOL, SERVER, Segment, address, discover, mac, request, say

SMALL = Pool(address("10.0.0.0"), 26, 64)
LEASE_S = 3600
RELAY = address("10.9.0.1")
IDENTIFIER = b"\0mine"


def spoofed_mac(number: int) -> bytes:
    return b"\x02\xf1" + number.to_bytes(4, "big")


def message(kind: str, number: int, target: int) -> Message:
    """Build a message about ``target`` from spoofed MAC address ``number``."""
    name = spoofed_mac(number)
    return {
        "discover": discover(name),
        "selecting": request(name, o50=target, o54=SERVER),
        "rebooting": request(name, o50=target),
        "renewing": request(name, ciaddr=target),
        "without address": request(name),
        "decline": say(c.DECLINE, name, o50=target, o54=SERVER),
        "release": say(c.RELEASE, name, ciaddr=target, o54=SERVER),
        "inform": say(c.INFORM, name, ciaddr=target),
    }[kind]


KINDS = ("discover", "selecting", "rebooting", "renewing", "without address", "decline", "release", "inform")


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("kind", KINDS)
def test_existing_clients_keep_their_addresses_during_a_flood(kind: str) -> None:
    segment = Segment(Policy(rapid_commit=True), pool=SMALL, lease_time_s=LEASE_S)
    held = {client: segment.lease(client) for client in range(1, 9)}
    away = segment.lease(9)
    segment.pass_time(60)
    segment.ask(request(9, ciaddr=away), source=away)
    segment.send(say(c.RELEASE, 9, ciaddr=away, o54=SERVER), source=away)

    def flood(first: int, seconds: float) -> None:
        for number in range(first, first + int(10 * seconds)):
            segment.send(message(kind, number, SMALL.prefix + 1 + number % 62), wait_s=0)
            segment.pass_time(0.1)

    flood(0, 300)
    for client, bound in held.items():
        ack = segment.ask(request(client, ciaddr=bound), source=bound)
        assert (ack.kind, ack.address, ack.message.lease_time_s) == (c.ACK, bound, LEASE_S)
    before = len(segment.replies)
    for tries in range(FIRST_LEASE_S // 10 + 1):  # retransmissions
        segment.send(discover(9), wait_s=0)
        flood(3000 + 100 * tries, 10)
    assert c.OFFER in [reply.kind for reply in segment.replies[before:] if reply.message.chaddr[:6] == mac(9)]


def test_first_leases_are_short_when_the_pool_runs_low() -> None:
    """Spoofed clients' leases expire soon; real clients renew for the full time."""
    segment = Segment(pool=SMALL, lease_time_s=LEASE_S)
    got = [segment.ask(request(spoofed_mac(number), o50=SMALL.prefix + number)) for number in range(2, 60)]
    times = [ack.message.lease_time_s for ack in got]
    assert times == sorted(times, reverse=True)
    assert set(times) == {LEASE_S, FIRST_LEASE_S}
    assert times.count(LEASE_S) <= 48
    last = got[-1]
    segment.pass_time(FIRST_LEASE_S / 2)
    ack = segment.ask(request(last.message.chaddr[:6], ciaddr=last.address), source=last.address)
    assert ack.message.lease_time_s == LEASE_S
    segment.pass_time(FIRST_LEASE_S)
    assert sum(lease.state == "leased" for lease in segment.node.leases()) == times.count(LEASE_S) + 1


@pytest.mark.parametrize("way", ["offered", "rapid", "selecting", "rebooting", "renewing", "relayed"])
def test_the_per_mac_limit_applies_to_every_way_of_leasing(way: str) -> None:
    segment = Segment(
        Policy(limits=Limits(identities_per_mac=4), rapid_commit=True, relays=(Network(RELAY),)), pool=SMALL
    )
    for number in range(60):
        target, fields = SMALL.prefix + 2 + number, {"o61": b"\0" + number.to_bytes(2, "big")}
        if way in ("offered", "rapid", "relayed"):
            fields |= {"o80": b""} if way == "rapid" else {"giaddr": RELAY} if way == "relayed" else {}
            for reply in segment.send(discover(1, **fields)):
                segment.send(request(1, o50=reply.address, o54=SERVER, **fields))
        elif way == "renewing":
            segment.send(request(1, ciaddr=target, **fields))
        else:
            segment.send(request(1, o50=target, **fields, **({"o54": SERVER} if way == "selecting" else {})))
        segment.pass_time(1)
    assert 0 < sum(lease.state == "leased" for lease in segment.node.leases()) <= 4


# -- forged RELEASE and DECLINE ----------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", [c.DECLINE, c.RELEASE])
@pytest.mark.parametrize("claimed", [{}, {"o61": b"\0another"}], ids=["without identifier", "with another"])
def test_release_and_decline_require_the_client_identifier(kind: int, claimed: dict[str, bytes]) -> None:
    """RFC 2131 4.3.3, 4.3.4. The hardware address alone is easy to learn."""
    segment = Segment()
    bound = segment.lease(1, o61=IDENTIFIER)
    segment.send(say(kind, 1, ciaddr=bound, o50=bound, o54=SERVER, **claimed))
    assert [lease.state for lease in segment.node.leases()] == ["leased"]


def test_decline_is_accepted_only_shortly_after_an_ack() -> None:
    segment = Segment()
    bound = segment.lease(1)
    segment.pass_time(DECLINED_WITHIN_S + 1)
    segment.send(say(c.DECLINE, 1, o50=bound, o54=SERVER))
    assert segment.why(1) == ("ignored", "decline-of-no-lease")
    segment.ask(request(1, o50=bound))
    segment.send(say(c.DECLINE, 1, o50=bound, o54=SERVER))
    assert [lease.state for lease in segment.node.leases()] == ["declined"]


def test_a_client_can_renew_after_a_forged_decline() -> None:
    segment = Segment()
    bound = segment.lease(1)
    segment.send(say(c.DECLINE, 1, o50=bound, o54=SERVER))
    ack = segment.ask(request(1, ciaddr=bound), source=bound)
    assert (ack.kind, ack.address) == (c.ACK, bound)


def test_a_forged_release_does_not_let_another_client_take_the_address() -> None:
    """A released address is probed before another client gets it."""
    segment = Segment()
    bound = segment.lease(1)
    segment.answers_for = lambda asked: mac(1) if asked == bound else None
    segment.send(say(c.RELEASE, 1, ciaddr=bound, o54=SERVER), source=bound)
    for theft in (request(2, o50=bound), request(2, ciaddr=bound), request(2, o50=bound, o54=SERVER)):
        assert segment.ask(theft).kind == c.NAK
    assert segment.ask(discover(2, o50=bound)).address != bound
    ack = segment.ask(request(1, ciaddr=bound), source=bound)
    assert (ack.kind, ack.address) == (c.ACK, bound)


# -- INFORM --------------------------------------------------------------------------------------------------------


def test_inform_is_rate_limited_only_for_unknown_clients() -> None:
    """Each reply to an absent host costs the kernel an ARP resolution."""
    segment = Segment()
    bound = segment.lease(1)
    answered = sum(bool(segment.send(message("inform", n, POOL.prefix + 9), wait_s=0)) for n in range(5000))
    assert answered == INFORM_BURST
    assert segment.ask(say(c.INFORM, 1, ciaddr=bound), source=bound).kind == c.ACK
    segment.pass_time(1)
    answered = sum(bool(segment.send(message("inform", n, POOL.prefix + 9), wait_s=0)) for n in range(5000, 9999))
    assert answered == INFORMS_PER_S
    assert len([x for x in segment.effects if isinstance(x, f.RunHook) and x.arguments[0] == "inform"]) < 300


# -- forged giaddr ---------------------------------------------------------------------------------------------------


def test_a_relay_is_accepted_only_on_the_interface_that_routes_to_it() -> None:
    """Otherwise a guest could exhaust another network's addresses."""
    segment = Segment(Policy(relays=(Network(SERVER + 4), Network(RELAY))))
    segment.feed(e.ClientLinkUp(e.ClientLink("guests", address("192.168.7.1"), 24, mac(99))))
    assert segment.ask(discover(1, giaddr=SERVER + 4)).kind == c.OFFER
    assert segment.send(discover(2, giaddr=SERVER + 4), link="guests") == []
    assert segment.why(2) == ("ignored", "relay-elsewhere")
    astray = e.DhcpReceived("guests", discover(3, giaddr=RELAY).encode(), 0, SERVER)
    astray.is_astray = True
    segment.feed(astray)
    assert segment.why(3) == ("ignored", "relay-elsewhere")


def test_a_client_renews_after_a_forged_release_although_its_rate_limit_is_used_up() -> None:
    segment = Segment()
    bound = segment.lease(1)
    for _ in range(200):
        segment.send(discover(1), wait_s=0)
    segment.send(say(c.RELEASE, 1, ciaddr=bound, o54=SERVER), wait_s=0)
    assert [reply.kind for reply in segment.send(request(1, ciaddr=bound), source=bound, wait_s=0)] == [c.ACK]


def test_a_rush_takes_no_lease_of_a_shared_mac_address_while_blocks_are_free():
    """A client that has just got its address may still be checking it, and then answers no probe."""
    segment = Segment()
    shared = {segment.lease(1, o61=b"\0" + bytes((number,))) for number in range(12)}
    for client in range(2, 80):
        segment.send(discover(client), wait_s=0)
    for _ in range(8):  # a busy server's claim takes longer than its probes
        segment.now += 0.3
        segment.feed(e.Wake())
    assert {lease.address for lease in segment.node.leases() if lease.state == "leased"} == shared
