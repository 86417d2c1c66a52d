"""Unit tests of the simulator's network, fault generator, invariant checkers and shrinker."""

import dataclasses
import io
import itertools
import math
import random

import pytest

from ddhcp.core.events import SwarmReceived
from ddhcp.sim.checks.addresses import CLAIMED_IN_USE, FORGOTTEN, LEFT_BEHIND, WRONG_CLIENT
from ddhcp.sim.client_behaviour import Behaviour
from ddhcp.sim.engine import Engine, Timer
from ddhcp.sim.fault import ISOLATING, PERMANENT, RUSH, STOPPING, Fault
from ddhcp.sim.fault_injector import FaultInjector
from ddhcp.sim.network import Impairment, Network
from ddhcp.sim.random_faults import draw_faults
from ddhcp.sim.report import Report
from ddhcp.sim.setup import Setup
from ddhcp.sim.shrink import Shrinker
from ddhcp.sim.simulation import Simulation, run
from ddhcp.swarm import SwarmCodec

SETUP = Setup(
    nodes=3, clients=6, safety_s=400.0, lease_s=60, block_timeout_s=20, tentative_timeout_s=3, block_bits=3, faults=()
)


class RecordingReceiver:
    """A network receiver that records the arrival time of each datagram."""

    def __init__(self, number: int, engine: Engine) -> None:
        self.number = number
        self.address = bytes(15) + bytes((number,))
        self.routed_address = b""
        self.is_on_link = True
        self.joins_ddhcp_group = True
        self.received_at: list[float] = []
        self._engine = engine

    def receive_swarm(self, event: SwarmReceived) -> None:
        self.received_at.append(self._engine.now)


def make_network(count: int) -> tuple[Engine, Network, list[RecordingReceiver]]:
    engine = Engine()
    network = Network(engine, random.Random(1))
    listeners = [RecordingReceiver(number, engine) for number in range(count)]
    for listener in listeners:
        network.attach(listener)
    return engine, network, listeners


def test_a_rescheduled_timer_fires_once() -> None:
    engine = Engine()
    fired: list[float] = []
    timer = Timer(engine, lambda: fired.append(engine.now))
    timer.set(5.0)
    timer.set(9.0)
    timer.set(3.0)
    timer.set(7.0)
    engine.run_until(20.0)
    assert fired == [7.0]


@pytest.mark.parametrize("loss", [0.0, 0.1, 0.4, 1.0])
def test_multicast_loss_applies_to_each_receiver(loss: float) -> None:
    engine, network, listeners = make_network(101)
    network.multicast_faults.loss = loss
    for _ in range(200):
        network.multicast(0, b"", bytes(16))
    engine.run_until(1.0)
    shares = [1 - len(listener.received_at) / 200 for listener in listeners[1:]]
    assert sum(shares) / 100 == pytest.approx(loss, abs=0.02)
    assert max(shares) <= min(1.0, loss + 0.2)


def test_a_partition_can_be_one_way() -> None:
    engine, network, (first, second) = make_network(2)
    network.cuts["x"] = lambda sender, receiver: (sender, receiver) == (0, 1)
    network.multicast(0, b"", bytes(16))
    network.multicast(1, b"", bytes(16))
    engine.run_until(1.0)
    assert (len(first.received_at), len(second.received_at)) == (1, 0)


def test_delay_reorders_and_duplication_doubles() -> None:
    engine, network, (_, second) = make_network(2)
    network.unicast_faults = Impairment(duplication=1.0, delay_s=5.0)
    for _ in range(20):
        network.unicast(0, b"", bytes(16), second.address)
    engine.run_until(10.0)
    assert len(second.received_at) == 40
    assert max(second.received_at) > 3.0


def test_partitions_are_spaced_and_bounded() -> None:
    setup = Setup(nodes=5, safety_s=100000.0, fault_rate=100.0)
    faults = draw_faults(setup, random.Random(3))
    assert {fault.kind for fault in faults} > ISOLATING
    assert all(fault.until <= setup.safety_s for fault in faults)
    partitions = [fault for fault in faults if fault.kind in ISOLATING]
    for before, after in itertools.pairwise(partitions):
        assert after.at >= before.until + 2 * setup.refresh_s
        assert after.until - after.at <= setup.longest_fault_s


