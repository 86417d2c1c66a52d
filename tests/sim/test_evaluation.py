"""The evaluation: its judge, its counts, and the page that reports them."""

from collections import defaultdict
from dataclasses import replace
from pathlib import Path

import pytest

from ddhcp.console.durations import read_seconds
from ddhcp.core.safeguards import Safeguard
from ddhcp.setup.arguments import build_parser
from ddhcp.setup.first_policy import MESH_LEASE_TIME
from ddhcp.sim import evaluate
from ddhcp.sim.evaluation.central import CentralServer
from ddhcp.sim.evaluation.document import page
from ddhcp.sim.evaluation.duplicates import FORGOTTEN_BLOCK, NO_SPLIT, OWNED_BLOCK, UNUSED_BLOCK
from ddhcp.sim.evaluation.lived_in import service_figures
from ddhcp.sim.evaluation.measurement import Grid, Measurement, measure
from ddhcp.sim.evaluation.mesh import KINDS, Mesh, Run
from ddhcp.sim.evaluation.ordinary_day import OrdinaryDay, day
from ddhcp.sim.evaluation.readme import END, MARK, fill_readme
from ddhcp.sim.evaluation.scenarios import SCENARIOS
from ddhcp.sim.evaluation.traffic import Traffic
from support.mesh_guide import command

GRID = Grid(
    lived_in_nodes=2, sizes=[2], losses=[0.0, 0.1], kinds=list(KINDS), seeds=[1, 2, 3], clients=2,
    day_sizes=[2, 100, 300], town_nodes=1000,
)  # fmt: skip


@pytest.mark.repetition
def test_a_lived_in_mesh_has_no_avoidable_duplicate_and_serves_better_than_classic_nodes() -> None:
    seeds = (3, 4, 5)
    ours = [SCENARIOS["short"](Run("ours", 5, seed=seed)) for seed in seeds]
    classic = [SCENARIOS["short"](Run("classic", 5, seed=seed)) for seed in seeds]
    for seed, figures in zip(seeds, ours, strict=True):
        assert figures[OWNED_BLOCK] == figures[NO_SPLIT] == 0, f"seed {seed}"
    for harm in ("duplicates", "renumbered", "long waits", "seconds waited", "multicasts"):
        assert sum(figures[harm] for figures in ours) <= sum(figures[harm] for figures in classic), harm


@pytest.mark.slow
def test_newcomers_get_unused_addresses_at_once_on_both_sides_of_a_long_split() -> None:
    figures = SCENARIOS["island"](Run("ours", 4))
    assert figures["duplicates"] == figures["renumbered"] == figures["long waits"] == 0


@pytest.mark.first_case_quick
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_returning_classic_node_leases_no_address_that_was_renewed_without_it(seed: int) -> None:
    assert SCENARIOS["classic-returns"](Run("mixed", 2, seed=seed, clients=6))["duplicates"] == 0


def test_the_judge_does_not_excuse_a_duplicate_after_all_timers_have_run_out() -> None:
    mesh = Mesh(Run("classic", 2, clients=11), pool_prefix_len=28)  # each side needs the whole pool
    mesh.start()
    mesh.split([0], 4000)
    mesh.run_for(3600)
    mesh.populate()
    figures = service_figures(mesh)
    assert figures[OWNED_BLOCK] > 0
    assert figures[UNUSED_BLOCK] > 0
    assert figures[NO_SPLIT] == 0


@pytest.mark.first_case_quick
@pytest.mark.parametrize("has_key", [False, True])
def test_the_judge_sees_which_blocks_a_node_takes_after_a_reboot_on_an_island(has_key: bool) -> None:
    mesh = Mesh(Run("ours", 2, clients=11, has_key=has_key), pool_prefix_len=28)
    mesh.start()
    mesh.split([0], 1000)
    mesh.boot_diskless(0)
    mesh.populate()
    figures = service_figures(mesh)
    assert figures[FORGOTTEN_BLOCK] > 0
    assert figures[OWNED_BLOCK] == figures[NO_SPLIT] == 0


