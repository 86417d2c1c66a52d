"""Nodes without blocks send heartbeats and are persisted by peers, as they may claim blocks during a partition."""

import itertools
import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.membership.persisted_peers import MAX_ROWS
from ddhcp.core.records import StoredClaim, StoredPeer
from ddhcp.core.state.context import WEEK_S
from ddhcp.swarm import Extension, HeardClaim, Hearsay, Hello, SwarmCodec, read_extension
from ddhcp.swarm.constants import CAPABILITIES
from support.claims import owned
from support.virtual_swarm import VirtualSwarm

POOL = Pool(0x0A000000, 28, 4)
CONFIG = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False, spare_leases=0, needless_timeout_s=60)
ONE_SPARE = replace(CONFIG, spare_leases=1)
MANY_SPARES = replace(CONFIG, spare_leases=100)  # more than the pool holds
CLAIM_LIFETIME_S = 700
OTHER = b"\xfe\x80" + bytes(13) + b"\x77"
ANOTHER = b"\xfe\x80" + bytes(13) + b"\x78"
OTHER_ID = b"\x02\0\0\0\x09\x09\0\0"
OWN = b"\xfe\x80" + bytes(13) + b"\x01"


def hello(*, is_leaving: bool = False, source: bytes = OTHER) -> e.SwarmReceived:
    message = Hello(False, CAPABILITIES, bytes(8), "ddhcp", is_leaving=is_leaving)
    codec = SwarmCodec(OTHER_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
    return e.SwarmReceived(codec.write(message), source, True)


def multicast_hellos(effects: list[f.Effect]) -> list[Hello]:
    """Return the multicast HELLOs in ``effects``."""
    found = []
    for effect in effects:
        if isinstance(effect, f.SendMulticast):
            codec = SwarmCodec(OTHER_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
            message = codec.decode(effect.data)[1]
            if isinstance(message, Extension) and isinstance(read := read_extension(message), Hello):
                found.append(read)
    return found


def started(*peers: StoredPeer, at: float = 0.0, config: NodeConfig = CONFIG) -> Node:
    node = Node(config, random.Random(1))
    node.handle(e.ClientLinkUp(e.ClientLink("client0", 0x0A000001, 28, b"\x02\0\0\0\0\x01")), at)
    node.handle(e.Start(peers=peers), at)
    node.handle(e.ServerLinkUp(b"\x02" + bytes(5), OWN), at)
    return node


def run(node: Node, until: float) -> list[tuple[float, f.Effect]]:
    effects: list[tuple[float, f.Effect]] = []
    while (at := node.deadline()) is not None and at <= until:
        effects += [(at, effect) for effect in node.handle(e.Wake(), at)]
    return effects


def rows(effects: list[tuple[float, f.Effect]]) -> list[StoredPeer]:
    return [effect.peer for _, effect in effects if isinstance(effect, f.SavePeer)]


def test_a_node_without_blocks_sends_three_hellos_per_claim_lifetime() -> None:
    node = started()
    sent_at = [at for at, effect in run(node, 20 * CLAIM_LIFETIME_S) for message in multicast_hellos([effect])]
    gaps = [after - before for before, after in itertools.pairwise(sent_at)]
    assert min(gaps) >= CLAIM_LIFETIME_S / 3 * 0.7
    assert max(gaps) <= CLAIM_LIFETIME_S / 3
    assert len(set(gaps)) > 10, "the interval has jitter"


def test_a_node_with_blocks_sends_no_periodic_hello() -> None:
    node = started(config=ONE_SPARE)
    effects = run(node, 20 * CLAIM_LIFETIME_S)
    assert sum(isinstance(effect, f.SendMulticast) for _, effect in effects) > 50
    assert [at for at, effect in effects if multicast_hellos([effect])] == []


def test_releasing_the_last_block_sends_a_hello_immediately() -> None:
    node = started(config=ONE_SPARE)
    run(node, 100.0)
    assert len(node.own_blocks(100.0)) == 1
    node.handle(e.Reconfigure(CONFIG), 100.0)
    effects = run(node, 1000.0)
    (gone_at,) = [at for at, effect in effects if isinstance(effect, f.ForgetBlock)]
    assert next(at for at, effect in effects if multicast_hellos([effect])) == gone_at


def test_a_stopping_node_sends_a_leaving_hello() -> None:
    node = started()
    run(node, 10.0)
    effects = node.handle(e.Stop(), 10.0)
    assert [message.is_leaving for message in multicast_hellos(effects)] == [True]
    assert isinstance(effects[-1], f.Stopped)


@pytest.mark.slow
@pytest.mark.parametrize("before", [CONFIG, ONE_SPARE], ids=["both-own-nothing", "one-owns-a-block"])
def test_partitioned_nodes_without_blocks_claim_disjoint_blocks(before: NodeConfig) -> None:
    for seed in range(12):
        swarm = VirtualSwarm(2, CONFIG, seed=seed)
        swarm.feed(0, e.Reconfigure(before))
        swarm.run_for(10)
        swarm.cut = lambda sender, receiver: True
        for number in (0, 1):
            swarm.feed(number, e.Reconfigure(MANY_SPARES))
        swarm.run_for(CLAIM_LIFETIME_S / 2)  # after that orphans are adopted, and held
        assert owned(swarm, range(1)) & owned(swarm, range(1, 2)) == set()
        swarm.cut = lambda sender, receiver: False
        swarm.run_for(60)
        assert len(owned(swarm, range(2))) == POOL.block_count, "the whole pool is claimed after healing"


@pytest.mark.parametrize("is_leaving", [False, True])
def test_a_stopped_peer_without_blocks_no_longer_restricts_claims(is_leaving: bool) -> None:
    """Otherwise each graceful stop would delay clients of a nearly full pool by a claim lifetime."""
    node = started(config=MANY_SPARES)
    node.handle(hello(is_leaving=is_leaving), 1.0)
    run(node, 60.0)
    assert (len(node.own_blocks(60.0)) == POOL.block_count) is is_leaving
    run(node, 2 * CLAIM_LIFETIME_S)
    assert len(node.own_blocks(2 * CLAIM_LIFETIME_S)) == POOL.block_count


def test_a_ddhcp_peer_is_persisted_about_twice_per_claim_lifetime() -> None:
    """More frequent writes would wear flash storage."""
    node, effects = started(), list[tuple[float, f.Effect]]()
    codec = SwarmCodec(OTHER_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
    announced = e.SwarmReceived(codec.update_claim([(2, 700)]), ANOTHER, True)
    node.handle(hello(source=ANOTHER), 1.0)
    for at in range(10, 20 * CLAIM_LIFETIME_S, 60):
        effects += run(node, float(at))
        node.handle(hello(), float(at))
        node.handle(announced, float(at))
    for address in (OTHER, ANOTHER):
        mine = [(at, row) for at, effect in effects for row in rows([(at, effect)]) if row.address == address]
        assert 25 <= len(mine) <= 45
        kept_s = WEEK_S + CONFIG.lease_time_s if address == ANOTHER else CLAIM_LIFETIME_S  # the other serves nobody
        assert all(0.4 < (row.known_until - at - kept_s) / CLAIM_LIFETIME_S < 1 for at, row in mine[1:])
    assert sum(isinstance(effect, f.SaveClaim) for _, effect in effects) > 0


def test_a_classic_peer_is_not_persisted() -> None:
    node = started()
    codec = SwarmCodec(OTHER_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
    node.handle(e.SwarmReceived(codec.update_claim([(2, 60)]), OTHER, True), 5.0)
    assert rows(run(node, 2000.0)) == []


def test_a_stored_ddhcp_peer_that_does_not_reply_is_not_mistaken_for_classic() -> None:
    """The link may be one-way after the restart."""
    for is_known in (True, False):
        node = started(*[StoredPeer(OTHER, OTHER_ID, 3000.0)] * is_known, at=1000.0, config=MANY_SPARES)
        codec = SwarmCodec(OTHER_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
        for now in range(1001, 1400, 20):
            run(node, float(now))
            node.handle(e.SwarmReceived(codec.update_claim([(2, 60)]), OTHER, True), float(now))
        assert (len(node.own_blocks(1400.0)) < POOL.block_count - 1) is is_known


def test_a_stored_peer_restricts_claims_after_a_restart() -> None:
    owned_by: dict[bool, set[int]] = {}
    for is_known in (False, True):
        node = started(*[StoredPeer(OTHER, OTHER_ID, 2000.0)] * is_known, at=1000.0, config=MANY_SPARES)
        run(node, 1100.0)
        owned_by[is_known] = node.own_blocks(1100.0)
    assert len(owned_by[False]) == POOL.block_count
    assert owned_by[True] < owned_by[False], "only the node's own share"
    run(node, 2100.0)
    assert len(node.own_blocks(2100.0)) == POOL.block_count


@pytest.mark.parametrize("has_served", [False, True])
def test_only_a_server_is_remembered_after_days_without_power(has_served: bool) -> None:
    node = started()
    node.handle(hello(), 1.0)
    if has_served:
        codec = SwarmCodec(OTHER_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
        node.handle(e.SwarmReceived(codec.update_claim([(2, 700)]), OTHER, True), 1.0)
    row = rows(run(node, 10.0))[-1]
    assert bool(started(row, at=2.0 * WEEK_S).peers_of_ours()) == has_served


def test_an_expired_peer_row_is_deleted_at_startup() -> None:
    node = Node(CONFIG, random.Random(1))
    effects = node.handle(e.Start(peers=(StoredPeer(OTHER, OTHER_ID, 999.0),)), 1000.0)
    assert f.ForgetPeer(OTHER) in effects
    assert node.peers_of_ours() == []


def test_a_stored_peer_stays_active_for_at_most_one_claim_lifetime() -> None:
    node = started(StoredPeer(OTHER, OTHER_ID, 1e9), at=1000.0)
    run(node, 1000.0 + CLAIM_LIFETIME_S + 10)
    (peer,) = [peer for peer in node._peers if peer.address == OTHER]
    assert not node._peers.is_active(peer, 1000.0 + CLAIM_LIFETIME_S + 10)


@pytest.mark.slow
def test_the_number_of_persisted_peers_is_bounded() -> None:
    node, effects = started(), list[tuple[float, f.Effect]]()
    for number in range(3 * MAX_ROWS):
        now = 1.0 + number / 100
        effects += run(node, now)
        node.handle(hello(source=b"\xfe\x80" + bytes(10) + number.to_bytes(4, "big")), now)
    effects += run(node, now + 60)
    assert len({row.address for row in rows(effects)}) == MAX_ROWS == len(node.peers_of_ours())
    assert node.statistics()["swarm.peers_not_remembered"] > 0


@pytest.mark.parametrize("is_heard", [False, True])
def test_a_silent_owners_block_is_freed_once_it_announces_only_other_blocks(is_heard: bool) -> None:
    """The owner released the block, but that message was lost."""
    node = started(config=replace(CONFIG, serves_clients=False, replicas=0))  # prevents adoption; a short timer

    def closed(now: float) -> list[int]:
        run(node, now)
        return [view.index for view in node.block_views(now) if view.state == 2]

    codec = SwarmCodec(OTHER_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
    node.handle(hello(), 1.0)
    node.handle(e.SwarmReceived(codec.update_claim([(2, 60), (3, 60)]), OTHER, True), 2.0)
    assert closed(400.0) == [2, 3], "the owner may still be allocating"
    if is_heard:
        node.handle(e.SwarmReceived(codec.update_claim([(3, 60)]), OTHER, True), 400.0)
    assert closed(461.0) == ([3] if is_heard else [2, 3])
    if not is_heard:
        assert closed(2.0 + CLAIM_LIFETIME_S - 1) == [2, 3]
        assert closed(2.0 + CLAIM_LIFETIME_S + 1) == []


def test_relayed_claims_of_other_blocks_do_not_keep_an_empty_block_closed() -> None:
    node = started(config=replace(CONFIG, serves_clients=False, replicas=0))
    codec = SwarmCodec(OTHER_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
    node.handle(hello(), 1.0)
    node.handle(e.SwarmReceived(codec.update_claim([(2, 60)]), OTHER, True), 2.0)
    run(node, 500.0)
    node.handle(e.SwarmReceived(codec.write(Hello(False, CAPABILITIES, bytes(8))), ANOTHER, False), 500.0)
    told = Hearsay((HeardClaim(3, 900, OTHER_ID, OTHER),))
    node.handle(e.SwarmReceived(codec.write(told), ANOTHER, False), 500.0)
    run(node, 2.0 + CLAIM_LIFETIME_S + 1)
    assert [view.index for view in node.block_views(2.0 + CLAIM_LIFETIME_S + 1)] == [3]


def test_a_stored_claim_is_relayed_only_for_its_announced_lifetime() -> None:
    """Relaying the local safety margin too would keep the block closed indefinitely."""
    node = Node(replace(CONFIG, serves_clients=False, replicas=0), random.Random(1))
    node.handle(
        e.Start((), (), (StoredClaim(2, OTHER_ID, OTHER, 1100.0),), (StoredPeer(OTHER, OTHER_ID, 1900.0),)), 1000.0
    )
    node.handle(e.ServerLinkUp(b"\x02" + bytes(5), OWN), 1000.0)
    codec = SwarmCodec(b"\x02\0\0\0\x08\x08\0\0", POOL.prefix, POOL.prefix_len, POOL.block_size)

    def told(now: float) -> list[HeardClaim]:
        run(node, now)
        greeting = codec.write(Hello(False, CAPABILITIES, bytes(8), "ddhcp"))
        node.handle(e.SwarmReceived(greeting, ANOTHER, True), now)
        found: list[HeardClaim] = []
        for effect in node.handle(e.SwarmReceived(codec.inquire(()), ANOTHER, True), now):
            if isinstance(effect, f.SendUnicast):
                message = codec.decode(effect.data)[1]
                if isinstance(message, Extension) and isinstance(read := read_extension(message), Hearsay):
                    found += read.claims
        return found

    assert [(claim.index, claim.closed_s) for claim in told(1050.0)] == [(2, 50)]
    assert told(1200.0) == []
    assert [(view.index, view.state) for view in node.block_views(1200.0)] == [(2, 2)], "still closed locally"
    run(node, 1000.0 + CLAIM_LIFETIME_S + 1)
    assert node.block_views(1000.0 + CLAIM_LIFETIME_S + 1) == []