def test_a_disk_is_lost_only_while_a_peer_is_running() -> None:
    setup = Setup(nodes=3, safety_s=100000.0, fault_rate=20.0)
    found = 0
    for seed in range(10):
        faults = draw_faults(setup, random.Random(seed))
        for wipe in (fault for fault in faults if fault.kind == "wipe" and fault.value != PERMANENT):
            found += 1
            down: set[int] = set()
            for fault in faults:
                back_at = math.inf if fault.value == PERMANENT else fault.until
                if fault.kind in STOPPING and fault.at <= wipe.until and back_at >= wipe.at:
                    down.update(fault.nodes)
            assert down < {0, 1, 2}, (seed, wipe)
    assert found > 20


def test_duplicates_are_counted_in_address_seconds() -> None:
    simulation = Simulation(SETUP.replaced(clients=0), 1)
    host = simulation.hosts[0]
    for number in (1, 2):
        simulation.add_client(number, random.Random(number), Behaviour())
    simulation.addresses.bound(1, 0x0A000005, 100.0, host, 0, "requesting")
    simulation.run_for(30)
    simulation.addresses.bound(2, 0x0A000005, 90.0, host, 0, "requesting")
    simulation.run_for(20)
    assert simulation.addresses.duplicate_seconds == pytest.approx(20.0)
    simulation.run_for(200)
    assert simulation.addresses.duplicate_seconds == pytest.approx(60.0)
    assert simulation.report().invariants() == ["I1"]


@pytest.mark.parametrize(
    ("first", "second", "client_state", "cause"),
    [
        (1, 1, "renewing", WRONG_CLIENT),
        (0, 1, "rebooting", WRONG_CLIENT),
        (1, 1, "requesting", FORGOTTEN),
        (0, 1, "requesting", CLAIMED_IN_USE),
        (1, 0, "requesting", LEFT_BEHIND),
    ],
)
def test_a_classic_nodes_duplicate_reports_its_cause(first: int, second: int, client_state: str, cause: str) -> None:
    simulation = Simulation(SETUP.replaced(nodes=2, classic=0.5, clients=0), 1)
    hosts = simulation.hosts
    assert (hosts[0].is_classic, hosts[1].is_classic) == (False, True)
    for number in (1, 2):
        simulation.add_client(number, random.Random(number), Behaviour())
    simulation.addresses.bound(1, 0x0A000005, 100.0, hosts[first], first, "requesting")
    simulation.addresses.bound(2, 0x0A000005, 90.0, hosts[second], second, client_state)
    simulation.addresses.bound(1, 0x0A000005, 200.0, hosts[0], 0, "renewing")  # does not change the cause
    (duplicate,) = simulation.report().as_dict()["duplicates"]  # type: ignore[misc]
    assert duplicate["cause"] == cause
    assert simulation.report().violations == []


def test_no_duplicate_after_expiry_or_release() -> None:
    simulation = Simulation(SETUP.replaced(clients=0), 1)
    host = simulation.hosts[0]
    simulation.addresses.bound(1, 0x0A000005, 10.0, host, 0, "requesting")
    simulation.addresses.bound(1, 0x0A000006, 100.0, host, 0, "requesting")
    simulation.addresses.unbound(1, 0x0A000006)
    simulation.run_for(10)
    for address in (0x0A000005, 0x0A000006):
        simulation.addresses.bound(2, address, 100.0, host, 0, "requesting")
    assert simulation.addresses.duplicate_seconds == 0
    assert simulation.report().violations == []


@pytest.mark.parametrize("dies", [True, False])
def test_adoption_after_claim_expiry_is_not_idle_traffic(dies: bool) -> None:
    simulation = Simulation(SETUP.replaced(clients=0), 1)
    pool = simulation.setup.pool
    codec = SwarmCodec(bytes(8), pool.prefix, pool.prefix_len, pool.block_size)
    simulation.observer.swarm_sent(0, codec.update_claim([(3, 30 if dies else 3000)]), None, 1.0)
    simulation.idling.begin()
    simulation.run_for(60)
    for _ in range(12):
        simulation.observer.swarm_sent(1, codec.inquire([3]), None, 1.0)
    simulation.idling.end(check=True)
    assert simulation.report().invariants() == ([] if dies else ["I8"])


