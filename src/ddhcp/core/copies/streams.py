"""How other nodes are told of the leases in a block: each of them by a stream of numbered sections.

A section says how the leases that changed stand now, not what happened to them, so saying it again does no harm. The
next one leaves when the last is acknowledged. Who lost the thread is told the whole block again.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import islice
from typing import Final

from ...swarm import (
    CAN_KEEP,
    LEASE_LEASED,
    MAX_EXTENSION_TARGET,
    SECTION_OVERHEAD,
    LeaseRecord,
    Replicate,
    Section,
    record_size,
)
from ..ownership.ownership import Ownership
from ..state.blocks import DRIFT, TRANSIT_S
from ..state.component import Component, State
from ..state.lease import LASTING, Lease
from ..state.timers import Timers
from .lease_records import gone, told

RETRY_DELAYS_S = (0.25, 0.5, 1.0, 2.0, 2.0, 2.0)  # after these a node is taken to be silent
ATTEMPTS_AT_END: Final = 3  # with which a node that stops finds out who is there
MAX_FLYING = 128  # blocks with something unacknowledged at one node: a burst that a slow link still takes
_MAX_NUMBER = 0xFFFFFFFF


@dataclass(slots=True, eq=False)
class Link:
    """The streams to one node, by block. ``ready``: those with something to tell and nothing flying; they go on at
    ``send_at``. ``flying``: those that wait for an answer; they say the same again at ``retry_at``. ``silent_at``: when
    the node was given up, minus infinity if it answers."""

    address: bytes
    streams: dict[int, Stream] = field(default_factory=dict)
    ready: dict[int, Stream] = field(default_factory=dict)
    flying: dict[int, Stream] = field(default_factory=dict)
    send_at: float = math.inf
    retry_at: float = math.inf
    attempts: int = 0
    silent_at: float = -math.inf


@dataclass(slots=True, eq=False)
class Stream:
    """What one node is told of one block.

    ``number``: drawn anew when the stream begins, 0 before. ``sequence``: the number of the latest section.
    ``changed``: the addresses of which the next sections tell. ``flying``: the section that is not acknowledged yet;
    ``waits``: whether it leaves only when all before it is on disk. ``told``: by address, whose it was last said to be,
    and up to when it would be kept for that client.

    ``is_dropped``: the node is to forget the block. ``is_given``: the block is to be its own, or is. ``lost``: the
    leases that this node had in the block, if the other one has won it.
    """

    link: Link
    index: int
    lost: dict[int, Lease] | None = None
    is_given: bool = False
    is_dropped: bool = False
    number: int = 0
    sequence: int = 0
    changed: dict[int, None] = field(default_factory=dict)
    flying: Section | None = None
    waits: bool = False
    told: dict[int, tuple[bytes, float]] = field(default_factory=dict)

    def is_held_by(self, address: int, client: bytes, now: float) -> bool:
        """Whether ``address`` is this client's as far as the node was told."""
        holder, until = self.told.get(address, (b"", -math.inf))
        return holder == client and until > now

    def is_known(self, address: int) -> bool:
        """Whether the node has acknowledged how ``address`` stands now, and before that the beginning, by which it
        forgot all that it had been told earlier."""
        heard = self.sequence if self.flying is None else self.sequence - 1
        flying = () if self.flying is None else self.flying.leases
        is_under_way = address in self.changed or any(record.address == address for record in flying)
        return heard > 0 and not self.is_dropped and not is_under_way


