"""Two replica sets for one block: a mesh node claims it while the former set is suspended."""

from dataclasses import replace

import pytest

from support.short_leases import CLAIM_LIFETIME_S, CONFIG, LEASE_S, NODES, fill, serve, suspend_and_resume
from support.virtual_swarm import VirtualSwarm

ADDRESSES = 29


@pytest.mark.parametrize("connected_s", [None, 0.0015, 0.0025, 0.0035])
@pytest.mark.parametrize("has_former_member", [False, True])
@pytest.mark.parametrize("idle_s", [5, LEASE_S + 40], ids=["leased", "empty"])
@pytest.mark.parametrize("suspended", [(0, 2), (2, 3)], ids=str)
@pytest.mark.slow
@pytest.mark.first_case_in_ci
def test_resumed_replicas_do_not_allocate_under_another_claim(suspended, idle_s, has_former_member, connected_s):
    """``connected_s``: a partition begins this long after the resume, in the middle of the first exchange."""
    swarm = VirtualSwarm(NODES, replace(CONFIG, replicas=1, peer_down_after_s=CLAIM_LIFETIME_S))
    running = [number for number in range(NODES) if number not in suspended]
    swarm.run_for(30)
    serve(swarm, range(NODES))
    if has_former_member:  # a substitute joins, and is dismissed when this node returns
        swarm.stopped.add(running[0])
        swarm.run_for(90)
        swarm.stopped.clear()
    swarm.run_for(idle_s)
    clients = [client for client in range(100, 160) if client % NODES in running]
    had = {}
    suspend_and_resume(
        swarm, 2 * CLAIM_LIFETIME_S, meanwhile=lambda: had.update(fill(swarm, clients, 4)), numbers=suspended
    )
    assert len(had) > ADDRESSES / 2
    if connected_s is not None:
        swarm.run_for(connected_s)
        swarm.cut = lambda sender, receiver: (sender in suspended) is not (receiver in suspended)
    fill(swarm, range(300, 312), 5)
    assert swarm.duplicates == []


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("seed", range(10, 20))
def test_nodes_that_compete_for_the_last_blocks_use_them_all(seed):
    """Two claimants can each get the consent of one arbiter."""
    swarm = VirtualSwarm(6, CONFIG, seed=seed)
    swarm.run_for(30)
    serve(swarm, range(6))
    swarm.run_for(10 * LEASE_S)
    assert len(fill(swarm, range(500, 540), 10)) == ADDRESSES
