"""Print the figures of some of the evaluation's scenarios, with a column for each kind of swarm and seed."""

from __future__ import annotations

import argparse
import json
import sys
from collections.abc import Sequence

from ...console import output
from .mesh import KINDS, Run
from .scenarios import SCENARIOS


def main(arguments: Sequence[str] | None = None) -> None:
    """Run the scenarios that the command line names."""
    parser = argparse.ArgumentParser(prog="python -m ddhcp.sim.evaluation", description=__doc__)
    add = parser.add_argument
    add("scenarios", nargs="+", choices=SCENARIOS, metavar="SCENARIO", help=", ".join(SCENARIOS))
    add("--nodes", type=int, default=10, help="the size of the mesh (default 10)")
    add("--loss", type=float, default=0.0, help="the share of packets that are lost (default 0)")
    add("--kinds", nargs="+", choices=KINDS, default=["ours", "classic"], help="default: ours classic")
    add("--seed", nargs="+", type=int, default=[1], help="one or more seeds (default 1)")
    add("--key", action="store_true", help="ddhcp nodes authenticate their messages")
    add("--trace", action="store_true", help="print every event; ### marks the faults and what devices notice")
    add("--json", action="store_true", help="print one JSON object for each scenario")
    options = parser.parse_args(arguments)
    if options.nodes < 1 or not 0 <= options.loss <= 1:
        parser.error("--nodes must be at least 1, and --loss between 0 and 1")
    trace = sys.stdout if options.trace else None
    for name in options.scenarios:
        columns = {
            f"{kind} {seed}": SCENARIOS[name](
                Run(kind, options.nodes, options.loss, seed, has_key=options.key, trace=trace)
            )
            for kind in options.kinds
            for seed in options.seed
        }
        if options.json:
            print(json.dumps({name: columns}))
        else:
            _print_table(name, columns)


def _print_table(name: str, columns: dict[str, dict[str, float]]) -> None:
    print(*(f"{title:>11}" for title in columns), f" {name.upper()}")
    for figure in dict.fromkeys(figure for column in columns.values() for figure in column):
        values = [column.get(figure, 0) for column in columns.values()]
        if any(values) or figure == "duplicates":
            print(*(f"{round(value, 2):11.8g}" for value in values), f" {figure}", flush=True)


if __name__ == "__main__":
    try:
        main()
    except BrokenPipeError:
        output.discard()
        sys.exit(output.EXIT_BROKEN_PIPE)
