"""Measure a swarm in a fixed scenario.

Nodes boot, clients arrive and the swarm idles. The node with most leases fails and its clients roam. Then the swarm is
partitioned and heals. In a second run, all nodes boot together while their clients wait.
"""

from __future__ import annotations

import math
import resource
import statistics
import time
from dataclasses import dataclass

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
CLIENTS_PER_NODE = 4
TOGETHER_S = 2.0  # within which all nodes boot after a power cut
PATIENCE_S = 900.0  # for the last client after that


@dataclass(frozen=True)
class Measurement:
    """The results of one simulation run. ``converged_s`` is None if the swarm did not converge.

    ``kept_after_death`` and ``kept_for_good`` are the shares of the dead owner's clients that have their addresses
    three minutes later and at the end. ``messages_per_allocation`` includes the nodes' start. ``node_mb`` is valid only
    for the first run of a process.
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
    start_messages_per_node: float = math.nan
    arrival_messages_per_allocation: float = math.nan
    idle_unicasts_per_s: float = math.nan
    boot_wait_p50_s: float = math.nan
    boot_wait_max_s: float = math.nan
    received_per_node: float = math.nan
    cpu_us_per_received: float = math.nan
    node_mb: float = math.nan


@dataclass(frozen=True)
class Sent:
    """The messages of all nodes in one phase of the scenario."""

    multicasts: int
    unicasts: int

    @property
    def total(self) -> int:
        """The messages of both kinds."""
        return self.multicasts + self.unicasts

    def __sub__(self, earlier: Sent) -> Sent:
        return Sent(self.multicasts - earlier.multicasts, self.unicasts - earlier.unicasts)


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
    before_mb = _peak_mb()
    setup = setup_for(kind, nodes, loss, clients)
    simulation = _simulation(setup, seed)
    start, arrival, idle = calm_phases(simulation)
    allocations = max(1, simulation.allocations)
    latencies = sorted(simulation.latencies_s)
    node_mb = (_peak_mb() - before_mb) / nodes
    received = simulation.network.deliveries
    calm_cpu_s = time.process_time() - began_at
    refusals, orphaned = _lose_owner(simulation)
    kept = _kept(simulation, orphaned)
    converged_s = _cut_and_heal(simulation)
    booted = _simulation(setup, seed)
    boot_waits_s = _boot_together(booted)
    return Measurement(
        kind=kind,
        nodes=nodes,
        loss=loss,
        seed=seed,
        clients=len(simulation.clients),
        allocations=allocations,
        messages_per_allocation=(start.total + arrival.total) / allocations,
        latency_p50_s=statistics.median(latencies) if latencies else math.nan,
        latency_p99_s=latencies[int(len(latencies) * 0.99)] if latencies else math.nan,
        idle_packets_per_s=idle.multicasts / _quiet_s(setup),
        duplicate_address_seconds=simulation.addresses.duplicate_seconds + booted.addresses.duplicate_seconds,
        refusals_after_death=refusals,
        kept_after_death=kept,
        kept_for_good=_kept(simulation, orphaned),
        converged_s=converged_s,
        took_s=time.process_time() - began_at,
        start_messages_per_node=start.total / nodes,
        arrival_messages_per_allocation=arrival.total / allocations,
        idle_unicasts_per_s=idle.unicasts / _quiet_s(setup),
        boot_wait_p50_s=statistics.median(boot_waits_s),
        boot_wait_max_s=max(boot_waits_s),
        received_per_node=received / nodes,
        cpu_us_per_received=calm_cpu_s / max(1, received) * 1e6,
        node_mb=node_mb,
    )


def _simulation(setup: Setup, seed: int) -> Simulation:
    simulation = Simulation(setup, seed)
    simulation.network.unicast_faults.loss = setup.loss
    return simulation


def _peak_mb() -> float:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024 / 1e6


def start_s(setup: Setup) -> float:
    """Return the length of the first phase, after which even a classic node has a block."""
    return BOOT_S + setup.block_timeout_s + 2 * setup.tentative_timeout_s


def _quiet_s(setup: Setup) -> float:
    return QUIET_S if setup.nodes < LARGE else LARGE_QUIET_S


def calm_phases(simulation: Simulation) -> tuple[Sent, Sent, Sent]:
    """Run the phases without faults: the nodes start, the clients arrive, and the clients only renew."""
    simulation.start_all(BOOT_S)
    start = _count(simulation, start_s(simulation.setup))
    _let_arrive(simulation, ARRIVAL_S)
    arrival = _count(simulation, ARRIVAL_S + SETTLE_S)
    return start, arrival, _count(simulation, _quiet_s(simulation.setup))


def _count(simulation: Simulation, seconds: float) -> Sent:
    network = simulation.network
    before = Sent(network.multicasts, network.unicasts)
    simulation.run_for(seconds)
    return Sent(network.multicasts, network.unicasts) - before


def _let_arrive(simulation: Simulation, within_s: float) -> None:
    rng = simulation.stream("arrivals")
    for client in simulation.clients.values():
        client.stop_random_actions()
        host = simulation.random_host(rng, None)
        simulation.engine.after(rng.random() * within_s, client.join, host)


def _boot_together(simulation: Simulation) -> list[float]:
    """Boot all nodes at once with empty stores. Returns each client's wait, infinity if it was not served."""
    simulation.start_all(TOGETHER_S)
    simulation.run_for(TOGETHER_S)
    _let_arrive(simulation, TOGETHER_S)
    clients = simulation.clients.values()
    while simulation.now < PATIENCE_S and not all(client.is_served for client in clients):
        simulation.run_for(1.0)
    return simulation.latencies_s + [math.inf for client in clients if not client.is_served]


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
