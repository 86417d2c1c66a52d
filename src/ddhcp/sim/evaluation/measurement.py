"""Measure a swarm in a fixed scenario.

Nodes boot, clients arrive and the swarm idles. The node with most leases fails and its clients roam. Then the swarm is
partitioned and heals.
"""

from __future__ import annotations

import math
import statistics
import time
from dataclasses import dataclass

from ..checks.ownership import IdleTraffic
from ..client import Client
from ..setup import Setup
from ..simulation import Simulation

KINDS = {"classic": 1.0, "mixed": 0.5, "ours": 0.0}
BOOT_S = 60.0
ARRIVAL_S = 120.0
SETTLE_S = 60.0
QUIET_S = 300.0
AFTER_DEATH_S = 180.0
CUT_S = 150.0
HEALING_S = 480.0  # until the dead owner's claims have expired
LARGE = 1000  # nodes from which the scenario is shortened
LARGE_QUIET_S, LARGE_HEALING_S = 100.0, 180.0
REST_S = 60.0  # how long a swarm must be stable to count as converged
CLIENTS_PER_NODE = 2


@dataclass(frozen=True)
class Measurement:
    """The results of one simulation run. ``converged_s`` is None if the swarm did not converge.

    ``kept_after_death`` and ``kept_for_good`` are the shares of the dead owner's clients that have their addresses
    three minutes later and at the end.
    """

    kind: str
    nodes: int
    loss: float
    seed: int
    clients: int
    allocations: int
    messages_per_allocation: float
    latency_p50_s: float
    latency_p99_s: float
    idle_packets_per_s: float
    duplicate_address_seconds: float
    refusals_after_death: int
    kept_after_death: float
    kept_for_good: float
    converged_s: float | None
    took_s: float


def setup_for(kind: str, nodes: int, loss: float, clients: int) -> Setup:
    """Return a simulation setup with default timers, ``clients`` per node and four times the pool that is needed."""
    prefix_len = 32 - math.ceil(math.log2(4 * nodes * 32))
    return Setup(
        nodes=nodes, clients=clients * nodes, classic=KINDS[kind], pool_prefix_len=max(9, prefix_len),
        loss=loss, faults=(), acts_randomly=False, commit_s=0.002,
    )  # fmt: skip


def measure(kind: str, nodes: int, loss: float, seed: int, clients: int = CLIENTS_PER_NODE) -> Measurement:
    """Measure one configuration and seed, with ``clients`` per node."""
    began_at = time.process_time()
    simulation = Simulation(setup_for(kind, nodes, loss, clients), seed)
    simulation.network.unicast_faults.loss = loss
    _arrive(simulation)
    allocations = max(1, simulation.allocations)
    messages = simulation.network.multicasts + simulation.network.unicasts
    latencies = sorted(simulation.latencies_s)
    idle = _be_quiet(simulation)
    refusals, orphaned = _lose_owner(simulation)
    kept = _kept(simulation, orphaned)
    converged_s = _cut_and_heal(simulation)
    return Measurement(
        kind=kind, nodes=nodes, loss=loss, seed=seed, clients=len(simulation.clients), allocations=allocations,
        messages_per_allocation=messages / allocations,
        latency_p50_s=statistics.median(latencies) if latencies else math.nan,
        latency_p99_s=latencies[int(len(latencies) * 0.99)] if latencies else math.nan,
        idle_packets_per_s=idle.packets_per_s, duplicate_address_seconds=simulation.addresses.duplicate_seconds,
        refusals_after_death=refusals, kept_after_death=kept,
        kept_for_good=_kept(simulation, orphaned), converged_s=converged_s,
        took_s=time.process_time() - began_at,
    )  # fmt: skip


def _arrive(simulation: Simulation) -> None:
    simulation.start_all(BOOT_S)
    simulation.run_for(BOOT_S + simulation.setup.block_timeout_s + 2 * simulation.setup.tentative_timeout_s)
    rng = simulation.stream("arrivals")
    for client in simulation.clients.values():
        client.stop_random_actions()
        host = simulation.random_host(rng, None)
        simulation.engine.after(rng.random() * ARRIVAL_S, client.join, host)
    simulation.run_for(ARRIVAL_S + SETTLE_S)


def _be_quiet(simulation: Simulation) -> IdleTraffic:
    simulation.idling.begin()
    simulation.run_for(QUIET_S if simulation.setup.nodes < LARGE else LARGE_QUIET_S)
    return simulation.idling.end(check=False)


def _lose_owner(simulation: Simulation) -> tuple[int, dict[int, int]]:
    """Kill the node that granted most leases. Returns the refusals of valid leases and the addresses of its clients."""
    granted: dict[int, list[Client]] = {}
    for client in simulation.clients.values():
        for binding in simulation.addresses.holders(client.address) if client.holds_address else ():
            if binding.client == client.number:
                granted.setdefault(binding.granter, []).append(client)
    if not granted:
        return 0, {}
    owner, clients = max(granted.items(), key=lambda item: (len(item[1]), -item[0]))
    before = {client.number: client.address for client in clients}
    refusals = simulation.naks
    simulation.crash(owner)
    simulation.gone.add(owner)
    rng = simulation.stream("after death")
    for client in simulation.clients.values():
        if client in clients or (client.host is not None and client.host.number == owner):
            simulation.engine.after(1 + rng.random() * 10, client.join, simulation.random_host(rng, None))
    simulation.run_for(AFTER_DEATH_S)
    return simulation.naks - refusals, before


def _kept(simulation: Simulation, addresses: dict[int, int]) -> float:
    """Return the share of these clients that still have their addresses."""
    clients = simulation.clients
    kept = sum(clients[number].is_served and clients[number].address == at for number, at in addresses.items())
    return kept / max(1, len(addresses))


def _cut_and_heal(simulation: Simulation) -> float | None:
    """Partition the swarm while clients roam, and return how long it then takes to converge."""
    half = simulation.setup.nodes // 2
    simulation.network.cuts["evaluation"] = lambda sender, receiver: (sender < half) != (receiver < half)
    rng = simulation.stream("roaming")
    for client in rng.sample(sorted(simulation.clients.values(), key=lambda c: c.number), len(simulation.clients) // 4):
        simulation.engine.after(rng.random() * CUT_S, client.join, simulation.random_host(rng, client.host))
    simulation.run_for(CUT_S)
    simulation.network.cuts.clear()
    healed_at = simulation.now
    rests_since: float | None = None
    converged_s: float | None = None
    while simulation.now < healed_at + (HEALING_S if simulation.setup.nodes < LARGE else LARGE_HEALING_S):
        simulation.run_for(1.0)
        if not _is_at_rest(simulation):
            rests_since = None
        elif rests_since is None:
            rests_since = simulation.now
        elif converged_s is None and simulation.now - rests_since >= REST_S:
            converged_s = rests_since - healed_at
    return converged_s


def _is_at_rest(simulation: Simulation) -> bool:
    if not all(client.is_served for client in simulation.clients.values()):
        return False
    owned = [index for host in simulation.hosts.values() for index in host.owned_blocks()]
    return len(owned) == len(set(owned))
