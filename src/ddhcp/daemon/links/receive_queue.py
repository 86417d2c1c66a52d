"""Prioritise DHCPv4 messages under overload.

One host with forged identities can send more than any server handles, so existing clients go first. The order is:
renewals of known clients, their other messages, unknown clients, and last any message beyond a client's small quota.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from typing import Final

from ...core.events import DhcpReceived

MAX_WAITING: Final = 8192  # per queue, about 5 MB; further messages are dropped
# Messages handled between socket reads. They share one commit.
AT_ONCE: Final = 64
KNOWN_AT_ONCE: Final = 256
FLOOD_BATCH: Final = 8  # batch size for non-renewals during a flood, so that the socket does not overflow
SHARE: Final = 4  # the quota of prioritised messages per client and type; allows for retransmissions

_NO_ADDRESS = bytes(4)

_Queue = deque[tuple[DhcpReceived, float]]  # with the time of receipt


class ReceiveQueue:
    """The priority queues of one client interface.

    ``is_known`` recognises messages from existing clients. ``dropped`` counts overflows.
    """

    def __init__(self, is_known: Callable[[DhcpReceived], bool]) -> None:
        self._is_known = is_known
        self._renewing: _Queue = deque()  # ciaddr is set
        self._known: _Queue = deque()
        self._unknown: _Queue = deque()
        self._over_quota: _Queue = deque()
        self._counts: dict[bytes, int] = {}  # messages per client and type since the last ``take``
        self.dropped = 0

    def __len__(self) -> int:
        return len(self._renewing) + len(self._known) + len(self._unknown) + len(self._over_quota)

    def put(self, events: Iterable[DhcpReceived], now: float) -> None:
        """Queue client messages by priority."""
        counts = self._counts
        for event in events:
            data = event.data
            # The key is ciaddr, chaddr and the first option, which is usually the message type. To use up another
            # client's quota, a spoofer would have to know all three.
            ciaddr = data[12:16]
            key = ciaddr + data[28:44] + data[240:243]
            count = counts[key] = counts.get(key, 0) + 1
            queue = self._over_quota
            if count <= SHARE:
                queue = self._unknown
                if self._is_known(event):
                    queue = self._known if ciaddr == _NO_ADDRESS else self._renewing
            if len(queue) < MAX_WAITING:
                queue.append((event, now))
            else:
                self.dropped += 1

    def take(self, now: float, *, is_flooded: bool = False) -> list[DhcpReceived]:
        """Pop the next batch of client messages. ``is_flooded``: the socket could not be drained."""
        events: list[DhcpReceived] = []
        unknown_limit = FLOOD_BATCH if is_flooded else AT_ONCE
        known_limit = FLOOD_BATCH if is_flooded else KNOWN_AT_ONCE
        is_overloaded = len(self._unknown) > AT_ONCE
        for queue, limit in (
            (self._renewing, KNOWN_AT_ONCE),
            (self._known, known_limit),
            (self._unknown, unknown_limit),
            (self._over_quota, unknown_limit),
        ):
            # Normally the higher queues use up the room of the lower ones. In a flood, each queue gets its own few.
            room = limit if is_flooded else limit - len(events)
            for _ in range(min(len(queue), room)):
                event, received_at = queue.popleft()
                event.is_overloaded = is_overloaded
                event.waited_s += now - received_at
                events.append(event)
        self._counts.clear()
        return events
