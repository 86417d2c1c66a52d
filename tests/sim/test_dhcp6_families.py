"""The checks judge IPv6 addresses and delegated prefixes, and report planted faults."""

import random
from dataclasses import replace
from itertools import pairwise

import pytest

from ddhcp.core.address_set import AddressSet
from ddhcp.core.clients.dhcp6.former_prefixes import FormerPrefixes
from ddhcp.core.inspection.service import ServiceInspection, ServiceView
from ddhcp.dhcp6 import Message
from ddhcp.dhcp6 import constants as c
from ddhcp.sim.addresses import as_prefix, as_text, leasables, table_key
from ddhcp.sim.campaign import Campaign
from ddhcp.sim.families.edits import renumber
from ddhcp.sim.fault import EDIT, MOVE, PERMANENT, Fault
from ddhcp.sim.lan.simulation import LanSimulation
from ddhcp.sim.setup import Setup
from ddhcp.sim.simulation import Simulation, run
from ddhcp.sim.topology import DELEGATED, Lan, Segment, network6_of
from ddhcp.swarm import SwarmCodec
from ddhcp.swarm.constants import LEASEACK

NET = 0x0A000000
LEASE_S, END = 1200, 4000.0
HOSTS = Segment(NET, leasables(network6_of(NET) + 0x100, 16), LEASE_S, range(4))
ROUTERS = Segment(NET, leasables(DELEGATED, 8, 56), LEASE_S, range(4, 12))
PAIR = Setup(
    nodes=2, clients=12, lan=Lan((HOSTS, ROUTERS)), lease_s=LEASE_S, heartbeat_s=60.0, pool_prefix_len=24,
    acts_randomly=False, safety_s=END,
)  # fmt: skip
DEATH = Fault("crash", 1500.0, END, (0,), PERMANENT)


def arrive(at: float, *clients: int) -> Fault:
    return Fault(MOVE, at, at + 30.0, clients=clients)


def pair(*faults: Fault, **changes: object) -> LanSimulation:
    """Return an IPv6-only pair with three hosts, three routers and these faults."""
    return LanSimulation(PAIR.replaced(**changes), faults=[arrive(200.0, 0, 1, 3, 4, 5, 6), *faults])


def held(simulation: LanSimulation) -> dict[int, str]:
    return {number: as_text(x.address) for number, x in simulation.clients.items() if x.holds_address}


def tamper(simulation: LanSimulation, change) -> None:
    """Pass each reply of the survivor through ``change`` on its way to the client."""
    host = simulation.hosts[1]
    send = host.reply6

    def reply6(payload: bytes) -> None:
        reply = Message.decode(payload)
        if simulation.now > DEATH.at:
            change(reply)
        send(reply.encode())

    host.reply6 = reply6


@pytest.mark.first_case_quick
@pytest.mark.parametrize("is_relayed", [False, True])
def test_addresses_and_prefixes_outlast_a_server(is_relayed: bool) -> None:
    simulation = pair(DEATH, lan=Lan(tuple(replace(x, is_relayed=is_relayed) for x in (HOSTS, ROUTERS))))
    before: dict[int, str] = {}
    simulation.engine.at(DEATH.at - 1, lambda: before.update(held(simulation)))
    assert run(simulation).violations == []
    assert held(simulation) == before
    assert [text.partition("/")[2] for text in before.values()] == ["", "", "", "56", "56", "56"]


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("kind", [c.OPT_IA_NA, c.OPT_IA_PD])
@pytest.mark.parametrize(
    ("field", "value", "expected"),
    [
        ("valid_s", 0, "I12"),
        ("valid_s", LEASE_S - 200, "I16"),
        ("address", DELEGATED, "I1"),
        ("address", 1 << 120, "I13"),
    ],
)
def test_a_survivor_that_alters_leases_is_reported(kind: int, field: str, value: int, expected: str) -> None:
    def change(reply: Message) -> None:
        for lease in (lease for ia in reply.ias if ia.kind == kind for lease in ia.leases):
            setattr(lease, field, value)
            lease.preferred_s = lease.valid_s

    simulation = pair(DEATH)
    tamper(simulation, change)
    assert expected in run(simulation).invariants()


def test_a_survivor_that_has_nothing_for_new_clients_is_reported() -> None:
    def change(reply: Message) -> None:
        if reply.kind == c.ADVERTISE:
            reply.ias = []

    simulation = pair(DEATH, arrive(2000.0, 2))
    tamper(simulation, change)
    assert run(simulation).invariants() == ["I14", "I21"]


def test_missing_replicas_are_reported() -> None:
    assert "I15" in run(pair(without=frozenset({"replication"}))).invariants()


@pytest.mark.slow
@pytest.mark.parametrize(("is_withheld", "expected"), [(True, False), (False, True)])
@pytest.mark.interpreted
def test_prefixes_of_a_new_length_must_not_overlap_the_old(
    monkeypatch: pytest.MonkeyPatch, is_withheld: bool, expected: bool
) -> None:
    if not is_withheld:
        monkeypatch.setattr(FormerPrefixes, "_former_prefixes", lambda self, slots: AddressSet([]))
    halves = replace(ROUTERS, addresses=leasables(DELEGATED, 16, 57))
    simulation = pair(Fault(EDIT, 400.0, 400.0, (0, 1), 1), arrive(420.0, *range(7, 12)), edits=((HOSTS, halves),))
    assert ("I1" in run(simulation).invariants()) == expected
    assert [text[-3:] for number, text in held(simulation).items() if number in ROUTERS.clients] == ["/57"] * 8


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("seed", range(3))
def test_every_invariant_holds_in_a_dual_stack_mesh(seed: int) -> None:
    report, _ = Campaign("mesh-ipv6", {"nodes": 3, "clients": 9, "lease_s": 60}).run(seed)
    assert report.violations == []
    assert report.figures.kept > 0


