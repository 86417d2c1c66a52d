"""Relayed claims (HEARSAY): peers report a silent owner's blocks to nodes that missed its announcements."""

import random
from dataclasses import replace

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.records import StoredBlock
from ddhcp.core.safeguards import Safeguard
from ddhcp.dhcp import constants as c
from ddhcp.swarm import HeardClaim, Hearsay, LookupMessage, SwarmCodec, read_extension
from support.claims import ADDRESS, BLOCK, LEASE_S, POOL, receive_classic_claim, states, swarm_of
from support.swarm_helpers import PEER, lease, message
from support.virtual_swarm import VirtualSwarm

CHADDR = b"\x02\0\0\0\x09\x01".ljust(16, b"\0")


def swarm_with_missed_claim(*without: Safeguard, timeout_s: int = 600) -> VirtualSwarm:
    """Return three nodes, of which the last missed a claim of BLOCK by an owner that is now silent."""
    swarm = swarm_of(3, *without)
    swarm.feed(2, e.ServerLinkDown())
    swarm.stopped.add(2)
    receive_classic_claim(swarm, timeout_s)
    swarm.stopped.discard(2)
    swarm.run_for(timeout_s * 0.7)
    return swarm


def link_up(swarm: VirtualSwarm) -> None:
    swarm.feed(2, e.ServerLinkUp(b"\x02\0\0\0\x01\x02", swarm.addresses[2]))


def test_a_joining_node_learns_the_claims_of_silent_owners() -> None:
    swarm = swarm_with_missed_claim()
    assert states(swarm) == [2, 2, 0]
    link_up(swarm)
    swarm.run_for(10)
    assert states(swarm) == [2, 2, 2]
    told = [v for v in swarm.nodes[2].block_views(swarm.now) if v.index == BLOCK]
    known = [v for v in swarm.nodes[0].block_views(swarm.now) if v.index == BLOCK]
    assert abs(told[0].timeout_s - known[0].timeout_s) <= 2


def test_an_inquiry_for_a_silent_owners_block_is_answered_with_a_relayed_claim() -> None:
    swarm = swarm_with_missed_claim(Safeguard.SYNC)
    link_up(swarm)
    swarm.run_for(5)
    assert states(swarm) == [2, 2, 0]
    inquiry = swarm.nodes[2]._context.codec.inquire([BLOCK])
    for number in (0, 1):
        swarm.feed(number, e.SwarmReceived(inquiry, swarm.addresses[2], True))
    swarm.run_for(1)
    assert states(swarm) == [2, 2, 2]


def test_a_relayed_claim_expires() -> None:
    swarm = swarm_with_missed_claim()
    link_up(swarm)
    swarm.run_for(400)
    assert states(swarm) == [0, 0, 0]


def test_a_relayed_claim_does_not_override_direct_knowledge() -> None:
    swarm = swarm_of(2)
    own = next(v.index for v in swarm.nodes[0].block_views(swarm.now) if v.state == 4)
    before = [(v.index, v.state, v.owner) for v in swarm.nodes[0].block_views(swarm.now)]
    codec = SwarmCodec(swarm.nodes[1].view().node_id, POOL.prefix, POOL.prefix_len, POOL.block_size)
    others = [v.index for v in swarm.nodes[0].block_views(swarm.now) if v.state == 2]
    claims = (own, *others, POOL.block_count, 2**32 - 1)
    said = codec.write(Hearsay(tuple(HeardClaim(index, 500, b"\xff" * 8, b"\xfe" * 16) for index in claims)))
    swarm.feed(0, e.SwarmReceived(said, swarm.addresses[1], False))
    assert [(v.index, v.state, v.owner) for v in swarm.nodes[0].block_views(swarm.now)] == before


