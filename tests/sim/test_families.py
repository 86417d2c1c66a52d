"""Each scenario family produces the situation that it targets, reproducibly."""

import json

import pytest

from ddhcp.sim.campaign import Campaign
from ddhcp.sim.families import FAMILIES, draw
from ddhcp.sim.families.ordinary import draw_setup
from ddhcp.sim.fault import FREEZE, LEAVE, MOVE, RUSH
from ddhcp.sim.fault_injector import FaultInjector
from ddhcp.sim.main import main
from ddhcp.sim.options import build_parser, reproduce_command
from ddhcp.sim.simulation import Simulation, world_for
from support.repetitions import repeated_after

PLAIN = {"devices": "plain"}


def simulate(family: str, seed: int, until: float | None = None, **fixed: object) -> Simulation:
    """Run a simulation up to the virtual time ``until``, by default to the end of its faults."""
    simulation = Simulation(draw(family, seed, fixed), seed)
    simulation.start_all(simulation.setup.boot_spread_s)
    FaultInjector(simulation).schedule(simulation.faults)
    simulation.run_for(simulation.setup.safety_s if until is None else until)
    return simulation


@pytest.mark.first_case_quick
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("family", FAMILIES)
def test_family_setups_are_reproducible(family: str) -> None:
    """Faults end within the safety phase, and command-line overrides apply."""
    is_lan = draw(family, 0, {}).lan is not None
    fixed = {"nodes": 7, "lease_s": 90, "classic": 0.0 if is_lan else 0.3, "without": frozenset({"sync"})}
    for seed in range(50):
        setup = draw(family, seed, fixed)
        assert setup == draw(family, seed, fixed)
        assert (setup.family, setup.nodes, setup.lease_s, setup.classic_count) == (family, 7, 90, 0 if is_lan else 2)
        assert setup.without == {"sync"}
        faults = world_for(setup)(setup, seed, client_numbers=[]).faults
        assert faults, "nothing happens"
        assert faults == sorted(faults, key=lambda fault: fault.at)
        assert max(fault.until for fault in faults if fault.kind != RUSH) <= setup.safety_s


def test_the_ordinary_family_uses_the_default_generator() -> None:
    assert [draw("ordinary", seed, PLAIN) for seed in range(20)] == [draw_setup(seed, {}) for seed in range(20)]


def test_half_of_the_meshes_have_phones_unless_their_lease_is_below_a_minute() -> None:
    def with_phones(family: str, **fixed: object) -> int:
        return sum(draw(family, seed, fixed).devices == "mixed" for seed in range(20))

    assert 5 < with_phones("rush") < 15
    assert with_phones("rush", devices="mixed") == 20
    assert with_phones("rush", lease_s=20) == with_phones("death") == 0
    with pytest.raises(ValueError, match="'death' is no mesh; omit --devices"):
        with_phones("death", devices="mixed")


def test_in_a_full_pool_every_address_is_leased_before_all_clients_are_replaced() -> None:
    setup = draw("full", 3, {"nodes": 2})
    (rush,) = (fault for fault in setup.script or () if fault.kind == RUSH)
    simulation = simulate("full", 3, rush.at - 1.0, nodes=2)
    assert sum(client.is_served for client in simulation.clients.values()) >= setup.clients - setup.nodes
    before = {client.chaddr for client in simulation.clients.values()}
    simulation.run_for(5.0)
    assert before.isdisjoint(client.chaddr for client in simulation.clients.values())


@pytest.mark.slow
def test_a_late_link_causes_duplicates_unless_a_lone_node_keeps_listening() -> None:
    def violated(lone_start_s: float) -> set[str]:
        runs = (simulate("late-link", seed, nodes=3, lone_start_s=lone_start_s) for seed in range(3))
        return {violation.invariant for run in runs for violation in run.observer.violations}

    assert "I1" in violated(0.0)
    assert not violated(60.0)


@pytest.mark.slow
def test_roaming_clients_move_to_three_nodes() -> None:
    simulation = simulate("roam", 1, nodes=5, clients=20)
    assert {client.host.number for client in simulation.clients.values() if client.host is not None} == {0, 1, 2}


@pytest.mark.slow
def test_nodes_with_more_clients_than_addresses_borrow_from_peers() -> None:
    lent = 0
    for seed in range(5):
        burst_at = max(fault.at for fault in draw("lend", seed, {"nodes": 3}).script or () if fault.kind == MOVE)
        simulation = simulate("lend", seed, burst_at + 20.0, nodes=3)
        statistics = [host.node.statistics() for host in simulation.ddhcp_hosts() if host.node is not None]
        lent += sum(found.get("dhcp.addresses_lent", 0) for found in statistics)
    assert lent > 10


