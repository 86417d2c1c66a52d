"""Orphaned blocks, whose owner fell silent: quarantine, adoption by one survivor, and eventual release."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.membership.discovery import CAPABILITIES
from ddhcp.core.records import StoredBlock, StoredLease, StoredPeer
from ddhcp.core.safeguards import Safeguard
from ddhcp.core.state.blocks import BlockEvent
from ddhcp.dhcp import constants as c
from ddhcp.swarm import HeardClaim, Hearsay, Hello, LeaseMessage, SwarmCodec, UpdateClaim, decode
from ddhcp.swarm import constants as sc
from support.claims import (
    ADDRESS,
    BLOCK,
    CLASSIC_ID,
    LEASE_S,
    POOL,
    multicast_to_all,
    receive_classic_claim,
    states,
    swarm_of,
)
from support.segment import NODE_MAC, mac
from support.swarm_helpers import PEER, claim_of, lease, message, own_block, sent
from support.virtual_swarm import VirtualSwarm


def test_an_expired_claim_is_quarantined_until_the_last_lease_could_end() -> None:
    """A classic owner's claims are much shorter than its leases."""
    swarm = swarm_of(2, Safeguard.GUARDIAN)
    receive_classic_claim(swarm)
    died_at = swarm.now
    swarm.run_for(61)
    assert states(swarm) == [1, 1], "classic tools see a quarantined block as tentative"
    assert swarm.nodes[0].statistics()["ddhcp.blocks.orphan"] == 1
    swarm.run_until(died_at + 60 / 4 + LEASE_S)
    assert states(swarm) == [1, 1]
    swarm.run_until(died_at + 60 / 2.4 + LEASE_S + 6)
    assert states(swarm) == [0, 0], "the block is eventually free"


def test_a_claim_that_outlasts_its_leases_needs_no_quarantine() -> None:
    """ddhcp claims a block with leases for twice the lease time plus 100 s."""
    swarm = swarm_of(2)
    receive_classic_claim(swarm, 2 * LEASE_S + 100)
    swarm.run_for(2 * LEASE_S + 101)
    assert states(swarm) == [0, 0]


def test_without_quarantine_the_block_is_free_at_once() -> None:
    swarm = swarm_of(2, Safeguard.QUARANTINE)
    receive_classic_claim(swarm)
    swarm.run_for(61)
    assert states(swarm) == [0, 0]


def test_an_orphan_is_not_used_even_when_the_pool_is_exhausted() -> None:
    swarm = swarm_of(1, Safeguard.GUARDIAN, pool=Pool(0x0A000000, 28, 4))
    for index in range(4):
        if index not in {v.index for v in swarm.nodes[0].block_views(swarm.now)}:
            receive_classic_claim(swarm, index=index)
    swarm.run_for(61)
    for client in range(1, 9):
        swarm.client_sends(0, message(c.DISCOVER, client))
    swarm.run_for(60)
    assert swarm.nodes[0].statistics()["ddhcp.blocks.ours"] == 1


def test_a_release_by_the_owner_ends_the_quarantine() -> None:
    swarm = swarm_of(2, Safeguard.GUARDIAN)
    receive_classic_claim(swarm)
    swarm.run_for(61)
    receive_classic_claim(swarm, 0)
    assert states(swarm) == [0, 0]


def restart_the_owner(swarm: VirtualSwarm) -> None:
    """Let the classic owner be heard without its block. While it is silent, it may only be cut off."""
    receive_classic_claim(swarm, index=BLOCK + 1)


def test_one_survivor_adopts_an_orphan_and_renews_unknown_leases() -> None:
    swarm = swarm_of(5)
    receive_classic_claim(swarm)
    swarm.run_for(75)
    assert sorted(states(swarm)) == [2, 2, 2, 2, 4], "new and classic nodes see the block as claimed"
    adopter = states(swarm).index(4)
    restart_the_owner(swarm)
    for number in range(5):
        swarm.client_sends(number, message(c.REQUEST, client=number + 1, xid=number, ciaddr=ADDRESS + number))
        swarm.run_for(1)
        assert (swarm.answers[-1].message.message_type, swarm.answers[-1].node) == (c.ACK, number)
    assert swarm.nodes[adopter].statistics()["ddhcp.blocks.held"] == 1