def swarms_with_missed_refresh(timeout_s: int) -> tuple[VirtualSwarm, VirtualSwarm]:
    """Return two swarms whose node 1 missed the last refresh of BLOCK; in the second, nodes exchange lookups."""
    swarms = []
    for tells in (False, True):
        swarm = swarm_of(2)
        receive_classic_claim(swarm, timeout_s)
        swarm.nodes[0]._peers.get(PEER).is_ddhcp = swarm.nodes[1]._peers.get(PEER).is_ddhcp = True
        swarm.run_for(60)
        swarm.stopped.add(1)
        receive_classic_claim(swarm, timeout_s)
        swarm.stopped.discard(1)
        swarm.run_for(timeout_s // 2)
        for asker in (1, 0) * (20 if tells else 0):
            question = LookupMessage(ADDRESS, 7, CHADDR, b"\x01" + CHADDR[:6])
            said = swarm.nodes[asker]._context.codec.write(question)
            swarm.feed(1 - asker, e.SwarmReceived(said, swarm.addresses[asker], False))
            swarm.run_for(0.01)
        swarms.append(swarm)
    return swarms[0], swarms[1]


def remaining_s(swarm: VirtualSwarm) -> list[int]:
    return [next(v.timeout_s for v in node.block_views(swarm.now) if v.index == BLOCK) for node in swarm.nodes]


def test_relaying_a_claim_back_and_forth_does_not_extend_it() -> None:
    """Each node must not add its own quarantine time to the relayed expiry."""
    alone, told = swarms_with_missed_refresh(199)
    assert remaining_s(told) == remaining_s(alone)


def test_a_renewal_for_an_unknown_owner_is_looked_up_on_peers() -> None:
    swarm = swarm_of(4)
    (offer,) = swarm.client_sends(0, message(c.DISCOVER, 1))
    swarm.client_sends(0, message(c.REQUEST, 1, o50=offer.yiaddr, o54=0x0A000001))
    swarm.run_for(30)
    swarm.stopped.add(0)
    index = POOL.index_of(offer.yiaddr)
    swarm.nodes[3]._components.peer_claims._on_released(index, swarm.nodes[3]._peers.get(swarm.addresses[0]), swarm.now)
    assert states(swarm, index) == [2, 2, 0]
    swarm.run_for(400)
    swarm.client_sends(3, message(c.REQUEST, 1, xid=9, ciaddr=offer.yiaddr))
    swarm.run_for(2)
    ack = swarm.answers[-1]
    assert (ack.node, ack.message.xid, ack.message.message_type) == (3, 9, c.ACK)
    assert sorted(states(swarm, index)) == [2, 2, 4], "a replica announces it now"


def test_an_owner_also_objects_to_a_ddhcp_peer_by_unicast() -> None:
    """The inquirer must yield even if the link loses every multicast."""
    swarm = swarm_of(2)
    own = next(v for v in swarm.nodes[0].block_views(swarm.now) if v.state == 4)
    inquiry = swarm.nodes[1]._context.codec.inquire([own.index])
    effects = swarm.nodes[0].handle(e.SwarmReceived(inquiry, swarm.addresses[1], True), swarm.now)
    directly = [effect for effect in effects if isinstance(effect, f.SendUnicast)]
    newcomer = Node(NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False), random.Random(1))
    newcomer.handle(e.ServerLinkUp(b"\x02\0\0\0\x01\x01", swarm.addresses[1]), swarm.now)
    (said,) = (effect.data for effect in directly if effect.destination == swarm.addresses[1])
    newcomer.handle(e.SwarmReceived(said, swarm.addresses[0], False), swarm.now)
    ((state, owner),) = ((v.state, v.owner) for v in newcomer.block_views(swarm.now) if v.index == own.index)
    assert (state, owner) == (2, swarm.nodes[0].view().node_id)


def test_a_block_taken_over_is_not_claimed_by_unicast_before_its_announcement() -> None:
    """The announcement is still waiting for a commit."""
    swarm = swarm_of(2)
    node, peer = swarm.nodes[0], swarm.nodes[0]._peers.get(swarm.addresses[1])
    node._components.own_blocks.take_over(BLOCK, swarm.now)
    node._context.effects.clear()
    node._components.own_blocks._announcer.unicast_claims([node._components.table.get(BLOCK)], peer, swarm.now + 2)
    assert not any(isinstance(effect, f.SendUnicast) for effect in node._context.effects)


