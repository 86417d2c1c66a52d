"""Inject random faults into the mesh, one at a time."""

import contextlib
import random
import signal
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from support.testbed.faults import WallClock, frozen, multicast_loss, one_way, partition
from support.testbed.mesh import Mesh

DAY_S = 86_400
LOST_PERCENT = 30
REST_S = 40.0  # fault-free time in which all checks apply
SETTLE_S = 60.0  # recovery time after a fault: three lease times
FIRST_AFTER_S = 60.0


@dataclass(frozen=True, slots=True)
class Fault:
    """A kind of soak test fault: its name, its duration and a context manager that injects it."""

    name: str
    duration_s: float
    begin: Callable[[], contextlib.AbstractContextManager[object]]


class FaultInjector:
    """Injects faults into a mesh of three nodes.

    ``realm``: the node that is killed, partitioned and suspended; ``restart`` starts it again. ``clock``: another
    node's wall clock. ``unreachable``: the nodes that cannot be queried now. ``counts``: injected faults by kind.
    """

    def __init__(
        self,
        mesh: Mesh,
        rng: random.Random,
        realm: int,
        clock: WallClock,
        claim_lifetime_s: float,
        restart: Callable[[], None],
    ) -> None:
        self._mesh = mesh
        self._rng = rng
        self._realm = realm
        self._others = tuple(other for other in mesh.network.realm_numbers() if other != realm)
        self._clock = clock
        self._restart = restart
        self.unreachable: set[int] = set()
        self.counts: Counter[str] = Counter()
        self._kinds = self._list_kinds(claim_lifetime_s)
        self._pending: list[Fault] = []
        self._active: contextlib.ExitStack | None = None
        self._next_at = time.monotonic() + FIRST_AFTER_S
        self._settled_at = 0.0

    def _list_kinds(self, claim_lifetime_s: float) -> Sequence[Fault]:
        here, others = (self._realm,), self._others
        return (
            Fault("killed", 5.0, self._killed),
            Fault("partitioned", claim_lifetime_s / 4, lambda: partition(here, others)),
            Fault("outgoing peer traffic dropped", claim_lifetime_s / 4, lambda: one_way(here, others)),
            Fault("incoming peer traffic dropped", claim_lifetime_s / 4, lambda: one_way(others, here)),
            Fault(f"{LOST_PERCENT} % of multicasts lost", claim_lifetime_s / 2, lambda: multicast_loss(LOST_PERCENT)),
            Fault("paused", claim_lifetime_s / 4, self._frozen),
            Fault("paused beyond its claim lifetime", claim_lifetime_s + 10.0, self._frozen),
            Fault("a peer's clock stepped", 5.0, self._clock_set),
        )

    def is_fault_active(self) -> bool:
        """Return whether an injected fault is active or ended less than ``SETTLE_S`` ago."""
        return self._active is not None or time.monotonic() < self._settled_at

    def watch(self) -> None:
        """End the active fault or inject the next one, when due."""
        now = time.monotonic()
        if now < self._next_at:
            return
        if self._active is not None:
            self.close()
            self._next_at = self._settled_at + REST_S
            return
        if not self._pending:
            self._pending = self._rng.sample(self._kinds, len(self._kinds))
        kind = self._pending.pop()
        print(f"node {self._realm}: {kind.name}, {kind.duration_s:.0f} s", flush=True)
        self.counts[kind.name] += 1
        self._active = contextlib.ExitStack()
        self._active.enter_context(kind.begin())
        self._next_at = now + kind.duration_s

    def close(self) -> None:
        """End the active fault, if any."""
        if self._active is not None:
            self._active.close()
            self._active = None
            self._settled_at = time.monotonic() + SETTLE_S

    @contextlib.contextmanager
    def _killed(self) -> Iterator[None]:
        self._mesh.nodes[self._realm].stop(signal.SIGKILL)
        with self._mark_unreachable():
            yield
        self._restart()

    @contextlib.contextmanager
    def _frozen(self) -> Iterator[None]:
        with self._mark_unreachable(), frozen(self._mesh.nodes[self._realm]):
            yield

    @contextlib.contextmanager
    def _mark_unreachable(self) -> Iterator[None]:
        self.unreachable.add(self._realm)
        yield
        self.unreachable.clear()

    @contextlib.contextmanager
    def _clock_set(self) -> Iterator[None]:
        self._clock.step_to(self._rng.choice((-DAY_S, DAY_S)))
        yield
        self._clock.step_to(0)
