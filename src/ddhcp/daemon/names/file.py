"""Keeps the file of names up to date: a thread of its own asks the loop what has changed, and replaces the file as a
whole."""

from __future__ import annotations

import contextlib
import logging
import os
import socket
import tempfile
import threading
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from queue import Empty, Queue
from typing import TypeVar

from ...threads import shorten_switch_interval
from ..api.bridge import Bridge, Busy
from ..logs.event_log import EventLog
from .holders import Holders
from .labels import label, line, names_of_others
from .source import LeaseNames, Told
from .table import Claim, NameTable

SETTLE_S = 1.0  # after the first change, so that many make one file
LOOK_EVERY_S = 15.0  # at everything: the copies of other nodes' leases change without a word
REST = 50  # times as long as it took to write or to look at everything, until that is done again
ANSWER_WITHIN_S = 10.0
STOP_WITHIN_S = 2.0
HOSTS = Path("/etc/hosts")
MAX_FILE_BYTES = 16 << 20  # more than a hundred thousand names take
_HEAD = "# Leases of ddhcp, written by it; changes are lost.\n"
# After these events many leases may be others, and no hook tells of them.
_MOVED = frozenset(
    {"block-lost", "leases-moved", "block-adopted", "block-taken-over", "block-handed-over", "resumed", "reloaded"}
)

T = TypeVar("T")


def replace(path: Path, text: str, mode: int) -> None:
    """Write a file so that no reader ever sees half of it. Raises OSError."""
    handle, name = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
    try:
        with os.fdopen(handle, "w", encoding="utf-8") as file:
            file.write(text)
            os.fchmod(file.fileno(), mode)
        os.replace(name, path)
    except BaseException:
        with contextlib.suppress(OSError):
            os.unlink(name)
        raise


class NamesFile:
    """Keeps the file at ``path`` up to date once :meth:`start` is called. ``memory``: where it is remembered who had a
    name first, None for nowhere but here."""

    def __init__(
        self,
        path: Path,
        domain: str | None,
        style: str,
        *,
        memory: Path | None,
        leases: LeaseNames,
        bridge: Bridge,
        log: EventLog,
    ) -> None:
        self._path = path
        self._domain = domain
        self._style = style
        self._memory = memory
        self._leases = leases
        self._bridge = bridge
        self._log = log
        self._woken = threading.Event()
        self._stopping = threading.Event()
        self._table = NameTable(Holders(_read(memory)))
        self._lines: dict[int, str] = {}
        self._is_written = False
        # By the monotonic clock: when to look at everything, and until when that, writing and remembering rest.
        self._look_at = self._looks_from = self._writes_from = self._saves_from = 0.0
        self.error: str | None = None  # why the file cannot be written
        self._thread = threading.Thread(target=self._run, name="ddhcp-names", daemon=True)

    def start(self) -> None:
        """Begin."""
        shorten_switch_interval()
        self._leases.wake = self._woken.set
        self._log.recent.listen(self._on_event)
        self._thread.start()

    def close(self) -> None:
        """Write no more. The file stays: its names hold as long as the leases."""
        self._log.recent.unlisten(self._on_event)
        self._leases.wake = lambda: None
        self._stopping.set()
        self._woken.set()
        if self._thread.ident is not None:
            self._thread.join(STOP_WITHIN_S)
        self._save_holders()

    def _on_event(self) -> None:
        latest = self._log.recent.last(1)
        if latest and latest[0].name in _MOVED:
            self._look_at = max(self._looks_from, min(self._look_at, time.monotonic() + SETTLE_S))
            self._woken.set()

    def _run(self) -> None:
        while not self._stopping.is_set():
            try:
                self.update()
            except (Busy, Empty):
                pass  # it is tried again
            except Exception as error:  # a bug of ours; what else changes may still get through
                self._tell(f"{type(error).__name__}: {error}")
            self._woken.wait(max(0.0, self._look_at - time.monotonic()))
            if self._stopping.wait(max(SETTLE_S, self._writes_from - time.monotonic())):
                return
            self._woken.clear()

    def update(self) -> None:
        """Ask what has changed, or now and then for everything, and write the file if that changes it."""
        if time.monotonic() >= self._look_at:
            self._look()
        while changed := self._ask(self._leases.take_changed):
            for address, told in changed:
                self._table.put(address, _claim(told) if told is not None else None)
        self._write()

    def _look(self) -> None:
        """Look at every lease."""
        began = time.monotonic()
        configured = {label(host.hostname) for host in self._ask(self._leases.reservations) if host.hostname}
        of_others = names_of_others(_read(HOSTS), self._domain, socket.gethostname())
        self._table.reserve(frozenset(name for name in configured if name is not None), of_others)
        seen: set[int] = set()
        for copies in (False, True):  # what this node leases itself counts before what another one said of it
            first: int | None = 0
            while first is not None:
                page, first = self._ask(partial(self._leases.page, first, copies))
                for told in page:
                    if told[0] not in seen:
                        seen.add(told[0])
                        self._table.put(told[0], _claim(told))
        for address in self._table.addresses() - seen:
            self._table.put(address, None)
        now = time.monotonic()
        self._looks_from = now + REST * (now - began)
        self._look_at = max(self._looks_from, now + LOOK_EVERY_S)

    def _ask(self, work: Callable[[], T]) -> T:
        answers: Queue[T | Exception] = Queue(1)
        self._bridge.call(work, answers.put)
        answer = answers.get(timeout=ANSWER_WITHIN_S)
        if isinstance(answer, Exception):
            raise answer
        return answer

    def _write(self) -> None:
        table = self._table
        if self._is_written and not table.changed:
            return
        began = time.monotonic()
        for address in table.changed:
            name = table.names.get(address)
            if name is None:
                self._lines.pop(address, None)
            else:
                self._lines[address] = line(name, address, self._domain, self._style)
        table.changed.clear()
        self._is_written = False
        try:
            replace(self._path, _HEAD + "".join(self._lines[address] for address in sorted(self._lines)), 0o644)
        except OSError as error:
            self._tell(error.strerror or str(error))
            return
        self._is_written = True
        self._tell(None)
        now = time.monotonic()
        self._writes_from = now + REST * (now - began)
        if now >= self._saves_from:
            self._save_holders()

    def _save_holders(self) -> None:
        """Remember who had a name first. Little is lost without the latest, so this rests for longer."""
        if self._memory is None or not self._table.holders.has_changed:
            return
        began = time.monotonic()
        with contextlib.suppress(OSError):  # a full disk, say, which the store tells of
            replace(self._memory, self._table.holders.text(), 0o600)
        now = time.monotonic()
        self._saves_from = now + 10 * REST * (now - began)

    def _tell(self, error: str | None) -> None:
        """Log that the file cannot be written, once for each reason."""
        if error != self.error and error is not None:
            fields = {"path": str(self._path), "error": error}
            self._bridge.tell(lambda: self._log.write(logging.ERROR, "names-failed", fields))
        self.error = error


def _claim(told: Told) -> Claim | None:
    _, name, is_configured, mac, client = told
    found = label(name)
    return Claim(found, (mac, client), is_configured) if found is not None else None


def _read(path: Path | None) -> str:
    """What a file holds, "" if there is none."""
    if path is None:
        return ""
    try:
        with path.open(encoding="utf-8", errors="replace") as file:
            return file.read(MAX_FILE_BYTES)
    except OSError:
        return ""