def test_a_unicast_claim_of_an_own_block_is_answered_despite_objection_backoff() -> None:
    """An adopter checks for objections before allocating, and treats silence as consent."""
    answered = []
    for number in (0, 1):
        swarm = swarm_of(2)
        rival, address = swarm.nodes[1 - number].view().node_id, swarm.addresses[1 - number]
        index = next(v.index for v in swarm.nodes[number].block_views(swarm.now) if v.state == 4)
        codec = SwarmCodec(rival, POOL.prefix, POOL.prefix_len, POOL.block_size)
        for _ in range(40):  # the rival ignores every objection
            swarm.nodes[number].handle(e.SwarmReceived(codec.update_claim([(index, 60)]), address, True), swarm.now)
            swarm.now += 1
        if states(swarm, index)[number] != 4:
            continue  # the lower node ID yielded
        said = codec.write(Hearsay((HeardClaim(index, 60, rival, address),)))
        effects = swarm.nodes[number].handle(e.SwarmReceived(said, address, False), swarm.now)
        told = [codec.decode(effect.data)[1] for effect in effects if isinstance(effect, f.SendUnicast)]
        answered.append([claim.index for m in told for claim in read_extension(m).claims])
    assert answered == [[index]]


def test_a_relayed_claim_makes_the_inquirer_select_another_block_immediately() -> None:
    swarm = swarm_of(2)
    for client in range(POOL.block_size + 1):
        swarm.client_sends(0, message(c.DISCOVER, client))
    swarm.run_for(0.5)
    inquired = [v.index for v in swarm.nodes[0].block_views(swarm.now) if v.state == 3]
    assert inquired
    codec = SwarmCodec(swarm.nodes[1].view().node_id, POOL.prefix, POOL.prefix_len, POOL.block_size)
    said = codec.write(Hearsay(tuple(HeardClaim(index, 500, b"\xff" * 8, b"\xfe" * 16) for index in inquired)))
    swarm.feed(0, e.SwarmReceived(said, swarm.addresses[1], False))
    states = {v.index: v.state for v in swarm.nodes[0].block_views(swarm.now)}
    assert [states[index] for index in inquired] == [2] * len(inquired)
    assert [v.index for v in swarm.nodes[0].block_views(swarm.now) if v.state == 3]


def test_a_node_that_lost_its_store_learns_its_former_claims() -> None:
    """The node must not reallocate addresses whose leases are still valid."""
    swarm = swarm_of(2, replicas=0)
    own = next(v.index for v in swarm.nodes[0].block_views(swarm.now) if v.state == 4)
    leased = lease(swarm, 0)
    assert POOL.index_of(leased) == own
    swarm.run_for(5)
    swarm.nodes[0] = Node(NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False), random.Random(5))
    swarm.feed(0, e.ClientLinkUp(e.ClientLink("client0", 0x0A000001, 20, b"\x02\0\0\0\0\x01")))
    swarm.feed(0, e.Start())
    swarm.feed(0, e.ServerLinkUp(b"\x02\0\0\0\x01\0", swarm.addresses[0]))
    swarm.run_for(5)
    inquiry = swarm.nodes[0]._context.codec.inquire([own])
    swarm.feed(1, e.SwarmReceived(inquiry, swarm.addresses[0], True))
    swarm.run_for(1)
    ((state, timeout_s),) = ((v.state, v.timeout_s) for v in swarm.nodes[0].block_views(swarm.now) if v.index == own)
    assert state in (1, 2)
    assert timeout_s > 600, "closed for the former claim's lifetime"


def test_a_former_owner_is_barred_from_its_block_only_for_the_lease_time() -> None:
    """Other nodes must also allow for unseen claim extensions. The owner need only respect leases it forgot."""
    told_s = []
    for asker in (0, 2):
        swarm = swarm_of(3, pool=Pool(0x0A000000, 29, 2))
        own = next(v.index for v in swarm.nodes[0].block_views(swarm.now) if v.state == 4)
        swarm.stopped.update((0, 2))
        swarm.run_for(120)
        assert states(swarm, own) == [2], "closed"
        codec = swarm.nodes[asker]._context.codec
        inquiry = e.SwarmReceived(codec.inquire([own]), swarm.addresses[asker], True)
        effects = swarm.nodes[1].handle(inquiry, swarm.now)
        (said,) = (effect.data for effect in effects if isinstance(effect, f.SendUnicast))
        (claim,) = read_extension(codec.decode(said)[1]).claims
        told_s.append(claim.closed_s)
    assert told_s[0] <= LEASE_S < told_s[1]