def test_a_held_block_allocates_no_new_leases() -> None:
    swarm = swarm_of(1)
    receive_classic_claim(swarm)
    swarm.run_for(75)
    assert states(swarm) == [4]
    for client in range(1, 60):
        (offer,) = swarm.client_sends(0, message(c.DISCOVER, client, o50=ADDRESS)) or [None]
        if offer is not None:
            assert POOL.index_of(offer.yiaddr) != BLOCK
    (nak,) = swarm.client_sends(0, message(c.REQUEST, 99, o50=ADDRESS, o54=0x0A000001))
    assert nak.message_type == c.NAK, "the address was never offered"


def test_an_adopted_block_is_eventually_used_or_released() -> None:
    swarm = swarm_of(2)
    receive_classic_claim(swarm)
    swarm.run_for(LEASE_S + 60)
    assert swarm.nodes[states(swarm).index(4)].statistics()["ddhcp.blocks.held"] == 0
    swarm.run_for(400)
    ours = [[v.index for v in node.block_views(swarm.now) if v.state == 4] for node in swarm.nodes]
    assert [len(blocks) for blocks in ours] == [1, 1]


def test_a_renewal_in_an_orphan_triggers_immediate_adoption() -> None:
    swarm = swarm_of(4)
    receive_classic_claim(swarm)
    swarm.run_for(60.01)
    restart_the_owner(swarm)
    swarm.client_sends(2, message(c.REQUEST, xid=50, o50=ADDRESS))
    swarm.run_for(0.5)
    (ack,) = [answer for answer in swarm.answers if answer.message.xid == 50]
    assert (ack.node, ack.message.message_type, ack.message.yiaddr) == (2, c.ACK, ADDRESS)
    swarm.run_for(30)
    assert states(swarm) == [2, 2, 4, 2]


def test_a_returning_owner_cancels_the_adoption() -> None:
    swarm = swarm_of(3)
    receive_classic_claim(swarm)
    swarm.run_for(61.5)
    assert 3 in states(swarm)
    receive_classic_claim(swarm)
    assert states(swarm) == [2, 2, 2]
    swarm.run_for(20)
    assert states(swarm) == [2, 2, 2]


@pytest.mark.parametrize("after_s", [61, 100])
def test_an_inquiry_for_an_orphan_is_answered_with_a_claim(after_s: int) -> None:
    """Classic nodes understand only UPDATECLAIM as an objection."""
    swarm = swarm_of(3)
    receive_classic_claim(swarm)
    swarm.run_for(after_s)
    codec = SwarmCodec(b"\xff" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size)
    heard: list[int] = []
    for _ in range(3):
        before = sum(node.statistics()["mcast.send_updateclaim"] for node in swarm.nodes)
        multicast_to_all(swarm, codec.inquire([BLOCK]), b"\xfe\x80" + bytes(13) + b"\x98")
        swarm.run_for(1)
        heard.append(sum(node.statistics()["mcast.send_updateclaim"] for node in swarm.nodes) - before)
    assert sum(heard) >= 1
    assert 4 in states(swarm)


def owner_died() -> tuple[VirtualSwarm, int]:
    """Return a pair whose node 1 leased an address and died, and that address."""
    swarm = swarm_of(2)
    address = lease(swarm, 1)
    swarm.run_for(3)
    swarm.stopped.add(1)
    return swarm, address


def test_a_block_that_a_replica_takes_over_is_not_held() -> None:
    swarm, address = owner_died()
    swarm.run_for(LEASE_S - 30)
    assert states(swarm, POOL.index_of(address)) == [4]
    assert swarm.nodes[0].statistics()["ddhcp.blocks.held"] == 0
    assert [stored.address for stored in swarm.nodes[0].leases()] == [address]
    (nak,) = swarm.client_sends(0, message(c.REQUEST, client=3, ciaddr=address))
    assert nak.message_type == c.NAK, "the address is leased to another client"


