"""A busy server's timers are always late. Its block claims must end all the same, and not before it has read."""

import pytest

from ddhcp.core import events as e
from ddhcp.core.ownership.multicast_claims import INQUIRIES
from ddhcp.core.state.blocks import BlockState
from support.segment import Segment, discover


def claiming():
    """Return a server whose waiting clients have made it begin a quick claim, and that claim's block."""
    segment = Segment()
    for client in range(1, 200):
        segment.send(discover(client), wait_s=0)
    segment.feed(e.Wake())
    return segment, next(view.index for view in segment.node.block_views(segment.now) if view.claim_count == 1)


def wake_late(segment, index, late_s):
    segment.now += late_s
    segment.feed(e.Wake())
    view = next(view for view in segment.node.block_views(segment.now) if view.index == index)
    return view.state, view.claim_count


def test_a_late_claim_gets_one_more_turn_to_read_objections_and_is_then_granted():
    segment, index = claiming()
    seen = [wake_late(segment, index, 0.9) for _ in range(INQUIRIES + 1)]
    assert seen == [(BlockState.CLAIMING, 2), *[(BlockState.CLAIMING, 3)] * 2, (BlockState.OURS, 3)]


@pytest.mark.parametrize("late_s", [1.6, 100])
def test_a_claim_starts_over_if_the_peers_may_have_forgotten_it(late_s):
    segment, index = claiming()
    wake_late(segment, index, 0.9)
    assert wake_late(segment, index, late_s) == (BlockState.CLAIMING, 1)