def test_claim_sync_returns_its_former_claims_to_a_node_that_lost_its_store() -> None:
    """Objections to inquiries alone are too easily lost."""
    told = []
    for has_lost_memory in (False, True):
        swarm = swarm_of(2)
        own = next(v.index for v in swarm.nodes[0].block_views(swarm.now) if v.state == 4)
        lease(swarm, 0)
        promised_until = swarm.now + 600
        swarm.stopped.add(0)
        swarm.run_for(30)
        swarm.nodes[0] = Node(NodeConfig(POOL, tentative_timeout_s=3), random.Random(5))
        swarm.stopped.discard(0)
        swarm.feed(0, e.Start(() if has_lost_memory else (StoredBlock(own, promised_until),)))
        swarm.feed(0, e.ServerLinkUp(b"\x02\0\0\0\x01\0", swarm.addresses[0]))
        swarm.run_for(4)
        assert states(swarm, own) == ([2, 2] if has_lost_memory else [4, 2])
        told.append(swarm.nodes[1].statistics().get("direct.send_hearsay", 0))
    assert told[0] == 0 < told[1]


def test_a_fenced_owner_takes_its_block_back() -> None:
    """The owner still has its leases, so a relayed copy of its own claim is no objection."""
    swarm = swarm_of(2)
    node = swarm.nodes[0]
    own = next(v.index for v in node.block_views(swarm.now) if v.state == 4)
    lease(swarm, 0)
    swarm.stopped.add(1)
    swarm.feed(0, e.ServerLinkDown())
    swarm.run_for(2 * LEASE_S + 101)
    swarm.feed(0, e.ServerLinkUp(b"\x02\0\0\0\x01\0", swarm.addresses[0]))
    codec = SwarmCodec(swarm.nodes[1].view().node_id, POOL.prefix, POOL.prefix_len, POOL.block_size)
    said = codec.write(Hearsay((HeardClaim(own, 50, node.view().node_id, swarm.addresses[0]),)))
    swarm.feed(0, e.SwarmReceived(said, swarm.addresses[1], False))
    swarm.run_for(10)
    assert next(v.state for v in node.block_views(swarm.now) if v.index == own) == 4


def test_a_third_node_objects_for_an_owner_that_cannot_reach_the_inquirer() -> None:
    swarm = swarm_of(3)
    own = next(v for v in swarm.nodes[0].block_views(swarm.now) if v.state == 4)
    codec = swarm.nodes[2]._context.codec
    inquiry = e.SwarmReceived(codec.inquire([own.index]), swarm.addresses[2], True)

    def told() -> bool:
        """Whether the third node's reply makes a new node treat the block as claimed."""
        newcomer = Node(NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False), random.Random(1))
        newcomer.handle(e.ServerLinkUp(b"\x02\0\0\0\x01\x01", swarm.addresses[2]), swarm.now)
        for effect in swarm.nodes[1].handle(inquiry, swarm.now):
            if isinstance(effect, f.SendUnicast) and effect.destination == swarm.addresses[2]:
                newcomer.handle(e.SwarmReceived(effect.data, swarm.addresses[1], False), swarm.now)
        return any(v.index == own.index and v.state == 2 for v in newcomer.block_views(swarm.now))

    assert told()


def test_a_claim_that_a_live_owner_stopped_announcing_is_not_relayed() -> None:
    """The release was lost. Relaying the claim would leave the block unusable until it expires."""
    for is_released in (False, True):
        swarm = swarm_of(2)
        codec = SwarmCodec(b"\xff" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size)
        for _ in range(8):
            swarm.feed(1, e.SwarmReceived(codec.update_claim([(BLOCK, 600), (BLOCK + 1, 600)]), PEER, True))
            swarm.run_for(60)
        for _ in range(8):
            kept = [(BLOCK + 1, 600)] if is_released else [(BLOCK, 600), (BLOCK + 1, 600)]
            swarm.feed(1, e.SwarmReceived(codec.update_claim(kept), PEER, True))
            swarm.run_for(60)
        assert states(swarm)[1] == 2
        inquiry = e.SwarmReceived(swarm.nodes[0]._context.codec.inquire([BLOCK]), swarm.addresses[0], True)
        told = [
            effect
            for _ in range(2)
            for effect in swarm.nodes[1].handle(inquiry, swarm.now)
            if isinstance(effect, f.SendUnicast) and effect.destination == swarm.addresses[0]
        ]
        assert bool(told) is not is_released


