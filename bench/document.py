"""Write benchmark results into the marked sections of docs/performance.md.

Usage: python -m bench.document [build/bench.json]
"""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from bench.headline import BURST, CLIENTS, WINDOW
from bench.statistics import ratio

ROOT = Path(__file__).parent.parent
DOCUMENT = ROOT / "docs" / "performance.md"
MARK, END = "<!-- measured: {} -->", "<!-- end -->"
OURS, FEW, PURE, KEA, CLASSIC = "ddhcp", "ddhcp-few", "ddhcp-py", "kea-2", "classic"
NAMES = {
    OURS: "ddhcp, compiled",
    PURE: "ddhcp, pure Python",
    KEA: "Kea, 2 threads, no sync",
    "kea-1": "Kea, 1 thread, no sync",
    "isc-dhcpd": "ISC dhcpd, no ping, sync for each ACK",
    "dnsmasq": "dnsmasq, no ping",
    FEW: "ddhcp, compiled, as few clients as below",
    CLASSIC: "classic ddhcpd, no store",
}
_FLAT_FIGURES = ("new_us", "new_mean_us", "renew_us")

Results = Mapping[str, Any]


def fill(text: str, results: Results) -> str:
    """Insert benchmark results into a page's marked sections. Raises ValueError if an end marker is missing."""
    for name, make in SECTIONS.items():
        mark = MARK.format(name)
        if mark not in text or not results.get(_SOURCES[name]):
            continue
        before, rest = text.split(mark, 1)
        if END not in rest:
            raise ValueError(f"{mark} has no {END}")
        after = rest.split(END, 1)[1]
        text = f"{before}{mark}\n\n{make(results)}\n\n{END}{after}"
    return text


