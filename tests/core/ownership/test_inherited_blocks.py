"""When a node adopts the blocks of the classic daemon that it replaces, and how it treats a peer that is rolled back.

``tests/sim/test_move.py`` has the devices' side.
"""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.authority.states import HELD
from ddhcp.core.ownership.inherited_blocks import MAX_FOR_RENEWALS
from ddhcp.core.policy import Policy
from ddhcp.core.state.blocks import TRANSIT_S
from ddhcp.dhcp import constants as c
from ddhcp.sim.disk import Disk
from ddhcp.swarm import RENEWLEASE, HeardClaim, Hearsay, Hello, SwarmCodec, decode, read_extension
from ddhcp.swarm.constants import CAPABILITIES
from support.claims import (
    ADDRESS,
    BLOCK,
    CLASSIC_ID,
    LEASE_S,
    POOL,
    multicast_to_all,
    owned,
    receive_classic_claim,
    states,
    swarm_of,
)
from support.swarm_helpers import FULL_S, PEER, chaddr, lease, message
from support.virtual_lan import VirtualLan
from support.virtual_swarm import VirtualSwarm

CODEC = SwarmCodec(CLASSIC_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
OTHER_PEER = PEER[:-1] + b"\x98"


def greet(swarm, *, wants_answer=True, incarnation=bytes(range(8)), **fields):
    """Let the peer send a HELLO a second later, and return the blocks of which node 0 reminds that peer."""
    swarm.run_for(1)
    hello = Hello(wants_answer, CAPABILITIES, incarnation, "ddhcp", **fields)
    effects = swarm.feed(0, e.SwarmReceived(CODEC.write(hello), PEER, True))
    sent = [read_extension(decode(each.data)[1]) for each in effects if isinstance(each, f.SendUnicast)]
    return [claim.index for each in sent if isinstance(each, Hearsay) for claim in each.claims]


def remind(swarm, index=BLOCK, *, owner=None, is_possible=True):
    claim = HeardClaim(index, LEASE_S, bytes(8), owner or swarm.addresses[0])
    swarm.feed(0, e.SwarmReceived(CODEC.write(Hearsay((claim,), is_possible=is_possible)), PEER, False))


def held(swarm):
    return swarm.nodes[0].statistics()["ddhcp.blocks.held"]


def test_a_peer_is_reminded_of_the_short_claims_before_its_first_hello():
    swarm = swarm_of(1)
    receive_classic_claim(swarm)
    receive_classic_claim(swarm, FULL_S, BLOCK + 1)
    assert greet(swarm) == [BLOCK]
    receive_classic_claim(swarm, index=BLOCK + 2)
    assert greet(swarm) == [BLOCK]
    assert greet(swarm, wants_answer=False) == []
    swarm.run_for(60)
    assert greet(swarm) == []


class LosesHellos(VirtualSwarm):
    """Node 1 looks classic, since only its claims and inquiries arrive."""

    is_losing = True

    def _carry(self, sender, receiver, data, *, is_multicast):
        if not (self.is_losing and sender == 1 and data[14] > 2):
            super()._carry(sender, receiver, data, is_multicast=is_multicast)


def test_a_node_whose_hellos_were_lost_keeps_its_blocks():
    swarm = LosesHellos(2, swarm_of(1, pool=Pool(POOL.prefix, 26, 32)).nodes[0].config)
    swarm.run_for(200)
    blocks = owned(swarm, range(1, 2))
    swarm.is_losing = False
    swarm.feed(1, e.ServerLinkDown())
    swarm.feed(1, e.ServerLinkUp(swarm.server_mac(1), swarm.addresses[1]))
    swarm.run_for(0.01)
    swarm.cut = lambda sender, receiver: True
    swarm.run_for(200)
    assert blocks == owned(swarm, range(1, 2)) - owned(swarm, range(1))
    assert POOL.index_of(lease(swarm, 1)) in blocks


@pytest.mark.parametrize("is_closed", [False, True])
def test_a_reminder_makes_a_node_announce_and_hold_the_block(is_closed):
    swarm = swarm_of(2)
    if is_closed:
        remind(swarm, is_possible=False)
        assert states(swarm) == [2, 0]
    remind(swarm)
    swarm.run_for(0.1)
    assert states(swarm) == [4, 2]
    swarm.run_for(LEASE_S - 100)
    assert held(swarm) == 1


def test_an_inherited_block_stays_closed_when_its_node_stops():
    swarm = swarm_of(2)
    remind(swarm)
    swarm.feed(0, e.Stop())
    swarm.run_for(LEASE_S - 100)
    assert states(swarm) == [2]


@pytest.mark.parametrize(("expects_mesh", "is_avoided"), [(True, True), (False, False)])
def test_a_first_node_that_has_heard_nobody_yet_gives_newcomers_other_blocks(expects_mesh, is_avoided):
    lan = VirtualLan(1, pool=Pool(POOL.prefix, 24, 4), expects_mesh=expects_mesh)
    index = max(set(range(60)) - owned(lan, range(1)))
    assert lan.exchange(c.REQUEST, 99, ciaddr=POOL.prefix + 4 * index).message_type == c.ACK
    blocks = {(lan.held[client] - POOL.prefix) // 4 for client in lan.arrive(12)}
    assert (index not in blocks) == is_avoided


@pytest.mark.parametrize("obstacle", ["claimed", "released", "late", "observer", "another node's", "outside the pool"])
def test_a_node_that_knows_better_ignores_a_reminder(obstacle):
    swarm = swarm_of(1, serves_clients=obstacle != "observer")
    if obstacle in ("claimed", "released"):
        receive_classic_claim(swarm)
    if obstacle == "released":
        receive_classic_claim(swarm, 0)
    swarm.run_for(LEASE_S if obstacle == "late" else 0)
    index = POOL.block_count if obstacle == "outside the pool" else BLOCK
    remind(swarm, index, owner=PEER[::-1] if obstacle == "another node's" else None)
    assert held(swarm) == 0


def test_a_reminder_does_not_hold_a_block_that_this_node_has_stored():
    swarm = swarm_of(1)
    index = POOL.index_of(lease(swarm, 0))
    swarm.stopped.add(0)
    swarm.run_for(FULL_S + 10)
    swarm.restart(0)
    swarm.run_for(0.1)
    remind(swarm, index)
    assert states(swarm, index) == [3], "its claim has expired, so the node must inquire"


@pytest.mark.parametrize(
    "obstacle", [None, "ddhcp peer", "no peer", "just started", "not authoritative", "not in use", "claimed", "late"]
)
def test_only_the_first_ddhcp_node_adopts_a_block_for_a_renewal(obstacle):
    swarm = swarm_of(1 + (obstacle == "ddhcp peer"), policy=Policy(authoritative=obstacle != "not authoritative"))
    if obstacle == "just started":
        swarm.restart(0, Disk())
    swarm.run_for(LEASE_S if obstacle == "late" else 0)
    if obstacle != "no peer":
        receive_classic_claim(swarm, index=BLOCK + 1)
    if obstacle == "claimed":
        remind(swarm, is_possible=False)
    fields = {"o50": ADDRESS} if obstacle == "not in use" else {"ciaddr": ADDRESS}
    swarm.client_sends(0, message(c.REQUEST, **fields))
    swarm.run_for(2.5)
    assert swarm.nodes[0].statistics().get("swarm.blocks_adopted", 0) == (obstacle is None)


@pytest.mark.parametrize(("lease_s", "adopted"), [(0, 1), (LEASE_S, 0)])
def test_a_forwarded_renewal_names_the_owner_only_if_ddhcpd_has_sent_it(lease_s, adopted):
    swarm = swarm_of(1)
    renewal = CODEC.lease_message(RENEWLEASE, ADDRESS.to_bytes(4, "little"), 1, lease_s, chaddr(1))
    swarm.feed(0, e.SwarmReceived(renewal, PEER, False))
    swarm.run_for(5)
    assert held(swarm) == adopted


def test_forged_renewals_tie_up_a_limited_number_of_blocks():
    pool = Pool(POOL.prefix, 18, 4)
    swarm = swarm_of(1, pool=pool)
    receive_classic_claim(swarm, index=1)
    for index in range(2, MAX_FOR_RENEWALS + 20):
        swarm.client_sends(0, message(c.REQUEST, ciaddr=pool.first_address(index)))
    swarm.run_for(2)
    assert held(swarm) == MAX_FOR_RENEWALS


def test_a_classic_node_that_objects_counts_as_the_owner_once_it_is_cut_off():
    swarm = swarm_of(1)
    receive_classic_claim(swarm, index=BLOCK + 1)
    swarm.client_sends(0, message(c.REQUEST, ciaddr=ADDRESS))
    receive_classic_claim(swarm)
    swarm.run_for(75)
    assert [each.message_type for each in swarm.client_sends(0, message(c.REQUEST, xid=8, ciaddr=ADDRESS))] == [c.NAK]


@pytest.mark.parametrize("sign", [None, "no goodbye", "new hello", "delayed claim", "long claim"])
def test_a_peer_counts_as_rolled_back_without_a_sign_of_ddhcp(sign):
    swarm = swarm_of(1)
    greet(swarm)
    greet(swarm, is_leaving=sign != "no goodbye")
    if sign == "new hello":
        greet(swarm, incarnation=bytes(8))
    swarm.run_for(1 if sign == "delayed claim" else 60)
    multicast_to_all(swarm, CODEC.update_claim([(BLOCK, 60), (BLOCK + 1, FULL_S if sign == "long claim" else 60)]))
    assert greet(swarm, incarnation=b"\x07" * 8) == ([] if sign else [BLOCK, BLOCK + 1])
    assert the_peer(swarm).restarted_at == swarm.now, "it may have lost its disk, if only its HELLO was lost"


def announcements(swarm, seconds):
    """Let the peer inquire twice a second, and return how often node 0 announces its claims meanwhile."""
    before = swarm.nodes[0].statistics()["mcast.send_updateclaim"]
    for _ in range(2 * seconds):
        multicast_to_all(swarm, CODEC.inquire([BLOCK]))
        swarm.run_for(0.5)
    return swarm.nodes[0].statistics()["mcast.send_updateclaim"] - before


def beside_stopped_peer(*, was_met=True):
    """Return a node that has just announced its claims, and whose peer has stopped."""
    swarm = swarm_of(1)
    if was_met:
        greet(swarm)
    greet(swarm, is_leaving=True)
    swarm.run_for(TRANSIT_S)
    multicast_to_all(swarm, CODEC.inquire(sorted(owned(swarm, range(1)))), OTHER_PEER)
    return swarm


@pytest.mark.parametrize("was_met", [True, False])
def test_a_stopped_peer_that_inquires_hears_the_claims_after_the_tentative_timeout(was_met):
    """Earlier multicasts would make ddhcpd take the block before the owner's objection arrives."""
    swarm = beside_stopped_peer(was_met=was_met)
    assert announcements(swarm, 3) == 0
    assert announcements(swarm, 1) == 1


def test_endless_inquiries_cause_one_announcement_per_tentative_timeout():
    assert 3 <= announcements(beside_stopped_peer(), 12) <= 4


def test_a_peer_that_has_restarted_with_ddhcp_inquires_without_an_announcement():
    swarm = beside_stopped_peer()
    greet(swarm, incarnation=bytes(8))
    assert announcements(swarm, 5) == 0


def test_a_rolled_back_peer_causes_no_more_announcements_once_it_has_a_block():
    swarm = beside_stopped_peer()
    swarm.run_for(1)
    receive_classic_claim(swarm, index=BLOCK + 1)
    assert announcements(swarm, 5) == 0


def test_a_partner_does_not_count_as_rolled_back():
    peer = beside_stopped_peer().nodes[0]._components.peers.get(PEER)
    assert peer.may_be_rolled_back
    assert not replace(peer, partner_address=ADDRESS).may_be_rolled_back


def the_peer(swarm):
    (peer,) = swarm.nodes[0]._components.peers
    return peer


def test_a_peer_that_never_sent_a_hello_is_not_rolled_back():
    swarm = swarm_of(1)
    receive_classic_claim(swarm)
    assert the_peer(swarm).last_sign_at == swarm.now


@pytest.mark.slow
def test_a_partner_is_never_taken_for_a_classic_node():
    lan = VirtualLan(2, pool=POOL)
    lan.stop(1)
    lan.run_for(60)
    multicast_to_all(lan, CODEC.update_claim([(BLOCK, 60)]), lan.addresses[1])
    assert the_peer(lan).is_ddhcp


def test_a_loss_that_is_reported_late_closes_a_new_block_but_not_an_inherited_one():
    swarm = swarm_of(1)
    (new,) = owned(swarm, range(1))
    remind(swarm)
    components = swarm.nodes[0]._components
    components.data_loss.check(5, swarm.now)
    swarm.feed(0, e.Wake())
    swarm.run_for(5)
    assert not components.authority.state(new, swarm.now).is_allocating
    assert components.authority.state(BLOCK, swarm.now) is HELD
