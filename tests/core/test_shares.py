"""The share of the free blocks that is a node's to take first."""

from __future__ import annotations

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
    """What is the share of a node that knows these others."""
    state = State(NodeConfig(Pool(0x0A000000, 31 - blocks.bit_length(), 4)), random.Random(1))
    state.context.address = address_of(number)
    for other in others:
        if other != number:
            state.peers.note_message(address_of(other), bytes(8), 0.0)
    made = Placement(state)
    made.refresh(0.0)
    return made


def everything(number, others, blocks):
    return {index for found in share(number, others, blocks).between(0, blocks - 1) for index in found}


@pytest.mark.parametrize("blocks", [16, 64, 2048])
@pytest.mark.parametrize("count", [1, 2, 7])
def test_a_pool_is_shared_out_whole_and_nothing_of_it_twice(blocks, count):
    of_each = [everything(number, range(count), blocks) for number in range(count)]
    assert sum(map(len, of_each)) == blocks
    assert set.union(*of_each) == set(range(blocks))


@given(st.integers(2, 60), st.integers(0, LARGE - 1))
def test_a_block_of_a_large_pool_is_of_one_node(count, index):
    assert sum(share(number, range(count), LARGE).is_own_share(index, 0.0) for number in range(count)) == 1


def test_who_comes_takes_from_others_and_leaves_the_rest_as_it_was():
    before = [everything(number, range(4), 2048) for number in range(4)]
    after = [everything(number, range(5), 2048) for number in range(5)]
    assert all(after[number] <= before[number] for number in range(4))
    assert after[4] == set(range(2048)) - set.union(*after[:4])


@given(st.sets(st.integers(2, 30)), st.sets(st.integers(2, 30)), st.sampled_from([4, 16, 2048]))
def test_of_two_that_know_each_other_at_most_one_has_a_block(first, second, blocks):
    """Whoever else each of them knows: what the far side of a parted link is safe by."""
    assert not everything(0, {1, *first}, blocks) & everything(1, {0, *second}, blocks)


@given(st.integers(1, 30), st.integers(0, 255), st.integers(0, 255))
def test_the_share_between_two_blocks_is_what_is_ours_of_them(count, one, other):
    node, first, last = share(0, range(count), 256), min(one, other), max(one, other)
    found = [index for blocks in node.between(first, last) for index in blocks]
    assert sorted(found) == [index for index in range(first, last + 1) if node.is_own_share(index, 0.0)]


def test_shares_are_of_about_the_same_size():
    sizes = [sum(map(len, share(number, range(50), LARGE).between(0, LARGE - 1))) for number in range(50)]
    assert min(sizes) > LARGE / 50 / 4
    assert max(sizes) < LARGE / 50 * 3
