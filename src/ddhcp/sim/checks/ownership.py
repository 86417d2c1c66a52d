"""Check address block ownership (I3, I7) and multicast rates (I4, I8) once the network is stable.

A node of a mesh owns a block of addresses while it keeps multicasting its *claim*, which states a lifetime; the
lifetime 0 releases the block. Before a new claim, the node asks for objections with three *inquiries*. A block is
*disputed* if two nodes claim it. When an owner dies, another node *adopts* its blocks.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from ...primitives.identifiers import BlockIndex
from ..observer import Observer

MESSAGES_PER_DISPUTE = 12  # three inquiries and a claim from each of two nodes, with room for losses
MESSAGES_PER_CLAIM = 6  # three inquiries, the claim, and two more announcements in case that is lost
MAX_CLAIM_S = 65535  # the longest lifetime that a claim can state
IDLE_TOLERANCE = 1.25  # the factor by which idle nodes may exceed the expected number of multicasts
ADOPTION_TURNS = 10  # tentative timeouts until every survivor has had its turn to adopt a block


class OwnerChecker:
    """Checks that no two nodes alternately claim one address block after ``settled_at`` (invariant I3)."""

    def __init__(self, observer: Observer, classic: frozenset[int]) -> None:
        self._observer = observer
        self._classic = classic
        self.settled_at: float | None = None
        self._owners: dict[int, list[int]] = {}  # by block: its successive claimants; A, B, A is a violation
        self._reported: set[int] = set()
        observer.on_claims.append(self._on_claims)

    def _on_claims(self, number: int, claims: list[tuple[int, int]]) -> None:
        settled_at = self.settled_at
        if settled_at is None or self._observer.engine.now < settled_at:
            return
        for index, timeout_s in claims:
            owners = self._owners.setdefault(index, [])
            if timeout_s == 0:
                self._owners[index] = [owner for owner in owners if owner != number]
            elif not owners or owners[-1] != number:
                if number in owners and index not in self._reported:
                    self._report(index, owners, number)
                owners.append(number)

    def _report(self, index: int, owners: list[int], number: int) -> None:
        self._reported.add(index)
        if self._classic.intersection((owners[-1], number)):
            return
        self._observer.violation(
            "I3", f"block {index} has two owners in a stable network: n{owners[-1]} and n{number}",
            self._observer.claim_history(index),
        )  # fmt: skip

    def reset(self) -> None:
        """Suspend the check for disputed address blocks because simulated faults resume."""
        self.settled_at = None
        self._owners.clear()


@dataclass(slots=True)
class Healing:
    """The multicasts sent and allowed just after a simulation's faults end."""

    disputed: int  # blocks with two claims when the faults ended
    waiting: int  # clients without an address at that time
    began_with: int  # the multicasts sent before that time
    multicasts: int = 0
    allowed: int = 0


class HealChecker:
    """Checks that recovery takes a constant number of multicasts per disputed address block and node (invariant I4)."""

    WINDOW_S = 60.0

    def __init__(self, observer: Observer, nodes: int) -> None:
        self._observer = observer
        self._nodes = nodes
        self.result: Healing | None = None

    def begin(self, waiting: int) -> None:
        """Start counting the multicasts of recovery. ``waiting`` is the number of clients without an address."""
        now = self._observer.engine.now
        disputed = sum(len(record.claimants(now)) > 1 for record in self._observer.blocks.values())
        self.result = Healing(disputed, waiting, self._observer.multicasts)
        self._observer.engine.after(self.WINDOW_S, self._end)

    def _end(self) -> None:
        result = self.result
        if result is None:
            return
        setup = self._observer.setup
        result.multicasts = self._observer.multicasts - result.began_with
        refreshes = self._nodes * (1 + self.WINDOW_S / (setup.block_timeout_s / 5))
        result.allowed = int(MESSAGES_PER_DISPUTE * (result.disputed + self._nodes + result.waiting) + refreshes)
        if result.multicasts > result.allowed and setup.classic == 0:
            self._observer.violation(
                "I4", f"{result.multicasts} multicasts in {self.WINDOW_S:.0f} s after the heal, {result.allowed} are "
                f"allowed for {result.disputed} disputed blocks, {self._nodes} nodes, {result.waiting} waiting clients",
            )  # fmt: skip


@dataclass(slots=True)
class IdleTraffic:
    """The multicasts sent and allowed in a simulation's idle period."""

    seconds: float
    multicasts: int
    allowed: float

    @property
    def packets_per_s(self) -> float:
        """The idle multicast rate of a simulation, in packets per second."""
        return self.multicasts / self.seconds if self.seconds else 0.0


