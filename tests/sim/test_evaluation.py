"""The evaluation: its judge, its counts, and the page that reports them."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path

import pytest

from ddhcp.sim.evaluation import projection
from ddhcp.sim.evaluation.central import CentralServer
from ddhcp.sim.evaluation.document import END, MARK, fill_readme, page
from ddhcp.sim.evaluation.duplicates import FORGOTTEN_BLOCK, NO_SPLIT, OWNED_BLOCK, UNUSED_BLOCK
from ddhcp.sim.evaluation.lived_in import service_figures
from ddhcp.sim.evaluation.measurement import Grid, Measurement, measure
from ddhcp.sim.evaluation.mesh import Mesh, MeshWithDisks, Run
from ddhcp.sim.evaluation.scenarios import SCENARIOS


@pytest.mark.slow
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


def test_the_page_and_the_readme_show_a_bad_run_among_good_ones() -> None:
    grid = Grid(lived_in_nodes=2, sizes=[2], losses=[0.0], kinds=["classic"], seeds=[1], clients=2)
    results = [measure(cell) for cell in grid.cells()]
    classic = results[0]
    for seed, duplicates in enumerate((0, 700, 0)):
        run = replace(classic.run, kind="ours", seed=seed)
        results.append(replace(classic, run=run, figures=classic.figures | {"duplicates": duplicates}))
        results.append(replace(results[-1], scenario="disks-tight"))
        results.append(replace(classic, scenario="disks", run=run, figures=classic.figures | {"duplicates": 0}))
    published = (Path(__file__).parents[2] / "README.md").read_text()
    readme = fill_readme(published.replace(MARK, f"{MARK} outdated"), results)
    assert "addresses given to two devices | 0 (700) |" in page(results, [])
    assert re.search(r"to two devices \| 0 of 3 .*\n\| ... with only a /27 to lease from \| 1 of 3 ", readme)
    assert "outdated" not in readme
    assert "median of 3 seeds" in " ".join(readme.split())
    assert readme.endswith(published.partition(END)[2])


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


@pytest.mark.parametrize(("model", "leases"), [(Mesh, 0), (MeshWithDisks, 4)])
def test_only_a_node_with_a_disk_boots_with_its_leases(model, leases):
    mesh = model(Run("ours", 1))
    mesh.start()
    mesh.populate()
    mesh.crash(0)
    mesh.boot(0)
    assert len(list(mesh.hosts[0].node.leases())) == leases


def test_every_mesh_of_ddhcp_alone_has_a_key() -> None:
    grid = Grid(lived_in_nodes=2, sizes=[2], losses=[0.0], kinds=["ours", "mixed"], seeds=[1], clients=2)
    assert {(run.kind, run.has_key) for _, run in grid.cells()} == {("ours", True), ("mixed", False)}


@pytest.mark.parametrize(("among_40", "among_1000"), [(140, 3020), (20, 20)])
def test_the_projection_has_a_daily_reboot_of_each_node(among_40: int, among_1000: int) -> None:
    costs = {10: 50, 40: among_40}
    results = [Measurement("reboot", Run("ours", nodes), {"multicasts": cost}, 0) for nodes, cost in costs.items()]
    assert projection.reboots_per_s(results, "ours", "multicasts") * 86400 == pytest.approx(1000 * among_1000)


@pytest.mark.slow
def test_a_lease_costs_few_messages_and_no_more_in_a_larger_mesh() -> None:
    small = SCENARIOS["lease-b5"](Run("ours", 8))
    large = SCENARIOS["lease-b5"](Run("ours", 24))
    assert small["long waits"] == large["long waits"] == 0
    assert large["packets"] < min(14, 1.1 * small["packets"])
