"""Run hooks as child processes, with limits on concurrency and run time.

The hook is the operator's command, which is run once for each lease, release or other enabled event. Nothing here
blocks the event loop, except :meth:`Hooks.finish` at shutdown: the loop polls each child's process descriptor.
"""

import contextlib
import json
import logging
import os
import select
import signal
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import BinaryIO
lazy import subprocess

from ...console.errors import StartError
from ...settings.hook_events import EVENTS, IPV6_CALLS
from ...system import syscalls
from ...system.clock import boot_time
from ..logs.event_log import EventLog
from .command import build_argv
from .queue import LOW_PRIORITY, Call, HookQueue

type _Process = subprocess.Popen[bytes]  # an alias, or the dataclass would import the module

MAX_RUNNING = 8  # hooks at once
MAX_RUNNING_LOW_PRIORITY = 2  # limit for calls that any host can trigger
MAX_RUNNING_AT_STOP = 16  # hooks may fork, and the systemd unit allows 64 tasks
MAX_RUN_S = 30.0  # a hook that runs longer is killed
MAX_VARIABLE = 100_000  # characters; execve(2) rejects strings of 128 KiB (MAX_ARG_STRLEN)
DROP_REPORT_S = 600.0  # how long the status reports a dropped call

_ARGUMENT_NAMES = ("event", "address", "mac", "duid")  # only calls about DHCPv6 have a DUID


@dataclass(slots=True)
class _Running:
    """A running hook process. ``until``: the boot time at which it is killed."""

    process: _Process
    until: float
    is_low_priority: bool


class Hooks:
    """Queues and runs the hook ``command``; disabled while that is None.

    ``events``: the enabled optional events (:data:`EVENT_NAMES`). ``dropped``: total dropped calls. ``error``: why the
    latest call could not start, or None.
    """

    def __init__(self, command: list[str] | None, log: EventLog, events: Iterable[str] = ()) -> None:
        self.command = command
        self.events = frozenset(events)
        self._log = log
        self._queue = HookQueue()
        self._running: dict[int, _Running] = {}  # by process descriptor
        self.dropped = 0
        self._dropped_at = -DROP_REPORT_S
        self._max_running = MAX_RUNNING
        self._max_low_priority = MAX_RUNNING_LOW_PRIORITY
        self.error: str | None = None

    def call(self, arguments: tuple[str, ...]) -> None:
        """Queue a hook call with the classic (ddhcpd) daemon's arguments. Those about DHCPv6 must be enabled."""
        if self.command is not None and (arguments[0] not in IPV6_CALLS or arguments[0] in self.events):
            self._put(Call(arguments, dict(zip(_ARGUMENT_NAMES, arguments, strict=False))))

    def call_for_event(self, name: str, fields: Mapping[str, object]) -> None:
        """Queue a hook call for a log event, if the corresponding hook event is enabled."""
        event = EVENTS.get(name) if self.events and self.command is not None else None
        if event is None or event not in self.events:
            return
        texts = {key: _environment_value(value) for key, value in fields.items()}
        values = {key: text for key, text in texts.items() if len(text) <= MAX_VARIABLE}
        document = {"event": event, "log_event": name, "time": round(time.time(), 3), **fields}
        self._put(Call((event,), {"event": event, **values}, json.dumps(document, default=str).encode()))

    def _put(self, call: Call) -> None:
        if not self._queue.put(call):
            return
        is_first = not self.dropped_recently()
        self.dropped += 1
        self._dropped_at = boot_time()
        if is_first or self.dropped.bit_count() == 1:  # log at powers of two
            self._log.write(logging.WARNING, "hook-dropped", {"dropped": self.dropped})

    def dropped_recently(self) -> int:
        """Return the total number of dropped hook calls, or 0 if none was dropped recently."""
        return self.dropped if boot_time() - self._dropped_at < DROP_REPORT_S else 0

    def start_queued(self) -> list[int]:
        """Start queued hooks up to the concurrency limit, and return their descriptors to poll."""
        started: list[int] = []
        if self.command is None:
            # A reload may have removed the hook. This runs in every loop iteration, so spare an empty queue.
            if self._queue:
                self._queue = HookQueue()
            return started
        low_priority_count = sum(each.is_low_priority for each in self._running.values())
        while len(self._running) < self._max_running:
            call = self._queue.take(low_priority=low_priority_count < self._max_low_priority)
            if call is None:
                break
            if call.event in LOW_PRIORITY:
                low_priority_count += 1
            descriptor = self._start(self.command, call)
            if descriptor is not None:
                started.append(descriptor)
        return started

    def _start(self, command: list[str], call: Call) -> int | None:
        """Spawn a hook and return its process descriptor, or None on failure."""
        try:
            with _input(call.document) as document:
                process = subprocess.Popen(
                    [*build_argv(command), *call.arguments], stdin=document, stdout=subprocess.DEVNULL,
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
        self._running[descriptor] = _Running(process, boot_time() + MAX_RUN_S, call.event in LOW_PRIORITY)
        self.error = None
        return descriptor

    def _failed(self, command: list[str], error: OSError | StartError) -> None:
        previous = self.error
        self.error = (error.strerror if isinstance(error, OSError) else None) or str(error)
        if self.error != previous:
            self._log.write(logging.ERROR, "hook-failed", {"command": command[0], "error": self.error})

    def reap(self, descriptor: int) -> None:
        """Reap the exited hook process behind ``descriptor``."""
        self._running.pop(descriptor).process.wait()
        os.close(descriptor)

    def deadline(self) -> float | None:
        """When the next running hook has to be killed, on the boot clock."""
        return min(each.until for each in self._running.values()) if self._running else None

    def kill_overdue(self, now: float) -> None:
        """Kill hooks that ran too long; they are reaped when they end."""
        for hook in self._running.values():
            if hook.until <= now:
                self._log.write(logging.WARNING, "hook-killed", {"pid": hook.process.pid, "seconds": int(MAX_RUN_S)})
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(hook.process.pid, signal.SIGKILL)
                hook.until = now + MAX_RUN_S

    def finish(self, interrupt: int, within_s: float) -> None:
        """Run the queued hook calls at shutdown, and log how many did not finish.

        Gives up after ``within_s``, or when ``interrupt`` becomes readable.
        """
        self._max_running = self._max_low_priority = MAX_RUNNING_AT_STOP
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


def _environment_value(value: object) -> str:
    """Format a value for an environment variable, which cannot contain NUL."""
    text = " ".join(map(str, value)) if isinstance(value, list) else str(value)
    return text.replace("\0", "")


def _input(document: bytes | None) -> BinaryIO:
    """Create a hook's standard input as a file, because writing to a pipe could block."""
    if document is None:
        return open(os.devnull, "rb")
    file = os.fdopen(syscalls.memfd_create("ddhcp-hook"), "w+b")
    file.write(document)
    file.seek(0)
    return file
