"""Put the results of the rushes into words and a table. Each figure is the median of the rounds that count."""

import math
import statistics
from typing import Any

from bench.machine import build_name, describe
from bench.rounds import RUSH, Results, undisturbed
from bench.scenarios import PROGRAM_TITLES, RUSHES, Rush
from bench.sections import NOT_MEASURED, paragraph, table


def _runs(results: Results, name: str) -> list[Any]:
    return [run[name] for run in undisturbed(results, RUSH) if run]


def _median(results: Results, name: str, figure: str) -> float:
    """Return a median, in which a time that has not ended counts as infinite."""
    return float(statistics.median(math.inf if run[figure] is None else run[figure] for run in _runs(results, name)))


def _all_bound(results: Results, name: str) -> str:
    seconds = _median(results, name, "all_bound_s")
    if math.isfinite(seconds):
        return f"{seconds:.0f} s"
    return f"over {RUSHES[name].limit_s:.0f} s ({_median(results, name, 'bound'):,.0f} bound)"


def _title(rush: Rush) -> str:
    traits = {"a pair": rush.servers > 1, "relayed": rush.is_relayed, "returning devices": rush.is_returning}
    return ", ".join([PROGRAM_TITLES[rush.program], *(name for name, has in traits.items() if has)])


def section(results: Results) -> str:
    """Return the table of all rushes, and on what they ran."""
    rounds = len(_runs(results, "ddhcp"))
    if not rounds:
        return NOT_MEASURED

    def row(name: str) -> list[str]:
        cpu_ms, lost = (_median(results, name, figure) for figure in ("cpu_ms", "renewals_lost"))
        duplicates = sum(run["duplicates"] for run in _runs(results, name))
        return [_title(RUSHES[name]), _all_bound(results, name), f"{cpu_ms:.2f}", f"{lost:.0f}", str(duplicates)]

    names = sorted(RUSHES, key=lambda name: (RUSHES[name].servers, _title(RUSHES[name]).lower()))
    heads = ["", "all are bound after", "CPU ms for each bound device", "renewals lost", "duplicates in all rounds"]
    text = f"{describe(results['machine'])} Each is the median of {rounds} rounds."
    return f"{table(heads, map(row, names))}\n\n{paragraph(text)}"


def headline(results: Results) -> str:
    """Return the README's paragraph on the rush."""
    if not _runs(results, "ddhcp"):
        return NOT_MEASURED
    after = {name: _all_bound(results, name) for name in RUSHES}
    build = build_name(results["machine"]).partition(" (commit")[0]
    return paragraph(
        f"**A rush.** On an eighth of a core, {build} bound {RUSHES['ddhcp'].devices:,} devices that start at once in "
        f"{after['ddhcp']} ({after['pure']} in pure Python), Kea in {after['kea']}. "
        f"ISC dhcpd did so in {after['isc-dhcpd']}, and dnsmasq in {after['dnsmasq']}. "
        f"A ddhcp pair took {after['ddhcp-pair']}, and a Kea pair {after['kea-pair']}."
    )
