"""An address is free soon after its lease has ended, unless a replica prolonged the lease in its owner's place."""

from __future__ import annotations

from dataclasses import replace

import pytest
from test_roaming import SERVER_ID, asks, message

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.safeguards import Safeguard
from ddhcp.dhcp import constants as c
from support.virtual_swarm import VirtualSwarm

LEASE_S = 60
DOWN_S = 2 * LEASE_S + 100
CONFIG = NodeConfig(
    Pool(0x0A000000, 27, 4), tentative_timeout_s=3, learning_phase=False, lease_time_s=LEASE_S, spare_leases=1
)


def serve(swarm, clients):
    """Clients that have no address yet ask every four seconds, each at its node; returns who has got which."""
    had, before = {}, len(swarm.answers)
    for client in clients:
        swarm.client_sends(client % len(swarm.nodes), message(c.DISCOVER, client, 1000 + client))
    swarm.run_for(3)
    for answer in swarm.answers[before:]:
        offer = answer.message
        if offer.message_type == c.OFFER and swarm.is_awaited(offer):
            request = message(c.REQUEST, offer.xid - 1000, offer.xid, o50=offer.yiaddr, o54=SERVER_ID)
            swarm.client_sends(answer.node, request)
    swarm.run_for(1)
    for answer in swarm.answers[before:]:
        if answer.message.message_type == c.ACK:
            had[answer.message.xid - 1000] = answer.message.yiaddr
    return had


def full(without=()):
    """Three nodes, whose clients have every address, and when the last of them had got its own."""
    swarm = VirtualSwarm(3, replace(CONFIG, without=frozenset(without)))
    swarm.run_for(30)
    had = {}
    for _ in range(10):
        had |= serve(swarm, [client for client in range(60) if client not in had])
    assert len(had) >= 28
    return swarm, had


def test_a_full_pool_serves_newcomers_soon_after_the_leases_end():
    swarm, before = full()
    began_at, had = swarm.now, {}
    while len(had) < len(before) and swarm.now < began_at + LEASE_S + 15:
        had |= serve(swarm, [client for client in range(100, 100 + len(before)) if client not in had])
    assert len(had) == len(before)
    assert swarm.duplicates == []


def test_the_same_after_a_member_was_declared_down():
    swarm, before = full()
    swarm.feed(2, e.Stop())
    swarm.run_for(LEASE_S / 2)
    assert 2 in swarm.stopped
    swarm.feed(0, e.DeclarePeerDown(swarm.addresses[2]))
    for client, address in before.items():
        swarm.client_sends(client % 2, message(c.REQUEST, client, 2000 + client, ciaddr=address))
    swarm.run_for(5)
    began_at, had = swarm.now, {}
    newcomers = [client for client in range(100, 160) if client % 3 != 2][: len(before)]
    while swarm.now < began_at + LEASE_S + 30:
        had |= serve(swarm, [client for client in newcomers if client not in had])
    assert len(had) == len(before)
    assert swarm.duplicates == []


def prolonged_elsewhere(without=()):
    """A client has its lease prolonged by a replica, as the owner is cut off; its own record of
    the lease is about to expire."""
    swarm = VirtualSwarm(3, replace(CONFIG, without=frozenset(without)))
    swarm.run_for(30)
    (address,) = serve(swarm, [0]).values()
    swarm.run_for(LEASE_S / 2)
    swarm.cut = lambda sender, receiver: 0 in (sender, receiver)
    ((kind, granted, _),) = asks(swarm, 1, message(c.REQUEST, 0, 7, ciaddr=address), 5)
    assert (kind, granted) == (c.ACK, address)
    swarm.run_for(LEASE_S / 2 - 15)
    return swarm, address


@pytest.mark.parametrize("without", [(), (Safeguard.ENDED_LEASES,)], ids=["asked", "not asked"])
def test_an_address_stays_its_clients_if_a_replica_prolonged_the_lease(without):
    swarm, address = prolonged_elsewhere(without)
    for _ in range(5):
        serve(swarm, range(3, 90, 3))  # at the owner: more than there are addresses
    assert (address in {again for _, again in swarm.duplicates}) is bool(without)


@pytest.mark.parametrize("is_there", [True, False])
def test_an_address_stays_closed_while_a_replica_cannot_be_asked(is_there):
    swarm, _ = full()
    if not is_there:
        swarm.cut = lambda sender, receiver: 2 in (sender, receiver)
    swarm.run_for(LEASE_S + 20)
    reclaimed = swarm.nodes[0].statistics().get("dhcp.leases_reclaimed", 0)
    assert (reclaimed > 0) is is_there
    swarm.run_for(DOWN_S + LEASE_S)
    assert {lease.state for lease in swarm.nodes[0].leases()} <= {"expired"}


def test_if_one_does_not_answer_the_others_know_that_the_address_is_kept():
    """The silent one may have prolonged the lease, and any other may be the next owner."""
    swarm, _ = full()
    swarm.run_for(min(lease.expires_at for lease in swarm.nodes[0].leases()) - swarm.now)
    swarm.cut = lambda sender, receiver: {sender, receiver} == {0, 2}
    swarm.run_for(15)
    kept = [lease.address for lease in swarm.nodes[0].leases() if lease.state == "kept"]
    assert [address for address in kept if swarm.nodes[1]._components.leases.binding(address) is None] == []
