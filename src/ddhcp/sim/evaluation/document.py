"""Write docs/development/evaluation.md from simulation results."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from ... import __version__
from .measurement import LARGE, LARGE_HEALING_S, LARGE_QUIET_S, Measurement

SIZES = (10, 100, 1000)  # of the whole grid
LOSSES = (0.0, 0.1, 0.3)
_Columns = tuple[tuple[str, str, str], ...]  # title, field and format
_MESSAGES: _Columns = (
    ("to start, per node", "start_messages_per_node", "{:.0f}"),
    ("per lease", "arrival_messages_per_allocation", "{:.1f}"),
    ("per lease with the start", "messages_per_allocation", "{:.1f}"),
    ("life cycle multicasts/s", "idle_packets_per_s", "{:.2f}"),
    ("idle unicasts/s", "idle_unicasts_per_s", "{:.1f}"),
)
_SERVICE: _Columns = (
    ("median wait, s", "latency_p50_s", "{:.3f}"),
    ("after a common boot: median, s", "boot_wait_p50_s", "{:.0f}"),
    ("longest, s", "boot_wait_max_s", "{:.0f}"),
    ("addresses kept after a death", "kept_after_death", "{:.0%}"),
    ("address-seconds with two clients", "duplicate_address_seconds", "{:.0f}"),
)
_COST: _Columns = (
    ("datagrams received per node", "received_per_node", "{:,.0f}"),
    ("CPU µs per datagram", "cpu_us_per_received", "{:.0f}"),
    ("MB per node", "node_mb", "{:.2f}"),
)
PLOTS = (
    ("evaluation-idle", "Idle packets a second against the number of nodes"),
    ("evaluation-latency", "Time to a lease against loss"),
)

_INTRODUCTION = f"""\
# Evaluation