def table(heads: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Format a Markdown table."""
    lines = [heads, ["---"] * len(heads), *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def _hardware(results: Results) -> str:
    found = results["machine"]
    return (
        f"Version {found['version']} on {found['cores']} cores ({found['processor']}, Linux {found['kernel']}, "
        f"Python {found['python']}, {found['memory_mb'] // 1000} GB), shared with the load generator. A small synced "
        f"write took {found['sync_p50_ms']:.1f} ms. The run took {found['taken_s'] / 60:.1f} minutes."
    )


def _machine(results: Results) -> str:
    settings = results["settings"]
    return (
        f"{_hardware(results)} {settings['clients']:,} clients, {settings['window']} in flight, medians of "
        f"{settings['runs']} runs; one avalanche of {settings['avalanche']:,} clients within {settings['within']:g} s."
    )


def headline_table(found: Results) -> str:
    """Format the comparison of ddhcp and Kea with default settings as Markdown."""
    rows = [
        [
            title, _number(row["burst"]["slowest_ms"]), _number(row["acquire"]["per_s"]),
            _number(row["acquire"]["server_cpu_us"]), _number(row["renew"]["per_s"]), _number(row["repeat"]["per_s"]),
            _number(sum(row[phase]["retries"] for phase in ("burst", "acquire", "renew", "repeat"))),
        ]
        for title, row in found["rows"].items()
    ]  # fmt: skip
    heads = ["", f"{BURST} at once: slowest, ms", "new clients /s", "CPU µs each", "first renewals /s"]
    heads += ["repeated renewals /s", "retransmissions"]
    recovery, memory, perfdhcp = found["recovery"], found["rows"][OURS]["memory"], found["perfdhcp"]
    return (
        f"{table(heads, rows)}\n\n"
        f"* A server with an empty store recovered {recovery['leases']:,} leases from its partner "
        f"{recovery['seconds']:.1f} s after its start. The partner's slowest renewal meanwhile took "
        f"{recovery['slowest_ms']:.0f} ms.\n"
        f"* One server used {memory['idle_mb']:.0f} MB when idle, and {memory['lease_bytes']:,.0f} bytes per lease.\n"
        f"* `perfdhcp -r {perfdhcp['offered_per_s']}` completed {perfdhcp['per_s']:,.0f} exchanges a second with one."
    )


def _headline(results: Results) -> str:
    found = results["headline"]
    return (
        f"{headline_table(found)}\n\n{_hardware(results)} {'Compiled' if found['is_compiled'] else 'Pure Python'} "
        f"ddhcp, Kea {found['kea']}; {CLIENTS:,} clients, {WINDOW} in flight; medians of "
        f"{results['settings']['runs']} runs, but the most retransmissions."
    )


def _servers(results: Results) -> str:
    servers = results["servers"]
    rows = []
    for name, title in NAMES.items():
        found = servers.get(name, {})
        if "acquire" not in found:
            continue
        new, renew, avalanche = found["acquire"], found["renew"], found.get("avalanche")
        rows.append([
            title, _number(new["per_s"]), _times(_ratio_to_kea(servers, name, "acquire")), _ms(new["p99_ms"]),
            _number(new["server_cpu_us"]), _number(renew["per_s"]), _times(_ratio_to_kea(servers, name, "renew")),
            _ms(renew["p99_ms"]), _number(renew["server_cpu_us"]),
            "-" if avalanche is None
            else f"{avalanche['bound']:,} after {avalanche['seconds']:.1f} s, {avalanche['retries']:,} retries",
        ])  # fmt: skip
    heads = [
        "server",
        "new clients /s",
        "of Kea",
        "p99 ms",
        "server µs",
        "renewals /s",
        "of Kea",
        "p99 ms",
        "server µs",
    ]
    return table([*heads, "all at once: bound"], rows)


def _ratio_to_kea(servers: Results, name: str, phase: str) -> float | None:
    return ratio(_figure(servers, name, phase, "per_s"), _figure(servers, KEA, phase, "per_s"))


def _figure(servers: Results, name: str, phase: str, figure: str) -> float | None:
    value: float | None = servers.get(name, {}).get(phase, {}).get(figure)
    return value


def _by_block_size(cases: Sequence[Results]) -> dict[int, list[Results]]:
    found: dict[int, list[Results]] = {}
    for case in cases:
        found.setdefault(case["block_size"], []).append(case)
    return found


def _spread(cases: Sequence[Results], figure: str) -> float:
    """Return the ratio of the highest to the lowest value of ``figure`` among the benchmark cases."""
    costs = [case[figure] for case in cases]
    return max(costs) / min(costs)


def _meshes(results: Results) -> str:
    rows = [
        [
            str(mesh["nodes"]), f"{mesh['bound']:,}, {mesh['seconds']:.1f} s", f"{mesh['retries']:,}",
            _number(mesh["p50_ms"]), f"{mesh['cpu_s']:.1f} s", f"{mesh['packets']:,}",
            f"{mesh['node_cpu_ms']:.0f} ms, {mesh['node_packets']:.0f} packets",
        ]
        for mesh in filter(None, results["node"]["mesh"])
    ]  # fmt: skip
    return table(["nodes", "bound, after", "retries", "p50 ms", "CPU time", "packets", "a node's share"], rows)


def _details(results: Results) -> str:
    rows = []
    for title, describe in _DETAILS.items():
        try:
            rows.append([title, describe(results)])
        except (KeyError, TypeError, ValueError):  # that part was skipped, or failed
            rows.append([title, "not measured"])
    return table(["case", "result"], rows)


def _unloaded(results: Results) -> str:
    found = results["servers"][OURS]["unloaded"]
    return f"OFFER {found['offer_p50_ms']:.2f} ms, ACK {found['ack_p50_ms']:.2f} ms"


def _cost_spread(results: Results) -> str:
    sizes = _by_block_size(results["node"]["flat"])
    return f"varies by {max(_spread(cases, figure) for cases in sizes.values() for figure in _FLAT_FIGURES):.2f} ×"


def _start(results: Results) -> str:
    found = results["node"]["start"]
    return f"{found['full']['ready_s']:.2f} s ({found['empty']['ready_s']:.2f} s with none)"


def _roamed(results: Results) -> str:
    roam = results["node"]["roam"]
    added_ms = roam["roamed_alone"]["p99_ms"] - roam["home_alone"]["p99_ms"]
    return f"{roam['roamed']['per_s']:,.0f} /s ({roam['home']['per_s']:,.0f} at the owner); p99 {added_ms:+.2f} ms"


def _idle(results: Results) -> str:
    found = results["node"]["idle"]["ours"]
    return f"{found['packets']} packets in {found['seconds']:.0f} s; {found['cpu_share']:.3%} of a core per node"


_DETAILS: Mapping[str, Callable[[Results], str]] = {
    "Median latency without load": _unloaded,
    "CPU time per client in a /24, /16 or /8, with 10 or 500 peers": _cost_spread,
    "Memory for 10.0.0.0/8 in blocks of 4": lambda results: f"{results['node']['start']['empty']['memory_mb']:.0f} MB",
    "Start with 100,000 leases": _start,
    "Roamed renewals": _roamed,
    "Idle mesh of 10 nodes": _idle,
}
SECTIONS: Mapping[str, Callable[[Results], str]] = {
    "headline": _headline, "machine": _machine, "servers": _servers, "details": _details, "meshes": _meshes,
}  # fmt: skip
_SOURCES = {"headline": "headline", "machine": "servers", "servers": "servers", "details": "node", "meshes": "node"}


def _number(value: float | None) -> str:
    return "-" if value is None else f"{value:,.0f}"


def _ms(value: float | None) -> str:
    return "-" if value is None else f"{value:.1f}"


def _times(value: float | None) -> str:
    return "-" if value is None else f"{value:.2f}"


def main() -> int:
    """Update the performance page and return the exit status."""
    path = Path(sys.argv[1]) if len(sys.argv) > 1 else ROOT / "build" / "bench.json"
    try:
        results = json.loads(path.read_text())
    except FileNotFoundError:
        print(f"{path} does not exist: run `make bench` first", file=sys.stderr)
        return 2
    if results["servers"] and results["node"] is None:
        print(f"{path} is incomplete: run `make bench` without --only or --no-node", file=sys.stderr)
        return 2
    DOCUMENT.write_text(fill(DOCUMENT.read_text(), results))
    return 0


if __name__ == "__main__":
    sys.exit(main())
