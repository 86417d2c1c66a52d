"""Inject random faults into the mesh, one at a time."""

from __future__ import annotations

import contextlib
import random
import signal
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from ..faults import WallClock, frozen, multicast_loss, one_way, partition
from ..mesh import Mesh

DAY_S = 86_400
LOST_PERCENT = 30
REST_S = 40.0  # fault-free time in which all checks apply
SETTLE_S = 60.0  # recovery time after a fault: three lease times
FIRST_AFTER_S = 60.0


@dataclass(frozen=True, slots=True)
class Fault:
    """A kind of soak test fault: its name, its duration and a context manager that injects it."""

    name: str
    lasts_s: float
    begin: Callable[[], contextlib.AbstractContextManager[object]]


class FaultInjector:
    """Injects faults into a mesh of three nodes.

    ``realm``: the node that is killed, partitioned and suspended; ``restart`` starts it again. ``clock``: another
    node's wall clock. ``promise_s``: the claim lifetime. ``away``: the realms that cannot be queried now. ``done``:
    fault counts by kind.
    """

    def __init__(
        self,
        mesh: Mesh,
        rng: random.Random,
        realm: int,
        clock: WallClock,
        promise_s: float,
        restart: Callable[[], None],
    ) -> None:
        self._mesh = mesh
        self._rng = rng
        self._realm = realm
        self._others = tuple(other for other in mesh.network.realm_numbers() if other != realm)
        self._clock = clock
        self._restart = restart
        self.away: set[int] = set()
        self.done: Counter[str] = Counter()
        self._kinds = self._list_kinds(promise_s)
        self._to_come: list[Fault] = []
        self._under_way: contextlib.ExitStack | None = None
        self._next_at = time.monotonic() + FIRST_AFTER_S
        self._settled_at = 0.0

    def _list_kinds(self, promise_s: float) -> Sequence[Fault]:
        here, others = (self._realm,), self._others
        return (
            Fault("killed", 5.0, self._killed),
            Fault("cut off", promise_s / 4, lambda: partition(here, others)),
            Fault("unheard", promise_s / 4, lambda: one_way(here, others)),
            Fault("deaf", promise_s / 4, lambda: one_way(others, here)),
            Fault(f"{LOST_PERCENT} % of multicasts lost", promise_s / 2, lambda: multicast_loss(LOST_PERCENT)),
            Fault("standing still", promise_s / 4, self._frozen),
            Fault("paused beyond its claim lifetime", promise_s + 10.0, self._frozen),
            Fault("a peer's clock stepped", 5.0, self._clock_set),
        )

    def is_disturbed(self) -> bool:
        """Return whether an injected fault is active or ended less than ``SETTLE_S`` ago."""
        return self._under_way is not None or time.monotonic() < self._settled_at

    def watch(self) -> None:
        """End the active fault or inject the next one, when due."""
        now = time.monotonic()
        if now < self._next_at:
            return
        if self._under_way is not None:
            self.close()
            self._next_at = self._settled_at + REST_S
            return
        if not self._to_come:
            self._to_come = self._rng.sample(self._kinds, len(self._kinds))
        kind = self._to_come.pop()
        print(f"node {self._realm}: {kind.name}, {kind.lasts_s:.0f} s", flush=True)
        self.done[kind.name] += 1
        self._under_way = contextlib.ExitStack()
        self._under_way.enter_context(kind.begin())
        self._next_at = now + kind.lasts_s

    def close(self) -> None:
        """End the active fault, if any."""
        if self._under_way is not None:
            self._under_way.close()
            self._under_way = None
            self._settled_at = time.monotonic() + SETTLE_S

    @contextlib.contextmanager
    def _killed(self) -> Iterator[None]:
        self._mesh.nodes[self._realm].stop(signal.SIGKILL)
        with self._is_away():
            yield
        self._restart()

    @contextlib.contextmanager
    def _frozen(self) -> Iterator[None]:
        with self._is_away(), frozen(self._mesh.nodes[self._realm]):
            yield

    @contextlib.contextmanager
    def _is_away(self) -> Iterator[None]:
        self.away.add(self._realm)
        yield
        self.away.clear()

    @contextlib.contextmanager
    def _clock_set(self) -> Iterator[None]:
        self._clock.step_to(self._rng.choice((-DAY_S, DAY_S)))
        yield
        self._clock.step_to(0)