@pytest.mark.parametrize(
    ("is_new", "repetitions", "is_quiet"), [(True, 2, True), (True, 20, False), (False, 20, False)]
)
def test_the_idle_check_allows_packets_for_a_new_claim(is_new: bool, repetitions: int, is_quiet: bool) -> None:
    """A new claim gets a packet allowance; an existing claim does not."""
    simulation = Simulation(SETUP.replaced(clients=0), 1)
    pool = simulation.setup.pool
    codec = SwarmCodec(bytes(8), pool.prefix, pool.prefix_len, pool.block_size)
    simulation.observer.swarm_sent(0, codec.update_claim([(3, 3000)]), None, 1.0)
    simulation.idling.begin()
    simulation.run_for(60)
    index = 4 if is_new else 3
    for _ in range(3):
        simulation.observer.swarm_sent(0, codec.inquire([index]), None, 1.0)
    for _ in range(1 + repetitions):
        simulation.observer.swarm_sent(0, codec.update_claim([(index, 3000)]), None, 1.0)
    simulation.idling.end(check=True)
    assert simulation.report().invariants() == ([] if is_quiet else ["I8"])


@pytest.mark.parametrize("was_declined", [True, False])
def test_a_nak_for_a_declined_address_is_no_violation(was_declined: bool) -> None:
    """A replica that missed the DECLINE may have granted the lease."""
    simulation = Simulation(SETUP.replaced(clients=0), 1)
    simulation.start_all()
    simulation.run_for(60)
    pool, host = simulation.setup.pool, simulation.hosts[0]
    index = min(host.owned_blocks())
    client = simulation.add_client(1, random.Random(1), Behaviour())
    if was_declined:
        simulation.refusals.declined(pool.first_address(index))
    simulation.addresses.bound(1, pool.first_address(index), 300.0, host, 0, "requesting")
    simulation.refused(client, pool.first_address(index), host, is_valid=True)
    assert simulation.report().invariants() == ([] if was_declined else ["I6"])


@pytest.mark.parametrize("is_since", [True, False])
def test_a_nak_is_no_violation_after_a_classic_node_claimed_the_block(is_since: bool) -> None:
    """The classic node does not know the lease, and its NAK is passed on to the client."""
    simulation = Simulation(SETUP.replaced(clients=0, classic=0.34), 1)
    (classic,) = [number for number, host in simulation.hosts.items() if host.is_classic]
    host = next(host for host in simulation.hosts.values() if not host.is_classic)
    simulation.start_all()
    simulation.run_for(60)
    pool, index = simulation.setup.pool, min(host.owned_blocks())
    codec = SwarmCodec(bytes(8), pool.prefix, pool.prefix_len, pool.block_size)
    client = simulation.add_client(1, random.Random(1), Behaviour())
    if is_since:
        simulation.addresses.bound(1, pool.first_address(index), 300.0, host, 0, "requesting")
    simulation.run_for(1)
    simulation.observer.swarm_sent(classic, codec.update_claim([(index, 1)]), None, 1.0)
    simulation.run_for(2)
    if not is_since:
        simulation.addresses.bound(1, pool.first_address(index), 300.0, host, 0, "requesting")
    simulation.refused(client, pool.first_address(index), host, is_valid=True)
    assert simulation.report().invariants() == ([] if is_since else ["I6"])


@pytest.mark.slow
def test_clients_are_served_after_a_wall_clock_step() -> None:
    """A backward step changes nothing. A forward step may indicate a VM pause, so nodes verify their claims."""

    def stepped(step_s: float) -> Report:
        simulation = Simulation(SETUP, 5)
        for number in range(3):
            simulation.engine.at(100.0 + number, simulation.hosts[number].step_wall_clock, step_s)
        return run(simulation)

    assert stepped(0.0).digest == stepped(-86400.0).digest
    forward = stepped(86400.0)
    assert forward.violations == []
    assert forward.unserved == 0