def test_refused_consent_is_explained_with_a_relayed_claim() -> None:
    """Otherwise the inquirer would keep requesting consent."""
    swarm = swarm_of(2)
    codec = SwarmCodec(b"\xff" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size)
    for claims in ([(BLOCK, 600), (BLOCK + 1, 600)], [(BLOCK + 1, 600)], [(BLOCK + 1, 600)]):
        swarm.feed(1, e.SwarmReceived(codec.update_claim(claims), PEER, True))
        swarm.run_for(190)
    asking = swarm.nodes[0]
    asking._components.claimer.want(BLOCK, swarm.now)
    swarm.feed(0, e.Wake())
    assert states(swarm) == [3, 2]
    swarm.run_for(0.5)
    assert states(swarm) == [2, 2]


def test_any_peer_explains_refused_consent_to_a_former_owner() -> None:
    """The release reached only some peers. Those ranked first for relaying may no longer have the claim."""
    for silent_s, known in ((0, 2), (100, 2)):
        swarm = swarm_of(5, pool=Pool(0x0A000000, 28, 2))
        own = next(v.index for v in swarm.nodes[0].block_views(swarm.now) if v.state == 4)
        last = max(range(1, 5), key=lambda number: swarm.nodes[number]._components.orphans.turn(own, swarm.now))
        swarm.stopped.add(0)
        swarm.run_for(silent_s)
        knowing = swarm.nodes[last]
        assert states(swarm, own)[last - 1] == known
        codec = swarm.nodes[0]._context.codec
        asked = codec.write(replace(swarm.nodes[0]._components.discovery._hello(wants_answer=True), blocks=(own,)))
        effects = knowing.handle(e.SwarmReceived(asked, swarm.addresses[0], False), swarm.now)
        said = [codec.decode(effect.data)[1] for effect in effects if isinstance(effect, f.SendUnicast)]
        told = [message for message in map(read_extension, said) if isinstance(message, Hearsay)]
        assert {claim.index for message in told for claim in message.claims} == {own}


def test_relaying_does_not_round_up_a_claim_that_is_about_to_expire() -> None:
    """Otherwise two nodes could keep a dead owner's claim alive indefinitely."""
    swarm = swarm_with_missed_claim(Safeguard.SYNC)
    link_up(swarm)
    (known,) = [v for v in swarm.nodes[0].block_views(swarm.now) if v.index == BLOCK]
    swarm.run_for(known.timeout_s - 0.6)
    inquiry = swarm.nodes[2]._context.codec.inquire([BLOCK])
    for number in (0, 1):
        swarm.feed(number, e.SwarmReceived(inquiry, swarm.addresses[2], True))
    swarm.run_for(0.2)
    assert swarm.nodes[2].statistics().get("swarm.hearsay_taken", 0) == 0


def test_a_node_restored_with_a_lost_block_learns_the_owner_from_a_third_node() -> None:
    """The two claimants cannot reach each other. The restored node renews in the block but does not allocate."""
    for without in ((), (Safeguard.DISPUTES,)):
        swarm = swarm_of(3, *without, replicas=0)
        own = next(v.index for v in swarm.nodes[0].block_views(swarm.now) if v.state == 4)
        held = lease(swarm, 0)
        swarm.run_for(5)
        swarm.nodes[2] = Node(swarm.nodes[2]._context.config, random.Random(5))
        swarm.cut = lambda sender, receiver: {sender, receiver} == {0, 2}
        swarm.feed(2, e.ClientLinkUp(e.ClientLink("client0", 0x0A000001, 20, b"\x02\0\0\0\0\x01")))
        swarm.feed(2, e.Start((StoredBlock(own, swarm.now + 600),)))
        swarm.feed(2, e.ServerLinkUp(b"\x02\0\0\0\x01\x02", swarm.addresses[2]))
        swarm.run_for(0.5)
        assert states(swarm, own)[::2] == [4, 4]
        swarm.client_sends(2, message(c.DISCOVER, 2))
        swarm.run_for(6)
        offer = swarm.answers[-1]
        assert (offer.node, offer.message.message_type) == (2, c.OFFER)
        assert (POOL.index_of(offer.message.yiaddr) == own) is bool(without)
        if not without:
            (ack,) = swarm.client_sends(2, message(c.REQUEST, 1, xid=9, ciaddr=held))
            assert (ack.message_type, ack.yiaddr) == (c.ACK, held)
