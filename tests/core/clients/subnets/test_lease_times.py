"""Lease time negotiation, T1 and T2."""

from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import LONGEST_GRANT_S, Conflicts, Policy, Probe, Profile
from ddhcp.core.state.blocks import MAX_TIMEOUT_S
from ddhcp.core.state.claim_lifetime import CLAIM_MARGIN_S
from support.segment import SERVER, Segment, discover, request

UNPROBED = Policy(conflicts=Conflicts(probe=Probe.NEVER))


@pytest.mark.parametrize(
    ("wanted", "granted"),
    [(None, 600), (0, 120), (1, 120), (119, 120), (300, 300), (3600, 3600), (3601, 3600), (0x7FFFFFFF, 3600),
     (0x80000000, 3600), (0xFFFFFFFF, 3600)],
)  # fmt: skip
def test_c9_i30_the_requested_lease_time_is_clamped(wanted: int | None, granted: int) -> None:
    """RFC 2131 4.3.1, 3.3. A request for an infinite lease is clamped too."""
    segment = Segment(Policy(everyone=Profile(min_lease_s=120, max_lease_s=3600)), lease_time_s=600)
    options = {} if wanted is None else {"o51": wanted}
    offer = segment.ask(discover(**options))
    ack = segment.ask(request(o50=offer.address, o54=SERVER, **options))
    assert (offer.message.lease_time_s, ack.message.lease_time_s) == (granted, granted)


@pytest.mark.parametrize("wanted", [None, 1_000_000, 0xFFFFFFFF])
def test_c9_with_a_classic_peer_leases_are_capped_by_the_longest_claim(wanted: int | None) -> None:
    """OFFER and ACK agree, and the cap is logged."""
    segment = Segment(Policy(everyone=Profile(max_lease_s=2_000_000)), lease_time_s=604_800)
    segment.meet_classic_node()
    options = {} if wanted is None else {"o51": wanted}
    offer = segment.ask(discover(**options)).message
    ack = segment.ask(request(o50=offer.yiaddr, o54=SERVER, **options)).message
    assert (offer.lease_time_s, ack.lease_time_s) == (LONGEST_GRANT_S, LONGEST_GRANT_S)
    assert segment.logged("lease-time-limited") == [
        {"configured": min(wanted or 604_800, 2_000_000), "seconds": LONGEST_GRANT_S}
    ]
    assert LONGEST_GRANT_S == MAX_TIMEOUT_S - CLAIM_MARGIN_S


def test_a_lease_time_capped_after_a_reload_is_logged() -> None:
    segment = Segment()
    segment.meet_classic_node()
    segment.feed(e.Reconfigure(replace(segment.config, lease_time_s=604_800)))
    assert segment.ask(discover()).message.lease_time_s == LONGEST_GRANT_S
    assert segment.logged("lease-time-limited") == [{"configured": 604_800, "seconds": LONGEST_GRANT_S}]


def test_c7_the_ack_grants_the_offered_lease_time() -> None:
    """The block's claim is still shorter than the lease at the time of the OFFER."""
    segment = Segment(lease_time_s=3600)
    offer = segment.ask(discover()).message
    ack = segment.ask(request(o50=offer.yiaddr, o54=SERVER)).message
    assert offer.lease_time_s == ack.lease_time_s == 3600


def test_c8_t1_and_t2_have_jitter_and_are_ordered() -> None:
    """RFC 2131 4.4.5, in OFFER too."""
    segment = Segment(UNPROBED, lease_time_s=1000)
    offers = [segment.ask(discover(client)).message for client in range(1, 25)]
    assert all(0 < (o.t1_s or 0) < (o.t2_s or 0) < 1000 for o in offers)
    assert len({o.t1_s for o in offers}) > 10
    assert all(450 <= (o.t1_s or 0) <= 500 and 825 <= (o.t2_s or 0) <= 875 for o in offers)


@pytest.mark.parametrize("lease_s", range(1, 12))
def test_c8_t1_and_t2_of_very_short_leases_are_ordered_or_omitted(lease_s: int) -> None:
    """RFC 2131 4.4.5."""
    segment = Segment(UNPROBED, lease_time_s=lease_s)
    for client in range(1, 9):
        offer = segment.ask(discover(client)).message
        timers = (offer.t1_s, offer.t2_s)
        assert timers == (None, None) or 0 < (offer.t1_s or 0) < (offer.t2_s or 0) < lease_s
