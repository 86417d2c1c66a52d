"""Outages of servers on a LAN, and the client-side checks that judge them."""

import re
from dataclasses import replace

import pytest

from ddhcp.core.authority.partners import Partners
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.sim.campaign import Campaign
from ddhcp.sim.families import LAN_FAMILIES
from ddhcp.sim.fault import LEAVE, MOVE, PEER_DOWN, PERMANENT, RUSH, SPLIT, Fault
from ddhcp.sim.lan.simulation import LanSimulation
from ddhcp.sim.main import main
from ddhcp.sim.setup import Setup
from ddhcp.sim.simulation import run
from ddhcp.sim.topology import Lan, Segment
from support.repetitions import repeated_after

NET = 0x0A000000
END = 20_000.0
SEGMENT = Segment(NET, range(NET + 100, NET + 120), 3600, range(20), reservations=((0, NET + 50),))
LAN = Lan((SEGMENT,), answers_probes=False)
WITH_TIMER = replace(LAN, peer_down_after_s=7300)
PAIR = Setup(
    nodes=2, clients=20, lan=LAN, lease_s=3600, heartbeat_s=60.0, pool_prefix_len=24, acts_randomly=False, safety_s=END
)
DEATH = Fault("crash", 3000.0, END, (0,), PERMANENT)


def arrive(at: float, *clients: int) -> Fault:
    return Fault(MOVE, at, at + 30.0, clients=clients)


def pair(*faults: Fault, **changes: object) -> LanSimulation:
    """Return a pair with four clients and these faults."""
    return LanSimulation(PAIR.replaced(**changes), faults=[arrive(200.0, 1, 2, 3, 4), *faults])


@pytest.mark.parametrize("family", [family.name for family in LAN_FAMILIES])
@pytest.mark.parametrize("seed", repeated_after(1, range(2)))
@pytest.mark.slow
def test_every_invariant_holds(family: str, seed: int) -> None:
    report, _ = Campaign(family, {"clients": 12}).run(seed)
    assert report.violations == []
    assert report.allocations >= 12


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(
    ("dropped", "expected"), [(None, []), (0, ["I13", "I21"]), (1, ["I12", "I14", "I21"]), (5, ["I14", "I21"])]
)
def test_a_survivor_that_ignores_a_client_is_reported(dropped: int | None, expected: list[str]) -> None:
    """Client 0 has a reservation, 1 has a lease and 5 is new. The survivor believes that it has answered."""
    simulation = pair(DEATH, arrive(4000.0, 0, 5))
    deliver = simulation.answer

    def answer(host, message: Message, granter: int) -> None:
        if simulation.now < DEATH.at or message.chaddr[5] != dropped:
            deliver(host, message, granter)

    simulation.answer = answer
    assert run(simulation).invariants() == expected


@pytest.mark.slow
@pytest.mark.parametrize(
    ("option", "value", "expected"),
    [(c.OPT_LEASE_TIME, (3000).to_bytes(4, "big"), "I16"), (c.OPT_MESSAGE_TYPE, bytes((c.NAK,)), "I12")],
)
def test_a_shortened_or_refused_renewal_is_reported(option: int, value: bytes, expected: str) -> None:
    simulation = pair(DEATH)
    deliver = simulation.answer

    def answer(host, message: Message, granter: int) -> None:
        if simulation.now > DEATH.at and message.ciaddr:
            message.options[option] = value
        deliver(host, message, granter)

    simulation.answer = answer
    assert run(simulation).invariants() == [expected]


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(("how", "is_declared"), [("crash", True), ("crash", False), ("stop", True)])
def test_a_client_of_a_dead_partner_is_to_be_believed_once_that_partner_is_declared_down(how, is_declared) -> None:
    """Client 5 gets its lease while the survivor is off, and hears no answer until that lease has expired."""
    faults = [Fault(how, 500.0, 3100.0, (1,)), arrive(2000.0, 5), DEATH]
    simulation = pair(*faults, *[Fault(PEER_DOWN, 3400.0, 3400.0, (0,))] * is_declared, lead_time_s=3600)
    deliver = simulation.answer

    def answer(host, message: Message, granter: int) -> None:
        if not DEATH.at < simulation.now < 5700.0 or message.chaddr[5] != 5:
            deliver(host, message, granter)

    simulation.answer = answer
    assert ("I12" in run(simulation).invariants()) == is_declared


