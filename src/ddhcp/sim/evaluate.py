"""Measure ddhcp, classic (ddhcpd) and mixed swarms, and write docs/development/evaluation.md."""

from __future__ import annotations

import argparse
import concurrent.futures
import json
import sys
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from pathlib import Path

from .evaluation.document import LOSSES, SIZES, campaign_lines, mixed_lines, write
from .evaluation.measurement import CLIENTS_PER_NODE, KINDS, Measurement, measure
from .evaluation.plots import plot_all
from .memory import LARGE_NODES, uncollected, use_large_pages

_Cell = tuple[str, int, float, int, int]


def _cells(options: argparse.Namespace) -> Iterator[_Cell]:
    for nodes in options.sizes:
        for loss in options.losses:
            for kind in options.kinds:
                for seed in range(options.seed, options.seed + options.seeds):
                    yield kind, nodes, loss, seed, options.clients


def _measure_cell(cell: _Cell) -> Measurement:
    with uncollected():
        return measure(*cell)


def _load(path: Path) -> list[Measurement]:
    if not path.exists():
        return []
    return [Measurement(**json.loads(line)) for line in path.read_text().splitlines()]


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the missing simulations, then write docs/development/evaluation.md. Returns the exit status."""
    parser = argparse.ArgumentParser(prog="python -m ddhcp.sim.evaluate", description=__doc__)
    add = parser.add_argument
    add("--sizes", type=_integers, default=(30, 100, 300), help="numbers of nodes, with commas (default 30,100,300)")
    add("--losses", type=_shares, default=(0.0, 0.1, 0.3), help="packet loss rates, with commas (default 0,0.1,0.3)")
    add("--kinds", type=_kinds, default=tuple(KINDS), help="swarm types: classic, mixed, ours (default all)")
    add("--clients", type=int, default=CLIENTS_PER_NODE, help=f"clients per node (default {CLIENTS_PER_NODE})")
    add("--seeds", type=int, default=1, help="runs per configuration (default 1)")
    add("--seed", type=int, default=1, help="the first seed (default 1)")
    add("--jobs", type=int, default=1, help="parallel runs")
    add("--full", action="store_true", help=f"all of N {SIZES} and losses {LOSSES}: many hours")
    add("--results", type=Path, default=Path("build/evaluation.jsonl"), help="results file, extended by each run")
    add("--write-only", action="store_true", help="only write the document from existing results")
    add("--campaign", type=Path, action="append", default=[], metavar="FILE",
        help="output of ddhcp-sim --json to summarise (repeatable)")  # fmt: skip
    add("--mixed", type=Path, action="append", default=[], metavar="FILE",
        help="the same for runs with classic nodes")  # fmt: skip
    add("--docs", type=Path, default=Path("docs"), help="output directory")
    options = parser.parse_args(arguments)
    if options.full:
        options.sizes, options.losses = SIZES, LOSSES
    if arguments is None and max(options.sizes) >= LARGE_NODES:
        use_large_pages()
    options.results.parent.mkdir(parents=True, exist_ok=True)
    results = _load(options.results)
    if not options.write_only:
        results += _run_grid(options, {(m.kind, m.nodes, m.loss, m.seed, m.clients // m.nodes) for m in results})
    if not results:
        print("evaluation: there are no results yet", file=sys.stderr)
        return 1
    plot_all([m for m in results if m.clients == CLIENTS_PER_NODE * m.nodes], options.docs / "images")
    campaigns = campaign_lines(options.campaign) + mixed_lines(options.mixed)
    write(results, options.docs / "development/evaluation.md", campaigns)
    return 0


def _integers(text: str) -> tuple[int, ...]:
    return tuple(int(part) for part in text.split(","))


def _shares(text: str) -> tuple[float, ...]:
    return tuple(float(part) for part in text.split(","))


def _kinds(text: str) -> tuple[str, ...]:
    kinds = tuple(text.split(","))
    if unknown := sorted(set(kinds).difference(KINDS)):
        raise argparse.ArgumentTypeError(f"{', '.join(unknown)}: not one of {', '.join(KINDS)}")
    return kinds


def _run_grid(options: argparse.Namespace, done: set[_Cell]) -> list[Measurement]:
    cells = [cell for cell in _cells(options) if cell not in done]
    results = []
    pool = concurrent.futures.ProcessPoolExecutor(options.jobs, max_tasks_per_child=1)  # for the memory of each run
    with options.results.open("a") as file, pool:
        for number, result in enumerate(pool.map(_measure_cell, cells), 1):
            results.append(result)
            file.write(json.dumps(asdict(result)) + "\n")
            file.flush()
            print(f"{number} of {len(cells)}: {result.nodes} nodes, {result.kind}, {result.loss:.0%} loss, seed "
                  f"{result.seed}: {result.took_s:.1f} s", file=sys.stderr)  # fmt: skip
    return results


if __name__ == "__main__":
    sys.exit(main())
