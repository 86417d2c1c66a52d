"""Peers' claims are persisted, so a restarted node respects them even during a partition."""

import random

import pytest

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.records import StoredBlock, StoredClaim
from ddhcp.swarm import Extension, Hello, SwarmCodec, decode, read_extension
from ddhcp.swarm.constants import CAPABILITIES
from support.swarm_helpers import PEER, claim_of, receive_from_peer
from support.virtual_swarm import VirtualSwarm

POOL = Pool(0x0A000000, 20, 32)
CONFIG = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False)
OWNER_ID = b"\x01" * 8
ADDRESS = b"\xfe\x80" + bytes(13) + b"\x01"
UNKNOWN_PEER = b"\xfe\x80" + bytes(13) + b"\x44"


class ClaimStore:
    """Collects the claim rows that a node persists, and counts the commits."""

    def __init__(self) -> None:
        self.rows: dict[int, StoredClaim] = {}
        self.commits = 0

    def take(self, effects: list[f.Effect]) -> None:
        self.commits += any(isinstance(effect, f.SaveClaim | f.ForgetClaim) for effect in effects)
        for effect in effects:
            if isinstance(effect, f.SaveClaim):
                self.rows[effect.claim.index] = effect.claim
            elif isinstance(effect, f.ForgetClaim):
                self.rows.pop(effect.index, None)


def node_at(now: float, *claims: StoredClaim, seed: int = 1) -> Node:
    node = Node(CONFIG, random.Random(seed))
    node.handle(e.Start(claims=claims), now)
    node.handle(e.ServerLinkUp(b"\x02" + bytes(5), ADDRESS), now)
    return node


def run(node: Node, store: ClaimStore, until: float) -> None:
    while (at := node.deadline()) is not None and at <= until:
        store.take(node.handle(e.Wake(), at))


