"""An expired lease is reclaimed promptly, unless a replica may have renewed it."""

from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.safeguards import Safeguard
from ddhcp.dhcp import constants as c
from support.roaming_helpers import message, replies_to
from support.short_leases import CONFIG, LEASE_S, serve
from support.virtual_lan import VirtualLan
from support.virtual_swarm import VirtualSwarm

DOWN_S = 2 * LEASE_S + 100


def exhausted_swarm(without=(), **settings):
    """Return three nodes with every address leased, and the addresses by client."""
    swarm = VirtualSwarm(3, replace(CONFIG, without=frozenset(without), **settings))
    swarm.run_for(30)
    had = {}
    for _ in range(10):
        had |= serve(swarm, [client for client in range(60) if client not in had])
    assert len(had) >= 28
    return swarm, had


@pytest.mark.slow
def test_an_exhausted_pool_serves_new_clients_soon_after_leases_expire():
    swarm, before = exhausted_swarm()
    began_at, had = swarm.now, {}
    while len(had) < len(before) and swarm.now < began_at + LEASE_S + 15:
        had |= serve(swarm, [client for client in range(100, 100 + len(before)) if client not in had])
    assert len(had) == len(before)
    assert swarm.duplicates == []


@pytest.mark.slow
def test_expired_leases_are_reclaimed_after_a_replica_was_declared_down():
    swarm, before = exhausted_swarm()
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


def renewed_at_replica(without=()):
    """Return a swarm and an address that a replica renewed, shortly before it expires at the partitioned owner."""
    swarm = VirtualSwarm(3, replace(CONFIG, without=frozenset(without)))
    swarm.run_for(30)
    (address,) = serve(swarm, [0]).values()
    swarm.run_for(LEASE_S / 2)
    swarm.cut = lambda sender, receiver: 0 in (sender, receiver)
    ((kind, granted, _),) = replies_to(swarm, 1, message(c.REQUEST, 0, 7, ciaddr=address), 5)
    assert (kind, granted) == (c.ACK, address)
    swarm.run_for(LEASE_S / 2 - 15)
    return swarm, address


@pytest.mark.first_case_quick
@pytest.mark.parametrize("without", [(), (Safeguard.ENDED_LEASES,)], ids=["asked", "not asked"])
def test_an_address_renewed_at_a_replica_is_not_reallocated(without):
    swarm, address = renewed_at_replica(without)
    swarm.expects_duplicates = bool(without)
    for _ in range(5):
        serve(swarm, range(3, 90, 3))  # exhaust the owner's addresses
    assert (address in {again for _, again in swarm.duplicates}) is bool(without)


@pytest.mark.slow
@pytest.mark.parametrize("is_reachable", [True, False])
def test_an_expired_lease_is_not_reclaimed_while_a_replica_is_unreachable(is_reachable):
    swarm, _ = exhausted_swarm(peer_down_after_s=DOWN_S)
    if not is_reachable:
        swarm.cut = lambda sender, receiver: 2 in (sender, receiver)
    swarm.run_for(LEASE_S + 20)
    reclaimed = swarm.nodes[0].statistics().get("dhcp.leases_reclaimed", 0)
    assert (reclaimed > 0) is is_reachable
    swarm.run_for(DOWN_S + LEASE_S)
    assert {lease.state for lease in swarm.nodes[0].leases()} <= {"expired"}


@pytest.mark.slow
def test_all_replicas_keep_an_expired_binding_while_one_is_unreachable():
    """The unreachable replica may have renewed the lease, and any other may become the owner."""
    swarm, _ = exhausted_swarm()
    swarm.run_for(min(lease.expires_at for lease in swarm.nodes[0].leases()) - swarm.now)
    swarm.cut = lambda sender, receiver: {sender, receiver} == {0, 2}
    swarm.run_for(15)
    kept = [lease.address for lease in swarm.nodes[0].leases() if lease.state == "kept"]
    assert [address for address in kept if swarm.nodes[1]._components.leases.binding(address) is None] == []


def test_an_agreement_does_not_outlast_the_server_that_leased_the_address_again():
    lan = VirtualLan()
    (client,) = lan.arrive(1, at=0)
    address = lan.held[client]
    lan.cut = lambda sender, receiver: any(lan.disks[each].leases[address].has_agreed for each in (0, 1))
    lan.run_for(lan.granted[client] + 600)
    (agreed,) = (each for each in (0, 1) if lan.disks[each].leases[address].has_agreed)
    assert lan.boot(client, at=1 - agreed)
    assert lan.held[client] == address
    lan.kill(1 - agreed)
    lan.run_for(300)  # until its beacons are missed
    lan.declare_down(1 - agreed, at=agreed)
    assert 0 not in lan.renew([client], at=agreed)


@pytest.mark.slow
def test_a_restart_does_not_prolong_a_lease_that_was_cut_to_the_lead_time():
    lan = VirtualLan()
    term_s = lan.granted[lan.arrive(1, at=0)[0]]
    lan.cut = lambda sender, receiver: sender == 1  # the replica's acknowledgement is lost
    (client,) = lan.arrive(1, at=0)
    assert lan.granted[client] == lan.nodes[0].config.lead_time_s
    lan.partition(False)
    lan.run_for(term_s / 2)
    lan.start(1)
    lan.run_for(term_s / 2 + 300)
    assert lan.storing(lan.held[client]) == []
