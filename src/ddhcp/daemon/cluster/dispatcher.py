"""The memos that this daemon sends and gets: who is told what, and who deals with what comes."""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Iterator
from typing import Final

from ...core import Node
from ...core import events as e
from ...core.effects import HeardMemo, StoreEffect
from ...store.history import HistoryRow
from ..host_names import HostNames
from ..runtime.deferred import Deferred
from .lease_query import LeaseQuery, Target
from .lease_responder import LeaseResponder
from .messages import (
    PAST_PER_MEMO,
    ClientsReply,
    ClientsRequest,
    HistoryReply,
    HistoryRequest,
    Memo,
    MessageError,
    ReservationsDigest,
    ReservationsUpdate,
    read,
    write,
)
from .poll import Polls
from .reservation_sync import ReservationSync

WAIT_S: Final = 1.5  # for nodes that do not answer at once; whoever asks then asks again
ANSWERS_PER_S: Final = 200  # each of some 0.1 ms and 1.1 kB at most
BURST: Final = 200
COSTLY: Final = 10  # answers that one counts for which reads the store, or tells many reservations
GONE_AFTER_S: Final = 3600.0  # a node that was silent for longer has no leases any more


_QUESTIONS: Final = (ClientsRequest, ReservationsDigest, HistoryRequest)


class ClusterDispatcher:
    """``feed(event)``: has the node handle an event. ``names()``: what hosts are called. ``save(effect)``: has the
    store remember something. ``read_past(subject, at)``: who had an address, by this node's store. ``tells_leases``:
    whether other nodes are told of this one's leases; one that lacks the swarm's key, if there is one, never is."""

    def __init__(
        self, node: Node, feed: Callable[[e.Event], None], names: Callable[[], HostNames],
        save: Callable[[StoreEffect], None],
    ) -> None:  # fmt: skip
        self._node = node
        self._feed = feed
        self.tells_leases = True
        self.survey = LeaseQuery(self._targets, self._send)
        self._answering = LeaseResponder(node, names)
        self._tokens, self._filled_at = float(BURST), -math.inf  # for answers
        self.read_past: Callable[[int | bytes, float | None], Deferred[list[HistoryRow]]] = _nothing_past
        self._polls: Polls[tuple[HistoryRow, ...]] = Polls()
        self.hosts = ReservationSync(node, feed, save, self._send, self._able, random.Random())
        self._waiting: list[tuple[float, Deferred[float]]] = []  # for the end of a round, until when

    def deadline(self) -> float:
        """When :meth:`run` wants to be called next; infinity if never."""
        waited_until = min((until for until, _ in self._waiting), default=math.inf)
        return min(self.survey.deadline(), self.hosts.deadline(), self._polls.deadline(), waited_until)

    def run(self, now: float) -> None:
        """Do what is due."""
        self.survey.run(now)
        self.hosts.run(now)
        self._polls.run(now)
        self._settle(now)

    def ask_all(self, now: float) -> Deferred[float] | None:
        """Have the other nodes asked for their clients, unless that was done just now. What comes of it is an instant:
        when all have answered, or those who ask have waited for long enough. None if there is nothing to wait for."""
        self.survey.want(now)
        if not self.survey.waiting:
            return None
        later: Deferred[float] = Deferred()
        self._waiting.append((now + WAIT_S, later))
        return later

    def _settle(self, now: float) -> None:
        if self._waiting:
            due = [later for until, later in self._waiting if until <= now or not self.survey.waiting]
            self._waiting = [each for each in self._waiting if each[1] not in due]
            for later in due:
                later.settle(now)

    def heard(self, effect: HeardMemo, now: float) -> None:
        """Another node's daemon said something."""
        try:
            memo = read(effect.data)
        except MessageError:
            return
        if isinstance(memo, _QUESTIONS):
            if self._may_answer(memo, now):
                self._answer(effect.source, memo, now, is_trusted=effect.is_trusted)
        elif not effect.is_trusted:
            return
        elif isinstance(memo, ClientsReply):
            self.survey.heard(effect.source, memo, now)
            self._settle(now)
        elif isinstance(memo, ReservationsUpdate):
            self.hosts.told(effect.source, memo, now)
        else:
            self._polls.heard(effect.source, memo.number, memo.rows)
            self._polls.run(now)

    def _may_answer(self, memo: ClientsRequest | ReservationsDigest | HistoryRequest, now: float) -> bool:
        """Whether there were not too many questions lately, whoever asks. Some cost more than others."""
        self._tokens = min(BURST, self._tokens + (now - self._filled_at) * ANSWERS_PER_S)
        self._filled_at = now
        cost = 1 if isinstance(memo, ClientsRequest) else COSTLY
        if self._tokens < cost:
            return False
        self._tokens -= cost
        return True

    def _answer(
        self, source: bytes, memo: ClientsRequest | ReservationsDigest | HistoryRequest, now: float, *, is_trusted: bool
    ) -> None:
        if isinstance(memo, ClientsRequest):
            is_open = self.tells_leases and is_trusted
            told = self._answering.answer(memo, now) if is_open else ClientsReply(memo.number, is_private=True)
            self._send(source, told)
        elif not is_trusted:
            return
        elif isinstance(memo, ReservationsDigest):
            self.hosts.compared(source, memo)
        else:
            self._tell_past(source, memo)

    # --- the past -------------------------------------------------------------------------------

    @property
    def tells_past(self) -> bool:
        """Whether nodes tell each other who had an address: that is more than whoever reaches the server link may know,
        so only with a key."""
        return self._node.config.keys is not None and self.tells_leases

    def ask_past(
        self, subject: int | bytes, at: int, now: float
    ) -> Deferred[tuple[dict[bytes, tuple[HistoryRow, ...]], set[bytes]]]:
        """Ask the other nodes who had an address, or which ones a device had."""
        nodes = self._able(now) if self.tells_past else []
        return self._polls.begin(nodes, lambda node, number: self._send(node, HistoryRequest(number, subject, at)), now)

    def _tell_past(self, source: bytes, memo: HistoryRequest) -> None:
        if not self.tells_past:
            return

        def tell(rows: list[HistoryRow] | Exception) -> None:
            told = () if isinstance(rows, Exception) else tuple(rows[:PAST_PER_MEMO])
            self._send(source, HistoryReply(memo.number, told))

        self.read_past(memo.subject, memo.at or None).then(tell)

    def _send(self, address: bytes, memo: Memo) -> None:
        self._feed(e.SendMemo(write(memo), address))

    def lost(self, now: float) -> set[bytes]:
        """The nodes that do not tell their clients, because they are silent or of an earlier version."""
        found = self.survey.found
        missing = found.missing if found is not None else {}
        silent = {peer.address for peer in self._node.inspect.peers(now) if peer.state == "silent"}
        return silent | {address for address, why in missing.items() if why in ("silent", "older")}

    def _able(self, now: float) -> list[bytes]:
        """The nodes that are there and read memos."""
        return [peer.address for peer in self._node.inspect.peers(now) if peer.reads_memos and peer.state == "up"]

    def _targets(self, now: float) -> Iterator[Target]:
        for peer in self._node.inspect.peers(now):
            if peer.state == "stopped" or peer.heard_ago_s > GONE_AFTER_S:
                continue
            reason = "" if peer.reads_memos else "classic" if peer.is_ours is False else "older"
            yield Target(peer.address, reason, is_doubtful=peer.state == "silent")


def _nothing_past(subject: int | bytes, at: float | None) -> Deferred[list[HistoryRow]]:
    raise ValueError("nothing is remembered here")