@pytest.mark.slow
def test_most_clients_keep_their_addresses_in_the_update_family() -> None:
    simulation = simulate("update", 2, nodes=4)
    assert {host.incarnation > 0 for host in simulation.hosts.values()} == {True}
    figures = simulation.recorder.figures(simulation.clients.values())
    assert figures.kept > 0.8 * figures.moved > 0


def test_a_freeze_stops_the_boot_clock_but_not_the_wall_clock() -> None:
    setup = draw("paused", 1, {})
    freeze = next(fault for fault in setup.script or () if fault.kind == FREEZE)
    simulation = simulate("paused", 1, freeze.at)
    clocks = [simulation.hosts[number].clock for number in freeze.nodes]
    before = [(clock.boot_time(freeze.at), clock.wall_time(freeze.at)) for clock in clocks]
    simulation.run_for(freeze.until - freeze.at)
    after = [(clock.boot_time(freeze.until), clock.wall_time(freeze.until)) for clock in clocks]
    for (boot_before, wall_before), (boot_after, wall_after) in zip(before, after, strict=True):
        assert boot_after == pytest.approx(boot_before)
        assert wall_after - wall_before == pytest.approx(freeze.until - freeze.at)


@pytest.mark.slow
def test_a_partitioned_owner_reassigns_a_former_clients_address() -> None:
    """This depends on address selection, so it need not happen for every seed."""
    taken = 0
    for seed in range(4):
        script = draw("adoption", seed, {"nodes": 3}).script or ()
        (left_at,) = (fault.at for fault in script if fault.kind == LEAVE)
        *_, comes_back = (fault for fault in script if fault.kind == MOVE)
        simulation = simulate("adoption", seed, left_at - 1.0, nodes=3)
        address = simulation.clients[0].address
        simulation.run_for(comes_back.at - simulation.now - 0.1)
        taken += any(binding.client for binding in simulation.addresses.holders(address))
    assert taken >= 2


@pytest.mark.slow
def test_a_failing_run_prints_the_command_that_reproduces_it(capsys: pytest.CaptureFixture[str]) -> None:
    arguments = "--family full --nodes 2 --without durable-store --without promise --seed 3 --json /dev/null --quiet"
    assert main(arguments.split()) == 1
    output = capsys.readouterr().out
    (line,) = (line for line in output.splitlines() if "to reproduce: " in line)
    command = line.partition("to reproduce: ddhcp-sim ")[2]
    assert command == "--family full --nodes 2 --without durable-store --without promise --seed 3 --trace -"
    assert main(command.split()) == 1
    violation = next(line for line in output.splitlines() if " I2 " in line)
    assert violation.partition(" I2 ")[2] in capsys.readouterr().out


def test_the_command_to_reproduce_keeps_a_value_of_zero() -> None:
    command = reproduce_command(build_parser().parse_args(["--clients", "0", "--fault-length", "0"]), 3)
    assert command == "ddhcp-sim --clients 0 --fault-length 0.0 --seed 3 --trace -"


@pytest.mark.slow
def test_a_line_of_json_names_the_family(capsys: pytest.CaptureFixture[str]) -> None:
    arguments = "--family crowd --nodes 4 --clients 8 --seeds 2 --jobs 2 --quiet --json -"
    assert main(arguments.split()) == 0
    lines = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    assert sorted((line["family"], line["seed"]) for line in lines) == [("crowd", 0), ("crowd", 1)]