def claims(*blocks: tuple[int, int]) -> e.SwarmReceived:
    codec = SwarmCodec(OWNER_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
    return e.SwarmReceived(codec.update_claim(list(blocks)), PEER, True)


def foreign(node: Node, now: float) -> dict[int, bytes]:
    """Return the owner of each block claimed by a peer."""
    return {view.index: view.owner for view in node.block_views(now) if view.state == 2}


def test_a_persisted_claim_is_restored_and_outlasts_its_announced_lifetime() -> None:
    node, store = node_at(0.0), ClaimStore()
    store.take(node.handle(claims((7, 700), (9, 60)), 10.0))
    run(node, store, 20.0)
    assert store.rows.keys() == {7, 9}
    again = node_at(100.0, *store.rows.values())
    assert foreign(again, 100.0) == {7: OWNER_ID, 9: OWNER_ID}
    assert store.rows[7].closed_until > 710
    run(again, ClaimStore(), 2000.0)
    assert foreign(again, 2000.0) == {}, "a claim that is not refreshed expires"


@pytest.mark.slow
def test_claim_refreshes_cause_few_commits() -> None:
    """Limits flash wear. Fifty owners announce every two minutes for eight hours."""
    node, store = node_at(0.0), ClaimStore()
    run(node, store, 10.0)
    free = [index for index in range(60) if index not in {view.index for view in node.block_views(10.0)}]
    codec = SwarmCodec(OWNER_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
    for turn in range(240):
        for number, index in enumerate(free[:50]):
            now = 10 + 120.0 * turn + 2.0 * number
            data = codec.update_claim([(index, 700)])
            source = PEER[:-1] + bytes((number + 10,))
            run(node, store, now)
            store.take(node.handle(e.SwarmReceived(data, source, True), now))
    until = min(row.closed_until for row in store.rows.values())
    assert len(store.rows) == 50
    assert until > now + 500, "the stored expiry covers the announced one"
    assert store.commits < now / 300 + 30


def test_a_released_claim_is_deleted_from_the_store() -> None:
    """Otherwise the block would count as claimed after a restart."""
    node, store = node_at(0.0), ClaimStore()
    store.take(node.handle(claims((7, 700)), 10.0))
    run(node, store, 30.0)
    store.take(node.handle(claims((7, 0)), 30.0))
    run(node, store, 40.0)
    assert 7 not in store.rows


def test_a_shortened_claim_shortens_the_stored_expiry() -> None:
    node, store = node_at(0.0), ClaimStore()
    store.take(node.handle(claims((5, 1000)), 1.0))
    run(node, store, 10.0)
    assert store.rows[5].closed_until > 1700
    for now in range(20, 500, 20):
        store.take(node.handle(claims((5, 60)), float(now)))
        run(node, store, now + 19.0)
    assert 500 < store.rows[5].closed_until < 480 + 60 + 1.25 * 700
    assert store.commits <= 4


def test_pending_claims_are_persisted_on_stop() -> None:
    node, store = node_at(0.0), ClaimStore()
    node.handle(claims((7, 700)), 10.0)
    store.take(node.handle(e.Stop(), 10.1))
    assert 7 in store.rows


@pytest.mark.parametrize("index", [POOL.block_count, 2**32 - 1])
def test_rows_of_another_pool_are_ignored(index: int) -> None:
    node = node_at(0.0, StoredClaim(index, OWNER_ID, PEER, 1000.0), StoredClaim(3, bytes(8), bytes(16), 1000.0))
    assert foreign(node, 1.0) == {3: bytes(8)}


def test_a_new_announcement_overrides_the_stored_claim() -> None:
    node = node_at(0.0, StoredClaim(7, bytes(8), bytes(16), 1000.0))
    node.handle(claims((7, 60)), 10.0)
    run(node, ClaimStore(), 75.0)
    assert foreign(node, 75.0) == {}


def test_a_stored_own_block_overrides_a_stored_peer_claim() -> None:
    """The peer's row may be the older one."""
    swarm = VirtualSwarm(1, CONFIG)
    swarm.run_for(10)
    (own,) = [view.index for view in swarm.nodes[0].block_views(swarm.now) if view.state == 4]
    swarm.nodes[0] = Node(CONFIG, random.Random(3))
    swarm.feed(0, e.Start((StoredBlock(own, swarm.now + 50),), (), (StoredClaim(own, OWNER_ID, PEER, 5000.0),)))
    assert [view.state for view in swarm.nodes[0].block_views(swarm.now)] == [4]
    receive_from_peer(swarm, OWNER_ID, claim_of(9))


def test_an_adopted_block_stays_on_hold_after_a_restart() -> None:
    """Across a partition, the former owner or another adopter may be allocating from the block."""
    swarm = VirtualSwarm(2, CONFIG)
    swarm.run_for(10)
    claimed = claims((7, 340))
    for number in (0, 1):
        swarm.feed(number, claimed)
    swarm.cut = lambda sender, receiver: True
    store, blocks = ClaimStore(), dict[int, StoredBlock]()
    node = swarm.nodes[0]
    while (at := node.deadline()) is not None and at <= swarm.now + 500:
        effects = node.handle(e.Wake(), at)
        store.take(effects)
        blocks |= {effect.block.index: effect.block for effect in effects if isinstance(effect, f.SaveBlock)}
    adopted = node.statistics()["swarm.blocks_adopted"]
    again = Node(CONFIG, random.Random(2))
    again.handle(e.Start(tuple(blocks.values()), claims=tuple(store.rows.values())), swarm.now + 500)
    again.handle(e.ServerLinkUp(b"\x02" + bytes(5), swarm.addresses[0]), swarm.now + 500)
    run(again, ClaimStore(), swarm.now + 530)
    assert 7 in blocks
    assert again.statistics()["ddhcp.blocks.held"] == adopted


def test_a_stored_claim_that_the_owner_no_longer_announces_stops_blocking_consent() -> None:
    """The release was lost, but the owner has announced only other blocks for several refresh intervals."""
    node = node_at(0.0, StoredClaim(20, OWNER_ID, PEER, 1400.0))  # this node is an arbiter of that block
    codec = SwarmCodec(OWNER_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
    stranger = SwarmCodec(b"\x03" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size)
    greeting, asked = (
        Hello(False, CAPABILITIES, bytes(8), "ddhcp"),
        Hello(True, CAPABILITIES, bytes(8), "ddhcp", blocks=(20,)),
    )
    node.handle(e.SwarmReceived(codec.write(greeting), PEER, False), 1.0)
    answers = []
    for at in range(2, 500, 60):
        node.handle(claims((9, 700)), float(at))
        effects = node.handle(e.SwarmReceived(stranger.write(asked), UNKNOWN_PEER, False), at + 1.0)
        told = [decode(x.data)[1] for x in effects if isinstance(x, f.SendUnicast) and x.destination == UNKNOWN_PEER]
        hellos = [read_extension(x) for x in told if isinstance(x, Extension)]
        answers.append([hello.blocks for hello in hellos if isinstance(hello, Hello)])
    assert answers[0] == [()], "the announcement may have been lost"
    assert answers[-1] == [(20,)], "consent"