@pytest.mark.parametrize(("kind", "harmed"), [("ours", 0), ("classic", 4)])
def test_devices_that_outlive_their_node_are_counted_if_they_wait_or_are_renumbered(kind: str, harmed: int) -> None:
    mesh = Mesh(Run(kind, 3))
    mesh.start()
    mesh.populate()
    mesh.kill(0)
    for client in mesh.clients_at(0):
        mesh.connect(client, 1)
    mesh.run_for(120)
    figures = service_figures(mesh)
    assert figures["renumbered"] == harmed
    assert figures["long waits"] == harmed


def test_bytes_are_those_of_ethernet_frames() -> None:
    figures = SCENARIOS["life-cycle"](Run("classic", 2))
    one_claim = 14 + 40 + 8 + 16 + 7
    assert figures["bytes of UPDATECLAIM multicast"] / figures["packets"] == pytest.approx(one_claim)


def made_up(figure_of):
    """Return a result for each run of ``GRID``, with the figures of ``figure_of(scenario, run)`` and else 0."""
    return [Measurement(*cell, defaultdict(float, figure_of(*cell)), 0) for cell in GRID.cells()]


def test_the_page_shows_a_bad_run_among_good_ones() -> None:
    def duplicates(scenario, run):
        is_bad = (scenario, run.seed, run.has_disks, run.pool_prefix_len) == ("lived-in", 2, True, None)
        return {"duplicates": 700 * is_bad}

    results = made_up(duplicates)
    assert "addresses given to two devices | 0 (700) | 0 |" in page(results, [])
    assert "runs with a duplicate | 1 of 3 | 0 of 3 |" in page(results, [])


def test_only_the_marked_section_of_the_readme_is_replaced() -> None:
    published = (Path(__file__).parents[2] / "README.md").read_text()
    readme = fill_readme(published.replace(MARK, f"{MARK} outdated"), made_up(lambda *_: {"air bytes": 1}))
    assert "outdated" not in readme
    assert readme.endswith(published.partition(MARK)[2].partition(END)[2])


def test_each_contender_has_its_own_column() -> None:
    def figures(scenario, run):
        mark = 10 * (1 + run.has_disks + 2 * (run.kind == "classic")) + (run.block_timeout_s == 60)
        air = mark * run.nodes * (2 if scenario == "aged-day" else 1)
        return {"packets": mark, "air bytes": air, "minutes offline": mark + 100, "bytes": mark + 200}

    results = made_up(figures)
    headlines = " ".join(fill_readme(MARK + END, results).split())
    assert "a total of 121 minutes with ddhcp" in headlines
    assert "and 130 with a model of ddhcpd" in headlines
    assert "leases of 30 minutes; ddhcpd had no disks and leases of 5 minutes" in headlines
    text = page(results, [])
    assert "`-B 60` | 2 |  |  | 31 |" in text
    assert "air | 2 / 100 / 300 | 42 / 2,100 / 6,300 | 22 / 1,100 / not measured | 60 / 3,000 / 9,000 |" in text


def test_the_headline_on_traffic_has_the_ratios_of_the_table() -> None:
    def air(scenario, run):
        return {"air bytes": 1000 if run.kind == "classic" else run.nodes + 500 * (scenario == "aged-day")}

    results = made_up(air)
    headlines = " ".join(fill_readme(MARK + END, results).split())
    assert "0.5 times as many bytes over the radio links as ddhcpd's with 2 routers" in headlines
    assert "0.8 times as many with 300." in headlines
    assert "of ddhcpd's | 2 / 100 / 300 | 0.00 / 0.10 / 0.30 | 0.00 / 0.10 |" in page(results, [])


def test_the_multiple_of_a_small_mesh_is_the_mean_of_its_seeds() -> None:
    results = made_up(lambda _, run: {"air bytes": 1 if run.kind == "classic" else run.seed**2})
    assert "| 2 / 100 / 300 | 4.67 / 1.00 /" in page(results, [])


