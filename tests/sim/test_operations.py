"""Edits, visitors, odd clients and lossy links, and the checks that notice a server that handles them wrongly."""

from dataclasses import replace

import pytest

from ddhcp.core import Node, NodeConfig
from ddhcp.core.inspection.service import ServiceInspection, ServiceView
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.sim.campaign import Campaign
from ddhcp.sim.client_behaviour import ORDERLY, Oddities
from ddhcp.sim.families import draw
from ddhcp.sim.fault import EDIT, MOVE, UNPLUG, VISITS, Fault
from ddhcp.sim.lan.simulation import LanSimulation
from ddhcp.sim.setup import Setup
from ddhcp.sim.simulation import Simulation, run
from ddhcp.sim.topology import Lan, Segment

NET = 0x0A000000
SEGMENT = Segment(NET, range(NET + 100, NET + 120), 300, range(8), has_subnet=False)
MOVED = replace(SEGMENT, addresses=range(NET + 200, NET + 220))
PAIR = Setup(
    nodes=2, clients=8, lan=Lan((SEGMENT,)), pool_prefix_len=24, acts_randomly=False, safety_s=900.0, edits=((MOVED,),)
)
ARRIVAL = Fault(MOVE, 200.0, 230.0)
EDITED = Fault(EDIT, 400.0, 400.0, (0, 1), 1)
MESH = Setup(
    nodes=3, clients=4, safety_s=100.0, lease_s=60, block_timeout_s=20, tentative_timeout_s=3, block_bits=3, faults=(),
    pool_prefix_len=26, behaviour=ORDERLY, join_s=50.0, looks_for_leaks=False,
)  # fmt: skip


def test_the_readme_family_runs_with_the_defaults() -> None:
    config = draw("readme", 0, {}).node_config()
    assert config == NodeConfig(config.pool, policy=config.policy)
    assert [str(each) for each in config.policy.ranges] == ["10.0.0.100-10.0.0.199"]
    assert not config.policy.subnets


@pytest.mark.slow
def test_clients_follow_an_edit() -> None:
    simulation = LanSimulation(PAIR, faults=[ARRIVAL, EDITED])
    report = run(simulation)
    assert (report.violations, report.refusals) == ([], 8)
    assert all(client.address in MOVED.addresses for client in simulation.clients.values())


@pytest.mark.slow
def test_a_server_that_ignores_an_edit_is_reported() -> None:
    simulation = LanSimulation(PAIR, faults=[ARRIVAL, EDITED])
    for host in simulation.ddhcp_hosts():
        host.reconfigure = lambda config: None
    assert run(simulation).invariants() == ["I13"]


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(("refusals", "fault", "is_reported"), [(1, None, True), (2, UNPLUG, False), (3, UNPLUG, True)])
def test_a_refused_offer_is_reported_unless_a_fault_may_have_overtaken_it(
    refusals: int, fault: str | None, is_reported: bool
) -> None:
    simulation = LanSimulation(PAIR, faults=[ARRIVAL, *([Fault(fault, 190.0, 400.0, (1,))] if fault else [])])
    deliver, left = simulation.answer, [refusals]

    def answer(host, message: Message, granter: int) -> None:
        if message.message_type == c.ACK and message.chaddr[5] == 0 and left[0]:
            left[0] -= 1
            message.options[c.OPT_MESSAGE_TYPE] = bytes((c.NAK,))
        deliver(host, message, granter)

    simulation.answer = answer
    assert run(simulation).invariants() == ["I19"] * is_reported


@pytest.mark.interpreted
def test_a_node_that_keeps_waking_at_one_instant_ends_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Node, "deadline", lambda self, now=0.0: 0.0)
    report = run(LanSimulation(PAIR, faults=[]))
    assert report.invariants() == ["I20"]
    assert report.ended_at < PAIR.boot_spread_s + 1


@pytest.mark.interpreted
def test_a_node_whose_tables_disagree_is_reported() -> None:
    simulation = LanSimulation(PAIR.replaced(safety_s=300.0), faults=[ARRIVAL])

    def corrupt() -> None:
        simulation.hosts[0].node._components.leases.offered_count += 1

    simulation.engine.at(299.999, corrupt)
    assert "I22" in run(simulation, stop_at_violation=True).invariants()


@pytest.mark.slow
@pytest.mark.interpreted
def test_a_full_range_must_show_in_health(monkeypatch: pytest.MonkeyPatch) -> None:
    small = PAIR.replaced(lan=Lan((replace(SEGMENT, addresses=SEGMENT.addresses[:6]),)), safety_s=400.0)
    assert run(LanSimulation(small, faults=[ARRIVAL])).invariants() == []
    monkeypatch.setattr(ServiceInspection, "view", lambda self, now, ipv6: ServiceView(None, None, ()))
    assert run(LanSimulation(small, faults=[ARRIVAL])).invariants() == ["I21"]


