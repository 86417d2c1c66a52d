"""Measure ddhcp, classic (ddhcpd) and mixed swarms, and write docs/development/evaluation.md."""

from __future__ import annotations

import argparse
import concurrent.futures
import json
import sys
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path

from .evaluation.campaigns import campaign_lines, mixed_lines
from .evaluation.document import fill_readme, page
from .evaluation.measurement import KEYED, LIVED_IN, Grid, Measurement, measure, select
from .evaluation.mesh import CLIENTS_PER_NODE, KINDS, Run
from .evaluation.plots import plot_all
from .memory import LARGE_NODES, use_large_pages

FULL_SIZES = (10, 40, 100, 1000)


def _load(path: Path) -> list[Measurement]:
    """Read the results of earlier runs. Rows without a commit, which versions before 0.11 wrote, are skipped."""
    if not path.exists():
        return []
    rows = [json.loads(line) for line in path.read_text().splitlines()]
    return [Measurement(**row | {"run": Run(**row["run"])}) for row in rows if "commit" in row]


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the missing simulations, then write docs/development/evaluation.md. Returns the exit status."""
    parser = argparse.ArgumentParser(prog="python -m ddhcp.sim.evaluate", description=__doc__)
    add = parser.add_argument
    add("--nodes", type=int, default=20, help="the size of the lived-in mesh (default 20)")
    add("--sizes", type=_integers, default=(10, 40), help="sizes for single events (default 10,40)")
    add("--losses", type=_shares, default=(0.0, 0.1), help="packet loss rates, with commas (default 0,0.1)")
    add("--kinds", type=_kinds, default=tuple(KINDS), help="swarm types: classic, mixed, ours (default all)")
    add("--clients", type=int, default=CLIENTS_PER_NODE, help=f"clients per node (default {CLIENTS_PER_NODE})")
    add("--seeds", type=int, default=20, help="runs per configuration (default 20)")
    add("--seed", type=int, default=902, help="the first seed (default 902)")
    add("--jobs", type=int, default=1, help="parallel runs")
    add("--full", action="store_true", help=f"the sizes {FULL_SIZES}: hours")
    add("--results", type=Path, default=Path("build/evaluation.jsonl"), help="results file, extended by each run")
    add("--write-only", action="store_true", help="only write the document from existing results")
    add("--campaign", type=Path, action="append", default=[], metavar="FILE",
        help="output of ddhcp-sim --json to summarise (repeatable)")  # fmt: skip
    add("--mixed", type=Path, action="append", default=[], metavar="FILE",
        help="the same for runs with classic nodes")  # fmt: skip
    add("--docs", type=Path, default=Path("docs"), help="output directory; a README.md beside it is updated")
    options = parser.parse_args(arguments)
    if options.full:
        options.sizes = FULL_SIZES
    if arguments is None and max(options.sizes) >= LARGE_NODES:
        use_large_pages()
    options.results.parent.mkdir(parents=True, exist_ok=True)
    results = _load(options.results)
    if not options.write_only:
        results += _run_grid(options, {(result.scenario, result.run) for result in results})
    results = [result for result in results if _belongs(result, options)]
    if not select(results, "lived-in"):
        print("evaluation: there are no results yet for these --nodes and --clients", file=sys.stderr)
        return 1
    campaigns = campaign_lines(options.campaign) + mixed_lines(options.mixed)
    _write(results, campaigns, options.docs)
    return 0


def _belongs(result: Measurement, options: argparse.Namespace) -> bool:
    """Return whether a stored result was measured with the present ``--clients`` and ``--nodes``, and a key.

    The tables do not show these parameters, so other results must be left out. ``--nodes`` applies only to the
    lived-in mesh.
    """
    is_other_mesh = result.scenario in LIVED_IN and result.run.nodes != options.nodes
    lacks_key = result.run.kind == KEYED and not result.run.has_key
    return result.run.clients == options.clients and not is_other_mesh and not lacks_key


def _write(results: list[Measurement], campaigns: list[str], docs: Path) -> None:
    path = docs / "development/evaluation.md"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(page(results, campaigns))
    readme = docs.parent / "README.md"
    if readme.exists():
        readme.write_text(fill_readme(readme.read_text(), results))
    plot_all(results, docs / "images")


def _integers(text: str) -> tuple[int, ...]:
    return tuple(int(part) for part in text.split(","))


def _shares(text: str) -> tuple[float, ...]:
    return tuple(float(part) for part in text.split(","))


def _kinds(text: str) -> tuple[str, ...]:
    kinds = tuple(text.split(","))
    if unknown := sorted(set(kinds).difference(KINDS)):
        raise argparse.ArgumentTypeError(f"{', '.join(unknown)}: not one of {', '.join(KINDS)}")
    return kinds


def _run_grid(options: argparse.Namespace, done: set[tuple[str, Run]]) -> list[Measurement]:
    """Simulate the runs that are not yet ``done``, and append each result to the results file at once."""
    seeds = range(options.seed, options.seed + options.seeds)
    grid = Grid(options.nodes, options.sizes, options.losses, options.kinds, seeds, options.clients)
    cells = [cell for cell in grid.cells() if cell not in done]
    results = []
    pool = concurrent.futures.ProcessPoolExecutor(options.jobs)
    with options.results.open("a") as file, pool:
        for number, result in enumerate(pool.map(measure, cells), 1):
            results.append(result)
            file.write(json.dumps(asdict(result)) + "\n")
            file.flush()
            run = result.run
            what = f"{result.scenario}, {run.nodes} nodes, {run.kind}, {run.loss:.0%} loss, seed {run.seed}"
            print(f"{number} of {len(cells)}: {what}: {result.took_s:.1f} s", file=sys.stderr)
    return results


if __name__ == "__main__":
    sys.exit(main())