def test_the_page_has_the_town_and_every_single_event_for_the_recipe() -> None:
    text = page(made_up(lambda *_: {"ordinary air bytes": 77, "bytes": 5}), [])
    assert "## 1,000 nodes" in text
    assert "on the air in the ordinary minutes | 77 | 77 |" in text
    assert "| bytes for a reboot | 2 | 5 | 5 | 5 |" in text


def test_every_violation_of_a_run_has_a_row(monkeypatch) -> None:
    def broken(run):
        Mesh(run).observer.violation("I2", "a lease outlasts its claim")
        return {}

    monkeypatch.setitem(SCENARIOS, "reboot", broken)
    results = made_up(lambda *_: {})
    assert "| none |" in page(results, [])
    cell = next((scenario, run) for scenario, run in GRID.cells() if scenario == "reboot")
    stored = Measurement.from_line(measure(cell).as_line())
    assert stored.run == cell[1]
    others = [each for each in results if (each.scenario, each.run) != cell]
    text = page([*others, replace(stored, figures=defaultdict(float))], [])
    assert "| I2 | reboot | ddhcp with disks, 30 min leases | 1 of 1 | 1 |" in text


def test_each_conflict_probe_counts_on_the_air_for_every_other_node() -> None:
    figures = []
    for without in ((), (Safeguard.PROBING.value,)):
        mesh = Mesh(Run("ours", 3, clients=0), without=frozenset(without))
        mesh.start()
        figures.append(mesh.take_figures())
    probing, silent = figures
    assert probing["probes"] >= 3
    assert probing["air bytes"] - silent["air bytes"] == probing["probes"] * 42 * 2


def test_an_interrupted_evaluation_goes_on_where_it_stopped(tmp_path, capsys) -> None:
    path = tmp_path / "results.jsonl"
    arguments = f"--only life-cycle --kinds classic --sizes 1 --results {path} --seeds".split()
    assert evaluate.main([*arguments, "1"]) == 0
    assert "2 of 2" in capsys.readouterr().err
    path.write_text(path.read_text()[:-9])
    assert evaluate.main([*arguments, "5"]) == 0
    assert "3 of 3" in capsys.readouterr().err
    assert evaluate.main([*arguments, "5"]) == 0
    assert not capsys.readouterr().err


def test_on_the_air_a_multicast_reaches_each_other_node_and_a_unicast_crosses_three_links() -> None:
    traffic = Traffic()
    traffic.count(b"", is_multicast=True)
    traffic.count(b"", is_multicast=False)
    assert traffic.figures(2, nodes=20)["air bytes"] == 62 * (19 + 3) / 2


def test_a_part_of_a_day_has_its_share_of_reboots_and_splits() -> None:
    mesh = CentralServer(Run("classic", 100, clients=0))
    booted = []
    mesh.boot = booted.append
    OrdinaryDay(mesh).play_part(2592)
    assert (len(booted), len(mesh.splits)) == (3, 12)


@pytest.mark.repetition
def test_an_aged_mesh_announces_more(monkeypatch) -> None:
    monkeypatch.setattr("ddhcp.sim.evaluation.ordinary_day.DAY_S", 5400)
    run = Run("ours", 3, clients=2, devices="mixed", pool_prefix_len=17)
    new, aged = day(run), day(run, visits=48)
    assert aged["devices"] == new["devices"] + 3 * 48
    assert aged["bytes of UPDATECLAIM multicast"] > 1.3 * new["bytes of UPDATECLAIM multicast"]


@pytest.mark.parametrize(("nodes", "visits"), [(20, 96), (100, 40), (300, 13)])
def test_the_visitors_that_age_a_mesh_leave_it_room_to_keep_their_addresses(monkeypatch, nodes, visits) -> None:
    monkeypatch.setattr("ddhcp.sim.evaluation.ordinary_day.day", lambda run, visits: {"visits": visits})
    assert measure(("aged-day", Run("ours", nodes, pool_prefix_len=17))).figures == {"visits": visits}


