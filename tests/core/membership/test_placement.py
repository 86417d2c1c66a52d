"""Placement divides the pool's blocks into shares; each node claims from its own share first."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp.core import NodeConfig, Pool
from ddhcp.core.membership.ring_placement import Placement
from ddhcp.core.state.component import State

LARGE = 1 << 22  # blocks: 10.0.0.0/8 in blocks of 4


def address_of(number):
    return b"\xfe\x80" + bytes(12) + number.to_bytes(2, "big")


def share(number, others, blocks):
    """Return the placement of node ``number`` with the given peers."""
    state = State(NodeConfig(Pool(0x0A000000, 31 - blocks.bit_length(), 4)), random.Random(1))
    state.context.address = address_of(number)
    for other in others:
        if other != number:
            state.peers.note_message(address_of(other), bytes(8), 0.0)
    made = Placement(state)
    made.refresh(0.0)
    return made


def blocks_in_share(number, others, blocks):
    return {index for found in share(number, others, blocks).between(0, blocks - 1) for index in found}


@pytest.mark.parametrize("blocks", [16, 64, 2048])
@pytest.mark.parametrize("count", [1, 2, 7])
def test_shares_are_disjoint_and_cover_the_pool(blocks, count):
    of_each = [blocks_in_share(number, range(count), blocks) for number in range(count)]
    assert sum(map(len, of_each)) == blocks
    assert set.union(*of_each) == set(range(blocks))


@pytest.mark.repetition
@given(st.integers(2, 60), st.integers(0, LARGE - 1))
def test_each_block_of_a_large_pool_is_in_exactly_one_share(count, index):
    assert sum(share(number, range(count), LARGE).is_own_share(index, 0.0) for number in range(count)) == 1


def test_a_joining_node_moves_blocks_only_into_its_own_share():
    before = [blocks_in_share(number, range(4), 2048) for number in range(4)]
    after = [blocks_in_share(number, range(5), 2048) for number in range(5)]
    assert all(after[number] <= before[number] for number in range(4))
    assert after[4] == set(range(2048)) - set.union(*after[:4])


@pytest.mark.slow
@given(st.sets(st.integers(2, 30)), st.sets(st.integers(2, 30)), st.sampled_from([4, 16, 2048]))
def test_two_nodes_that_know_each_other_have_disjoint_shares(first, second, blocks):
    """This holds even with different peer lists, which makes claims during a partition safe."""
    assert not blocks_in_share(0, {1, *first}, blocks) & blocks_in_share(1, {0, *second}, blocks)


@given(st.integers(1, 30), st.integers(0, 255), st.integers(0, 255))
def test_a_range_query_agrees_with_is_own_share(count, one, other):
    node, first, last = share(0, range(count), 256), min(one, other), max(one, other)
    found = [index for blocks in node.between(first, last) for index in blocks]
    assert sorted(found) == [index for index in range(first, last + 1) if node.is_own_share(index, 0.0)]


def test_shares_are_of_about_the_same_size():
    sizes = [sum(map(len, share(number, range(50), LARGE).between(0, LARGE - 1))) for number in range(50)]
    assert min(sizes) > LARGE / 50 / 4
    assert max(sizes) < LARGE / 50 * 3
