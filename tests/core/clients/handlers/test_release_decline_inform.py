"""RELEASE, DECLINE and INFORM. Brackets name Kea's equivalent tests."""

import pytest

from ddhcp.core import effects as f
from ddhcp.core.policy import Conflicts, Policy, Probe
from ddhcp.dhcp import constants as c
from support.segment import SERVER, Segment, address, discover, mac, say

OTHER = address("192.0.2.7")
UNPROBED = Policy(conflicts=Conflicts(probe=Probe.NEVER))


@pytest.mark.parametrize("named", [{}, {"o54": SERVER}], ids=["without server identifier", "with it"])
def test_f1_release_ends_the_lease_without_a_reply(named: dict[str, int]) -> None:
    """RFC 2131 4.3.4: the client's record is retained."""
    segment = Segment()
    bound = segment.lease()
    assert segment.send(say(c.RELEASE, ciaddr=bound, **named)) == []
    assert [lease.state for lease in segment.node.leases()] == ["released"]


@pytest.mark.parametrize(
    ("client", "fields"),
    [(2, {}), (1, {"o61": b"\0other"}), (1, {"o54": OTHER}), (1, {"ciaddr": address("10.0.0.77")}), (1, {"ciaddr": 0})],
    ids=["HWAddress", "ClientId", "server", "IPAddress", "no address"],
)
def test_f1_i24_a_non_matching_release_is_ignored(client: int, fields: dict[str, object]) -> None:
    """[releaseNonMatching...]"""
    segment = Segment()
    bound = segment.lease(1, o61=b"\0one")
    segment.send(say(c.RELEASE, client, **({"ciaddr": bound, "o61": b"\0one" if client == 1 else b"\0two"} | fields)))
    assert [lease.state for lease in segment.node.leases()] == ["leased"]
    assert segment.count("dhcp.drop.release-of-no-lease") == 1


def test_f1_a_second_release_changes_nothing() -> None:
    """[releaseAlreadyReleased]"""
    segment = Segment()
    bound = segment.lease()
    segment.send(say(c.RELEASE, ciaddr=bound))
    segment.send(say(c.RELEASE, ciaddr=bound))
    assert segment.count("dhcp.drop.release-of-no-lease") == 1


def test_f2_a_released_address_is_not_reused_first() -> None:
    segment = Segment()
    bound = segment.lease(1)
    segment.send(say(c.RELEASE, 1, ciaddr=bound))
    assert segment.ask(discover(2)).address != bound


def test_f3_f5_a_declined_address_enters_probation_and_the_client_gets_another() -> None:
    """RFC 2131 4.3.3: the address is marked unavailable and the administrator notified."""
    segment = Segment()
    bound = segment.lease()
    assert segment.send(say(c.DECLINE, o50=bound, o54=SERVER)) == []
    assert [lease.state for lease in segment.node.leases()] == ["declined"]
    other = segment.lease()
    assert other != bound
    assert segment.ask(discover(2, o50=bound)).address != bound
    assert segment.logged("address-declined")


@pytest.mark.parametrize("user", [None, mac(7)], ids=["unused", "in use"])
def test_a_decline_without_the_leases_identifier_is_checked_by_a_probe(user: bytes | None) -> None:
    """A second system on one machine gets the lease of the first, and must be able to leave it in a conflict."""
    segment = Segment()
    bound = segment.lease(1, o61=b"\0first system")
    assert segment.lease(1) == bound
    segment.answers_for = {bound: user}.get
    segment.send(say(c.DECLINE, 1, o50=bound, o54=SERVER))
    assert (segment.lease(1) != bound) is (user is not None)


@pytest.mark.parametrize("client", [1, 2])
def test_f3_i24_only_the_lease_holder_may_decline(client: int) -> None:
    """[declineAfterRelease]"""
    segment = Segment()
    bound = segment.lease(1)
    if client == 1:
        segment.send(say(c.RELEASE, 1, ciaddr=bound))
    segment.send(say(c.DECLINE, client, o50=bound))
    assert segment.count("dhcp.drop.decline-of-no-lease") == 1
    assert segment.count("dhcp.declined") == 0


def test_f3_declining_an_expired_lease_is_ignored() -> None:
    """[declineAfterExpire]"""
    segment = Segment()
    bound = segment.lease()
    segment.pass_time(301)
    segment.send(say(c.DECLINE, o50=bound))
    assert segment.count("dhcp.declined") == 0


def test_f4_probation_ends_after_minutes() -> None:
    segment = Segment(UNPROBED)
    bound = segment.lease()
    segment.send(say(c.DECLINE, o50=bound))
    segment.pass_time(601)
    assert segment.ask(discover(2, o50=bound)).address == bound


def test_f4_i24_one_client_can_decline_at_most_three_addresses() -> None:
    """Apple's clients may decline one address after the other (Q15)."""
    segment = Segment(Policy(conflicts=Conflicts(max_declined_share=1)))
    tried = []
    for _ in range(12):
        tried.append(segment.lease())
        segment.send(say(c.DECLINE, o50=tried[-1]))
        segment.pass_time(2)
    assert segment.count("dhcp.declined") == 3
    assert all(tried[n] != tried[n + 1] for n in range(11)), "F5"


def test_f4_the_declined_share_of_the_pool_is_capped() -> None:
    segment = Segment(Policy(conflicts=Conflicts(max_declined_share=0.1)))
    for client in range(1, 20):
        bound = segment.lease(client)
        segment.send(say(c.DECLINE, client, o50=bound))
    assert segment.count("dhcp.declined") <= 7


def test_f4_a_declined_address_is_persisted() -> None:
    segment = Segment()
    bound = segment.lease()
    segment.send(say(c.DECLINE, o50=bound))
    (row,) = [x.lease for x in segment.effects if isinstance(x, f.SaveLease) and x.lease.state == "declined"]
    assert (row.address, row.expires_at) == (bound, segment.now - 0.25 + 600)


def test_e6_f6_inform_returns_options_without_a_lease() -> None:
    """RFC 2131 3.4, RFC 2131 4.3.5: options to ciaddr, no lease, no yiaddr, nothing allocated."""
    segment = Segment(options={15: b"mesh"})
    ack = segment.ask(say(c.INFORM, ciaddr=address("10.0.0.200"), o55=bytes((15, 51, 58))))
    assert (ack.kind, ack.address, ack.effect.address) == (c.ACK, 0, address("10.0.0.200"))
    assert not {51, 58, 59} & ack.message.options.keys()
    assert ack.message.options[15] == b"mesh"
    assert segment.node.leases() == []


def test_e6_i27_inform_from_another_network_is_ignored() -> None:
    segment = Segment()
    assert segment.send(say(c.INFORM, ciaddr=OTHER)) == []
    assert segment.why(1) == ("ignored", "inform-from-elsewhere")
    assert segment.ask(say(c.INFORM), source=address("10.0.0.9")).effect.address == address("10.0.0.9")
