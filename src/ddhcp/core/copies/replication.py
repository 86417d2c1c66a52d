"""Which nodes keep copies of this node's leases, and who gets its blocks when it stops.

For each block those are the first nodes on the ring (``placement.py``) that answer. How they are told is in
``streams.py``.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Final

from ...swarm import CAN_INHERIT, CAN_REPLICATE, Progress, ReplicateAck, Section
from ..effects import Effect, ForgetBlock, ForgetLease, ProlongLease, SaveLease
from ..membership.placement import Placement
from ..state.component import Component, State
from ..state.internal_events import LeasesAcknowledged, LeasesInherited
from ..state.lease import LEASED
from ..state.peers import Peer
from .streams import Stream, Streams

# For so much of a lease a renewal waits for company, and for a second at least. Until then the copies say the former
# end, and that the address is kept for its client long after that.
RENEWAL_WAITS: Final = 1 / 20
BACK_AFTER_S: Final = 30.0  # a node that did not answer may keep copies again, if it is heard after that


class Replication(Component):
    """The owner's side. What is stored is replicated: :meth:`note` looks at the effects of each event."""

    def __init__(self, state: State, placement: Placement, streams: Streams) -> None:
        super().__init__(state)
        self._placement = placement
        self._streams = streams
        # By own block: the streams to those who keep copies, by address, in their order on the ring; and who will not.
        self._copied_to: dict[int, dict[bytes, Stream]] = {}
        self._refusals: dict[int, set[bytes]] = {}
        self.heirs: dict[int, Stream] = {}  # by block, while this node stops: the stream to who is to have it

    def targets(self, index: int) -> tuple[bytes, ...]:
        """The addresses of the nodes that keep copies of own block ``index``."""
        return tuple(self._copied_to.get(index, ()))

    def acknowledged(self, address: int) -> tuple[int, int]:
        """How many nodes have acknowledged how ``address`` stands now, and how many are told of it."""
        streams = self._copied_to.get(self._context.pool.index_of(address), {}).values()
        return sum(stream.is_known(address) for stream in streams), len(streams)

    # --- who is there ---------------------------------------------------------------------------

    @property
    def _count(self) -> int:
        """How many copies each block is to have: one at least when this node stops, as who has it gets the block."""
        return max(self._context.config.replicas if self._context.is_replicated else 0, int(self._context.stopping))

    def on_ours(self, peer: Peer, is_new: bool, now: float) -> None:
        """A ddhcp node is there. ``is_new``: it has started anew, and forgotten what it was told."""
        link = self._streams.links.get(peer.address)
        if link is not None and (is_new or link.silent_at > -math.inf):
            self._streams.begin_again(link, now)
        if peer.is_candidate or not self._count or not peer.can(CAN_REPLICATE):
            return
        peer.is_candidate = self._context.has_stand_ins = True
        for index in self._table.ours:
            if index in self._copied_to or self._leases.usage(index)[1]:
                self.choose(index, now)

    def on_heard(self, peer: Peer, now: float) -> None:
        """A node that keeps no copies spoke."""
        link = self._streams.links.get(peer.address)
        if peer.is_ours and not peer.has_left and (link is None or link.silent_at + BACK_AFTER_S <= now):
            self.on_ours(peer, False, now)

    def on_left(self, peer: Peer, now: float) -> None:
        """A node has stopped in good order: it prolongs no lease any more."""
        self._replace(peer.address, now)
        self._streams.forget_node(peer.address, now)

    def _replace(self, address: bytes, now: float) -> None:
        """A node is not there: others keep its copies."""
        peer = self._peers.get(address)
        if peer is not None:
            peer.is_candidate = False
        for index in [index for index, streams in self._copied_to.items() if address in streams]:
            self.choose(index, now)

    # --- who keeps copies -----------------------------------------------------------------------

    def choose(self, index: int, now: float) -> None:
        """Choose who keeps copies of an own block: new ones are told everything, former ones to forget it."""
        refusals, before = self._refusals.get(index, ()), self._copied_to.get(index, {})

        def may_keep(address: bytes) -> bool:
            peer = self._peers.get(address)
            return peer is not None and peer.is_candidate and address not in refusals

        chosen = self._placement.heirs(index, self._count, may_keep, now)
        streams = self._copied_to[index] = {
            address: before.get(address) or self._streams.tell(address, index, now) for address in chosen
        }
        for address, stream in before.items():
            if address not in streams and not stream.is_given:
                stream.is_dropped = True
                self._streams.begin(stream, now)
        if self._context.stopping:
            self._choose_heir(index, now)

    def _choose_heir(self, index: int, now: float) -> None:
        """The first one with a copy that can gets the block. It is told so when it has answered, and that is not taken
        back: it may have the block by then."""
        heir = self.heirs.get(index)
        if heir is not None and heir.is_given:
            return
        self.heirs.pop(index, None)
        for address, stream in self._copied_to[index].items():
            peer = self._peers.get(address)
            if peer is not None and peer.can(CAN_INHERIT):
                self.heirs[index] = stream
                self._streams.go_on(stream, now)
                return

    # --- what they are told ---------------------------------------------------------------------

    def note(self, effects: Sequence[Effect], now: float) -> None:
        """Learn from what an event has this node store which leases have changed."""
        for effect in effects:
            if isinstance(effect, SaveLease):
                self.changed(effect.lease.address, now)
            elif isinstance(effect, (ProlongLease, ForgetLease)):
                self.changed(effect.address, now)
            elif isinstance(effect, ForgetBlock):
                self._copied_to.pop(effect.index, None)
                self._refusals.pop(effect.index, None)
                self._streams.forget_block(effect.index, now)

    def changed(self, address: int, now: float) -> None:
        """Have those who keep copies told how ``address`` stands."""
        index = self._context.pool.index_of(address)
        if index not in self._copied_to:
            if index not in self._table.ours:
                return
            self.choose(index, now)
        lease = self._leases.at(address)
        client = lease.identity if lease is not None and lease.state is LEASED else b""
        may_wait = bool(client) and not self._context.config.replicas_before_ack
        renewal_at = now + max(1.0, RENEWAL_WAITS * self._context.longest_lease_s)
        for stream in self._copied_to[index].values():
            stream.changed[address] = None
            is_renewal = may_wait and stream.is_held_by(address, client, now)
            self._streams.go_on(stream, renewal_at if is_renewal else now)

    def run(self, now: float) -> None:
        """Tell what is due, and find others for those who do not answer."""
        while silent := self._streams.run(now):
            for address in silent:
                self._context.count("swarm.replicas_lost")
                self._replace(address, now)

    # --- what they answer -----------------------------------------------------------------------

    def on_ack(self, message: ReplicateAck, peer: Peer, now: float) -> None:
        """A node tells how far it is."""
        link = self._streams.links.get(peer.address)
        if link is None:
            self._context.count("swarm.drop.unasked-answer")
            return
        for progress in message.blocks:
            stream = link.streams.get(progress.index)
            if stream is None or stream.number != progress.stream:
                continue
            if progress.is_unknown:
                self._streams.begin(stream, now)
            elif stream.flying is not None and progress.is_refused:
                self._refused(stream, now)
            elif stream.flying is not None and progress.sequence == stream.sequence:
                self._acknowledged(stream, stream.flying, progress, now)
        if link.streams:
            self._streams.answered(link, now)

    def _refused(self, stream: Stream, now: float) -> None:
        """A node will not have this block."""
        if stream.lost is not None:
            self._streams.end(stream, now)
            return
        stream.is_given = False
        self._refusals.setdefault(stream.index, set()).add(stream.link.address)
        self.choose(stream.index, now)

    def _acknowledged(self, stream: Stream, section: Section, progress: Progress, now: float) -> None:
        """A node has heard a section: the next one may follow."""
        address, index = stream.link.address, stream.index
        if section.leases:
            told = tuple(record.address for record in section.leases)
            self._context.internal_events.append(LeasesAcknowledged(told, progress.has_prolonged))
        is_all_given = stream.is_given and not stream.changed
        if is_all_given:
            self._context.internal_events.append(LeasesInherited(index, address))
        if is_all_given or stream.is_dropped:
            self._streams.end(stream, now)
            return
        stream.flying = None
        del stream.link.flying[index]
        stream.is_given = stream.is_given or self.heirs.get(index) is stream
        if stream.is_given or stream.changed:
            self._streams.go_on(stream, now)