[Simulated](simulator.md) swarms of ddhcp {__version__}, of classic nodes, and of half of each ("mixed").
Classic nodes are a model of the C daemon; the others run the daemon's core. `make evaluation` repeats the measurement.
Only the CPU times depend on the machine. [Real daemons](../explanation/performance.md#a-large-mesh) confirm the counts
after the start.

## Scenario

Nodes boot within a minute, and their clients arrive within two. After five idle minutes the node with the most leases
fails, and its clients roam. Then the swarm is partitioned for 150 s while a quarter of the clients roam. Timers have
their defaults (leases of 300 s), and the pool is four times as large as needed.

In a mixed swarm, the node that fails may be of either kind. In a second run all nodes boot within two seconds, with
empty stores, and their clients ask at once.
"""
_ABOUT_MESSAGES = """\
## Messages between nodes

"Per lease" divides all messages of the three minutes in which the clients arrive, including replication and the first
renewals. The last two columns are for all nodes together, in the five idle minutes. The unicasts replicate renewals and
register clients for roaming; classic nodes do neither.

In a mixed swarm, each ddhcp node also sends each classic node one unicast HELLO: to the first eight at once, then to
one every two minutes. In a large mesh that takes hours, and adds to the idle unicasts.
"""
_ABOUT_SERVICE = """\
## What clients get

A wait includes the client's back-off, which doubles from 4 to 64 s. On batman-adv, nodes first
[wait for routes](../how-to/mesh.md#after-a-reboot), which the simulated link does not need.
"""
_ABOUT_COST = """\
## What grows with the mesh

Every node receives every multicast. So a node's work grows with the mesh's size, and a simulation's with its square.
The figures are for the compiled core with the simulator's share, up to the end of the idle minutes.
"""
_LARGE_SWARMS = (
    f"With {LARGE:,} nodes the idle phase lasts {LARGE_QUIET_S:.0f} s, and the run ends {LARGE_HEALING_S:.0f} s after "
    "the partition.\n"
)


def cell_text(values: Sequence[float], form: str) -> str:
    """Format the range of several simulation runs. A median would hide a duplicate or a loss in one of them."""
    return " to ".join(dict.fromkeys((form.format(min(values)), form.format(max(values)))))


def _runs(paths: Iterable[Path]) -> list[dict[str, Any]]:
    return [json.loads(line) for path in paths for line in path.read_text().splitlines()]


def campaign_lines(paths: Sequence[Path]) -> list[str]:
    """Format the results of simulations with random faults, one table row per scenario family."""
    by_family: dict[str, list[dict[str, Any]]] = {}
    for run in _runs(paths):
        by_family.setdefault(run["family"], []).append(run)
    if not by_family:
        return []
    lines = [
        "## Random faults", "",
        "Each seed generates a swarm of ddhcp nodes, and faults within the assumptions of the protocol, for one",
        "[family](simulator.md). A seed fails if any invariant does not hold.", "",
        "| family | seeds | virtual hours | faults | address-seconds with two clients | seeds that failed |",
        "| --- | --- | --- | --- | --- | --- |",
    ]  # fmt: skip
    for family, runs in by_family.items():
        hours = sum(run["virtual_s"] for run in runs) / 3600
        seconds = sum(run["duplicate_address_seconds"] for run in runs)
        faults = sum(len(run["faults"]) for run in runs)
        failed = {run["seed"]: sorted({v["invariant"] for v in run["violations"]}) for run in runs if run["violations"]}
        failures = ", ".join(f"{seed} ({' '.join(found)})" for seed, found in sorted(failed.items())) or "none"
        lines.append(f"| {family} | {len(runs)} | {hours:.0f} | {faults} | {seconds:.0f} | {failures} |")
    return [*lines, ""]


def mixed_lines(paths: Sequence[Path]) -> list[str]:
    """Format the causes of duplicate leases in simulations that include ddhcpd nodes."""
    runs = _runs(paths)
    if not runs:
        return []
    causes: dict[str, list[float]] = {}
    for run in runs:
        for duplicate in run["duplicates"]:
            causes.setdefault(duplicate["cause"], []).append(duplicate["seconds"])
    ours = sum(run["duplicate_address_seconds"] for run in runs)
    lines = [
        "## Random faults with classic nodes", "",
        "The [simulator](simulator.md) draws the timers and faults of each swarm from a seed.",
        f"{len(runs)} seeds, {sum(run['nodes'] for run in runs)} nodes, of them "
        f"{sum(run['classic'] for run in runs)} classic. Address-seconds with two clients in which no classic node had",
        f"a part: {ours:.0f}. The others:", "",
        "| a classic node ... | addresses | address-seconds |",
        "| --- | --- | --- |",
    ]  # fmt: skip
    for cause, seconds in sorted(causes.items(), key=lambda item: -sum(item[1])):
        lines.append(f"| {cause} | {len(seconds)} | {sum(seconds):.0f} |")
    return [*lines, ""]


def write(results: list[Measurement], path: Path, campaign: Sequence[str]) -> None:
    """Write docs/development/evaluation.md. ``campaign``: the lines about simulations with random faults."""
    least = min(m.loss for m in results)
    calm = [m for m in results if m.loss == least]
    lossy = [m for m in results if m.loss > least]
    lines = [
        _INTRODUCTION,
        *([_LARGE_SWARMS] if any(m.nodes >= LARGE for m in results) else []),
        f"Each cell gives the range over its losses, and over {_seeds(results)}.\n",
        _ABOUT_MESSAGES,
        *_table(calm, _MESSAGES),
        *_table(lossy, _MESSAGES),
        _ABOUT_SERVICE,
        *_table(calm, _SERVICE),
        *_table(lossy, _SERVICE),
        *(f"![{name}](../images/{stem}.svg)\n" for stem, name in PLOTS),
        _ABOUT_COST,
        *_table([m for m in calm if m.kind == "ours"], _COST),
        *campaign,
    ]
    path.write_text("\n".join(lines).rstrip() + "\n")


def _table(results: Sequence[Measurement], columns: _Columns) -> list[str]:
    """Format one row for each size and kind of swarm; nothing without results."""
    cells: dict[tuple[int, int, str], list[Measurement]] = {}
    for m in results:
        cells.setdefault((m.nodes, m.clients, "ddhcp" if m.kind == "ours" else m.kind), []).append(m)
    lines = [
        "| nodes | clients | kind | loss | " + " | ".join(name for name, _, _ in columns) + " |",
        "| --- | --- | --- | --- |" + " --- |" * len(columns),
    ]
    for (nodes, clients, kind), cell in sorted(cells.items()):
        losses = cell_text([m.loss for m in cell], "{:.0%}")
        texts = [cell_text([getattr(m, field) for m in cell], form) for _, field, form in columns]
        lines.append(f"| {nodes} | {clients:,} | {kind} | {losses} | " + " | ".join(texts) + " |")
    return [*lines, ""] if cells else []


def _seeds(results: Sequence[Measurement]) -> str:
    """Describe how many seeds each swarm size was simulated with."""
    by_size = {m.nodes: len({other.seed for other in results if other.nodes == m.nodes}) for m in results}
    return ", ".join(f"{count} seed{'s' * (count != 1)} with {nodes} nodes" for nodes, count in sorted(by_size.items()))
