"""The state of the ordered, acknowledged replication stream between this node and one peer."""

from __future__ import annotations

import math
from collections import OrderedDict, deque
from typing import Final

from ...primitives.identifiers import Address, BlockIndex
from ...swarm.sync import BlockSection, Sync
from ..compat.capabilities import tells_terms
from ..identity.peer import Peer
from ..instants import LONG_AGO
from ..state.blocks import TRANSIT_S
from ..state.terms import Seconds

WINDOW: Final = 32  # unacknowledged segments; a burst that a socket buffer of default size holds
FIRST_SEQUENCE: Final = 1  # in the first message of a node with an empty store
PROGRESS_STEP_S: Final = 1.0  # between two records of how far a peer's stream has got
ROUND_TRIP_STEP_S: Final = 0.5


class Update:
    """The lease changes yet to be sent to a peer about one address block.

    Records are read when they leave, so changes coalesce.

    ``asks``: request a comparison. ``answers``: the comparison that is complete once all ``addresses`` have left.
    ``gone_epoch``: report that this node does not store the block with that epoch.
    """

    __slots__ = ("addresses", "answers", "asks", "gone_epoch", "may_leave")

    def __init__(self) -> None:
        self.addresses: dict[Address, None] = {}
        self.asks = self.may_leave = False
        self.answers = 0
        self.gone_epoch: int | None = None


class Channel:
    """Both directions of a replication stream.

    Sending: ``updates`` by block; ``renewed`` addresses, which wait until ``renewals_at``; ``in_flight`` segments,
    numbered from ``base``, sent ``attempts`` times, last at ``sent_at``. Receiving: all up to ``received`` have arrived
    from the peer's ``incarnation``. ``seen``: its commit sequence before its last restart.
    """

    def __init__(self, peer: Peer, base: int, now: float) -> None:
        self.peer = peer
        self.updates: OrderedDict[BlockIndex, Update] = OrderedDict()
        self.renewed: dict[Address, None] = {}
        self.renewals_at = math.inf
        self.in_flight: deque[list[BlockSection]] = deque()
        self.base = base
        self.attempts = 0
        self.sent_at = now
        self.waiting_since = now  # for the next acknowledgement
        self.round_trip_s = 0.0  # includes a commit at each end
        self.incarnation = peer.incarnation
        self.former_incarnation = b""
        self.restarted_at = LONG_AGO
        self.received = 0
        self.owes_ack = False
        self.seen = 0
        self.reported = 0  # the highest commit sequence of this process of the peer
        self._remembered = peer.sequence  # from before this channel, of an unknown incarnation of the peer
        self.acknowledged_at = LONG_AGO
        self._bases: deque[tuple[float, int]] = deque()  # by when the peer's stream had got how far
        self._early: dict[int, Sync] = {}
        # The ledger.
        self.ledger_version = -1  # the latest that was queued; -1 if the peer may lack it
        self.sent_terms: Seconds = {}  # this node's in that version
        self.unsent_pages: deque[bytes] = deque()
        self.sent_pages: dict[int, bytes] = {}  # by segment number, until acknowledged
        self.received_pages = bytearray()
        self.has_named_store = False  # this process of the peer has sent its ledger
        self.has_ledger = False  # and has acknowledged any version of this node's

    @property
    def is_store_known(self) -> bool:
        """Whether the peer has told which store it has, or is of a version that cannot tell."""
        return self.has_named_store or not tells_terms(self.peer)

    @property
    def is_behind(self) -> bool:
        """Whether the peer's store has lost commits, and the peer has yet to learn that."""
        return self.reported < self.seen

    def update(self, index: BlockIndex) -> Update:
        """Return the pending replication update of an address block, creating it if necessary."""
        update = self.updates.get(index)
        if update is None:
            update = self.updates[index] = Update()
        return update

    def take_in_flight(self, up_to: int) -> list[BlockSection]:
        """Remove the sent replication segments up to that number, and return their per-block sections."""
        sections: list[BlockSection] = []
        while self.in_flight and self.base <= up_to:
            sections += self.in_flight.popleft()
            self.sent_pages.pop(self.base, None)
            self.base += 1
        return sections

    def note_acknowledged(self, now: float) -> None:
        """Update a peer's round-trip estimate. It rises slowly, since a long wait may be due to loss."""
        self.round_trip_s = min(now - self.waiting_since, self.round_trip_s + ROUND_TRIP_STEP_S)
        self.waiting_since = now

    def restart(self, incarnation: bytes, now: float, *, has_handed_over: bool) -> None:
        """Expect a new replication stream from a peer that has restarted.

        ``has_handed_over``: the peer stopped cleanly, so it may return with a new disk without any lease being lost.
        """
        # Keep the stored sequence apart until ``check_remembered`` has compared it. Prevents (Lost disks): this node
        # restores an unreplicated lease, which opens the channel before the peer's row is read; the peer has kept
        # running, and takes the stored sequence as proof that its disk was rolled back.
        if not self.incarnation or has_handed_over:
            self._remembered = self.peer.sequence
        self.former_incarnation = self.incarnation
        self.incarnation = incarnation
        self.restarted_at = now
        self.seen = 0 if self._remembered else self.peer.sequence
        self.received = 0
        self.reported = 0
        self.has_named_store = False
        self.has_ledger = False
        self._early.clear()
        self._bases.clear()

    def has_gone_back(self, message: Sync, now: float) -> bool:
        """Record a segment's position, and return whether the peer's stream has gone back in time.

        That is so if the segment lags further than a delay explains, as after a VM was reverted to a snapshot.
        """
        bases = self._bases
        base = message.base + message.is_stopping  # a process that stops never resumes
        while len(bases) > 1 and bases[1][0] < now - TRANSIT_S:
            bases.popleft()
        if not bases or base > bases[-1][1]:
            seen_by = bases.pop()[0] if bases and now < bases[-1][0] else now + PROGRESS_STEP_S
            bases.append((seen_by, base))
        return base < bases[0][1] and bases[0][0] < now - TRANSIT_S

    def is_store_new(self, sequence: int) -> bool:
        """Return whether the first commit sequence of a peer's process shows that its store was replaced."""
        return sequence <= FIRST_SEQUENCE < self._remembered

    def forget_sequence(self) -> None:
        """Forget a peer's former commit sequence, so that its new store is not reported as a loss."""
        self._remembered = 0

    def check_remembered(self, sequence: int) -> None:
        """Compare a peer's commit sequence with the one remembered from earlier, and report a rollback if it is lower.

        If it is not lower, nothing is reported, since the peer may never have restarted.
        """
        if sequence < self._remembered:
            self.seen = self._remembered
        self._remembered = 0

    def accept(self, message: Sync) -> list[Sync]:
        """Accept a replication segment, and return the segments that are now in sequence."""
        if message.base > self.received + 1:  # the sender has abandoned earlier segments
            self.received = message.base - 1
            self._early = {number: early for number, early in self._early.items() if number > self.received}
        self.owes_ack = self.owes_ack or message.number > 0
        if self.received < message.number <= self.received + WINDOW:
            self._early[message.number] = message
        segments: list[Sync] = []
        if not message.number and message.base == self.received + 1:  # renewals, which no later segment has overtaken
            segments.append(message)
        while self.received + 1 in self._early:
            self.received += 1
            segments.append(self._early.pop(self.received))
        return segments
