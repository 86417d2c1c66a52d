"""Write benchmark results into the marked sections of the performance page, bench/RESULTS.md and README.md.

Usage: python -m bench.document [build/bench.json]
"""

import json
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path

from bench import rounds, rush_figures
from bench.machine import build_name, describe
from bench.network import ROOT
from bench.rounds import Results, comparable, undisturbed
from bench.scenarios import (
    DDHCP,
    DNS,
    IPV6,
    PAIR,
    PROGRAM_TITLES,
    PURE,
    RELAYED,
    SCENARIOS,
    SINGLE,
    Scenario,
)
from bench.sections import FURTHER_RESULTS, MARK, NOT_MEASURED, paragraph, replace_section, table
from bench.statistics import Spread, ratios, spread

PAGES = (ROOT / "docs/explanation/performance.md", FURTHER_RESULTS, ROOT / "README.md")
RESULTS = ROOT / "build/bench.json"
UNDECIDED = "rounds disagree"
_DHCP = [each for each in SCENARIOS.values() if not each.is_dns]
_FULL = [each for each in _DHCP if not each.is_brief]
_WRITTEN = [each for each in _DHCP if each.writes_renewals]
_UNWRITTEN = [each for each in _DHCP if not each.writes_renewals]
_ERRORS = {"failed": "failed", "naks": "refused", "duplicates": "duplicate addresses"}


def fill(text: str, results: Results, sections: Sections) -> str:
    """Insert benchmark results into a page. Raises ValueError if an end marker is missing."""
    for name, make in sections.items():
        if MARK.format(name) in text:
            text = replace_section(text, name, make(results))
    return text


def report(results: Results) -> str:
    """Return the pages' sections and the figures that only help tuning, for the terminal."""
    sections = [make(results) for make in SECTIONS.values()]
    return "\n\n".join([*sections, _waiting(results), _errors(results, results["runs"])]).strip()


def _values(results: Results, key: str, *path: str) -> list[float | None]:
    """Return one figure of each run of a job, None where the run does not count."""
    found = comparable(results, key)
    for name in path:
        found = [each and each.get(name) for each in found]
    return list(found)


def _median(results: Results, key: str, *path: str, form: str = "{:,.0f}") -> str:
    found = spread(_values(results, key, *path))
    return form.format(found.median) if found else NOT_MEASURED


def _both(results: Results, scenario: Scenario, *path: str) -> list[str]:
    return [_median(results, f"{scenario.name} {program}", *path) for program in (DDHCP, scenario.rival)]


def _ratio(results: Results, scenario: Scenario, phase: str, ours: str = DDHCP, theirs: str = "") -> Spread | None:
    """Return the ratio of the median rates, which the tables print, with the extremes of the rounds' own ratios."""
    our_rates = _values(results, f"{scenario.name} {ours}", phase, "per_s")
    their_rates = _values(results, f"{scenario.name} {theirs or scenario.rival}", phase, "per_s")
    by_round = ratios(our_rates, their_rates)
    our_rate = spread(our_rates)
    their_rate = spread(their_rates)
    if not (by_round and our_rate and their_rate and their_rate.median):
        return None
    return by_round._replace(median=our_rate.median / their_rate.median)


def _times(value: float) -> str:
    return f"{value:.0f}" if value >= 9.95 else f"{value:.1f}" if value >= 2 else f"{value:.2f}"


def _range(found: Spread | None) -> str:
    return f"{_times(found.median)} ({_times(found.low)} to {_times(found.high)})" if found else NOT_MEASURED


def verdict(found: Spread | None) -> str:
    """Say whether ddhcp is faster or slower than its rival, and whether the rounds disagree about that."""
    if found is None:
        return NOT_MEASURED
    word = "faster" if found.median > 1 else "slower"
    return f"{word}; {UNDECIDED}" if found.low <= 1 <= found.high else word


def _comparison(results: Results, scenario: Scenario, phase: str) -> list[str]:
    found = _ratio(results, scenario, phase)
    cpu = " / ".join(_both(results, scenario, phase, "server_cpu_us"))
    rates = _both(results, scenario, phase, "per_s")
    return [scenario.title, *rates, _range(found), verdict(found), cpu]


