"""Judges the answers of a lease history by the promises in docs/explanation/how-it-works.md.

The judge knows what the devices were told, by whom, and when each server ran or was cut off. It never looks into
a server.
"""

import math
from bisect import bisect_right
from collections import defaultdict
from dataclasses import dataclass
from operator import attrgetter

MARGIN_S = 3600  # the longest break between two leases that a period may hide
TOGETHER_S = 120  # for which two servers must run for one to learn what the other knows
UNORDERED_S = 1  # within which no server can tell which side of a split has leased an address last
ROUNDING_S = 3  # the answers have whole seconds, and so have the messages between servers


@dataclass
class Run:
    """A time in which the daemon of ``server`` ran. A replacement is another server."""

    server: object
    began_at: float
    ended_at: float = math.inf


@dataclass
class Cut:
    """A time in which ``server`` could reach no other."""

    server: object
    began_at: float
    ended_at: float = math.inf


@dataclass
class Holding:
    """A time in which a device used an address without a break."""

    ends_at: float


@dataclass
class Message:
    """An ACK of ``server`` for a lease ``until`` some time, or a RELEASE to that server, which has no ``holding``."""

    mac: str
    server: object
    server_name: str
    at: float
    until: float
    holding: Holding | None


class Judge:
    """``skew_s``: by how much a server's clock may be wrong after it was set."""

    def __init__(self, skew_s):
        self._blur_s = ROUNDING_S + skew_s
        self.runs = []
        self.cuts = []  # in the order of time, and one at a time
        self.messages = defaultdict(list)  # by address, in the order of time

    def check(self, server, now, periods, *, address=None, mac=None, at=None):
        """Assert that ``periods`` are a true answer to a query of an address or a device, and perhaps of a moment."""
        first, last = (-math.inf, now) if at is None else (at, at)
        for each in self.messages if address is None else [address]:
            messages = self.messages[each]
            for device in {message.mac for message in messages} if mac is None else [mac]:
                own = [period for period in periods if (period["address"], period["mac"]) == (each, device)]
                named = [(period["began_at"], period["ended_at"] or now) for period in own]
                acks = [message for message in messages if message.mac == device and message.holding]
                case = f"{each} and {device} at {now:.0f}: {own}"
                for period in own:
                    is_end = period["ended_at"] is not None and not period["at_most"]
                    for renewed_at in [period["began_at"]] + [period["heard_at"]] * (not is_end):
                        assert any(abs(ack.at - renewed_at) <= self._blur_s for ack in acks), (
                            f"no ACK was sent at {renewed_at}; {case}"
                        )
                    span = period["began_at"] - self._blur_s, (period["ended_at"] or now) + self._blur_s
                    within = [ack for ack in acks if span[0] <= ack.at <= span[1]]
                    served_by = {ack.server_name for ack in within}
                    assert period["node"] in {*served_by, None}, f"at={span[0]} served by {served_by}; {case}"
                    assert not is_end or self._has_ended(period["ended_at"], device, messages), (
                        f"no end at={period['ended_at']}; {case}"
                    )
                until = math.inf
                for ack in reversed(acks):
                    until = min(until, ack.until)  # an ACK replaces the last one
                    start = max(first, ack.at + self._blur_s)
                    end = min(last, min(until, ack.holding.ends_at, now) - self._blur_s)
                    if start <= end and self._must_know(server, ack, now) and not _covers(named, start, end):
                        rivals = [each for each in messages if self._are_unordered(ack, each)]
                        assert rivals, f"a running lease is missing: {ack}; {case}"
                allowed = [self._allowed(server, ack, messages, now, MARGIN_S) for ack in acks]
                for period in own:
                    # An end that is not exact may be late by any time, but not past the next device.
                    heard_at, ended_at = period["heard_at"], period["ended_at"] or now
                    last_acks = [ack for ack in acks if heard_at - self._blur_s <= ack.at <= ended_at + self._blur_s]
                    at_most = allowed + [self._allowed(server, ack, messages, now, math.inf) for ack in last_acks]
                    for start, end, spans in ((period["began_at"], heard_at, allowed), (heard_at, ended_at, at_most)):
                        start, end = max(first, start), min(last, end)
                        assert start > end or _covers(spans, start, end), f"no lease at={start}; {case}"
        for period in periods:
            assert any(each.mac == period["mac"] for each in self.messages[period["address"]]), f"invented: {period}"

    def _has_ended(self, at, device, messages):
        """Whether a lease of a device ran out at a time, or was released, or the next device got the address."""
        ends = [each.until if each.mac == device else each.at for each in messages]
        return any(abs(end - at) <= self._blur_s for end in ends)

    def _allowed(self, server, ack, messages, now, margin_s):
        """Return the span in which a server may name a device because of one ACK."""
        until = ack.until + margin_s
        for later in messages[bisect_right(messages, ack.at, key=attrgetter("at")) :]:
            if later.at >= until:
                break
            sooner = later.at + (margin_s if later.mac == ack.mac else 0)
            # A release has no order only if it ends a lease that has none.
            that_second = messages if later.at - ack.at <= UNORDERED_S else []
            is_unordered = any(each.mac == later.mac and self._are_unordered(ack, each) for each in that_second)
            if sooner < until and self._must_know(server, later, now) and not is_unordered:
                until = sooner
        return ack.at - self._blur_s, until + self._blur_s

    def _are_unordered(self, ack, other):
        """Whether both sides of a split have leased the address to two devices within a second: the third condition."""
        if other.holding is None or other.mac == ack.mac or abs(other.at - ack.at) > UNORDERED_S:
            return False
        cuts = (cut for cut in self.cuts if cut.began_at <= ack.at <= cut.ended_at)
        return any((cut.server == ack.server) != (cut.server == other.server) for cut in cuts)

    def _must_know(self, server, message, now):
        """Whether a server took part in a message, or ran beside one that knew of it, then or when it next started."""
        if message.server == server:
            return True
        run = next((x for x in self.runs if x.server == server and x.ended_at > message.at + TOGETHER_S), None)
        for other in self.runs if run else ():
            for met_at, parted_at in self._meetings(run, other, message.at) if other.server != server else ():
                if met_at + TOGETHER_S < min(now, parted_at) and self._must_know(other.server, message, met_at):
                    return True
        return False

    def _meetings(self, run, other, since):
        """Yield the spans in which two runs could reach each other. Some may be empty."""
        met_at = max(since, run.began_at, other.began_at)
        ended_at = min(run.ended_at, other.ended_at)
        for cut in self.cuts:
            if cut.server in (run.server, other.server):
                yield met_at, min(cut.began_at, ended_at)
                met_at = max(met_at, cut.ended_at)
        yield met_at, ended_at


def _covers(spans, start, end):
    """Whether the spans leave no gap from ``start`` to ``end``."""
    for first, last in sorted(spans):
        if first <= start <= last:
            if last >= end:
                return True
            start = last
    return False
