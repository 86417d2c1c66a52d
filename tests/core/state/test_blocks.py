"""The block state machine, the block table and the set of free blocks."""

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ddhcp.core.pool import Pool, PoolError
from ddhcp.core.state.blocks import TRANSITIONS, BlockEvent, BlockState, BlockTable, FreeBlocks

POOL = Pool(0x0A000000, 24, 32)
PEER_EVENTS = (
    BlockEvent.INQUIRED_BY_STRONGER,
    BlockEvent.INQUIRED_BY_WEAKER,
    BlockEvent.CLAIMED_BY_STRONGER,
    BlockEvent.CLAIMED_BY_WEAKER,
    BlockEvent.RELEASED,
)


@pytest.mark.parametrize("state", list(BlockState))
@pytest.mark.parametrize("event", PEER_EVENTS)
def test_every_peer_event_has_a_transition_in_every_state(state: BlockState, event: BlockEvent) -> None:
    assert (state, event) in TRANSITIONS


def test_an_inquiry_never_weakens_a_claim() -> None:
    """This differs from ddhcpd."""
    for event in (BlockEvent.INQUIRED_BY_STRONGER, BlockEvent.INQUIRED_BY_WEAKER):
        assert TRANSITIONS[BlockState.CLAIMED, event] is BlockState.CLAIMED
        assert TRANSITIONS[BlockState.OURS, event] is BlockState.OURS


def test_any_peer_claim_cancels_a_pending_inquiry() -> None:
    for event in (BlockEvent.CLAIMED_BY_STRONGER, BlockEvent.CLAIMED_BY_WEAKER):
        assert TRANSITIONS[BlockState.CLAIMING, event] is BlockState.CLAIMED


@pytest.mark.slow
@given(st.lists(st.tuples(st.booleans(), st.integers(0, 19)), max_size=200), st.randoms(use_true_random=False))
def test_free_blocks_behave_like_a_set(steps: list[tuple[bool, int]], rng: random.Random) -> None:
    free, model = FreeBlocks(Pool(0x0A000000, 28, 1, ((0x0A000010, 0x0A000013),))), set(range(20))
    for is_add, index in steps:
        if is_add:
            free.add(index)
            model.add(index)
        else:
            free.discard(index)
            model.discard(index)
        assert len(free) == len(model)
        assert {i for i in range(20) if i in free} == model
        assert set(free.sample(rng, 20, [range(20)])) == model
        drawn = free.sample(rng, 3, [range(20)])
        assert len(drawn) == len(set(drawn)) == min(3, len(model))
        assert set(drawn) <= model


@pytest.mark.slow
@settings(max_examples=200)
@given(st.lists(st.tuples(st.integers(0, 7), st.sampled_from(list(BlockEvent))), max_size=60))
def test_table_counters_match_the_block_states(steps: list[tuple[int, BlockEvent]]) -> None:
    table = BlockTable(POOL)
    for index, event in steps:
        if (table.state(index), event) in TRANSITIONS:
            table.apply(index, event)
    states = [table.state(index) for index in range(POOL.block_count)]
    assert len(table.free) == states.count(BlockState.FREE)
    for state in list(BlockState)[1:]:
        assert table.counts[state] == states.count(state)
    assert set(table.ours) == {index for index, state in enumerate(states) if state is BlockState.OURS}
    assert set(table.claiming) == {index for index, state in enumerate(states) if state is BlockState.CLAIMING}


@pytest.mark.parametrize("prefix", [0x00000000, 0x7F000000, 0xE0000000, 0xF0000000])
def test_a_pool_of_unusable_addresses_is_rejected(prefix: int) -> None:
    with pytest.raises(PoolError, match="no addresses that a host may use"):
        Pool(prefix, 8, 32)


def test_a_claim_is_confirmed_only_to_its_owner_and_only_while_it_runs() -> None:
    """A former owner would take the confirmation as proof that it was never suspended."""
    table = BlockTable(POOL)
    former = b"f" * 16
    owner = b"o" * 16
    for node in (former, owner):
        table.enter_claim(table.apply(3, BlockEvent.CLAIMED_BY_STRONGER), node[:8], node, 600, now=1000)
    assert table.confirms(3, owner, now=1010)
    assert not table.confirms(3, former, now=1010)
    assert not table.confirms(3, owner, now=1600)