class Streams(Component):
    """All streams of this node. Who is to be told of which block is decided in ``replication.py``."""

    def __init__(self, state: State, ownership: Ownership) -> None:
        super().__init__(state)
        self._ownership = ownership
        self.links: dict[bytes, Link] = {}
        self._latest_number = self._context.rng.getrandbits(32)
        self._due: Timers[bytes] = Timers()  # when there is something to do for a link

    # --- what others know -------------------------------------------------------------------------

    def find(self, address: bytes, index: int) -> Stream | None:
        """What the node at ``address`` is told of a block."""
        link = self.links.get(address)
        return None if link is None else link.streams.get(index)

    def lag(self) -> int:
        """How many changed leases some node has not acknowledged."""
        streams = [stream for link in self.links.values() for stream in link.streams.values()]
        flying = [stream.flying for stream in streams if stream.flying is not None]
        return sum(len(stream.changed) for stream in streams) + sum(len(section.leases) for section in flying)

    def is_known_everywhere(self, address: int) -> bool:
        """Whether every node that was ever told of ``address`` has acknowledged how it stands now."""
        index = self._context.pool.index_of(address)
        return all(link.streams[index].is_known(address) for link in self.links.values() if index in link.streams)

    def can_be_asked(self, index: int) -> bool:
        """Whether all who were told of an own block are there, and say which leases in it they prolonged."""
        told = [self._peers.get(link.address) for link in self.links.values() if index in link.streams]
        return all(peer is not None and peer.is_candidate and peer.can(CAN_KEEP) for peer in told)

    def _doubt(self, index: int, now: float) -> None:
        """A node may have forgotten which leases in a block it prolonged. They run for that long at most."""
        block = self._table.get(index)
        if block is not None:
            ended_by = now + self._context.longest_lease_s * (1 + DRIFT) + TRANSIT_S
            block.unsure_until = max(block.unsure_until, ended_by)

    # --- beginning and ending ---------------------------------------------------------------------

    def tell(self, address: bytes, index: int, now: float, lost: dict[int, Lease] | None = None) -> Stream:
        """Begin to tell the node at ``address`` of an own block, or of one that it has won, in which these leases were
        ``lost``."""
        link = self.links.get(address)
        if link is None:
            link = self.links[address] = Link(address)
        stream = link.streams[index] = Stream(link, index, lost, is_given=lost is not None)
        self.begin(stream, now)
        return stream

    def begin(self, stream: Stream, now: float) -> None:
        """Tell a node the whole block from the start, or to forget it."""
        if stream.number:
            self._doubt(stream.index, now)
        self._latest_number = self._latest_number % _MAX_NUMBER + 1
        stream.number, stream.sequence, stream.flying = self._latest_number, 0, None
        stream.link.flying.pop(stream.index, None)
        stream.told.clear()
        stream.changed.clear()
        if not stream.is_dropped:
            leases = self._leases.in_block(stream.index) if stream.lost is None else stream.lost.values()
            stream.changed.update((lease.address, None) for lease in leases if lease.state in LASTING)
        self.go_on(stream, now)

    def begin_again(self, link: Link, now: float) -> None:
        """A node is there again, or has forgotten everything."""
        link.silent_at = -math.inf
        for stream in link.streams.values():
            self.begin(stream, now)

    def end(self, stream: Stream, now: float) -> None:
        """There is nothing more to tell a node of a block."""
        link = stream.link
        for streams in (link.streams, link.ready, link.flying):
            streams.pop(stream.index, None)
        self._doubt(stream.index, now)
        if not link.streams:
            self.links.pop(link.address, None)
            self._due.cancel(link.address)

    def forget_block(self, index: int, now: float) -> None:
        """A block is ours no more. Its new owner, or the claim that gave it up, tells those who have copies."""
        streams = [link.streams[index] for link in self.links.values() if index in link.streams]
        for stream in streams:
            if stream.lost is None:
                self.end(stream, now)

    def forget_node(self, address: bytes, now: float) -> None:
        """A node has stopped."""
        link = self.links.get(address)
        for stream in list(link.streams.values()) if link is not None else ():
            self.end(stream, now)

    # --- sending --------------------------------------------------------------------------------

    def deadline(self) -> float:
        """When :meth:`run` wants to be called next; infinity if never."""
        return self._due.next_at() if self._context.link_up else math.inf

    def go_on(self, stream: Stream, at: float) -> None:
        """A stream has something to tell by ``at``."""
        link = stream.link
        if stream.flying is None:
            link.ready[stream.index] = stream
        link.send_at = min(link.send_at, at)
        self._schedule(link)

    def _schedule(self, link: Link) -> None:
        if link.silent_at == -math.inf:
            self._due.set(link.address, min(link.send_at, link.retry_at))

    def answered(self, link: Link, now: float) -> None:
        """A node has answered: what could not leave before does."""
        link.send_at = now if link.ready else math.inf
        self._await_answer(link, now)

    def _await_answer(self, link: Link, now: float) -> None:
        link.attempts = 0
        link.retry_at = now + RETRY_DELAYS_S[0] if link.flying else math.inf
        self._schedule(link)

    def run(self, now: float) -> list[bytes]:
        """Send what is due. Returns the nodes that have not answered, however often they were told.

        A new lease leaves at once, so that it is under way before its client knows it, but not before it is on disk. A
        node may grant it anew in this one's place; if this one ended before its commit and came back, it would not know
        of that, and give the address to another client."""
        silent: list[bytes] = []
        while self._context.link_up and (address := self._due.pop(now)) is not None:
            link = self.links[address]
            if link.retry_at > now or not link.flying:
                self._send_next(link, now)
                continue
            link.attempts += 1
            if link.attempts < (ATTEMPTS_AT_END if self._context.stopping else len(RETRY_DELAYS_S)):
                link.retry_at = now + RETRY_DELAYS_S[link.attempts]
                self._send(link, link.flying.values())
                self._schedule(link)
            else:
                link.silent_at = now
                silent.append(address)
        if silent:  # of nodes that nobody remembers nothing has to be known
            links = self.links.items()
            self.links = {x: link for x, link in links if link.silent_at == -math.inf or self._peers.get(x) is not None}
        return silent

    def _send_next(self, link: Link, now: float) -> None:
        """Send the next section of each stream that has one."""
        is_awaited = bool(link.flying)
        begun = list(islice(link.ready.values(), MAX_FLYING - len(link.flying)))
        for stream in begun:
            link.flying[stream.index] = link.ready.pop(stream.index)
            self._write_section(stream, now)
        self._send(link, begun)
        link.send_at = math.inf
        if is_awaited:
            self._schedule(link)
        else:
            self._await_answer(link, now)

    def _write_section(self, stream: Stream, now: float) -> None:
        """Put as many of the changed addresses as fit into one message into the next section."""
        records: list[LeaseRecord] = []
        size, longest_s = SECTION_OVERHEAD, 0
        # What a node is to forget may still wait for the disk, and must not reach it afterwards.
        stream.waits = stream.is_dropped
        for address in list(stream.changed):
            lease = self._leases.at(address) if stream.lost is None else stream.lost[address]
            record = told(lease, self._context.keep_s, now) if lease is not None else gone(address)
            size += record_size(record)
            if records and size > MAX_EXTENSION_TARGET:
                break
            records.append(record)
            del stream.changed[address]
            longest_s = max(longest_s, record.remaining_s)
            if record.state == LEASE_LEASED and not stream.is_held_by(address, record.identity, now):
                stream.waits = True
            stream.told[address] = (record.identity, now + record.remaining_s + record.kept_s)
        if self._ownership.counts_on(stream.index, longest_s, now):
            stream.waits = True  # who hears of a lease believes that its block is promised for as long
        stream.sequence += 1
        stream.flying = Section(
            stream.index, stream.number, stream.sequence, tuple(records),
            is_reset=stream.sequence == 1, has_more=bool(stream.changed), is_dropped=stream.is_dropped,
            is_yours=stream.is_given and stream.lost is None, is_lost=stream.lost is not None,
        )  # fmt: skip

    def _send(self, link: Link, streams: Iterable[Stream]) -> None:
        """Send what is flying of these streams, in as few messages as it needs."""
        sections: list[Section] = []
        size, waits = 0, False
        for stream in streams:
            assert stream.flying is not None
            section_size = SECTION_OVERHEAD + sum(record_size(record) for record in stream.flying.leases)
            if sections and size + section_size > MAX_EXTENSION_TARGET:
                self._context.tell(link.address, Replicate(tuple(sections)), durable=waits)
                sections, size, waits = [], 0, False
            sections.append(stream.flying)
            size, waits = size + section_size, waits or stream.waits
        if sections:
            self._context.tell(link.address, Replicate(tuple(sections)), durable=waits)