class IdleChecker:
    """Checks that idle nodes only refresh their block claims (invariant I8).

    A node announces all its blocks in one packet, as rarely as its shortest claim allows. Blocks outside the home
    prefix, which is the part of the pool that classic nodes share, take a second packet. A node without blocks sends
    three packets per claim lifetime. Extra packets are allowed for adopted blocks, new claims and client lookups.
    """

    def __init__(self, observer: Observer) -> None:
        self._observer = observer
        self._shortest: dict[int, int] | None = None  # by node: its shortest claim lifetime; None unless counting
        self._prefixes: dict[int, set[bool]] = {}  # by node: whether its announced blocks are in the home prefix
        self._began = (0.0, 0, 0)  # the time, and the counts of multicasts and DISCOVERs, at the start
        self._claims_at_start: set[tuple[int, int]] = set()  # (node, block) claims at the start
        self._new_claims: set[tuple[int, int]] = set()  # claims made since
        observer.on_claims.append(self._on_claims)

    def begin(self) -> None:
        """Start the idle period in which the simulated nodes' multicasts are counted."""
        self._shortest = {}
        self._prefixes = {}
        now = self._observer.engine.now
        self._claims_at_start = {
            (number, index)
            for index, record in self._observer.blocks.items()
            for number, (_, until) in record.claims.items()
            if until > now
        }
        self._new_claims.clear()
        self._began = (now, self._observer.multicasts, self._observer.discovers)

    def _on_claims(self, number: int, claims: list[tuple[int, int]]) -> None:
        if self._shortest is not None and claims:
            timeout_s = min(timeout_s for _, timeout_s in claims)
            self._shortest[number] = min(timeout_s, self._shortest.get(number, timeout_s))
            block_count = self._observer.setup.pool.block_count
            self._prefixes.setdefault(number, set()).update(index < block_count for index, _ in claims)
            self._new_claims.update({(number, index) for index, _ in claims} - self._claims_at_start)

    def end(self, *, check: bool) -> IdleTraffic:
        """End the simulation's idle period and return its multicast counts."""
        began_at, began_with, discovers_before = self._began
        setup = self._observer.setup
        seconds = self._observer.engine.now - began_at
        allowed = 0.0
        for number, timeout_s in (self._shortest or {}).items():
            # These lines mirror ``core/state/claim_lifetime.py``: a long, even lifetime signals a block with leases. A
            # claim is refreshed three times in the part of its lifetime that no lease needs, less a margin of 5 s.
            # Jitter shortens that period to 70 % at most.
            has_leases = timeout_s == MAX_CLAIM_S or (timeout_s > setup.block_timeout_s and timeout_s % 2 == 0)
            period_s = ((timeout_s - setup.lease_s if has_leases else timeout_s * 0.9) - 5) / 3
            allowed += len(self._prefixes[number]) * (2 + seconds / (0.7 * max(1.0, period_s)))
        owning_nothing = setup.nodes - len(self._shortest or {})
        allowed += owning_nothing * (1 + seconds / (0.7 * setup.claim_lifetime_s / 3))
        self._shortest = None
        allowed += MESSAGES_PER_CLAIM * len(self._new_claims)
        allowed += self._observer.discovers - discovers_before
        allowed += MESSAGES_PER_DISPUTE * self._orphaned(began_at - ADOPTION_TURNS * setup.tentative_timeout_s)
        idle = IdleTraffic(seconds, self._observer.multicasts - began_with, allowed * IDLE_TOLERANCE)
        if check and idle.multicasts > idle.allowed:
            self._observer.violation(
                "I8", f"{idle.multicasts} multicasts in {seconds:.0f} quiet seconds, {idle.allowed:.0f} are allowed"
            )
        return idle

    def _orphaned(self, since: float) -> int:
        """Count the address blocks with a claim that expired after ``since`` without being released."""
        now = self._observer.engine.now
        return sum(
            any(since <= until <= now for _, until in record.claims.values())
            for record in self._observer.blocks.values()
        )


@dataclass(slots=True)
class LeakChecker:
    """Checks that unused blocks are released, and a dead owner's are free ``bound_s`` after claim expiry (I7)."""

    observer: Observer
    bound_s: float
    _empty: dict[int, set[BlockIndex]] = field(default_factory=dict)

    def check_taken(self, number: int, taken: list[BlockIndex], alive: frozenset[int]) -> None:
        """Check that each address block that a node regards as taken has a live or recently expired claim."""
        now = self.observer.engine.now
        for index in taken:
            record = self.observer.block(index)
            if any(owner in alive and until > now for owner, (_, until) in record.claims.items()):
                continue
            last = record.last_until
            if last is not None and last + self.bound_s < now:
                self.observer.violation(
                    "I7", f"n{number} still holds block {index} taken, whose last claim expired {now - last:.0f} s ago",
                    self.observer.claim_history(index),
                )  # fmt: skip

    def check_empty(self, number: int, empty: set[BlockIndex], allowed: int) -> None:
        """Check that a node keeps at most ``allowed`` empty address blocks.

        Call twice, far enough apart that the node must have released the blocks that it does not need.
        """
        before = self._empty.get(number)
        self._empty[number] = empty
        if before is None:
            return
        kept = before & empty
        if len(kept) > allowed:
            index = min(kept)
            self.observer.violation(
                "I7", f"n{number} keeps {len(kept)} blocks that nobody needs, {allowed} would do; block {index} is one",
                self.observer.claim_history(index),
            )  # fmt: skip
