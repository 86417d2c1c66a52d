"""What one machine on a client network can do to the others, by sending what it likes in as many names as it likes."""

import pytest

from ddhcp.core import Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.bindings.granting import FIRST_LEASE_S
from ddhcp.core.bindings.termination import DECLINED_WITHIN_S
from ddhcp.core.clients.admission.rate_limits import INFORMS_AT_ONCE, INFORMS_PER_S
from ddhcp.core.policy import Limits, Network, Policy
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.segment import POOL, SERVER, Segment, address, discover, mac, request, say

SMALL = Pool(address("10.0.0.0"), 26, 64)
LEASE_S = 3600
RELAY = address("10.9.0.1")
IDENTIFIER = b"\0mine"


def stranger(number: int) -> bytes:
    return b"\x02\xf1" + number.to_bytes(4, "big")


def message(kind: str, number: int, about: int) -> Message:
    """What somebody says in a name that nobody used before."""
    name = stranger(number)
    return {
        "discover": discover(name),
        "selecting": request(name, o50=about, o54=SERVER),
        "rebooting": request(name, o50=about),
        "renewing": request(name, ciaddr=about),
        "without address": request(name),
        "decline": say(c.DECLINE, name, o50=about, o54=SERVER),
        "release": say(c.RELEASE, name, ciaddr=about, o54=SERVER),
        "inform": say(c.INFORM, name, ciaddr=about),
    }[kind]


KINDS = ("discover", "selecting", "rebooting", "renewing", "without address", "decline", "release", "inform")


@pytest.mark.parametrize("kind", KINDS)
def test_a_flood_leaves_those_who_were_there_with_their_addresses(kind: str) -> None:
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
    for tries in range(FIRST_LEASE_S // 10 + 1):  # clients ask again and again
        segment.send(discover(9), wait_s=0)
        flood(3000 + 100 * tries, 10)
    assert c.OFFER in [reply.kind for reply in segment.replies[before:] if reply.message.chaddr[:6] == mac(9)]


def test_addresses_taken_in_made_up_names_are_back_soon() -> None:
    """However long leases are: whoever is there renews."""
    segment = Segment(pool=SMALL, lease_time_s=LEASE_S)
    got = [segment.ask(request(stranger(number), o50=SMALL.prefix + number)) for number in range(2, 60)]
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
def test_one_hardware_address_has_as_many_addresses_as_the_limit_says(way: str) -> None:
    """Whatever it sends, and under however many client identifiers."""
    segment = Segment(
        Policy(limits=Limits(identities_per_mac=4), rapid_commit=True, relays=(Network(RELAY),)), pool=SMALL
    )
    for number in range(60):
        about, fields = SMALL.prefix + 2 + number, {"o61": b"\0" + number.to_bytes(2, "big")}
        if way in ("offered", "rapid", "relayed"):
            fields |= {"o80": b""} if way == "rapid" else {"giaddr": RELAY} if way == "relayed" else {}
            for reply in segment.send(discover(1, **fields)):
                segment.send(request(1, o50=reply.address, o54=SERVER, **fields))
        elif way == "renewing":
            segment.send(request(1, ciaddr=about, **fields))
        else:
            segment.send(request(1, o50=about, **fields, **({"o54": SERVER} if way == "selecting" else {})))
        segment.pass_time(1)
    assert 0 < sum(lease.state == "leased" for lease in segment.node.leases()) <= 4


def test_who_names_an_address_that_it_does_not_have_is_no_known_client() -> None:
    segment = Segment()
    bound, other = segment.lease(1), segment.lease(2)
    said = (
        (discover(1), True), (discover(3), False), (request(1, ciaddr=bound), True), (request(1, ciaddr=other), False),
        (request(1, ciaddr=address("192.0.2.1")), False), (discover(1, giaddr=RELAY), False),
    )  # fmt: skip
    for message_, is_known in said:
        event = e.DhcpReceived(segment.link.name, message_.encode(), 0, SERVER)
        assert segment.node.is_known(event) is is_known, message_
    assert not segment.node.is_known(e.DhcpReceived(segment.link.name, b"", 0, SERVER))


# -- in the name of others ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", [c.DECLINE, c.RELEASE])
@pytest.mark.parametrize("claimed", [{}, {"o61": b"\0another"}], ids=["without identifier", "with another"])
def test_nobody_gives_an_address_away_who_does_not_know_its_identifier(kind: int, claimed: dict[str, bytes]) -> None:
    """RFC 2131 4.3.3, 4.3.4. Everybody knows the hardware address of everybody else."""
    segment = Segment()
    bound = segment.lease(1, o61=IDENTIFIER)
    segment.send(say(kind, 1, ciaddr=bound, o50=bound, o54=SERVER, **claimed))
    assert [lease.state for lease in segment.node.leases()] == ["leased"]


def test_an_address_is_declined_shortly_after_it_was_given() -> None:
    segment = Segment()
    bound = segment.lease(1)
    segment.pass_time(DECLINED_WITHIN_S + 1)
    segment.send(say(c.DECLINE, 1, o50=bound, o54=SERVER))
    assert segment.why(1) == ("ignored", "decline-of-no-lease")
    segment.ask(request(1, o50=bound))
    segment.send(say(c.DECLINE, 1, o50=bound, o54=SERVER))
    assert [lease.state for lease in segment.node.leases()] == ["declined"]


def test_who_is_there_keeps_an_address_that_was_declined_in_its_name() -> None:
    segment = Segment()
    bound = segment.lease(1)
    segment.send(say(c.DECLINE, 1, o50=bound, o54=SERVER))
    ack = segment.ask(request(1, ciaddr=bound), source=bound)
    assert (ack.kind, ack.address) == (c.ACK, bound)


def test_nobody_gets_an_address_by_giving_it_back_in_the_name_of_its_client() -> None:
    """Who wants what was another's is offered an address, after a check."""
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


def test_strangers_are_informed_at_a_rate_and_clients_at_any_time() -> None:
    """Each answer may have the kernel look for somebody who is not there."""
    segment = Segment()
    bound = segment.lease(1)
    answered = sum(bool(segment.send(message("inform", n, POOL.prefix + 9), wait_s=0)) for n in range(5000))
    assert answered == INFORMS_AT_ONCE
    assert segment.ask(say(c.INFORM, 1, ciaddr=bound), source=bound).kind == c.ACK
    segment.pass_time(1)
    answered = sum(bool(segment.send(message("inform", n, POOL.prefix + 9), wait_s=0)) for n in range(5000, 9999))
    assert answered == INFORMS_PER_S
    assert len([x for x in segment.effects if isinstance(x, f.RunHook) and x.arguments[0] == "inform"]) < 300


# -- in the name of a relay ------------------------------------------------------------------------------------------


def test_a_relay_counts_only_on_the_link_that_leads_to_it() -> None:
    """Else a guest takes the addresses of another network."""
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