@pytest.mark.slow
def test_malformed_datagrams_are_dropped() -> None:
    """Malformed datagrams are counted and raise no exception (invariant I10)."""
    simulation = Simulation(SETUP, 6)
    for at in range(1, 400):
        simulation.engine.at(float(at), simulation.send_garbage, (0, 1, 2))
    report = run(simulation)
    assert report.violations == []
    for host in simulation.ddhcp_hosts():
        assert host.node is not None
        statistics = host.node.statistics()
        assert sum(count for name, count in statistics.items() if name.startswith("swarm.drop.")) > 100


def test_a_failing_disk_blocks_new_leases_but_not_renewals() -> None:
    simulation = Simulation(SETUP.replaced(nodes=1, clients=0), 1)
    host = simulation.hosts[0]
    simulation.start_all()
    simulation.run_for(60)

    def connect(number: int) -> None:
        simulation.add_client(number, random.Random(number), Behaviour()).join(host)

    connect(1)
    simulation.run_for(10)
    assert simulation.clients[1].holds_address
    host.disk_fails = True
    connect(2)
    simulation.run_for(100)
    assert not simulation.clients[2].holds_address
    assert simulation.clients[1].holds_address, "its renewals need no write"
    host.disk_fails = False
    simulation.run_for(100)
    assert simulation.clients[2].holds_address
    assert simulation.report().violations == []


def test_mixed_swarms_serve_their_clients() -> None:
    report = run(Simulation(SETUP.replaced(classic=0.67), 7))
    assert report.violations == []
    assert report.unserved == 0


@pytest.mark.repetition
@pytest.mark.parametrize("failure", range(3))
def test_the_shrinker_removes_irrelevant_faults_and_clients(failure: int) -> None:
    """Without a durable store a crash suffices, so all other faults and some clients are removed."""
    setup = SETUP.replaced(
        nodes=1, clients=22, pool_prefix_len=28, acts_randomly=False, join_s=300.0,
        without=frozenset({"durable-store", "probing"}),
        faults=("crash", "loss", "duplication", "delay"), fault_rate=120.0, fault_length=0.05,
    )  # fmt: skip
    failing = [seed for seed in range(4) if "I1" in run(Simulation(setup, seed)).invariants()]
    assert len(failing) >= 3
    shrunk = Shrinker(setup, failing[failure], "I1", lambda line: None).shrink()
    assert shrunk is not None
    assert "I1" in shrunk.report.invariants()
    assert {fault.kind for fault in shrunk.faults} == {"crash"}
    assert len(shrunk.clients) < 22  # most are needed to fill the pool


@pytest.mark.slow
def test_trace_names_the_fault_and_the_violation() -> None:
    setup = SETUP.replaced(faults=("crash", "loss"), fault_rate=60.0)
    trace = io.StringIO()
    run(Simulation(setup, 8, trace=trace))
    assert "### crash" in trace.getvalue()
    assert "### over: " in trace.getvalue()


def test_the_offer_check_exempts_a_classic_node_whose_clock_was_set_back() -> None:
    """Such a node stays in its learning phase until its clock has caught up."""
    reported = []
    for seconds in (600.0, -600.0):
        simulation = Simulation(dataclasses.replace(SETUP, nodes=1, clients=1, classic=1.0), 1)
        simulation.engine.run_until(1000.0)
        (client,) = simulation.clients.values()
        client.host, client.discovered_at = simulation.hosts[0], 0.0
        simulation.hosts[0].step_wall_clock(seconds)
        simulation.offers.stable_at = 0.0
        simulation.offers.check_wait(client, is_still_waiting=True)
        reported.append([violation.invariant for violation in simulation.observer.violations])
    assert reported == [["I5"], []]


def test_a_client_burst_avoids_permanently_failed_nodes() -> None:
    """The node fails after the burst has begun. Clients sent there would cause a false I5 violation."""
    faults = [Fault(RUSH, 100.0, 200.0, value=1.0), Fault("crash", 100.1, 400.0, (1,), PERMANENT)]
    setup = dataclasses.replace(SETUP, nodes=2, clients=20, acts_randomly=False)
    simulation = Simulation(setup, 3, faults=faults)
    simulation.start_all(10.0)
    FaultInjector(simulation).schedule(simulation.faults)
    simulation.run_for(201.0)
    assert simulation.gone == {1}
    assert {client.host.number for client in simulation.clients.values() if client.host is not None} == {0}