@pytest.mark.slow
def test_every_invariant_holds_while_delegated_lengths_are_edited() -> None:
    campaign = Campaign("ipv6-edits", {"lease_s": 1200, "clients": 12})
    lengths = (
        {as_prefix(each[-1].addresses.start).length for each in campaign.setup(seed).edits} for seed in range(100)
    )
    report, _ = campaign.run(next(seed for seed, found in enumerate(lengths) if len(found) > 1))
    assert report.violations == []


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed", [3000511, 3000518], ids=["a peer grants a reserved prefix", "a crash prolongs delegations"]
)
def test_seeds_that_once_failed(seed: int) -> None:
    report, _ = Campaign("ipv6-edits", {"lease_s": 1200, "clients": 12}).run(seed)
    assert report.violations == []


@pytest.mark.slow
def test_a_replaced_lease_stays_on_the_disks_until_the_reply_leaves() -> None:
    moved = replace(ROUTERS, addresses=leasables(DELEGATED + (8 << 72), 8, 56))
    checks = [Fault(MOVE, 500.0 + at / 100, 500.0 + at / 100, clients=(0,)) for at in range(1, 30)]
    simulation = pair(
        Fault(EDIT, 400.0, 400.0, (0, 1), 1), Fault(MOVE, 500.0, 500.0, clients=(4, 5, 6)), *checks,
        edits=((HOSTS, moved),), commit_s=0.05, safety_s=600.0,
    )  # fmt: skip
    assert run(simulation).violations == []


@pytest.mark.slow
@pytest.mark.parametrize("is_followed", [False, True])
def test_clients_follow_a_renumbering_that_reaches_the_servers_in_turn(is_followed: bool) -> None:
    link = [replace(x, is_followed=is_followed) for x in (HOSTS, ROUTERS)]
    renumbered = tuple(renumber(link, random.Random(1)))
    simulation = pair(
        Fault(EDIT, 400.0, 400.0, (0,), 1), arrive(700.0, *range(8)), Fault(EDIT, 1000.0, 1000.0, (1,), 1), DEATH,
        lan=Lan(tuple(link)), edits=(renumbered,),
    )  # fmt: skip
    assert run(simulation).violations == []
    assert [simulation.clients[number].address in renumbered[0].addresses for number in HOSTS.clients] == [True] * 4


def test_the_family_edits_prefixes_lengths_and_lifetimes() -> None:
    edited = set()
    for setup in map(Campaign("ipv6-edits", {}).setup, range(60)):
        for before, after in pairwise((setup.segments, *setup.edits)):
            old, new = before[1], after[1]
            changes = {
                "provider" if old.is_followed else "network": old.network6 != new.network6,
                "lifetime": old.lease_s != new.lease_s,
                "length": before[2].addresses.step != after[2].addresses.step,
                "ranges": old.is_whole != new.is_whole,
            }
            edited |= {name for name, is_changed in changes.items() if is_changed}
    assert edited == {"provider", "network", "lifetime", "length", "ranges"}


def test_a_forwarded_grant_of_ipv6_is_held_to_its_claim() -> None:
    setup = Campaign("mesh-ipv6", {"nodes": 3, "clients": 9}).setup(0)
    simulation, leased = Simulation(setup), setup.ipv6[1].addresses[0]
    pool, slot = setup.pool, table_key(leased)
    codec = SwarmCodec(bytes(8), pool.prefix, pool.prefix_len, pool.block_size)
    simulation.observer.swarm_sent(
        0, codec.lease_message(LEASEACK, slot.to_bytes(8, "little"), 1, 60, bytes(16)), b"", 1.0
    )
    assert [(x.invariant, as_text(leased) in x.text) for x in simulation.observer.violations] == [("I2", True)]


def test_missing_replicas_are_reported_while_another_pool_differs() -> None:
    wider = replace(ROUTERS, addresses=leasables(DELEGATED, 16, 56))
    simulation = pair(Fault(EDIT, 100.0, 100.0, (0,), 1), edits=((HOSTS, wider),), without=frozenset({"replication"}))
    assert "I15" in run(simulation).invariants()


@pytest.mark.slow
@pytest.mark.interpreted
def test_an_address_does_not_excuse_health_that_hides_a_router_without_a_prefix(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Router 9 asks for both, with Rapid Commit, so each of its Solicits is answered with an address."""
    small = replace(ROUTERS, addresses=leasables(DELEGATED, 2, 56))

    def invariants() -> list[str]:
        setup = PAIR.replaced(lan=Lan((HOSTS, small)), safety_s=600.0)
        return run(LanSimulation(setup, faults=[arrive(200.0, 4, 6), arrive(300.0, 9)])).invariants()

    assert invariants() == []
    monkeypatch.setattr(ServiceInspection, "view", lambda self, now, ipv6: ServiceView(None, None, ()))
    assert invariants() == ["I21"]
