"""Write benchmark results into the marked sections of docs/performance.md and README.md.

Usage: python -m bench.document [build/bench.json]
"""

from __future__ import annotations

import json
import sys
import textwrap
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from bench.machine import describe
from bench.network import ROOT
from bench.scenarios import DDHCP, DNS, PAIR, PROGRAM_TITLES, SCENARIOS, SINGLE, Scenario
from bench.statistics import Spread, ratios, spread

PAGES = (ROOT / "docs/performance.md", ROOT / "README.md")
RESULTS = ROOT / "build/bench.json"
MARK, END = "<!-- measured: {} -->", "<!-- end -->"
MIN_RUNS = 3  # fewer say nothing about the spread
NOT_MEASURED = "not measured"
_WIDTH = 120
_DHCP = [each for each in SCENARIOS.values() if not each.is_dns]
_ERRORS = {"failed": "failed", "naks": "refused", "duplicates": "duplicate addresses"}

Results = Mapping[str, Any]


def fill(text: str, results: Results) -> str:
    """Insert benchmark results into a page's marked sections. Raises ValueError if an end marker is missing."""
    for name, make in SECTIONS.items():
        mark = MARK.format(name)
        if mark not in text:
            continue
        before, rest = text.split(mark, 1)
        if END not in rest:
            raise ValueError(f"{mark} has no {END}")
        text = f"{before}{mark}\n\n{make(results)}\n\n{END}{rest.split(END, 1)[1]}"
    return text


def report(results: Results) -> str:
    """Return all sections, for the terminal."""
    return "\n\n".join(make(results) for make in SECTIONS.values())


