"""Write docs/evaluation.md from simulation results."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from ... import __version__
from .measurement import LARGE, LARGE_HEALING_S, LARGE_QUIET_S, Measurement

SIZES = (10, 100, 1000)  # of the whole grid
LOSSES = (0.0, 0.1, 0.3)
_COLUMNS = (
    ("messages per lease", "messages_per_allocation", "{:.1f}"),
    ("latency, s", "latency_p50_s", "{:.3f}"),
    ("idle packets/s", "idle_packets_per_s", "{:.2f}"),
    ("addresses kept after a death", "kept_after_death", "{:.0%}"),
    ("address-seconds with two clients", "duplicate_address_seconds", "{:.0f}"),
)
PLOTS = (
    ("evaluation-idle", "Idle packets a second against the number of nodes"),
    ("evaluation-latency", "Time to a lease against loss"),
)

_INTRODUCTION = f"""\
# Evaluation

[Simulated](simulator.md) swarms of ddhcp {__version__}, of classic nodes, and of half of each ("mixed").
Classic nodes are a model of the C daemon; the others run the daemon's core. `make evaluation` repeats the measurement,
whose results depend on the seeds and not on the machine.

## Scenario

Nodes boot within a minute, and their clients arrive within two. After five idle minutes the node with the most leases
fails, and its clients roam. Then the swarm is partitioned for 150 s while a quarter of the clients roam. Timers have
their defaults (leases of 300 s), and the pool is four times as large as needed.

Messages are those between nodes until the clients have arrived, start-up included. Latency is the median wait for a
lease. Idle packets are the multicasts of all nodes together. In a mixed swarm, the node that fails may be of either
kind.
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
    """Write docs/evaluation.md. ``campaign``: the lines about simulations with random faults."""
    losses = cell_text([m.loss for m in results], "{:.0%}")
    lines = [
        _INTRODUCTION,
        *([_LARGE_SWARMS] if any(m.nodes >= LARGE for m in results) else []),
        f"Each cell gives the range over packet losses of {losses}, and over {_seeds(results)}.", "",
        "| nodes | clients | kind | " + " | ".join(name for name, _, _ in _COLUMNS) + " |",
        "| --- | --- | --- |" + " --- |" * len(_COLUMNS),
    ]  # fmt: skip
    cells: dict[tuple[int, int, str], list[Measurement]] = {}
    for m in results:
        cells.setdefault((m.nodes, m.clients, "ddhcp" if m.kind == "ours" else m.kind), []).append(m)
    for (nodes, clients, kind), cell in sorted(cells.items()):
        texts = [cell_text([getattr(m, field) for m in cell], form) for _, field, form in _COLUMNS]
        lines.append(f"| {nodes} | {clients:,} | {kind} | " + " | ".join(texts) + " |")
    lines += ["", *(f"![{name}](images/{stem}.svg)\n" for stem, name in PLOTS), *campaign]
    path.write_text("\n".join(lines).rstrip() + "\n")


def _seeds(results: Sequence[Measurement]) -> str:
    """Describe how many seeds each swarm size was simulated with."""
    by_size = {m.nodes: len({other.seed for other in results if other.nodes == m.nodes}) for m in results}
    return ", ".join(f"{count} seed{'s' * (count != 1)} with {nodes} nodes" for nodes, count in sorted(by_size.items()))
