"""Summarise the evaluation in the README and the guides: a table of eight rows, and a sentence on air."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence
from statistics import median

from .measurement import CENTRAL, CLASSIC, COMPARED, MAX_DISKLESS_NODES, RECIPE_PREFIX_LEN, Contender, select, values
from .tables import Results, air_ratios, number, runs_with_duplicate, table, tight_pool, version

MARK = "<!-- measured: mesh -->"
AIR_MARK = "<!-- measured: air -->"
END = "<!-- end -->"
_WIDTH = 120

_METHOD = (
    "The table is from a [simulation](docs/development/evaluation.md) of ddhcp {version}. {nodes} nodes serve "
    "{devices} devices at a time, mostly models of phones, through three hours of reboots, power cuts and splits. "
    "`ddhcpd` has the settings of Gluon's package. The central server never fails, but serves nobody beyond a split. "
    "Figures are medians of {runs} runs, and of fewer in the last two rows; lower is better. "
    "*Life cycle packets* are sent while no node comes or goes, and no device asks. "
    "On the air, a multicast or an ARP probe reaches every node, and a unicast crosses three links. "
    "An aged mesh keeps the addresses of absent devices."
)


def fill_air(text: str, results: Results) -> str:
    """Replace a page's marked sentence on air, if it has one."""
    before, _, rest = text.partition(AIR_MARK)
    if END not in rest:
        return text
    aged = air_ratios(results, "aged-day")
    ratios = [f"{new} / {aged.get(nodes, '?')} with {nodes} nodes" for nodes, new in air_ratios(results, "day").items()]
    sentence = f"On an ordinary day, a new / aged mesh takes this multiple of ddhcpd's air: {', '.join(ratios)}."
    return f"{before}{AIR_MARK}{sentence}{END}{rest.partition(END)[2]}"


def fill_readme(text: str, results: Results) -> str:
    """Replace the README's marked section on meshes, if it has one."""
    before, _, rest = text.partition(MARK)
    if END not in rest:
        return text
    lived_in = select(results, "lived-in")
    setup = lived_in[0].run.setup()
    runs = len({each.run.seed for each in lived_in})
    method = _METHOD.format(version=version(results), nodes=setup.nodes, devices=setup.clients, runs=runs)
    heading = ["", *(contender.title for contender in (*COMPARED, CENTRAL))]
    figures = table(heading, [*_lived_in_rows(results), _life_cycle_row(results), _air_row(results)])
    return "\n\n".join([before + MARK, textwrap.fill(method, _WIDTH), figures, END + rest.partition(END)[2]])


def _lived_in_rows(results: Results) -> list[list[str]]:
    central = select(results, "central")  # the pool's size does not matter to it
    roomy = [*(select(results, "lived-in", each, pool_prefix_len=RECIPE_PREFIX_LEN) for each in COMPARED), central]
    tight = [*(select(results, "lived-in", each, pool_prefix_len=None, loss=0.0) for each in COMPARED), central]

    def row(title: str, *figures: str) -> list[str]:
        sums = [[sum(each.figures[figure] for figure in figures) for each in runs] for runs in roomy]
        return [title, *map(_median, sums)]

    return [
        row("minutes without an address, all devices together", "minutes offline"),
        row("waits of over 10 s for an answer", "long waits"),
        row("address changes", "renumbered", "renumbered on return"),
        [f"runs that gave an address to two devices, in a /{RECIPE_PREFIX_LEN}", *map(runs_with_duplicate, roomy)],
        [f"the same in a {tight_pool(results)}", *map(runs_with_duplicate, tight)],
        row("bytes a second between the servers", "bytes"),
    ]


def _life_cycle_row(results: Results) -> list[str]:
    nodes = max((each.run.nodes for each in select(results, "life-cycle")), default=0)
    cells = [_median(values(select(results, "life-cycle", each, nodes=nodes), "packets")) for each in COMPARED]
    return [f"life cycle packets a second, {nodes} nodes", *cells, "0"]


def _air_row(results: Results) -> list[str]:
    nodes = max((each.run.nodes for each in select(results, "day") if each.run.nodes <= MAX_DISKLESS_NODES), default=0)

    def air(contender: Contender) -> str:
        scenarios = ("day",) if contender == CLASSIC else ("day", "aged-day")
        runs = (select(results, scenario, contender, nodes=nodes) for scenario in scenarios)
        return " / ".join(_median(values(each, "air bytes")) for each in runs)

    title = f"bytes a second on the air on an ordinary day, {nodes} nodes, new / aged"
    return [title, *map(air, COMPARED), "not counted"]


def _median(figures: Sequence[float]) -> str:
    return number(median(figures)) if figures else "not measured"
