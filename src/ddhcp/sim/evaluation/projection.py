"""Project the measured traffic to a large mesh in which each node reboots daily.

``kind`` selects ddhcp nodes ("ours") or classic nodes, and ``figure`` what is counted, such as "bytes".
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import fmean

from .measurement import Measurement, select, values

NODES = 1000
DAY_S = 86400


def _by_size(results: Sequence[Measurement], scenario: str, kind: str, figure: str) -> dict[int, float]:
    """Return the mean of a figure for each measured number of nodes."""
    runs = select(results, scenario, kind=kind)
    sizes = {each.run.nodes for each in runs}
    return {nodes: fmean(values(select(runs, scenario, nodes=nodes), figure)) for nodes in sizes}


def renewals_per_s(results: Sequence[Measurement], kind: str, figure: str) -> float:
    """Scale the traffic of the largest measured mesh whose devices only renew."""
    rates = _by_size(results, "renewals", kind, figure)
    largest = max(rates)
    return rates[largest] * NODES / largest


def reboots_per_s(results: Sequence[Measurement], kind: str, figure: str) -> float:
    """Return the traffic per second that the daily reboots cause.

    The cost of one reboot is extrapolated linearly from the smallest and the largest measured mesh. If the cost falls
    with the size, that of the largest mesh is used.
    """
    costs = _by_size(results, "reboot", kind, figure)
    smallest = min(costs)
    largest = max(costs)
    growth = max(0.0, costs[largest] - costs[smallest]) / max(1, largest - smallest)
    cost = costs[largest] + growth * (NODES - largest)
    return cost * NODES / DAY_S