def test_the_town_counts_each_phase_apart() -> None:
    figures = measure(("town", Run("classic", 3, clients=1, pool_prefix_len=17))).figures
    assert figures["ordinary multicasts"] == pytest.approx(3 / 17, rel=0.3)
    assert 4 < figures["reboot multicasts"] < 15
    assert figures["boot packets of INQUIRE multicast"] >= 9


def test_a_central_server_renumbers_nobody_and_leaves_an_island_without_addresses() -> None:
    mesh = CentralServer(Run("ours", 2, clients=1))
    mesh.start()
    mesh.populate()
    lease_left_s = mesh.clients_at(1)[0].lease_ends_at - mesh.now
    mesh.split([1], 1000)
    mesh.run_for(1000)
    assert mesh.offline_s() == pytest.approx(1000 - lease_left_s, abs=1)
    mesh.run_for(100)
    assert all(client.holds_address for client in mesh.clients.values())
    assert mesh.renumbered == 0


def test_a_device_that_returns_after_its_lease_is_counted_apart() -> None:
    mesh = Mesh(Run("classic", 2, clients=1))
    mesh.start()
    mesh.populate()
    (sleeper,) = mesh.clients_at(0)
    sleeper.go_off()
    mesh.kill(0)
    mesh.run_for(1000)
    mesh.connect(sleeper, 1)
    mesh.run_for(200)
    assert (mesh.renumbered, mesh.renumbered_on_return, mesh.count_devices()) == (0, 1, 2)


def test_a_change_after_a_move_across_a_split_is_counted_apart():
    mesh = Mesh(Run("classic", 2, clients=2), pool_prefix_len=17)
    mesh.start()
    mesh.populate()
    earlier, later = mesh.clients_at(0)
    mesh.connect(earlier, 1)
    mesh.run_for(10)
    mesh.split([0], 1000)
    mesh.connect(later, 1)
    mesh.run_for(400)
    assert (mesh.renumbered, mesh.renumbered_across) == (2, 1)


@pytest.mark.parametrize(("has_disks", "leases"), [(False, 0), (True, 4)])
def test_only_a_node_with_a_disk_boots_with_its_leases(has_disks, leases):
    mesh = Mesh(Run("ours", 1, has_disks=has_disks))
    mesh.start()
    mesh.populate()
    mesh.crash(0)
    mesh.boot(0)
    assert len(list(mesh.hosts[0].node.leases())) == leases


def test_the_contenders_have_the_settings_of_their_deployment() -> None:
    runs = [run for scenario, run in GRID.cells() if scenario != "life-cycle"]
    found = {(run.kind, run.has_key, run.setup().block_timeout_s, run.setup().devices) for run in runs}
    assert found == {("ours", True, 60, "mixed"), ("mixed", False, 300, "mixed"), ("classic", False, 300, "mixed")}
    recipe_s = read_seconds(MESH_LEASE_TIME)
    recipe_bits = build_parser().parse_args(command("ddhcp init --mesh").split()[1:]).block_bits
    found = {(run.kind == "ours", run.has_disks, run.setup().lease_s, run.setup().block_bits) for run in runs}
    long_splits = (True, True, recipe_s, 2)
    assert found == {
        (True, True, recipe_s, recipe_bits),
        long_splits,
        (True, False, recipe_s, 2),
        (False, False, 300, 2),
    }


@pytest.mark.repetition
def test_a_lease_costs_few_messages_and_no_more_in_a_larger_mesh() -> None:
    small = SCENARIOS["lease-b5"](Run("ours", 8))
    large = SCENARIOS["lease-b5"](Run("ours", 24))
    assert small["long waits"] == large["long waits"] == 0
    assert large["packets"] < min(14, 1.1 * small["packets"])
