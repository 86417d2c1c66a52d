"""Arbiters: selection of the two nodes that arbitrate a block, and their consent to claims."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.membership.discovery import CAPABILITIES
from ddhcp.core.ownership.claim_arbitration import CONSENT_WITHIN_S, SILENT_S
from ddhcp.core.safeguards import Safeguard
from ddhcp.dhcp import constants as c
from ddhcp.swarm import Extension, Hello, SwarmCodec, read_extension
from support.swarm_helpers import message
from support.virtual_swarm import VirtualSwarm

POOL = Pool(0x0A000000, 24, 4)  # 64 blocks
CONFIG = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False, spare_leases=0)
CLAIM_LIFETIME_S = 700


def address_of(number):
    return b"\xfe\x80" + bytes(13) + bytes((number + 1,))


def arbiters(node, index, now):
    """The addresses of the arbiters of a block, as a node sees it."""
    return node._components.arbitration._arbiters_of(index, now)


def idle_swarm(count, config=CONFIG, seed=0):
    """Return a swarm whose nodes know each other and own no blocks."""
    swarm = VirtualSwarm(count, config, seed=seed)
    swarm.run_for(20)
    return swarm


def inquire(swarm, number, index):
    swarm.nodes[number]._components.claimer.want(index, swarm.now)
    swarm.feed(number, e.Wake())


def owners(swarm, index):
    return [number for number, node in enumerate(swarm.nodes) if index in node.own_blocks(swarm.now)]


def arbitrated_by_others(swarm, number):
    """Return a block of which node ``number`` is not an arbiter, and its arbiters' numbers."""
    for index in range(POOL.block_count):
        found = [swarm.addresses.index(address) for address in arbiters(swarm.nodes[number], index, swarm.now)]
        if number not in found:
            return index, found
    raise AssertionError("every block is arbitrated by that node")


# -- arbiter selection ---------------------------------------------------------------------------


def test_all_nodes_agree_on_two_arbiters_and_the_first_has_the_block_in_its_share():
    swarm = idle_swarm(7)
    for index in range(POOL.block_count):
        (found,) = {arbiters(node, index, swarm.now) for node in swarm.nodes}
        assert len(set(found)) == 2
        share = [node._components.arbitration._placement.is_own_share(index, swarm.now) for node in swarm.nodes]
        assert share.index(True) == swarm.addresses.index(found[0])
        assert sum(share) == 1


def test_a_dead_node_stays_arbiter_until_it_is_down_and_its_leases_have_ended():
    swarm = idle_swarm(4)
    index, (first, second) = arbitrated_by_others(swarm, 0)
    swarm.stopped.add(first)
    swarm.run_for(2 * CLAIM_LIFETIME_S)
    swarm.feed(0, e.DeclarePeerDown(swarm.addresses[first]))
    swarm.run_for(swarm.nodes[0].config.lease_time_s - 30)
    assert swarm.addresses[first] in arbiters(swarm.nodes[0], index, swarm.now)
    swarm.run_for(60)
    assert swarm.addresses[first] not in arbiters(swarm.nodes[0], index, swarm.now)
    assert swarm.addresses[second] in arbiters(swarm.nodes[0], index, swarm.now)


# -- claiming ------------------------------------------------------------------------------------


def test_a_block_in_the_own_share_needs_no_consent():
    swarm = idle_swarm(4)
    index = next(i for i in range(64) if arbiters(swarm.nodes[0], i, swarm.now)[0] == swarm.addresses[0])
    swarm.cut = lambda sender, receiver: True
    inquire(swarm, 0, index)
    swarm.run_for(4)
    assert owners(swarm, index) == [0]


@pytest.mark.parametrize("unreachable", [None, 0, 1])
def test_a_block_outside_the_own_share_needs_consent_from_both_arbiters(unreachable):
    swarm = idle_swarm(5)
    index, found = arbitrated_by_others(swarm, 0)
    swarm.loses_multicasts = True  # a missing objection is not consent
    if unreachable is not None:
        silent = found[unreachable]
        swarm.cut = lambda sender, receiver: silent in (sender, receiver)
    inquire(swarm, 0, index)
    swarm.run_for(4)
    assert owners(swarm, index) == ([0] if unreachable is None else [])