@pytest.mark.slow
def test_visitors_use_more_leases_than_the_range_has_addresses() -> None:
    visits = Fault(VISITS, 200.0, 2000.0, value=200.0, clients=(0, 1, 2))
    report = run(LanSimulation(PAIR.replaced(safety_s=2000.0), faults=[visits]))
    assert report.violations == []
    assert report.allocations > len(SEGMENT.addresses)


@pytest.mark.slow
def test_a_lossy_network_delays_clients_without_blaming_the_servers() -> None:
    report = run(LanSimulation(PAIR.replaced(lan=Lan((SEGMENT,), loss=0.15, delay_s=0.1)), faults=[ARRIVAL]))
    assert report.violations == []
    assert max(report.latencies_s) > 3.0


@pytest.mark.slow
def test_odd_clients_send_what_real_ones_do() -> None:
    simulation = LanSimulation(PAIR, faults=[ARRIVAL], client_numbers=[0])
    simulation.clients[0].adopt(
        Oddities(client_id=255, renews_with=(50, 54), informs=True, remembers=range(0xC0A80005, 0xC0A80006))
    )
    sent: list[Message] = []
    transmit = simulation.transmit

    def record(client, message: Message, destination: int) -> None:
        sent.append(message)
        transmit(client, message, destination)

    simulation.transmit = record
    assert run(simulation).violations == []
    assert [message.message_type for message in sent[:5]] == [c.REQUEST, c.DISCOVER, c.REQUEST, c.INFORM, c.REQUEST]
    assert sent[0].requested_address == 0xC0A80005
    assert sent[4].ciaddr == sent[4].requested_address
    assert sent[4].server_identifier
    assert all(message.options[c.OPT_CLIENT_ID][0] == 255 for message in sent)


def test_a_mesh_must_end_with_complete_replicas() -> None:
    assert run(Simulation(MESH, 1)).invariants() == []
    assert run(Simulation(MESH.replaced(without=frozenset({"replication"})), 1)).invariants() == ["I15"]


@pytest.mark.slow
def test_a_client_of_a_mesh_that_waits_beside_free_addresses_is_reported() -> None:
    simulation = Simulation(MESH, 1)
    deliver = simulation.answer
    simulation.answer = lambda host, message, granter: deliver(host, message, granter) if message.chaddr[5] else None
    assert "I14" in run(simulation).invariants()


@pytest.mark.slow
def test_every_invariant_holds_when_a_mesh_is_edited() -> None:
    for seed in range(2):
        report, _ = Campaign("mesh-edits").run(seed)
        assert report.violations == []


@pytest.mark.first_case_quick
@pytest.mark.parametrize("is_ignored", [False, True])
def test_an_edit_does_not_excuse_a_reservation_that_it_leaves_alone(is_ignored: bool) -> None:
    before = replace(SEGMENT, reservations=((0, NET + 50),))
    after = replace(before, reservations=((0, NET + 50), (1, NET + 51)))
    faults = [Fault(EDIT, 150.0, 150.0, (0,), 1), replace(ARRIVAL, clients=(0,))]
    simulation = LanSimulation(PAIR.replaced(lan=Lan((before,)), edits=((after,),), safety_s=300.0), faults=faults)
    deliver = simulation.answer

    def answer(host, message: Message, granter: int) -> None:
        if is_ignored and message.message_type == c.ACK:
            message.yiaddr = NET + 119
        deliver(host, message, granter)

    simulation.answer = answer
    assert ("I13" in run(simulation).invariants()) == is_ignored


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("lease_s", "is_reported"), [(120, False), (200, True)])
def test_a_new_reservation_excuses_only_the_interim_lease(lease_s: int, is_reported: bool) -> None:
    setup = PAIR.replaced(edits=((replace(SEGMENT, reservations=((0, NET + 50),)),),), safety_s=400.0)
    simulation = LanSimulation(setup, faults=[replace(ARRIVAL, clients=(0,)), replace(EDITED, at=300.0, until=300.0)])
    for host in simulation.ddhcp_hosts():
        host.reconfigure = lambda config: None
    deliver = simulation.answer

    def answer(host, message: Message, granter: int) -> None:
        if message.ciaddr:
            message.options[c.OPT_LEASE_TIME] = lease_s.to_bytes(4, "big")
        deliver(host, message, granter)

    simulation.answer = answer
    assert ("I16" in run(simulation).invariants()) == is_reported


@pytest.mark.slow
def test_a_reservation_for_a_replaced_device_moves_its_successor() -> None:
    small = replace(SEGMENT, addresses=SEGMENT.addresses[:1])
    edited = replace(SEGMENT, reservations=((0, small.addresses[0]),))
    setup = PAIR.replaced(lan=Lan((small,)), edits=((edited,),))
    simulation = LanSimulation(setup, faults=[EDITED], client_numbers=[0])
    simulation.engine.at(200.0, simulation.clients[0].replace_device, simulation.hosts[0])
    report = run(simulation)
    assert (report.violations, report.refusals) == ([], 1)