def _table(heads: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join(f"| {' | '.join(line)} |" for line in (heads, ["---"] * len(heads), *rows))


def _paragraph(text: str) -> str:
    return textwrap.fill(text, _WIDTH, break_on_hyphens=False)


def _values(results: Results, key: str, *path: str) -> list[float | None]:
    """Return one figure of each run of a job, None where it has failed."""
    found = results["runs"].get(key, [])
    for name in path:
        found = [each and each.get(name) for each in found]
    return list(found)


def _median(results: Results, key: str, *path: str, form: str = "{:,.0f}") -> str:
    found = spread(_values(results, key, *path))
    return form.format(found.median) if found else NOT_MEASURED


def _both(results: Results, scenario: Scenario, *path: str) -> list[str]:
    return [_median(results, f"{scenario.name} {program}", *path) for program in (DDHCP, scenario.rival)]


def _ratio(results: Results, scenario: Scenario, phase: str) -> Spread | None:
    ours, theirs = (_values(results, f"{scenario.name} {x}", phase, "per_s") for x in (DDHCP, scenario.rival))
    return ratios(ours, theirs)


def _times(value: float) -> str:
    return f"{value:.0f}" if value >= 9.95 else f"{value:.1f}" if value >= 2 else f"{value:.2f}"


def verdict(found: Spread | None) -> str:
    """Say whether ddhcp is faster or slower than its rival, which takes enough runs that all agree."""
    if found is None or found.runs < MIN_RUNS:
        return "too few runs"
    return "faster" if found.low > 1 else "slower" if found.high < 1 else "a tie"


def _comparison(results: Results, scenario: Scenario, phase: str) -> list[str]:
    found = _ratio(results, scenario, phase)
    ratio = f"{_times(found.median)} ({_times(found.low)} to {_times(found.high)})" if found else NOT_MEASURED
    cpu = " / ".join(_both(results, scenario, phase, "server_cpu_us"))
    rates = _both(results, scenario, phase, "per_s")
    return [scenario.title, *rates, ratio, str(found.runs if found else 0), verdict(found), cpu]


def _comparisons(results: Results, scenarios: Sequence[Scenario], phase: str) -> str:
    rival = PROGRAM_TITLES[scenarios[0].rival]
    heads = ["", "ddhcp /s", f"{rival} /s", "ratio (range)", "runs", "ddhcp is", f"CPU µs each, ddhcp / {rival}"]
    return _table(heads, (_comparison(results, scenario, phase) for scenario in scenarios))


def _bursts(results: Results) -> str:
    def row(each: Scenario) -> list[str]:
        figures = (("burst", "slowest_ms"), ("burst", "retries"), ("ramp", "per_s"))
        return [each.title, *(" / ".join(_both(results, each, *path)) for path in figures)]

    heads = ["ddhcp / Kea", "burst: slowest client, ms", "burst: retransmissions", "ramp-up: new clients /s"]
    return _table(heads, map(row, _DHCP))


def _errors(results: Results) -> str:
    """Name the exchanges that went wrong, since a rate means little if there are any."""
    found = [
        f"{key}: {count:,.0f} {what}"
        for key, runs in results["runs"].items()
        for figure, what in _ERRORS.items()
        if (count := sum(x.get(figure, 0) for run in runs for x in (run or {}).values() if isinstance(x, dict)))
    ]
    return f"Errors in all runs together: {'; '.join(found)}." if found else "No exchange failed or was refused."


def _others(results: Results) -> str:
    figures = (("acquire", "per_s"), ("renew", "per_s"), ("burst", "slowest_ms"))
    rows = (
        [PROGRAM_TITLES[program], *(_median(results, f"{SINGLE.name} {program}", *path) for path in figures)]
        for program in SINGLE.others
    )
    return _table(["one server, one run", "new clients /s", "renewals /s", "burst: slowest client, ms"], rows)


def _management(results: Results) -> str:
    titles = {
        "reserve": "`reserve MAC ADDRESS`",
        "reserve_current": "`reserve MAC`, for its current address",
        "explain": "`explain` a client",
        "explain_absent": "`explain` a reserved host without a lease",
        "first_rows": "the request for the dashboard's first rows",
        "browser_clients": "the dashboard in Chromium, until the first clients",
        "browser_reservations": "the dashboard in Chromium, until the first reservations",
        **{
            f"browser_{name}": f"the dashboard in Chromium, until the first rows of the page {name.title()}"
            for name in ("overview", "subnets", "servers", "changes")
        },
        "import": "`reserve --import` of all reservations",
    }
    leases, hosts = (_median(results, "management", name) for name in ("leases", "reservations"))
    rows = (
        [title, *(_median(results, "management", name, x, form="{:.2f}") for x in ("seconds", "cpu_s"))]
        for name, title in titles.items()
    )
    return _table([f"{leases} leases, {hosts} reservations", "seconds", "CPU seconds of both daemons"], rows)


def _memory_mb(results: Results, case: str) -> str:
    return _median(results, "startup", case, "memory_mb", form="{:.0f} MB")


def _memory(results: Results) -> str:
    rows = [
        ["lease database writer", "a thread of the daemon", "a separate process"],
        ["memory without leases", _memory_mb(results, "small"), _memory_mb(results, "empty")],
        ["with `--http`", _memory_mb(results, "small_http"), _memory_mb(results, "http")],
    ]
    return _table(["", "small", "large"], rows)


def _details(results: Results) -> str:
    def figure(key: str, *path: str, digits: int = 0) -> str:
        return _median(results, key, *path, form=f"{{:,.{digits}f}}")

    rows = {
        "Memory for each new lease, caches included": f"{figure('single ddhcp', 'memory', 'lease_bytes')} bytes",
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
    return _table(["case", "result"], rows.items())


def _claim(results: Results, scenario: Scenario, phase: str) -> str:
    found = _ratio(results, scenario, phase)
    if found is None or found.runs < MIN_RUNS:
        return "an unmeasured number of"
    return (
        "about as many" if verdict(found) == "a tie" else f"{_times(found.low)} to {_times(found.high)} times as many"
    )


def _headlines(results: Results) -> str:
    new, renewals = ([_claim(results, each, phase) for each in (SINGLE, PAIR)] for phase in ("acquire", "renew"))
    machine = results["machine"]
    return _paragraph(
        f"Under sustained load on {machine['cores']} cores, one server handles {new[0]} new clients as Kea "
        f"{machine['kea']}, and {renewals[0]} renewals. A pair handles {new[1]} new clients as Kea's pair, and "
        f"{renewals[1]} renewals. Kea neither syncs to disk nor probes for conflicts. The idle daemon uses "
        f"{_memory_mb(results, 'empty')} of memory, or {_memory_mb(results, 'small')} with a small machine or pool."
    )


SECTIONS: Mapping[str, Callable[[Results], str]] = {
    "machine": lambda results: _paragraph(f"{describe(results['machine'])} {_errors(results)}"),
    "new clients": lambda results: _comparisons(results, _DHCP, "acquire"),
    "renewals": lambda results: _comparisons(results, _DHCP, "renew"),
    "bursts": _bursts,
    "others": _others,
    "dns": lambda results: _comparisons(results, [DNS], "answers"),
    "management": _management,
    "memory": _memory,
    "details": _details,
    "headlines": _headlines,
}


def main() -> int:
    """Update the pages and return the exit status."""
    path = Path(sys.argv[1]) if len(sys.argv) > 1 else RESULTS
    try:
        results = json.loads(path.read_text())
    except FileNotFoundError:
        print(f"{path} does not exist: run `make bench` first", file=sys.stderr)
        return 2
    for page in PAGES:
        page.write_text(fill(page.read_text(), results))
    if NOT_MEASURED in report(results):
        print(f'some figures are "{NOT_MEASURED}"; add them with: python -m bench --only ROW', file=sys.stderr)
    return 0


if __name__ == "__main__":
    sys.exit(main())
