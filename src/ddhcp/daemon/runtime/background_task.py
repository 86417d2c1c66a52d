"""Work that takes long, done by a thread while the loop serves clients."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable
from typing import Generic, TypeVar

from ...threads import shorten_switch_interval
from .deferred import Deferred
from .exception_guard import Callback

T = TypeVar("T")


class BackgroundTask(Generic[T]):
    """Does ``work`` at once. ``fileno()`` is readable when it is done."""

    def __init__(self, work: Callable[[], T]) -> None:
        self._work = work
        self._found: T | None = None
        self._error: BaseException | None = None
        self._done = os.eventfd(0, os.EFD_CLOEXEC)
        shorten_switch_interval()
        threading.Thread(target=self._run, name="ddhcp-errand", daemon=True).start()

    def fileno(self) -> int:
        """The descriptor to poll."""
        return self._done

    def _run(self) -> None:
        try:
            self._found = self._work()
        except BaseException as error:
            self._error = error
        os.eventfd_write(self._done, 1)

    def result(self) -> T:
        """What came of it. Raises what ``work`` raised. To be called once, when it is done."""
        os.close(self._done)
        if self._error is not None:
            raise self._error
        return self._found  # type: ignore[return-value]


class BackgroundTasks:
    """Has errands run, and settles what waits for them in the loop. ``watch(descriptor, callback)``,
    ``unwatch(descriptor)``: have the loop call when a descriptor is readable."""

    def __init__(self, watch: Callable[[int, Callback], None], unwatch: Callable[[int], None]) -> None:
        self._watch = watch
        self._unwatch = unwatch

    def run(self, work: Callable[[], T]) -> Deferred[T]:
        """What ``work`` returns, or the exception that it ends in."""
        later: Deferred[T] = Deferred()
        errand = BackgroundTask(work)

        def done(now: float) -> None:
            self._unwatch(errand.fileno())
            try:
                result = errand.result()
            except Exception as error:
                later.settle(error)
            else:
                later.settle(result)

        self._watch(errand.fileno(), done)
        return later
