"""Prioritise client messages under overload.

Known clients go first, because one host with forged identities can send more than any server handles.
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
SHARE: Final = 4  # prioritised messages per client and type; allows for retransmissions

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
        self._others: _Queue = deque()  # beyond their client's quota
        self._shares: dict[bytes, int] = {}
        self.dropped = 0

    def __len__(self) -> int:
        return len(self._renewing) + len(self._known) + len(self._unknown) + len(self._others)

    def put(self, events: Iterable[DhcpReceived], now: float) -> None:
        """Queue client messages by priority."""
        shares = self._shares
        for event in events:
            data = event.data
            # Key on ciaddr, chaddr and (usually) the message type, which a spoofer may not all know.
            ciaddr = data[12:16]
            key = ciaddr + data[28:44] + data[240:243]
            taken = shares[key] = shares.get(key, 0) + 1
            queue = self._others
            if taken <= SHARE:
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
        others = FLOOD_BATCH if is_flooded else AT_ONCE
        known = FLOOD_BATCH if is_flooded else KNOWN_AT_ONCE
        is_overloaded = len(self._unknown) > AT_ONCE
        for queue, most in (
            (self._renewing, KNOWN_AT_ONCE),
            (self._known, known),
            (self._unknown, others),
            (self._others, others),
        ):
            room = most if is_flooded else most - len(events)
            for _ in range(min(len(queue), room)):
                event, since = queue.popleft()
                event.is_overloaded = is_overloaded
                event.waited_s += now - since
                events.append(event)
        self._shares.clear()
        return events
