"""ARP probes before an OFFER."""

import pytest

from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.policy import Conflicts, Network, Policy, Probe
from ddhcp.dhcp import constants as c
from support.segment import SERVER, Segment, address, chaddr_of, discover, mac, request, say

RELAY = address("10.9.0.1")


def probes(segment: Segment) -> list[f.ProbeAddress]:
    return [x for x in segment.effects if isinstance(x, f.ProbeAddress)]


def released_address(**conflicts: object) -> tuple[Segment, int]:
    """Return a segment and an address that client 2 leased and released."""
    segment = Segment(Policy(conflicts=Conflicts(**conflicts)))  # type: ignore[arg-type]
    bound = segment.lease(2)
    segment.send(say(c.RELEASE, 2, ciaddr=bound))
    segment.effects.clear()
    return segment, bound


def test_b8_a_reused_address_is_probed_before_the_offer() -> None:
    """RFC 2131 2.2, RFC 5227. Without an ARP reply, the OFFER follows the probe timeout."""
    segment, bound = released_address()
    assert segment.send(discover(1, o50=bound), wait_s=0) == []
    assert probes(segment) == [f.ProbeAddress("client0", bound, 2.0, is_ordinary=True)]
    segment.pass_time(0.19)
    assert segment.replies[-1].message.chaddr != chaddr_of(1)
    segment.pass_time(0.02)
    assert (segment.replies[-1].kind, segment.replies[-1].address) == (c.OFFER, bound)


def test_b8_an_arp_reply_marks_the_address_declined_and_another_is_offered() -> None:
    segment, bound = released_address()
    segment.send(discover(1, o50=bound), wait_s=0)
    segment.feed(e.AddressProbed("client0", bound, True, b"\x02\xee\0\0\0\1"))
    offer = segment.replies[-1]
    assert (offer.kind, offer.message.chaddr) == (c.OFFER, chaddr_of(1))
    assert offer.address != bound
    assert {lease.address: lease.state for lease in segment.node.leases()}[bound] == "declined"
    assert segment.logged("address-in-use")[0]["by"] == "02:EE:00:00:00:01"


def test_b8_an_arp_reply_from_the_client_itself_is_no_conflict() -> None:
    segment, bound = released_address()
    segment.send(discover(1, o50=bound), wait_s=0)
    segment.feed(e.AddressProbed("client0", bound, True, mac(1)))
    assert segment.replies[-1].address == bound


def test_b8_a_negative_probe_result_ends_the_wait() -> None:
    segment, bound = released_address()
    segment.send(discover(1, o50=bound), wait_s=0)
    segment.feed(e.AddressProbed("client0", bound, False))
    assert segment.replies[-1].address == bound


@pytest.mark.parametrize("by", [None, mac(1), b"\x02\xee\0\0\0\1"])
def test_b8_a_bound_client_gets_an_offer_whatever_the_probe_result(by: bytes | None) -> None:
    """In an adopted block, even a client's current address is probed."""
    segment = Segment()
    bound = segment.lease(1)
    segment.node._leases.mark_for_probe(bound)
    assert segment.send(discover(1), wait_s=0) == []
    segment.feed(e.AddressProbed("client0", bound, by is not None, by or b""))
    offer = segment.replies[-1]
    assert (offer.kind, offer.message.chaddr) == (c.OFFER, chaddr_of(1))
    assert (offer.address == bound) is (by in (None, mac(1)))


def test_b8_a_repeated_discover_does_not_probe_again() -> None:
    segment, bound = released_address()
    for xid in range(5):
        segment.send(discover(1, o50=bound, xid=xid), wait_s=0)
    segment.pass_time(0.3)
    assert [probe.address for probe in probes(segment)].count(bound) == 1
    assert segment.replies[-1].address == bound


def test_b8_new_addresses_running_leases_and_requests_need_no_probe() -> None:
    """RFC 2131 3.1 step 4, 3.2 step 2: the client itself may answer."""
    segment = Segment()
    bound = segment.lease(2)
    segment.pass_time(60)
    probed = [probe.address for probe in probes(segment)].count(bound)
    segment.ask(discover(3), wait_s=0)
    segment.ask(discover(2, o50=bound), wait_s=0)
    segment.ask(request(2, o50=bound, o54=SERVER), wait_s=0)
    segment.ask(request(2, o50=bound), wait_s=0)
    assert [probe.address for probe in probes(segment)].count(bound) == probed


@pytest.mark.parametrize("mode", Probe)
def test_b8_the_probe_mode_decides_which_offers_wait(mode: Probe) -> None:
    segment, bound = released_address(probe=mode)
    is_at_once = len(segment.send(discover(1, o50=bound), wait_s=0)) == 1
    assert is_at_once is (mode is Probe.NEVER)
    at_once = sum(len(segment.send(discover(client), wait_s=0)) for client in range(3, 23))
    assert (at_once == 20) is (mode is not Probe.ALWAYS)
    assert bool(probes(segment)) is (mode is not Probe.NEVER)


def test_b8_an_address_that_was_declined_is_probed_when_its_probation_ends() -> None:
    segment = Segment()
    bound = segment.lease(1)
    segment.send(say(c.DECLINE, 1, o50=bound))
    segment.pass_time(601)
    segment.effects.clear()
    segment.send(discover(2, o50=bound), wait_s=0)
    assert [x.address for x in probes(segment)] == [bound]


def test_b8_no_arp_probe_delays_a_relayed_client() -> None:
    segment = Segment(Policy(relays=(Network(RELAY),), conflicts=Conflicts(probe=Probe.ALWAYS)))
    assert segment.ask(discover(giaddr=RELAY), wait_s=0).kind == c.OFFER