def _comparisons(results: Results, scenarios: Sequence[Scenario], phase: str) -> str:
    rival = PROGRAM_TITLES[scenarios[0].rival]
    heads = ["", "ddhcp /s", f"{rival} /s", "ratio (range)", "ddhcp is", f"CPU µs each, ddhcp / {rival}"]
    return table(heads, (_comparison(results, scenario, phase) for scenario in scenarios))


def _written_renewals(results: Results) -> str:
    peak = _median(results, f"{PAIR.name} {DDHCP}", "renew_peak", "per_s")
    return f"{_comparisons(results, _WRITTEN, 'renew')}\n\nUntil the copies are due, ddhcp's pair answers {peak} /s."


def _ramps(results: Results) -> str:
    rows = ([each.title, *_both(results, each, "ramp", "per_s")] for each in _FULL)
    return table(["new clients in the ramp-up", "ddhcp /s", "Kea /s"], rows)


def _first_clients(results: Results) -> str:
    def row(each: Scenario) -> list[str]:
        return [each.title, *_both(results, each, "first", "waited_ms")]

    return table(["the first client after a start", "ddhcp, ms", "Kea, ms"], map(row, (RELAYED, IPV6)))


def _waiting(results: Results) -> str:
    titles = {
        "one": "one server", "pair": "a pair", "one-relayed": "one server, relayed", "pair-relayed": "a pair, relayed",
        "one6": "DHCPv6, one server", "pair6": "DHCPv6, a pair",
    }  # fmt: skip
    cases = {
        "first_ms": "first client", "hint_ms": "asks for an address in an unclaimed block",
        "burst_ms": "slowest of 200 at once", "ramp_ms": "servers idle during a ramp-up",
    }  # fmt: skip
    rows = ([title, *(_median(results, "waiting", name, x) for x in cases)] for name, title in titles.items())
    return table(["simulated, ms", *cases.values()], rows)


def _conditions(results: Results) -> str:
    """Say how many rounds count, how idle the machine was, and which runs do not count."""
    found = [_ratio(results, each, "answers" if each.is_dns else "renew") for each in SCENARIOS.values()]
    counts = [each.runs for each in found if each] or [0]
    span = " to ".join(map(str, sorted({min(counts), max(counts)})))
    runs = [run for key in results["runs"] for run in undisturbed(results, key)]
    load = max((run["other_load"] for run in runs if run), default=0)
    text = f"Each ratio is from {span} rounds. Other work took at most {100 * load:.0f} % of the machine during a run."
    failed = sum(each.count(None) for each in results["runs"].values())
    if runs.count(None) > failed:
        text += " Runs on a busier machine do not count."
    if failed:
        text += f" Runs that did not finish: {failed}."
    return text


def _errors(results: Results, jobs: Iterable[str]) -> str:
    """Name the exchanges of these jobs that went wrong, since a rate means little if there are any."""
    found = [
        f"{key}: {count:,.0f} {what}"
        for key in jobs
        for figure, what in _ERRORS.items()
        if (count := _total(results, key, figure))
    ]
    return f"Errors in all runs together: {'; '.join(found)}." if found else ""


def _total(results: Results, key: str, figure: str) -> float:
    phases = (phase for run in results["runs"][key] if run for phase in run.values())
    return float(sum(phase.get(figure, 0) for phase in phases if isinstance(phase, dict)))


def _machine(results: Results) -> str:
    """Describe the machine and the conditions, with any errors but those of the other servers."""
    own_jobs = [key for key in results["runs"] if DDHCP in key or " " not in key]  # a comparison is "SCENARIO PROGRAM"
    return paragraph(f"{describe(results['machine'])} {_conditions(results)} {_errors(results, own_jobs)}")


def _variants(results: Results) -> str:
    def row(program: str) -> list[str]:
        def figure(*path: str) -> str:
            return _median(results, f"{SINGLE.name} {program}", *path)

        new, renewals = (
            [figure(phase, "per_s"), _range(_ratio(results, SINGLE, phase, program))] for phase in ("acquire", "renew")
        )
        return [PROGRAM_TITLES[program], *new, figure("acquire", "server_cpu_us"), *renewals]

    heads = ["new clients /s", "ratio to Kea", "CPU µs each", "written renewals /s", "ratio to Kea"]
    single = table(["one server", *heads], map(row, (DDHCP, *SINGLE.variants)))
    rate = _median(results, f"{PAIR.name} {PURE}", "acquire", "per_s")
    ratio = _range(_ratio(results, PAIR, "acquire", PURE))
    return f"{single}\n\nA pair in pure Python serves {rate} new clients a second; the ratio to Kea's pair is {ratio}."