def test_a_scripted_family_rejects_fault_options(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--family", "rush", "--hours", "1", "--faults", "none"]) == 2
    assert "the family 'rush' scripts its own faults; omit --hours and --faults" in capsys.readouterr().err


REGRESSIONS = {
    "a member is registered for a block that it does not announce": ("sites", 17, {"nodes": 4, "clients": 8}),
    "a dismissed replica rejoins endlessly": ("rush", 3, {}),
    "a frozen replica relies on an expired claim": ("paused", 0, {"nodes": 3}),
    "replicas that resume together renew a reassigned lease": ("paused", 50157, {}),
    "a replica renews beyond the claim of an empty block": ("ordinary", 50505, {}),
    "a reserved host is given a borrowed address": ("clocks", 50000, {}),
    "a reserved host is given a dynamic address during a comparison": ("subnets", 60069, {}),
    "a relayed client waits for a claim that has yielded nothing": ("ipv6-edits", 8500019, {}),
    "differing partners leave a renewal with option 54 to each other": ("readme", 8500028, {}),
    "a starting server borrows an address for a reserved host": ("clocks", 70003, {}),
    "two members pass free addresses back and forth": ("sites", 70065, {}),
    "all candidates refuse during a rolling restart, for good": ("mesh-edits", 90017, {}),
    "a third server revives a released lease": ("recovery", 90003, {}),
    "a clone keeps a copied lease short": ("identity", 80533, {"lease_time_s": 3600, "clients": 8}),
    "a server that is plugged in again leases before it meets its partners": ("unplugged", 90019, {}),
    "a dismissed replica is never taken again": ("ordinary", 12, {}),
    "an address is offered and refused by a node that missed its claim": ("rush", 80201, {}),
    "a block stays closed when its claim is refreshed after a stopped clock": ("paused", 80203, {}),
    "a crash makes the partners believe that their disks were rolled back": ("recovery", 0, {}),
    "a clean stop leaves blocks open": ("recovery", 1, {}),
    "a server that was stopped returns into a partition": ("cascade", 90018, {}),
    "a block that lost its replicas while it was empty gets none": ("paused", 102023, {}),
    "a replica renews under a claim that it knows only from a third party": ("sites", 103019, {}),
    "an older answer to a comparison replaces the latest when both are sent again": ("lend", 4000011, {}),
    "a stopped clock and a crash each prolong a lease": ("cascade", 4000005, {}),
    "an offer hides a release from a server that resumes": ("clocks", 4001049, {}),
    "a partner that was unplugged for weeks stays forgotten": ("unplugged", 6000038, {}),
    "one lost request makes a server refuse what its partner allows": ("readme", 6000008, {}),
    "a lease from before a suspension displaces a running one": ("paused", 5006008, {}),
    "a client that rebinds every few seconds is left to the partners for good": ("edits", 5005015, {}),
    "a release that was doubted is forgotten at the expiry": ("readme", 5005026, {}),
    "a restart shortens a lease that was renewed in full": ("ipv6", 5005010, {}),
    "a declined address is offered on the word of a stale replica": ("sites", 5003007, {}),
    "a returning member is pruned before it learns that it was down": ("recovery", 5003023, {}),
    "every server leaves a forbidden address to the others": ("ipv6-edits", 5001014, {}),
    "a loan is offered while the claim of its block is unknown": ("mesh-ipv6", 7500043, {}),
    "a client that has started over gets a late refusal": ("readme", 7600053, {}),
    "a server in doubt offers an address that it then finds in use": ("stale", 7600008, {}),
    "a peer-down prolongs the wait after a lost disk": ("outages", 7600002, {}),
    "a restart hides that a client has returned since its release": ("cascade", 7800039, {}),
    "a member that knows of no release frees the address": ("readme", 8600012, {}),
    "an agreement outlasts the server that leased the address again": ("cascade", 8700028, {}),
    "a restart prolongs a lease that was cut to the lead time": ("routed", 8700007, {}),
    "a server with another subnet refuses a client that accepts its partner's offer": ("edits", 8800001, {}),
    "a router whose elapsed time stays 0 ties up the last addresses": ("ipv6-edits", 8900041, {}),
    "each server leaves a prefix that both have removed to the other": ("ipv6-edits", 9200057, {}),
    "a server dies while its partner joins a new block": ("readme", 9300000, {}),
    "a declined address is reclaimed although it was leased beyond a cut": ("cuts", 9400007, {}),
    "a third member passes on a released lease that a suspension has prolonged": ("clocks", 9500015, {}),
    "a refusal counts as a release, although the partner acknowledges the same message": ("ipv6-edits", 852014, {}),
    "one IPv6 subnet's lease time limits another's while a partner is missing": ("ipv6-edits", 9700007, {}),
    "a reserved host gets a dynamic address from a server that has just got its block": ("clocks", 24980001, {}),
    "a node that returns is told to keep out of its former block for its own week": ("cuts", 9, {}),
    "the week in a relayed claim counts although the owner is heard": ("cuts", 3, {}),
}


@pytest.mark.parametrize("name", repeated_after(6, reversed(REGRESSIONS)))
@pytest.mark.slow
def test_a_seed_that_once_failed_passes(name: str) -> None:
    family, seed, fixed = REGRESSIONS[name]
    report, _ = Campaign(family, fixed if draw(family, seed, fixed).lan else PLAIN | fixed).run(seed)
    assert report.violations == []
