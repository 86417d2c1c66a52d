"""Run blocking work in threads, outside the event loop."""

from __future__ import annotations

import os
import threading
import traceback
from collections.abc import Callable
from typing import Generic, TypeVar

from ...system.gil import shorten_switch_interval
from ..process.memory import GARBAGE
from .deferred import Deferred
from .exception_guard import Callback

T = TypeVar("T")


class BackgroundTask(Generic[T]):
    """Runs ``work`` in a new thread. ``fileno()`` becomes readable when it finishes."""

    def __init__(self, work: Callable[[], T]) -> None:
        self._work = work
        self._result: T | None = None
        self._error: BaseException | None = None
        self._done = os.eventfd(0, os.EFD_CLOEXEC)
        shorten_switch_interval()  # so that the event loop soon gets the GIL back from the new thread
        threading.Thread(target=self._run, name="ddhcp-task", daemon=True).start()

    def fileno(self) -> int:
        """The descriptor to poll for the end of the background task."""
        return self._done

    def _run(self) -> None:
        try:
            GARBAGE.reclaim()  # frees what earlier tasks have left, if the process has grown
            self._result = self._work()
        except BaseException as error:
            _free_locals(error)
            self._error = error
        os.eventfd_write(self._done, 1)

    def result(self) -> T:
        """Return the task's result or raise its exception. Call once, after it has finished."""
        os.close(self._done)
        if self._error is not None:
            raise self._error
        return self._result  # type: ignore[return-value]


def _free_locals(error: BaseException | None) -> None:
    """Free what failed work has built, such as a whole configuration, which the traceback would keep."""
    while error is not None:
        traceback.clear_frames(error.__traceback__)
        error = error.__context__


class BackgroundTasks:
    """Starts background tasks and delivers their results in the event loop.

    ``watch`` and ``unwatch`` register descriptors with the loop.
    """

    def __init__(self, watch: Callable[[int, Callback], None], unwatch: Callable[[int], None]) -> None:
        self._watch = watch
        self._unwatch = unwatch

    def run(self, work: Callable[[], T]) -> Deferred[T]:
        """Start ``work`` in a thread, and return its deferred result."""
        deferred: Deferred[T] = Deferred()
        task = BackgroundTask(work)

        def done(now: float) -> None:
            self._unwatch(task.fileno())
            try:
                result = task.result()
            except Exception as error:
                deferred.settle(error)
            else:
                deferred.settle(result)

        self._watch(task.fileno(), done)
        return deferred