def _others(results: Results) -> str:
    figures = (("acquire", "per_s"), ("renew", "per_s"))
    rows = (
        [PROGRAM_TITLES[program], *(_median(results, f"{SINGLE.name} {program}", *path) for path in figures)]
        for program in SINGLE.others
    )
    return table(["one server, one run", "new clients /s", "written renewals /s"], rows)


def _management(results: Results) -> str:
    titles = {
        "reserve": "`reserve MAC ADDRESS`",
        "reserve_current": "`reserve MAC`, for its current address",
        "explain": "`explain` a client",
        "explain_absent": "`explain` a reserved host without a lease",
        "first_rows": "the request for the dashboard's first rows",
        "first_page": "a page of 50 devices, with their total",
        "next_page": "a further page",
        "packet_counter": "Kea's `statistic-get` of a packet counter",
        "subnet_counter": "Kea's `statistic-get` of a subnet's counter",
        "browser_clients": "Chromium: clients",
        "browser_reservations": "Chromium: reservations",
        **{f"browser_{name}": f"Chromium: {name.title()}" for name in ("overview", "subnets", "servers", "changes")},
        "import": "`reserve --import` of all reservations",
    }
    leases, hosts = (_median(results, "management", name) for name in ("leases", "reservations"))
    rows = (
        [title, *(_median(results, "management", name, x, form="{:.2f}") for x in ("seconds", "cpu_s"))]
        for name, title in titles.items()
    )
    return table([f"{leases} leases, {hosts} reservations", "seconds", "CPU seconds of both daemons"], rows)


def _pauses(results: Results) -> str:
    titles = {
        "reserve": "`reserve MAC ADDRESS`",
        "option": "`config set` of a DHCP option",
        "subnet": "`config merge` of one more subnet",
        "status": "`status`",
        "subnets": "`subnets`",
        "apply": "the first `config apply` of the whole configuration",
    }
    subnets, hosts = (_median(results, "pauses", name) for name in ("subnets", "reservations"))
    rows = (
        [title, *(_median(results, "pauses", family, name, form="{:.2f}") for family in ("ipv4", "ipv6"))]
        for name, title in titles.items()
    )
    return table([f"{subnets} subnets, {hosts} reservations", "longest pause, s", "with IPv6, s"], rows)


def _memory_mb(results: Results, case: str) -> str:
    return _median(results, "startup", case, "memory_mb", form="{:.0f} MB")


def _memory(results: Results) -> str:
    rows = [
        ["lease database writer", "a thread of the daemon", "a separate process"],
        ["memory without leases", _memory_mb(results, "small"), _memory_mb(results, "empty")],
        ["with `--http`", _memory_mb(results, "small_http"), _memory_mb(results, "http")],
    ]
    lease_bytes = _median(results, f"{SINGLE.name} {DDHCP}", "memory", "lease_bytes")
    return f"{table(['', 'small', 'large'], rows)}\n\nEach lease adds {lease_bytes} bytes, caches included."


def _details(results: Results) -> str:
    def figure(key: str, *path: str, digits: int = 0) -> str:
        return _median(results, key, *path, form=f"{{:,.{digits}f}}")

    rows = {
        f"Start with {figure('startup', 'leases')} leases": (
            f"{figure('startup', 'full', 'ready_s', digits=1)} s and {_memory_mb(results, 'full')}; "
            f"{figure('startup', 'empty', 'ready_s', digits=1)} s with none"
        ),
        f"A server with an empty store recovers {figure('recovery', 'leases')} leases from its partner": (
            f"{figure('recovery', 'seconds', digits=1)} s from its start; the partner's slowest renewal meanwhile "
            f"takes {figure('recovery', 'slowest_ms')} ms"
        ),
        "Repeated renewals of 250 clients": (
            f"{figure('roam', 'home', 'per_s')} /s at the node that granted them, "
            f"{figure('roam', 'roamed', 'per_s')} /s after roaming"
        ),
        f"{figure('mesh', 'clients')} clients arrive within 10 s at a mesh of {figure('mesh', 'nodes')} nodes": (
            f"{figure('mesh', 'bound')} bound with {figure('mesh', 'retries')} retransmissions; each node uses "
            f"{figure('mesh', 'node_cpu_ms')} ms of CPU time and sends {figure('mesh', 'node_packets')} packets"
        ),
    }
    return table(["case", "result"], rows.items())


