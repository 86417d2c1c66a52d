"""Pass the addresses that hosts register (RFC 9686) to the history, and keep them in a file beside the lease store.

A host may not repeat a registration for weeks. But it is promised nothing, so the file is written after the reply.
"""

from __future__ import annotations

import contextlib
import json
import math
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, Final

from ...core import Node
from ...core.events import RestoreRegistrations
from ...core.ipv6.binding import ia_chaddr, read_binding
from ...core.ipv6.slots import slot_of
from ...core.records import StoredLease
from ..runtime.deferred import Deferred
from ..runtime.files import read_text, replace_text

SAVE_AFTER_S: Final = 2.0  # changes within this time share one write


class RegisteredAddresses:
    """``store``: the path of the lease store, if any. ``record`` adds to the history. ``background`` uses a thread."""

    def __init__(
        self, node: Node, store: Path | None, record: Callable[[StoredLease], None],
        background: Callable[[Callable[[], None]], Deferred[Any]],
    ) -> None:  # fmt: skip
        self._node = node
        self._path = None if store is None else Path(f"{store}.registered")
        self._record = record
        self._background = background
        self._save_at = math.inf
        self._is_saving = False

    def load(self, now: float) -> RestoreRegistrations:
        """Return the event that gives a new core the saved registrations. A damaged line is left out."""
        rows, offset_s = [], now - time.time()
        for line in read_text(self._path).splitlines() if self._path is not None else ():
            with contextlib.suppress(ValueError, TypeError, OverflowError):
                rows.append(_decode(line, offset_s))
        return RestoreRegistrations(tuple(rows))

    def deadline(self) -> float:
        """Return when :meth:`run` is due, infinity if never."""
        registrations = self._node.registrations
        if registrations is not None and registrations.has_changes:
            return 0.0
        return math.inf if self._is_saving else self._save_at

    def run(self, now: float) -> None:
        """Record what has changed, and save the file when that is due."""
        registrations = self._node.registrations
        for row in registrations.take_changes() if registrations is not None else ():
            self._record(row)
            self._save_at = min(self._save_at, now + SAVE_AFTER_S)
        if now >= self._save_at and not self._is_saving:
            self._is_saving = True
            self._background(self._saver(now)).then(self._on_saved)

    def _on_saved(self, outcome: object) -> None:
        self._is_saving = False

    def close(self, now: float) -> None:
        """Save what is not saved yet."""
        if self._save_at < math.inf:
            self._saver(now)()

    def _saver(self, now: float) -> Callable[[], None]:
        registrations, self._save_at = self._node.registrations, math.inf
        rows = [] if registrations is None else list(registrations.by_slot.values())
        return partial(self._save, rows, time.time() - now)

    def _save(self, rows: list[StoredLease], offset_s: float) -> None:
        if self._path is not None:
            with contextlib.suppress(OSError):  # the lease store, on the same disk, reports the fault
                replace_text(self._path, "".join(_encode(row, offset_s) for row in rows), 0o600)


def _encode(row: StoredLease, offset_s: float) -> str:
    texts = [each.hex() for each in (row.identity, row.binding6.encoded(), row.hostname)]
    return json.dumps([int(row.expires_at + offset_s), row.granted_s, row.fqdn_flags, *texts]) + "\n"


def _decode(line: str, offset_s: float) -> StoredLease:
    until, granted_s, fqdn_flags, *texts = json.loads(line)
    identity, encoded, hostname = map(bytes.fromhex, texts)
    binding = read_binding(identity, encoded)
    if not binding.address:
        raise ValueError(line)
    # After a start with a wrong clock, a registration must not last longer than it was made for.
    expires_at = min(int(until) + offset_s, time.time() + offset_s + int(granted_s))
    return StoredLease(
        slot_of(binding.address, binding.length), identity, ia_chaddr(identity), "leased", expires_at, hostname,
        int(granted_s), fqdn_flags=int(fqdn_flags), ipv6=binding,
    )  # fmt: skip