@pytest.mark.parametrize("is_forwarded", [False, True])
def test_an_adopted_block_renews_a_client_known_under_another_address(is_forwarded: bool) -> None:
    """The former owner may have granted the requested address more recently."""
    swarm = swarm_of(1)
    lease(swarm, 0, 3)
    receive_classic_claim(swarm)
    swarm.run_for(75)
    assert states(swarm) == [4]
    assert swarm.nodes[0].statistics()["ddhcp.blocks.held"] == 1
    restart_the_owner(swarm)
    renewal = message(c.REQUEST, client=3, ciaddr=ADDRESS + 1)
    if not is_forwarded:
        assert [answer.message_type for answer in swarm.client_sends(0, renewal)] == [c.ACK]
        return
    codec = SwarmCodec(CLASSIC_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
    asked = codec.lease_message(sc.RENEWLEASE, (ADDRESS + 1).to_bytes(4), renewal.xid, LEASE_S, renewal.chaddr)
    answers = sent(swarm.feed(0, e.SwarmReceived(asked, PEER, False)), POOL)
    assert [answer.command for answer in answers if isinstance(answer, LeaseMessage)] == [sc.LEASEACK]


def test_a_relayed_claim_does_not_stop_a_replica_from_taking_over() -> None:
    swarm, address = owner_died()
    index, codec = POOL.index_of(address), SwarmCodec(CLASSIC_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
    multicast_to_all(swarm, codec.write(Hello(False, 0, bytes(8))))
    for _ in range(LEASE_S // 10 - 3):
        said = codec.write(Hearsay((HeardClaim(index, 400, bytes(8), bytes(16)),)))
        swarm.feed(0, e.SwarmReceived(said, PEER, False))
        swarm.run_for(10)
    assert states(swarm, index) == [4]
    assert [stored.address for stored in swarm.nodes[0].leases()] == [address]


def test_leases_in_a_fenced_block_survive_an_inquiry_without_a_claim() -> None:
    swarm = swarm_of(1, lease_time_s=7 * 86400)
    address = lease(swarm, 0)
    index = own_block(swarm, 0)
    swarm.feed(0, e.ServerLinkDown())
    swarm.run_for(86400)
    swarm.feed(0, e.ServerLinkUp(b"\x02\0\0\0\x01\0", swarm.addresses[0]))
    multicast_to_all(swarm, SwarmCodec(b"\xff" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size).inquire([index]))
    assert states(swarm, index) == [1]
    assert swarm.storing(address) == [0]
    swarm.run_for(10)
    assert [stored.address for stored in swarm.nodes[0].leases()] == [address]


def test_any_claim_of_an_orphan_ends_its_quarantine() -> None:
    swarm = swarm_of(1, Safeguard.GUARDIAN)
    receive_classic_claim(swarm)
    swarm.run_for(61)
    assert isinstance(claim_of(BLOCK), UpdateClaim)
    codec = SwarmCodec(bytes(8), POOL.prefix, POOL.prefix_len, POOL.block_size)
    multicast_to_all(swarm, codec.update_claim([(BLOCK, 60)]), b"\xfe\x80" + bytes(13) + b"\x97")
    assert states(swarm) == [2]


def test_an_adopter_does_not_rely_on_the_former_owners_claim_lifetime() -> None:
    """A classic node's inquiry triggers adoption long before the missing owner's claim expires."""
    swarm = swarm_of(1)
    receive_classic_claim(swarm, 6000)
    swarm.run_for(5500)
    newcomer = SwarmCodec(b"\x05" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size)
    effects = swarm.feed(0, e.SwarmReceived(newcomer.inquire([BLOCK]), b"\xfe\x80" + bytes(13) + b"\x66", True))
    assert states(swarm) == [4]
    promised = [
        claim.timeout_s
        for effect in effects
        if isinstance(effect, f.SendMulticast) and isinstance(told := decode(effect.data)[1], UpdateClaim)
        for claim in told.claims
        if claim.index == BLOCK
    ]
    assert promised
    assert min(promised) == 2 * LEASE_S + 100, "unknown leases may run in the block"


def test_retransmissions_for_a_silent_owners_address_share_one_wait() -> None:
    swarm = swarm_of(1)
    receive_classic_claim(swarm, 2 * LEASE_S + 100)
    swarm.run_for(2 * LEASE_S + 80)
    for xid in range(100, 115):
        assert swarm.client_sends(0, message(c.DISCOVER, xid=xid, o50=ADDRESS)) == []
    orphans = swarm.nodes[0]._components.orphans
    assert len(orphans._awaited) == 1
    swarm.run_for(60)
    assert [answer.message.xid for answer in swarm.answers] == [114], "only the last DISCOVER is answered"
    assert not orphans._awaited


def test_repeated_relayed_claims_do_not_delay_a_client_indefinitely() -> None:
    """A peer objects on the owner's behalf each time the restarted node tries to adopt the block."""
    swarm = VirtualSwarm(0, NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False))
    swarm.add(Node(NodeConfig(POOL, replicas=0), random.Random(5)))
    owner = b"\xfe\x80" + bytes(13) + b"\x77"
    swarm.feed(0, e.ClientLinkUp(e.ClientLink("client0", 0x0A000001, 20, b"\x02\0\0\0\0\x01")))
    swarm.feed(0, e.Start(peers=(StoredPeer(owner, CLASSIC_ID, swarm.now + 400),)))
    swarm.feed(0, e.ServerLinkUp(b"\x02\0\0\0\x01\0", swarm.addresses[0]))
    swarm.run_for(60)
    codec = SwarmCodec(CLASSIC_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
    said = codec.write(Hearsay((HeardClaim(BLOCK, 18, CLASSIC_ID, owner),)))
    swarm.feed(0, e.SwarmReceived(said, PEER, False))
    asked_at, objections = swarm.now, 0
    while not swarm.answers and swarm.now < asked_at + 200:
        if (swarm.now - asked_at) % 30 == 0:
            swarm.client_sends(0, message(c.DISCOVER, xid=100, o50=ADDRESS))
        swarm.run_for(0.125)
        if BLOCK in swarm.nodes[0]._components.table.claiming:
            objections += 1
            swarm.feed(0, e.SwarmReceived(said, PEER, False))
    assert objections
    assert [answer.message.message_type for answer in swarm.answers] == [c.OFFER]
    assert swarm.now < asked_at + 60
    orphans = swarm.nodes[0]._components.orphans
    assert not orphans._awaited


# -- multicast loss and partitions ---------------------------------------------------------------


def owner_without_multicast(count: int = 3) -> tuple[VirtualSwarm, int]:
    """Start losing multicasts, lease an address at node 0, and return the swarm and that block."""
    swarm = swarm_of(count)
    swarm.run_for(60)
    swarm.loses_multicasts = True
    return swarm, POOL.index_of(lease(swarm, 0, 1))


def test_replicated_leases_extend_the_owners_claim() -> None:
    swarm, index = owner_without_multicast()
    swarm.run_for(LEASE_S / 2 - 1)  # far beyond the claim announced for the empty block
    assert states(swarm, index) == [4, 2, 2]


def test_a_dispute_is_settled_by_unicast_alone() -> None:
    swarm, index = owner_without_multicast()
    for number in (1, 2):
        block = swarm.nodes[number]._components.table.get(index)
        swarm.nodes[number]._components.table.set_expiry(block, swarm.now + 1)
    swarm.run_for(60)
    assert sorted(states(swarm, index)) == [2, 2, 4]
    assert swarm.duplicates == []


SMALL = Pool(0x0A000000, 27, 4)


def partitioned_survivors(*, leases: bool) -> VirtualSwarm:
    """Return a swarm in which node 0 is dead, its claims have expired, and nodes 1 and 2 are partitioned."""
    config = NodeConfig(
        SMALL, tentative_timeout_s=3, block_timeout_s=20, spare_leases=1, learning_phase=False, needless_timeout_s=3600
    )
    swarm = VirtualSwarm(3, replace(config, peer_down_after_s=400), seed=5)
    swarm.run_for(30)
    for client in range(6 if leases else 0):
        (offer,) = swarm.client_sends(client % 3, message(c.DISCOVER, client))
        swarm.client_sends(client % 3, message(c.REQUEST, client, o50=offer.yiaddr, o54=0x0A000001))
    swarm.run_for(30)
    swarm.stopped.add(0)
    swarm.run_for(600 if leases else 0)
    swarm.cut = lambda sender, receiver: True
    swarm.run_for(140)
    return swarm


def exhaust_pool(swarm: VirtualSwarm, seconds: int) -> None:
    """Send both survivors more retransmitting clients than the pool has addresses."""
    for second in range(seconds):
        for client in range(20 + second % 4, 60, 4):
            for offer in swarm.client_sends(1 + client % 2, message(c.DISCOVER, client)):
                swarm.client_sends(1 + client % 2, message(c.REQUEST, client, o50=offer.yiaddr, o54=0x0A000001))
        swarm.run_for(1)


@pytest.mark.slow
def test_blocks_adopted_on_both_sides_of_a_partition_are_used_after_it_heals() -> None:
    swarm = partitioned_survivors(leases=True)
    swarm.run_for(100)
    assert swarm.nodes[1].own_blocks(swarm.now) & swarm.nodes[2].own_blocks(swarm.now)
    exhaust_pool(swarm, 60)
    assert swarm.duplicates == []
    swarm.cut = lambda sender, receiver: False
    swarm.run_for(LEASE_S + 60)  # leases in the disputed blocks expire
    exhaust_pool(swarm, 60)
    assert swarm.duplicates == []
    leased = {SMALL.index_of(lease.address) for node in swarm.nodes[1:] for lease in node.leases()}
    assert leased == set(range(SMALL.block_count))


@pytest.mark.slow
def test_a_silent_nodes_spare_block_stays_closed_beyond_its_short_claim() -> None:
    """The owner may be alive across a partition and allocating from the block."""
    swarm = partitioned_survivors(leases=False)
    spares = [{v.index for v in node.block_views(swarm.now) if v.state == 4} for node in swarm.nodes]
    exhaust_pool(swarm, 60)
    assert swarm.duplicates == []
    assert {SMALL.index_of(lease.address) for lease in swarm.nodes[1].leases()} >= spares[1]
    swarm.cut = lambda sender, receiver: False
    swarm.run_for(700)
    exhaust_pool(swarm, 60)
    leased = {SMALL.index_of(lease.address) for node in swarm.nodes[1:] for lease in node.leases()}
    assert leased >= spares[0], "the dead node's blocks are eventually used"


def test_a_silent_nodes_spare_block_is_not_adopted_and_returns_to_its_owner() -> None:
    """The block has no leases to protect, and adoption would cause a dispute."""
    swarm = swarm_of(3)
    index = next(v.index for v in swarm.nodes[0].block_views(swarm.now) if v.state == 4)
    swarm.stopped.add(0)
    swarm.run_for(500)
    assert states(swarm, index) == [2, 2], "closed"
    assert [node.statistics().get("swarm.blocks_adopted", 0) for node in swarm.nodes] == [0, 0, 0]
    swarm.stopped.discard(0)
    swarm.run_for(10)
    assert states(swarm, index) == [4, 2, 2]


def test_a_block_with_leases_is_not_adopted_for_a_client_while_its_owner_may_serve_beyond_a_partition() -> None:
    """As the claim expires, clients ask for an address that the owner keeps renewing for another client."""
    swarm = swarm_of(2, replicas=0, peer_down_after_s=10 * LEASE_S)
    address = lease(swarm, 0)
    swarm.run_for(30)
    swarm.cut = lambda sender, receiver: True
    for client in range(2, 160):  # until well after the claim's expiry
        swarm.client_sends(0, message(c.REQUEST, xid=client, ciaddr=address))
        swarm.client_sends(1, message(c.DISCOVER, client, o50=address))
        swarm.run_for(5)
    swarm.client_sends(1, message(c.REQUEST, client=200, o50=address))
    swarm.run_for(10)
    assert {answer.node for answer in swarm.answers if answer.message.yiaddr == address} == {0}
    assert states(swarm, POOL.index_of(address)) == [4, 2]


def test_the_owner_is_asked_by_unicast_before_adoption() -> None:
    """Otherwise multicast loss would get every block with a short claim adopted."""
    config = NodeConfig(
        Pool(0x0A000000, 28, 4), tentative_timeout_s=3, block_timeout_s=20, spare_leases=1, learning_phase=False
    )
    swarm = VirtualSwarm(3, config, seed=5)
    swarm.run_for(60)
    owned = [{v.index for v in node.block_views(swarm.now) if v.state == 4} for node in swarm.nodes]
    assert all(owned)
    swarm.loses_multicasts = True
    for _ in range(30):
        swarm.run_for(5)
        for node in swarm.nodes:
            for address in swarm.addresses:
                node._components.discovery.probe(address)  # occasional unicast contact
    assert [{v.index for v in node.block_views(swarm.now) if v.state == 4} for node in swarm.nodes] == owned
    assert [node.statistics().get("swarm.blocks_adopted", 0) for node in swarm.nodes] == [0, 0, 0]


def test_an_empty_block_of_a_reachable_owner_is_not_adopted() -> None:
    """Only the owner's announcements are lost."""
    swarm = VirtualSwarm(2, NodeConfig(Pool(0x0A000000, 29, 4), tentative_timeout_s=3, block_timeout_s=20), seed=5)
    swarm.run_for(90)
    index = own_block(swarm, 0)
    swarm.stopped.add(0)
    greeting = swarm.nodes[0]._context.codec.write(Hello(False, CAPABILITIES, swarm.nodes[0]._context.incarnation))
    for _ in range(20):
        swarm.run_for(5)
        swarm.feed(1, e.SwarmReceived(greeting, swarm.addresses[0], False))
    assert states(swarm, index) == [2], "closed"
    assert swarm.nodes[1].statistics().get("swarm.blocks_adopted", 0) == 0


@pytest.mark.slow
def test_an_adopter_does_not_allocate_before_the_former_owner_consents() -> None:
    """In a large swarm that loses multicasts, the owner misses the adoption."""
    pool = Pool(0x0A000000, 24, 4)
    config = NodeConfig(pool, tentative_timeout_s=3, spare_leases=1, learning_phase=False)
    swarm = VirtualSwarm(36, config, seed=5)
    swarm.run_for(60)
    index = pool.index_of(min([lease(swarm, 0, client) for client in range(1, 5)]))
    swarm.run_for(10)
    swarm.loses_multicasts = True
    swarm.cut = lambda sender, receiver: 0 in (sender, receiver)
    adopter = next(n for n in range(1, 36) if swarm.nodes[n]._components.orphans.turn(index, swarm.now) > 5)
    parts = swarm.nodes[adopter]._components
    block = parts.table.apply(index, BlockEvent.LAPSED)  # expire the claim on this node only
    block.orphan_until = swarm.now + 10
    assert parts.orphans.await_owner(index, swarm.now)
    swarm.feed(adopter, e.Wake())  # the node's deadline has changed
    swarm.run_for(15)
    assert states(swarm, index)[adopter] == 4
    swarm.cut = lambda sender, receiver: False
    for second in range(60):
        for node in swarm.nodes[second % 4 :: 4]:
            node._components.discovery.probe(swarm.addresses[adopter])  # keep unicast contact
        for client in range(10 + second % 4, 14 + 4 * second, 4):  # growing demand
            for offer in swarm.client_sends(adopter, message(c.DISCOVER, client)):
                swarm.client_sends(adopter, message(c.REQUEST, client, o50=offer.yiaddr, o54=0x0A000001))
        swarm.run_for(1)
    assert swarm.duplicates == []


def test_unsolicited_consent_is_not_recorded() -> None:
    """Any sender can name any block."""
    swarm = swarm_of(1)
    index = own_block(swarm, 0)
    codec = SwarmCodec(CLASSIC_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
    unasked = codec.write(Hello(False, CAPABILITIES, bytes(8), blocks=(index,)))
    swarm.feed(0, e.SwarmReceived(unasked, PEER, False))
    assert not swarm.nodes[0]._components.table.ours[index].consents


@pytest.mark.slow
def test_the_hold_on_an_adopted_block_ends_without_demand() -> None:
    """Without the arbiters' consent the block could never be released."""
    config = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False, lease_time_s=60)
    swarm = VirtualSwarm(36, config, seed=5)
    swarm.run_for(60)
    index = POOL.index_of(lease(swarm, 0))
    swarm.run_for(10)
    swarm.stopped.add(0)
    swarm.run_for(230)
    (adopter,) = [node for node in swarm.nodes if node.statistics().get("swarm.blocks_adopted")]
    assert states(swarm, index).count(4) == 1
    assert adopter.statistics()["ddhcp.blocks.held"] == 0


@pytest.mark.slow
def test_the_blocks_of_a_silent_owner_are_inquired_together():
    """One packet per block would be too slow for an owner with thousands."""
    pool = Pool(0x0A000000, 16, 16)
    swarm = VirtualSwarm(2, NodeConfig(pool, tentative_timeout_s=3))
    swarm.run_for(10)
    blocks = [StoredBlock(index, swarm.now + 600) for index in range(1000, 1100)]
    leases = [
        StoredLease(pool.first_address(block.index), bytes((1, block.index - 1000)), mac(block.index).ljust(16, b"\0"),
                    "leased", swarm.now + 300)
        for block in blocks
    ]  # fmt: skip
    swarm.feed(0, e.ServerLinkDown())
    swarm.nodes[0] = Node(swarm.nodes[0].config, random.Random(1))
    swarm.feed(0, e.Start(tuple(blocks), tuple(leases)))
    swarm.feed(0, e.ServerLinkUp(NODE_MAC, swarm.addresses[0]))
    swarm.run_for(30)
    assert swarm.nodes[1].statistics()["swarm.replica_leases"] == len(leases)
    swarm.stopped.add(0)
    before = swarm.nodes[1].statistics()["mcast.send_inquire"]
    swarm.run_for(1500)
    after = swarm.nodes[1].statistics()
    assert after["swarm.blocks_adopted"] == len(blocks)
    assert after["mcast.send_inquire"] - before < len(blocks) / 2
