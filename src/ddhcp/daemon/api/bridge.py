"""The way from other threads to what belongs to the loop's: questions wait in a queue, and the loop answers them one at
a time, with a share of its time while it has packets to handle."""

from __future__ import annotations

import contextlib
import os
import threading
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any

from ...clock import boot_time
from ..runtime.deferred import Deferred
from .arguments import Answer, Arguments
from .commands import Api

MAX_WAITING = 64  # questions; more are refused at once, so that a rush of them does not pile up
SHARE = 0.2  # of the loop's time for questions while packets come

Done = Callable[[Answer | Exception], None]


class Busy(Exception):
    """Too many questions wait already, or the daemon stops."""


class Bridge:
    """When ``fileno()`` is readable or ``deadline()`` has come, :meth:`run` has something to do. ``is_alone``: the loop
    has nothing else to do in this turn."""

    def __init__(self, api: Api) -> None:
        self._api = api
        self._lock = threading.Lock()
        self._waiting: deque[tuple[Callable[[], Any], Callable[[Any], None]]] = deque()
        self._told: deque[Callable[[], None]] = deque(maxlen=MAX_WAITING)
        self._closed = False
        self._event = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        self._rests_until = 0.0
        self.is_alone = True

    def fileno(self) -> int:
        """The descriptor to poll."""
        return self._event

    def deadline(self) -> float | None:
        """When questions have their turn again, on the boot clock; None if none waits for that."""
        return self._rests_until if self._waiting else None

    def ask(self, arguments: Arguments, done: Done) -> None:
        """From any thread: have the API answer in the loop's. ``done`` is called there with the answer, or with the
        exception that it ended in, and must return at once. Raises :class:`Busy`."""
        self.call(partial(self._api.answer, arguments), done)

    def call(self, work: Callable[[], Any], done: Callable[[Any], None]) -> None:
        """The same with what ``work`` returns, which is called in the loop's thread and has to be quick."""
        with self._lock:
            if self._closed or len(self._waiting) >= MAX_WAITING:
                raise Busy("the daemon is busy; try again in a moment")
            self._waiting.append((work, done))
            os.eventfd_write(self._event, 1)

    def tell(self, action: Callable[[], None]) -> None:
        """From any thread: have the loop do something of the daemon's own, such as writing to its log."""
        with self._lock:
            if not self._closed:
                self._told.append(action)
                os.eventfd_write(self._event, 1)

    def run(self, now: float) -> None:
        """From the loop's thread: do what was told, and answer a question if it is their turn."""
        with contextlib.suppress(BlockingIOError):
            os.eventfd_read(self._event)
        while self._told:
            self._told.popleft()()
        if not self.is_alone and now < self._rests_until:
            return
        with self._lock:
            if not self._waiting:
                return
            work, done = self._waiting.popleft()
        began = boot_time()
        try:
            answer = work()
        except ValueError as refusal:
            answer = refusal
        except Exception as error:
            done(error)
            raise  # the loop reports it
        ended = boot_time()
        self._rests_until = ended + (ended - began) * (1 / SHARE - 1)
        if isinstance(answer, Deferred):
            answer.then(done)
        else:
            done(answer)
        with self._lock:
            if self._waiting:
                os.eventfd_write(self._event, 1)

    def close(self) -> None:
        """Refuse what waits and whatever comes."""
        with self._lock:
            self._closed = True
            waiting, self._waiting = self._waiting, deque()
        for _, done in waiting:
            done(Busy("the daemon is stopping"))
        os.close(self._event)