def test_missing_replicas_are_reported() -> None:
    assert "I15" in run(pair(without=frozenset({"replication"}))).invariants()


def test_a_failure_that_status_does_not_show_is_reported() -> None:
    simulation = pair(DEATH)
    simulation.hosts[1].config = replace(simulation.hosts[1].config, heartbeat_s=10 * END)
    for client in simulation.clients.values():
        simulation.engine.at(DEATH.at - 100, client.release, DEATH.at - 100)
    simulation.engine.at(DEATH.at + 400, simulation.connectivity_changed)
    assert "I18" in run(simulation).invariants()


@pytest.mark.slow
def test_slow_disks_neither_shorten_renewals_nor_cause_a_retransmission_storm() -> None:
    quick, slow = run(pair(commit_s=0.005)), run(pair(commit_s=0.5))
    assert slow.violations == []
    assert slow.unicasts < 2 * quick.unicasts


def test_a_message_storm_ends_the_run() -> None:
    simulation = pair()
    for _ in range(2000):
        simulation.engine.at(500.0, simulation.observer.swarm_sent, 0, b"", simulation.hosts[1].address, 1.0)
    report = run(simulation)
    assert report.invariants() == ["I17"]
    assert report.ended_at < END


@pytest.mark.slow
def test_peer_down_gives_the_survivor_the_rest_of_the_range() -> None:
    def served(*faults: Fault) -> int:
        simulation = pair(DEATH, *faults, arrive(5000.0, *range(5, 20)))
        assert run(simulation).violations == []
        return sum(client.holds_address for client in simulation.clients.values())

    assert served() < served(Fault(PEER_DOWN, 4000.0, 4000.0, (0,))) == 19


@pytest.mark.slow
def test_a_long_split_gives_duplicates_only_with_a_peer_down_timer() -> None:
    small = replace(SEGMENT, addresses=range(NET + 100, NET + 112))
    faults = Fault(SPLIT, 3000.0, END, (0,)), arrive(15_000.0, *range(5, 20))
    assert run(pair(*faults, lan=replace(WITH_TIMER, segments=(small,)))).duplicate_seconds > 0
    assert run(pair(*faults, lan=replace(LAN, segments=(small,)))).violations == []


@pytest.mark.repetition
@pytest.mark.interpreted
def test_a_survivor_that_forgets_at_a_restart_what_it_has_leased_alone_is_reported(monkeypatch) -> None:
    def violated() -> list[str]:
        visitors = tuple(range(5, 20))
        restart = Fault("crash", 4200.0, 4210.0, (1,))
        faults = arrive(4000.0, *visitors), Fault(LEAVE, 4100.0, 4100.0, clients=visitors), restart
        return run(pair(DEATH, *faults, Fault(RUSH, 15_000.0, 15_030.0, clients=visitors))).invariants()

    assert violated() == []
    monkeypatch.setattr(Partners, "are_all_missing", False)
    assert violated() == ["I14"]


@pytest.mark.repetition
@pytest.mark.interpreted
def test_a_split_shows_the_duplicate_of_a_server_that_believes_clients_before_a_declaration(monkeypatch) -> None:
    monkeypatch.setattr(Partners, "may_have_granted_unseen", lambda *_: True)
    campaign = Campaign("split", {"nodes": 2, "clients": 12, "lease_s": 43200})
    assert any("I1" in campaign.run(seed)[0].invariants() for seed in range(5))


@pytest.mark.slow
def test_a_trace_can_be_limited_to_one_address(capsys: pytest.CaptureFixture[str]) -> None:
    arguments = ["--family", "death", "--nodes", "2", "--clients", "2", "--lease", "3600", "--quiet", "--trace", "-"]
    main(arguments)
    address, *others = sorted(set(re.findall(r" ACK (\S+)", capsys.readouterr().out)))
    assert others
    main([*arguments, "--address", address])
    trace = capsys.readouterr().out
    assert set(re.findall(r"(?: ACK |AddressRecord\(address=)(\S+)", trace)) == {address}
    assert f"commits SaveLease(lease=StoredLease(address={address} " in trace
    assert "### crash" in trace
