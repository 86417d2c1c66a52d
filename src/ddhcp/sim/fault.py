"""What can befall a run: a fault is a value, with its time, its victims and its strength."""

from __future__ import annotations

from dataclasses import dataclass

# The kinds that are drawn unless the command line names others.
FAULT_KINDS = (
    "loss", "burst", "unicast-loss", "duplication", "delay", "partition", "one-way", "flapping", "link-by-link",
    "crash", "wipe", "reboot-all", "stop", "pause", "suspend", "clock-step", "send-errors", "link-down", "disk-errors",
    "garbage",
)  # fmt: skip

# The kinds that only families of faults use.
RUSH = "rush"  # many clients that nobody knows come at once, in the stead of others
MOVE = "move"  # clients appear in the realms of the nodes
LEAVE = "leave"  # clients fall silent and keep their leases
FREEZE = "freeze"  # a machine is saved and goes on later: its boot clock stood still, its wall clock is right
SNAPSHOT = "snapshot"  # a machine's disk is copied
ROLLBACK = "rollback"  # a machine crashes and returns with its latest snapshot
SPLIT = "split"  # a partition of the server link and of the client networks
PEER_DOWN = "peer-down"  # the operator declares a node down
UPGRADE = "upgrade"  # a machine runs the current release from its next start

# Faults that keep a living node from being heard.
SILENCING = frozenset(
    ("partition", "one-way", "flapping", "link-by-link", "pause", "suspend", "send-errors", "link-down", "burst")
)

ENDING = frozenset(("crash", "stop", "wipe", "reboot-all"))  # a machine is down
STOP_S = 6.0  # that a stop takes at most

FOR_GOOD = 1.0  # the value of a crash, stop or wipe after which the machine stays down


@dataclass(frozen=True, slots=True)
class Fault:
    """``at``/``until``: virtual time. ``nodes``: whom it strikes. ``value``: how hard. ``clients``: whom it strikes of
    them, by number; all, or as many as ``value`` says, if none is named."""

    kind: str
    at: float
    until: float
    nodes: tuple[int, ...] = ()
    value: float = 0.0
    clients: tuple[int, ...] = ()

    def __str__(self) -> str:
        nodes = f" nodes {','.join(map(str, self.nodes))}" if self.nodes else ""
        clients = f" clients {_ranges(self.clients)}" if self.clients else ""
        return f"{self.kind} {self.at:.1f}-{self.until:.1f}{nodes}{clients} value {self.value:.3g}"


def _ranges(numbers: tuple[int, ...]) -> str:
    """Numbers as people write them: ``1-4,7``."""
    parts: list[list[int]] = []
    for number in sorted(numbers):
        if parts and number == parts[-1][1] + 1:
            parts[-1][1] = number
        else:
            parts.append([number, number])
    return ",".join(str(first) if first == last else f"{first}-{last}" for first, last in parts)
