"""Per-client limits on DISCOVERs, NAKs, offers and addresses."""

import pytest

from ddhcp.core import Pool
from ddhcp.core.policy import Conflicts, Limits, Policy, Probe
from ddhcp.dhcp import constants as c
from support.segment import POOL, SERVER, Segment, address, chaddr_of, discover, request

UNPROBED = Policy(conflicts=Conflicts(probe=Probe.NEVER))


def test_w11_identities_of_one_hardware_address_are_capped() -> None:
    """I25. Further identifiers are served once unused offers are reclaimed."""
    segment = Segment(Policy(limits=Limits(identities_per_mac=4)))
    answered = [bool(segment.send(discover(1, o61=b"\0" + bytes((n,))), wait_s=0)) for n in range(10)]
    assert answered == [True] * 4 + [False] * 6
    assert segment.why(1) == ("waiting", "no-free-address")
    assert segment.ask(discover(2)).kind == c.OFFER
    segment.pass_time(5)
    assert segment.ask(discover(1, o61=b"\0\7")).kind == c.OFFER
    assert len({reply.address for reply in segment.replies}) == 5


def test_w11_discovers_of_one_client_are_limited() -> None:
    segment = Segment()
    assert sum(len(segment.send(discover(1, xid=n), wait_s=0)) for n in range(100)) == 64
    assert segment.why(1) == ("ignored", "discover-rate")
    segment.pass_time(1)
    assert segment.ask(discover(1)).kind == c.OFFER


def test_i26_naks_are_limited() -> None:
    """The limit stops a client from scanning the pool for bound addresses."""
    segment = Segment()
    for other in range(10, 20):
        segment.lease(other)
    bound = [lease.address for lease in segment.node.leases()]
    answers = [segment.send(request(1, o50=one, xid=n), wait_s=0) for n in range(3) for one in bound]
    assert sum(map(len, answers)) == 5
    assert segment.why(1) == ("ignored", "nak-rate")


def test_i25_unused_offers_are_reclaimed_when_the_pool_is_exhausted() -> None:
    """An offered address is held until the offer expires (B9, RFC 2131 3.1 step 4)."""
    segment = Segment(UNPROBED)
    for client in range(1000, 1300):  # spoofed clients take the whole pool
        segment.send(discover(client), wait_s=0)
        segment.pass_time(0.1)
    segment.pass_time(1)
    bound = segment.lease(1)
    assert bound in POOL
    assert segment.count("dhcp.offers_recycled") > 0


@pytest.mark.slow
def test_500_phones_at_once_are_all_served() -> None:
    """W11: the limits allow a boot storm. Each client retransmits every 4 s."""
    segment = Segment(pool=Pool(address("10.0.0.0"), 20, 32))
    bound: dict[bytes, int] = {}
    for _ in range(8):
        for client in range(1, 501):
            if chaddr_of(client) not in bound:
                segment.send(discover(client), wait_s=0)
        segment.pass_time(4)
        for offer in segment.replies[:]:
            if offer.kind == c.OFFER and offer.message.chaddr not in bound:
                client = int.from_bytes(offer.message.chaddr[4:6], "big")
                ack = segment.ask(request(client, o50=offer.address, o54=SERVER))
                bound[offer.message.chaddr] = ack.address
        segment.replies.clear()
    assert len(bound) == len(set(bound.values())) == 500
    assert segment.logged("client-ignored") == []