def test_only_one_of_two_mutually_unreachable_inquirers_gets_the_block():
    swarm = idle_swarm(6)
    index, found = arbitrated_by_others(swarm, 0)
    rival = next(number for number in range(1, 6) if number not in found)
    swarm.cut = lambda sender, receiver: {sender, receiver} == {0, rival}
    for number in (0, rival):
        inquire(swarm, number, index)
    swarm.run_for(10)
    assert len(owners(swarm, index)) <= 1
    inquire(swarm, rival, index)
    swarm.run_for(10)
    assert len(owners(swarm, index)) == 1


@pytest.mark.parametrize("waiting", [0, 1])
def test_blocks_of_a_silent_arbiter_are_skipped_temporarily(waiting):
    swarm = idle_swarm(5, replace(CONFIG, spare_leases=1))
    swarm.nodes[0]._components.demand.change(0, waiting)
    index, found = arbitrated_by_others(swarm, 0)
    swarm.stopped.add(found[0])
    silent = swarm.addresses[found[0]]
    inquire(swarm, 0, index)
    choice, since = swarm.nodes[0]._components.claimer, swarm.now
    swarm.run_for(CONSENT_WITHIN_S + 1)
    assert index not in swarm.nodes[0]._components.table.claiming
    chosen = choice.choose(POOL.block_count, swarm.now)
    assert len(chosen) > 20
    assert not any(silent in arbiters(swarm.nodes[0], other, swarm.now) for other in chosen)
    swarm.run_until(since + CONSENT_WITHIN_S + SILENT_S + 1)
    assert index in choice.choose(POOL.block_count, swarm.now), "the arbiter may be back"


@pytest.mark.slow
def test_clients_get_addresses_in_time_after_a_node_crashed():
    swarm = idle_swarm(10, replace(CONFIG, spare_leases=4))
    swarm.stopped.add(9)
    for client in range(1, 61):
        swarm.client_sends(0, message(c.DISCOVER, client, client))
    swarm.run_for(8)
    offers = {answer.message.xid for answer in swarm.answers if answer.message.message_type == c.OFFER}
    assert len(offers) == 60


# -- consent -------------------------------------------------------------------------------------


class Arbiter:
    """A single node that is an arbiter of block ``index``; the test plays its peers."""

    def __init__(self, claims=(), now=1000.0):
        self.now = now
        self.codecs = [SwarmCodec(bytes((2, 0, 0, 0, 1, n, 0, 0)), POOL.prefix, POOL.prefix_len, 4) for n in range(9)]
        self.node = Node(CONFIG, random.Random(1))
        self.node.handle(e.ClientLinkUp(e.ClientLink("client0", 0x0A000001, 24, b"\x02\0\0\0\0\x01")), now)
        self.node.handle(e.Start(claims=claims), now)
        self.node.handle(e.ServerLinkUp(b"\x02\0\0\0\x01\0", address_of(0)), now)
        for number in (1, 2, 3):
            self.receive_hello(number, Hello(False, CAPABILITIES, bytes(8)))
        own = (i for i in range(64) if arbiters(self.node, i, now)[1] == address_of(0))
        self.index = next(own)

    def receive_hello(self, number, hello):
        """Deliver a unicast HELLO from peer ``number``; return the HELLOs sent in response, and all effects."""
        data = self.codecs[number].write(hello)
        effects = self.node.handle(e.SwarmReceived(data, address_of(number), False), self.now)
        told = []
        for effect in effects:
            if isinstance(effect, f.SendUnicast):
                extension = self.codecs[0].decode(effect.data)[1]
                if isinstance(extension, Extension) and isinstance(read := read_extension(extension), Hello):
                    told.append((address_of(number) == effect.destination, read, effect.durable))
        return told, effects

    def consents_to(self, number):
        told, _ = self.receive_hello(number, Hello(True, CAPABILITIES, bytes(8), blocks=(self.index,)))
        return [hello.blocks for is_answer, hello, _ in told if is_answer] == [(self.index,)]


def test_an_arbiter_consents_to_one_node_at_a_time():
    arbiter = Arbiter()
    assert arbiter.consents_to(1)
    assert arbiter.consents_to(1), "the first reply may have been lost"
    arbiter.now += 60
    assert not arbiter.consents_to(2)
    arbiter.now += CLAIM_LIFETIME_S
    assert arbiter.consents_to(2), "the consent has expired"


