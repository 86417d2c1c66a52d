"""Block selection: a node claims from its own share first, then blocks whose arbiters are reachable."""

import random

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.ownership.block_claiming import MAX_CANDIDATES
from ddhcp.core.policy import Network, Policy, Subnet
from ddhcp.core.safeguards import Safeguard
from ddhcp.core.state.blocks import Block, BlockEvent
from ddhcp.core.wiring import Components
from ddhcp.swarm.constants import CAPABILITIES
from support.virtual_swarm import VirtualSwarm

LARGE = Pool(0x0A000000, 8, 4)
SMALL = Pool(0x0A000000, 26, 4)  # 16 blocks


def address_of(number: int) -> bytes:
    return b"\xfe\x80" + bytes(12) + number.to_bytes(2, "big")


def node_id_of(number: int) -> bytes:
    return b"\x02\0\0\0" + number.to_bytes(2, "big") + b"\0\0"


class Chooser:
    """The block selection of node ``number`` in a swarm of ``count`` nodes."""

    def __init__(self, number: int, count: int, pool: Pool = SMALL, **config: object) -> None:
        parts = Components(NodeConfig(pool, **config), random.Random(number))
        parts.context.node_id, parts.context.address = node_id_of(number), address_of(number)
        self.table, self.peers, self.arbiters = parts.table, parts.peers, parts.arbitration
        self.choice = parts.claimer
        for other in range(count):
            if other != number:
                peer = self.peers.note_message(address_of(other), node_id_of(other), 0.0)
                peer.is_ddhcp, peer.capabilities, peer.expected_s = True, CAPABILITIES, 20.0
                self.peers.note_claim(peer, 60.0)

    def miss(self, number: int) -> None:
        """Make one peer's announcement overdue."""
        for peer in self.peers:
            silent = peer.address == address_of(number)
            peer.heard_at = peer.claims_at = 0.0 if silent else 40.0


def test_nodes_select_disjoint_blocks_in_a_large_pool() -> None:
    chosen = [Chooser(number, 30, LARGE).choice.choose(5, 0.0) for number in range(30)]
    assert all(len(blocks) == 5 for blocks in chosen)
    assert len({index for blocks in chosen for index in blocks}) == 150


def test_nodes_unaware_of_each_other_rarely_select_the_same_block() -> None:
    first, second = (set(Chooser(number, 1, LARGE).choice.choose(50, 0.0)) for number in (0, 1))
    assert len(first) == len(second) == 50
    assert not first & second


def test_a_block_is_selected_among_millions_with_hundreds_of_nodes() -> None:
    chooser = Chooser(0, 500, LARGE)
    (index,) = chooser.choice.choose(1, 0.0)
    assert len(chooser.table.free), "selecting claims nothing"
    assert 0 <= index < LARGE.block_count
    assert LARGE.block_count > MAX_CANDIDATES


def test_blocks_outside_the_own_share_are_selected_unless_an_arbiter_is_missing() -> None:
    chooser = Chooser(0, 4)
    everything = chooser.choice.choose(16, 0.0)
    assert sorted(everything) == list(range(16))
    chooser.miss(2)
    fewer = chooser.choice.choose(16, 40.0)
    own = [index for index in range(16) if chooser.choice._placement.is_own_share(index, 0.0)]
    assert set(own) < set(fewer) < set(everything)


@pytest.mark.parametrize(
    "config",
    [{"prefer_availability": True}, {"without": frozenset({Safeguard.MISSING_PEERS})}],
    ids=["configured", "off"],
)
def test_prefer_availability_selects_blocks_of_a_missing_arbiter(config: dict[str, bool]) -> None:
    chooser = Chooser(0, 4, **config)
    chooser.miss(2)
    assert len(chooser.choice.choose(16, 40.0)) == 16


def test_a_missing_peer_restricts_selection_only_until_its_claims_expire() -> None:
    chooser = Chooser(0, 4)
    chooser.miss(2)
    assert chooser.arbiters.is_cautious(59.0)
    assert not chooser.arbiters.is_cautious(60.0)