def _rough_rate(results: Results, scenario: Scenario, program: str) -> str:
    """Return the median rate of new clients. A third digit would differ from one benchmark to the next."""
    found = spread(_values(results, f"{scenario.name} {program}", "acquire", "per_s"))
    return f"{float(f'{found.median:.2g}'):,.0f}" if found else NOT_MEASURED


def _headlines(results: Results) -> str:
    """Return the README's two headlines on speed."""
    machine = results["machine"]
    rate = partial(_rough_rate, results)
    build = build_name(machine).partition(" (commit")[0]
    single = (
        f"**Speed of one server.** In a [benchmark](docs/explanation/performance.md), {build} served "
        f"{rate(SINGLE, DDHCP)} new clients a second ({rate(SINGLE, PURE)} in pure Python), and Kea {machine['kea']} "
        f"served {rate(SINGLE, SINGLE.rival)}. Unlike Kea, ddhcp probed each address and synced each lease to disk."
    )
    pair = (
        f"**Speed of a pair.** In the same benchmark, a pair of ddhcp servers served {rate(PAIR, DDHCP)} new clients "
        f"a second ({rate(PAIR, PURE)} in pure Python), and Kea in hot standby served {rate(PAIR, PAIR.rival)}."
    )
    return f"{paragraph(single)}\n\n{paragraph(pair)}"


type Sections = Mapping[str, Callable[[Results], str]]
_OF_RUSH: Sections = {"rush": rush_figures.section, "rush headline": rush_figures.headline}
_OF_OTHER_ROWS: Sections = {
    "machine": _machine,
    "new clients": lambda results: _comparisons(results, _FULL, "acquire"),
    "written renewals": _written_renewals,
    "renewals": lambda results: _comparisons(results, _UNWRITTEN, "renew"),
    "ramps": _ramps,
    "first clients": _first_clients,
    "variants": _variants,
    "others": _others,
    "dns": lambda results: _comparisons(results, [DNS], "answers"),
    "management": _management,
    "pauses": _pauses,
    "memory": _memory,
    "details": _details,
    "headlines": _headlines,
}
SECTIONS: Sections = {**_OF_RUSH, **_OF_OTHER_ROWS}
# Each part is written whole or not at all, and names its own build and machine.
_PARTS = (([rounds.RUSH], _OF_RUSH), ([name for name in rounds.NAMES if name != rounds.RUSH], _OF_OTHER_ROWS))


def objections(results: Results, names: Sequence[str]) -> list[str]:
    """Return the reasons why the figures of some rows may not be written from these results."""
    if results.get("is_tiny", True):
        return ["the results are not those of a full `make bench`"]
    return rounds.shortcomings(results, rounds.rows(names))


def main(path: Path = RESULTS, pages: Sequence[Path] = PAGES) -> int:
    """Update the pages and return the exit status."""
    try:
        results = json.loads(path.read_text())
    except FileNotFoundError:
        print(f"{path} does not exist: run `make bench` first", file=sys.stderr)
        return 2
    status = 0
    for names, sections in _PARTS:
        if reasons := objections(results, names):
            cure = "some figures are not written; on an idle machine, run `make bench BENCH_ARGS=--resume`"
            print(cure, *reasons, sep="\n  ", file=sys.stderr)
            status = 1
            continue
        for page in pages:
            page.write_text(fill(page.read_text(), results, sections))
    if not status and NOT_MEASURED in report(results):
        print(f'some figures are "{NOT_MEASURED}"; add them with: python -m bench --only ROW', file=sys.stderr)
    return status


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]) if len(sys.argv) > 1 else RESULTS))