def test_consent_is_persisted_before_sending_and_survives_a_restart():
    arbiter = Arbiter()
    told, effects = arbiter.receive_hello(1, Hello(True, CAPABILITIES, bytes(8), blocks=(arbiter.index,)))
    ((_, _, is_durable),) = told
    (row,) = [effect.claim for effect in effects if isinstance(effect, f.SaveClaim)]
    assert is_durable
    again = Arbiter((row,), now=1060.0)
    assert again.index == arbiter.index
    assert not again.consents_to(2)
    assert again.consents_to(1)


def test_consent_is_revoked_when_the_grantee_denies_owning_the_block():
    arbiter = Arbiter()
    assert arbiter.consents_to(1)
    arbiter.now += 5
    told, _ = arbiter.receive_hello(2, Hello(True, CAPABILITIES, bytes(8), blocks=(arbiter.index,)))
    (doubt,) = [hello for is_answer, hello, _ in told if not is_answer]
    assert (doubt.wants_answer, doubt.are_doubted, doubt.blocks) == (True, True, (arbiter.index,))
    arbiter.receive_hello(1, Hello(False, CAPABILITIES, bytes(8), blocks=(arbiter.index,), are_doubted=True))
    assert arbiter.consents_to(2)


def test_only_the_grantee_can_have_consent_revoked():
    arbiter = Arbiter()
    assert arbiter.consents_to(1)
    arbiter.receive_hello(3, Hello(False, CAPABILITIES, bytes(8), blocks=(arbiter.index,), are_doubted=True))
    assert not arbiter.consents_to(2)


def test_only_an_arbiter_consents():
    arbiter = Arbiter()
    arbiter.index = next(i for i in range(64) if address_of(0) not in arbiters(arbiter.node, i, arbiter.now))
    assert not arbiter.consents_to(1)


def test_a_former_owner_consents_to_an_adoption_without_being_an_arbiter():
    """The adopter asks the former owner, which may have leases in the block, until it replies."""
    arbiter = Arbiter()
    other = next(i for i in range(64) if address_of(0) not in arbiters(arbiter.node, i, arbiter.now))
    told, _ = arbiter.receive_hello(1, Hello(True, CAPABILITIES, bytes(8), blocks=(other,), are_owned=True))
    assert [hello.blocks for is_answer, hello, _ in told if is_answer] == [(other,)]


def test_an_arbiter_does_not_select_a_block_it_consented_to():
    arbiter = Arbiter()
    arbiter.index = next(i for i in range(64) if arbiters(arbiter.node, i, arbiter.now)[0] == address_of(0))
    choice = arbiter.node._components.claimer
    assert arbiter.index in choice.choose(64, arbiter.now)
    assert arbiter.consents_to(1)
    arbiter.now += 60
    while (at := arbiter.node.deadline()) is not None and at < arbiter.now:
        arbiter.node.handle(e.Wake(), at)
    assert arbiter.index not in choice.choose(64, arbiter.now)


@pytest.mark.parametrize("number", [1, 2])
def test_stored_consent_is_deleted_only_when_the_grantee_releases_the_block(number):
    arbiter = Arbiter()
    assert arbiter.consents_to(1)
    given_up = arbiter.codecs[number].update_claim([(arbiter.index, 0)])
    arbiter.node.handle(e.SwarmReceived(given_up, address_of(number), True), arbiter.now)
    forgotten = []
    while (at := arbiter.node.deadline()) is not None and at < 1500:
        forgotten += [x.index for x in arbiter.node.handle(e.Wake(), at) if isinstance(x, f.ForgetClaim)]
    assert forgotten == [arbiter.index] * (number == 1)


# -- arbiters disabled ---------------------------------------------------------------------------


@pytest.mark.slow
def test_without_arbiters_both_sides_of_a_partition_claim_the_same_blocks():
    double = []
    for without in (frozenset(), frozenset({Safeguard.ARBITERS})):
        config = replace(CONFIG, pool=Pool(0x0A000000, 26, 4), without=without)
        swarm = idle_swarm(4, config)
        swarm.cut = lambda sender, receiver: (sender < 2) != (receiver < 2)
        for client in range(60):
            swarm.client_sends(client % 4, message(c.DISCOVER, client))
        swarm.run_for(30)
        owned = [node.own_blocks(swarm.now) for node in swarm.nodes]
        double.append(sum(map(len, owned)) - len(set.union(*owned)))
    assert double[0] == 0 < double[1]
