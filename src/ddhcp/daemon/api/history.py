"""Records and queries the lease history: which device had which address, and when."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Mapping
from functools import partial
from ipaddress import AddressValueError, IPv4Address
from operator import itemgetter
from pathlib import Path
from typing import Any, Final

from ...core import Node, dotted
from ...core.effects import SavePast
from ...core.records import StoredPast
from ...store.history import MAX_ROWS, HistoryRow, read_history
from ...system.clock import boot_time
from ..cluster.dispatcher import ClusterDispatcher
from ..runtime.background_task import BackgroundTasks
from ..runtime.deferred import Deferred, both, settled
from .arguments import MAX_NUMBER, MAX_SEARCH, Answer, RequestError, int_argument, string_argument
from .rows import ETHERNET_SIZE, address_text, mac_text, parse_mac

WRITE_INTERVAL_S: Final = 600.0  # minimum interval between history writes for a renewing client
PRUNE_INTERVAL_S: Final = 3600.0
MAX_VERIFIED: Final = 8  # open rows per query that are checked against the current leases
MAX_CACHED_WRITES: Final = 65536  # cached last writes; a miss costs one extra write


class History:
    """The lease history.

    ``save`` writes to the store, whose file is ``path``. ``retention_s`` is the retention time; 0 disables recording.
    """

    def __init__(
        self,
        node: Node,
        save: Callable[[SavePast], None],
        path: Path | None,
        tasks: BackgroundTasks,
        cluster: ClusterDispatcher,
    ) -> None:
        self._cluster = cluster
        cluster.read_history = self.read
        self._node = node
        self._save = save
        self._path = path
        self._tasks = tasks
        self.retention_s = 0
        self._written: dict[str, tuple[str, float]] = {}  # address -> MAC address and time of the last write
        self._prune_at = math.inf

    def set_retention(self, retention_s: int, now: float, *, has_history: bool = True) -> None:
        """Set the lease history's retention time. ``has_history``: the store may have rows to prune."""
        self.retention_s = retention_s
        self._prune_at = now + PRUNE_INTERVAL_S if retention_s else math.inf
        if has_history:
            self._prune()

    def _prune(self) -> None:
        self._save(SavePast(None, time.time() - self.retention_s if self.retention_s else math.inf))

    def record(self, arguments: tuple[str, ...]) -> None:
        """Record in the lease history an ACK or the end of a lease, given as hook arguments."""
        if not self.retention_s or arguments[0] not in ("lease", "release"):
            return
        kind, address, mac = arguments
        at = time.time()
        if kind == "release":
            self._written.pop(address, None)
        else:
            device, written_at = self._written.get(address, ("", 0.0))
            if device == mac and 0 <= at - written_at < WRITE_INTERVAL_S:
                return
            self._written[address] = (mac, at)
            if len(self._written) > MAX_CACHED_WRITES:
                del self._written[next(iter(self._written))]
        number = int(IPv4Address(address))
        until = at if kind == "release" else self._estimate_end(number, at)
        past = StoredPast(number, bytes.fromhex(mac.replace(":", "")), at, until)
        self._save(SavePast(past, at - self.retention_s))

    def _estimate_end(self, address: int, at: float) -> float | None:
        """Estimate a lease's end for the history; None for this node's own leases, whose end is recorded later."""
        is_own = self._node.inspect.lease(address) is not None
        if is_own:
            return None
        times = (each.profile.lease_time_s for each in self._node.config.policy.subnets if address in each.network)
        return at + (next(times, None) or self._node.lease_time_s) + WRITE_INTERVAL_S

    def deadline(self) -> float:
        """Return when :meth:`run` is due to prune the lease history; infinity if never."""
        return self._prune_at

    def run(self, now: float) -> None:
        """Prune lease history rows older than the retention time."""
        if now >= self._prune_at:
            self._prune_at = now + PRUNE_INTERVAL_S
            self._prune()

    def read(self, subject: int | bytes, at: float | None) -> Deferred[list[HistoryRow]]:
        """Read the local lease history of an IPv4 or MAC address."""
        path = self._path
        return self._tasks.run(lambda: read_history(path, subject, at) if path is not None and self.retention_s else [])

    def answer(self, arguments: Mapping[str, object]) -> Deferred[Answer]:
        """Combine the lease history of all nodes for an IPv4 or MAC address. Raises :class:`RequestError`."""
        subject = string_argument(arguments, "subject", MAX_SEARCH)
        at = None if arguments.get("at") is None else int_argument(arguments, "at", None, MAX_NUMBER)
        chaddr = parse_mac(subject)
        try:
            wanted = chaddr[:ETHERNET_SIZE] if chaddr is not None else int(IPv4Address(subject))
        except AddressValueError:
            raise RequestError(f"{subject!r} is neither an IPv4 address nor a hardware address") from None
        if not self.retention_s and not self._cluster.shares_history:
            raise RequestError("this node keeps no lease history; set store.history to a time such as 30d", "conflict")
        others = self._cluster.query_history(wanted, at or 0, boot_time())
        return both(self.read(wanted, at), others).map(lambda found: self._merge(*found)).chain(self._close_ended)

    def _merge(self, own: list[HistoryRow], others: tuple[dict[bytes, tuple[HistoryRow, ...]], set[bytes]]) -> Answer:
        answers, silent = others
        rows = [self._row(past, self._node.inspect.address) for past in own]
        rows += [self._row(past, node) for node, reported in answers.items() for past in reported]
        rows.sort(key=itemgetter("began_at"), reverse=True)
        return {"history": rows[:MAX_ROWS], "kept_s": self.retention_s, "silent": [self._name(node) for node in silent]}

    def _close_ended(self, answer: dict[str, Any]) -> Deferred[Answer]:
        """Fill in the missing end times in a lease history response, by asking the nodes whether each lease is over."""
        rows: list[dict[str, Any]] = answer["history"]

        def close(row: dict[str, Any], results: tuple[Answer, bool]) -> Answer:
            if results[1]:
                ends = (x["ended_at"] or 0 for x in rows if (x["address"], x["mac"]) == (row["address"], row["mac"]))
                row["ended_at"] = min((end for end in ends if end >= row["heard_at"]), default=row["heard_at"])
            return answer

        result: Deferred[Answer] = settled(answer)
        for row in [row for row in rows if row["ended_at"] is None][:MAX_VERIFIED]:
            address, mac = int(IPv4Address(row["address"])), bytes.fromhex(row["mac"].replace(":", ""))
            result = both(result, self._cluster.has_ended(address, mac, boot_time())).map(partial(close, row))
        return result

    def _name(self, node: bytes) -> str | None:
        return self._node.inspect.name_of(node) or address_text(node)

    def _row(self, past: HistoryRow, node: bytes) -> dict[str, Any]:
        return {
            "address": dotted(past.address),
            "mac": mac_text(past.mac),
            "began_at": round(past.began_at),
            "heard_at": round(past.heard_at),
            "ended_at": None if past.ended_at is None or past.ended_at > time.time() else round(past.ended_at),
            "node": self._name(node),
        }