def with_two_free_blocks(before_timeout_s: float) -> tuple[Chooser, int, int, float]:
    """Return a chooser, a block in its share, a block with a silent second arbiter, and the time."""
    chooser = Chooser(0, 4, Pool(0x0A000000, 24, 4), is_mesh_node=True)
    silent = chooser.peers.get(address_of(2))
    silent.is_unreachable = True
    now = chooser.arbiters.arbitrates_until(silent, 0) - before_timeout_s
    for peer in chooser.peers:
        peer.heard_at = peer.claims_at = 0.0 if peer is silent else now
    arbiters = {index: chooser.arbiters._arbiters_of(index, 0.0) for index in range(64)}
    own = next(index for index in arbiters if arbiters[index][0] == address_of(0) and index % 4 == 3)
    closed = next(index for index in arbiters if arbiters[index] == (address_of(1), address_of(2)) and index % 4 < 3)
    for index in arbiters.keys() - {own, closed}:
        chooser.table.apply(index, BlockEvent.CLAIMED_BY_STRONGER)
    return chooser, own, closed, now


def test_a_suspected_block_is_not_held_back_for_a_block_that_was_refused() -> None:
    chooser, own, closed, now = with_two_free_blocks(-1)
    chooser.choice._silences.note_user(own, address_of(9), 0.0)
    assert chooser.choice.choose(2, now) == [closed, own]
    chooser.arbiters.note_refused(Block(closed), now)
    assert chooser.choice.choose(2, now) == [own]


def test_own_former_blocks_come_first_then_never_owned_then_the_longest_free() -> None:
    chooser = Chooser(0, 1)
    table = chooser.table
    for index in (3, 7, 9):
        table.apply(index, BlockEvent.CLAIMED_BY_STRONGER)
        table.apply(index, BlockEvent.RELEASED)
    table.apply(5, BlockEvent.WE_INQUIRE)
    table.apply(5, BlockEvent.UNCONTESTED)
    table.apply(5, BlockEvent.WE_RELEASE)
    chooser.choice.note_former_block(5)
    chosen = chooser.choice.choose(16, 0.0)
    assert chosen[0] == 5
    assert chosen[-3:] == [3, 7, 9]
    assert sorted(chosen) == list(range(16))


def test_nothing_is_selected_in_a_fully_claimed_pool() -> None:
    chooser = Chooser(0, 2, policy=Policy(subnets=(Subnet(Network(SMALL.prefix, SMALL.prefix_len + 1)),)))
    for index in range(16):
        chooser.table.apply(index, BlockEvent.CLAIMED_BY_STRONGER)
    assert chooser.choice.choose(1, 30.0) == chooser.choice.choose(1, 30.0, 1) == []


def test_without_block_selection_nodes_that_start_together_collide() -> None:
    config = {"without": frozenset({Safeguard.BLOCK_CHOICE})}
    first, second = (Chooser(number, 2, LARGE, **config).choice.choose(2, 0.0) for number in (0, 1))  # type: ignore[arg-type]
    assert first == second


def test_claiming_backs_off_after_lost_disputes() -> None:
    """A one-way link must not cause a storm of claims."""
    swarm = VirtualSwarm(
        1, NodeConfig(LARGE, tentative_timeout_s=3, learning_phase=False, without=frozenset({Safeguard.GUARDIAN}))
    )
    swarm.run_for(10)
    claimed = 0
    for _ in range(600):
        for view in swarm.nodes[0].block_views(swarm.now):
            if view.state == 4:
                claimed += 1
                data = swarm.nodes[0]._context.codec.update_claim([(view.index, 60)])
                stronger = b"\xff" * 8 + data[8:]
                swarm.feed(0, e.SwarmReceived(stronger, address_of(77), True))
        swarm.run_for(1)
    assert 2 < claimed < 20, "in ten minutes"
