"""Runs the hook command for each call: beside the daemon, bounded in number and time."""

from __future__ import annotations

import contextlib
import json
import logging
import os
import select
import signal
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, BinaryIO

from ... import syscalls
from ...clock import boot_time
from ...errors import StartError
from ...settings.hook_events import EVENTS
from ..logs.event_log import EventLog
from .command import vector
from .queue import ON_REQUEST, Call, HookQueue

if TYPE_CHECKING:
    import subprocess

MAX_RUNNING = 8  # hooks at once
MAX_RUNNING_ON_REQUEST = 2  # of them, for calls that anybody can cause at will
MAX_RUNNING_AT_STOP = 16  # of any kind; each may have children, and the packaged service has 64 processes
MAX_RUN_S = 30.0  # a hook that runs longer is killed
MAX_VARIABLE = 100_000  # characters; Linux starts no program with one of 128 KiB (execve(2), MAX_ARG_STRLEN)
RECENTLY_S = 600.0  # how long a call that was given up is told as a problem

_CLASSIC_NAMES = ("event", "address", "mac")  # of a classic call's arguments


@dataclass(slots=True)
class _Running:
    """``until``: when it is killed, on the boot clock."""

    process: subprocess.Popen[bytes]
    until: float
    is_on_request: bool


class Hooks:
    """Runs ``command``; nothing while it is None. ``events``: which of :data:`EVENT_NAMES` it is told besides the
    classic calls, which are as they always were: arguments only. docs/hooks.md says what a hook may rely on.

    ``dropped``: how many calls were given up since the start. ``error``: why the latest could not be run, else None.
    """

    def __init__(self, command: list[str] | None, log: EventLog, events: Iterable[str] = ()) -> None:
        self.command = command
        self.events = frozenset(events)
        self._log = log
        self._queue = HookQueue()
        self._running: dict[int, _Running] = {}  # by process descriptor
        self.dropped = 0
        self._dropped_at = -RECENTLY_S
        self._most, self._most_on_request = MAX_RUNNING, MAX_RUNNING_ON_REQUEST
        self.error: str | None = None

    def call(self, arguments: tuple[str, ...]) -> None:
        """Have the hook run as classic daemons do; returns at once."""
        if self.command is not None:
            self._put(Call(arguments, dict(zip(_CLASSIC_NAMES, arguments, strict=False))))

    def tell(self, name: str, fields: Mapping[str, object]) -> None:
        """An event was logged: have the hook run if it wants to know of that; returns at once."""
        event = EVENTS.get(name) if self.events and self.command is not None else None
        if event is None or event not in self.events:
            return
        values = {key: text for key, value in fields.items() if len(text := _plain(value)) <= MAX_VARIABLE}
        document = {"event": event, "log_event": name, "time": round(time.time(), 3), **fields}
        self._put(Call((event,), {"event": event, **values}, json.dumps(document, default=str).encode()))

    def _put(self, call: Call) -> None:
        if self._queue.put(call):
            self._drop(1)

    def _drop(self, count: int) -> None:
        is_first = not self.dropped_recently()
        self.dropped += count
        self._dropped_at = boot_time()
        if is_first or self.dropped.bit_count() == 1:  # else ever more lines would say the same
            self._log.write(logging.WARNING, "hook-dropped", {"dropped": self.dropped})

    def dropped_recently(self) -> int:
        """How many calls were given up since the start, 0 if the latest is long ago."""
        return self.dropped if boot_time() - self._dropped_at < RECENTLY_S else 0

    def start_queued(self) -> list[int]:
        """Start what may run now; returns process descriptors to poll, one for each process started."""
        started: list[int] = []
        if self.command is None:
            self._queue = HookQueue()
            return started
        on_request = sum(each.is_on_request for each in self._running.values())
        while len(self._running) < self._most:
            call = self._queue.take(on_request=on_request < self._most_on_request)
            if call is None:
                break
            on_request += call.event in ON_REQUEST
            descriptor = self._start(self.command, call)
            if descriptor is not None:
                started.append(descriptor)
        return started

    def _start(self, command: list[str], call: Call) -> int | None:
        """Run a call; its process descriptor, None if that could not be."""
        import subprocess  # only now: most daemons have no hook

        try:
            with _input(call.document) as document:
                process = subprocess.Popen(
                    [*vector(command), *call.arguments], stdin=document, stdout=subprocess.DEVNULL,
                    stderr=subprocess.DEVNULL, start_new_session=True, close_fds=True,
                    env=os.environ | {f"DDHCP_{name.upper()}": value for name, value in call.values.items()},
                )  # fmt: skip
        except (OSError, StartError) as error:
            self._failed(command, error)
            return None
        try:
            descriptor = syscalls.pidfd_open(process.pid)
        except OSError as error:  # out of descriptors: without one it could neither be watched nor reaped
            process.kill()
            process.wait()
            self._failed(command, error)
            return None
        self._running[descriptor] = _Running(process, boot_time() + MAX_RUN_S, call.event in ON_REQUEST)
        self.error = None
        return descriptor

    def _failed(self, command: list[str], error: OSError | StartError) -> None:
        told, self.error = self.error, (error.strerror if isinstance(error, OSError) else None) or str(error)
        if self.error != told:
            self._log.write(logging.ERROR, "hook-failed", {"command": command[0], "error": self.error})

    def reap(self, descriptor: int) -> None:
        """The process behind a descriptor has ended."""
        self._running.pop(descriptor).process.wait()
        os.close(descriptor)

    def deadline(self) -> float | None:
        """When the next running hook has to be killed, on the boot clock."""
        return min((each.until for each in self._running.values()), default=None)

    def kill_overdue(self, now: float) -> None:
        """Kill hooks that ran too long; they are reaped when they end."""
        for each in self._running.values():
            if each.until <= now:
                self._log.write(logging.WARNING, "hook-killed", {"pid": each.process.pid, "seconds": int(MAX_RUN_S)})
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(each.process.pid, signal.SIGKILL)
                each.until = now + MAX_RUN_S

    def finish(self, interrupt: int, within_s: float) -> None:
        """The daemon stops: run what waits and wait for what runs, but no longer than until the descriptor
        ``interrupt`` is readable. What is left by then is told."""
        self._most = self._most_on_request = MAX_RUNNING_AT_STOP
        until = boot_time() + within_s
        while (left_s := until - boot_time()) > 0:
            self.start_queued()
            if not self._running:
                break
            watch = select.poll()
            for descriptor in (*self._running, interrupt):
                watch.register(descriptor, select.POLLIN)
            ended = {descriptor for descriptor, _ in watch.poll(left_s * 1000)}
            if interrupt in ended:
                break
            for descriptor in ended:
                self.reap(descriptor)
        if self._queue or self._running:
            self._log.write(
                logging.WARNING, "hooks-unfinished", {"waiting": len(self._queue), "running": len(self._running)}
            )


def _plain(value: object) -> str:
    """A value as an environment variable holds it; no such variable can have a NUL in it."""
    text = " ".join(map(str, value)) if isinstance(value, list) else str(value)
    return text.replace("\0", "")


def _input(document: bytes | None) -> BinaryIO:
    """What a hook reads: a file in memory, since a pipe would have to be written to while the hook runs."""
    if document is None:
        return open(os.devnull, "rb")
    file = os.fdopen(syscalls.memfd_create("ddhcp-hook"), "w+b")
    file.write(document)
    file.seek(0)
    return file
