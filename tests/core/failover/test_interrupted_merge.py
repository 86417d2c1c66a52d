"""A partition begins while a stale replica set merges with the set of the block's new owner."""

from dataclasses import replace

import pytest

from ddhcp.core.replication.lease_sync import GATHER_S
from support.short_leases import CLAIM_LIFETIME_S, CONFIG, NODES, fill, serve, suspend_and_resume
from support.virtual_swarm import VirtualSwarm


def interrupted_merge(seed):
    swarm = VirtualSwarm(NODES, replace(CONFIG, replicas=1, peer_down_after_s=CLAIM_LIFETIME_S), seed=seed)
    swarm.run_for(30)
    founder, address = 0, serve(swarm, range(NODES))[0]
    swarm.run_for(5)
    stale = swarm.storing(address)
    clients = [client for client in range(100, 160) if client % NODES not in stale]
    suspend_and_resume(swarm, 2 * CLAIM_LIFETIME_S, meanwhile=lambda: fill(swarm, clients, 4), numbers=stale)

    # Only the replica's member list reaches the new owner, and only the founder hears the merged one.
    swarm.cut = lambda sender, receiver: sender == founder and receiver not in stale
    swarm.run_for(2 * GATHER_S + 0.0025)
    swarm.cut = lambda sender, receiver: receiver != founder and (sender in stale) is not (receiver in stale)
    swarm.run_for(2 * GATHER_S + 0.01)
    swarm.cut = lambda sender, receiver: (sender in stale) is not (receiver in stale)
    return swarm


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("seed", range(6))  # either set has the greater epoch
def test_a_stale_founder_that_learns_the_new_members_before_their_leases_does_not_allocate(seed):
    swarm = interrupted_merge(seed)
    fill(swarm, range(300, 312), 5)
    assert swarm.duplicates == []


@pytest.mark.slow
def test_a_restart_does_not_end_the_wait_for_the_other_sets_leases():
    swarm = interrupted_merge(4)
    swarm.run_for(20)
    waiting = [(n, x.index) for n, disk in enumerate(swarm.disks) for x in disk.replica_sets.values() if x.unmerged]
    assert waiting
    for number, index in waiting:
        swarm.restart(number)
        swarm.run_for(20)
        assert swarm.nodes[number]._components.authority.state(index, swarm.now).reason == "syncing"
