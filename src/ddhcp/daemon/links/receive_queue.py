"""Messages of clients that have to wait, because more come than this node can answer. Whoever has an address here, or
had one, goes first: one machine can send more than any server reads, in as many names as it likes."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from typing import Final

from ...core.events import DhcpReceived

MAX_WAITING: Final = 8192  # messages in each queue of an interface, some 5 MB; what comes then is dropped
# Messages that are answered before the socket is looked at again. One commit serves them all, so that many are late.
AT_ONCE: Final = 64
KNOWN_AT_ONCE: Final = 256
FEW_AT_ONCE: Final = 8  # but for renewals, while the socket is full all the time: what it has no room for is lost
SHARE: Final = 4  # messages of one kind and client that go before all others: a client sends one, and repeats it

_NO_ADDRESS = bytes(4)

_Queue = deque[tuple[DhcpReceived, float]]  # each with the instant at which it was read


class ReceiveQueue:
    """The queues of one interface. ``is_known``: whether a message seems to come from a client that was there before.
    ``dropped``: messages for which there was no room."""

    def __init__(self, is_known: Callable[[DhcpReceived], bool]) -> None:
        self._is_known = is_known
        self._renewing: _Queue = deque()  # with the address that the client has
        self._known: _Queue = deque()
        self._strangers: _Queue = deque()
        self._others: _Queue = deque()  # beyond the share of their client
        self._shares: dict[bytes, int] = {}
        self.dropped = 0

    def __len__(self) -> int:
        return len(self._renewing) + len(self._known) + len(self._strangers) + len(self._others)

    def put(self, events: Iterable[DhcpReceived], now: float) -> None:
        """Have messages wait for their turn."""
        shares = self._shares
        for event in events:
            data = event.data
            # The client's own address, its hardware address, and as a rule the message type: who imitates a client may
            # not know what it sends.
            ciaddr = data[12:16]
            key = ciaddr + data[28:44] + data[240:243]
            taken = shares[key] = shares.get(key, 0) + 1
            queue = self._others
            if taken <= SHARE:
                queue = self._strangers
                if self._is_known(event):
                    queue = self._known if ciaddr == _NO_ADDRESS else self._renewing
            if len(queue) < MAX_WAITING:
                queue.append((event, now))
            else:
                self.dropped += 1

    def take(self, now: float, *, is_flooded: bool = False) -> list[DhcpReceived]:
        """The messages whose turn it is. ``is_flooded``: more came while the latest were read."""
        events: list[DhcpReceived] = []
        others = FEW_AT_ONCE if is_flooded else AT_ONCE
        known = FEW_AT_ONCE if is_flooded else KNOWN_AT_ONCE
        for queue, most in (
            (self._renewing, KNOWN_AT_ONCE),
            (self._known, known),
            (self._strangers, others),
            (self._others, others),
        ):
            room = most if is_flooded else most - len(events)
            for _ in range(min(len(queue), room)):
                event, since = queue.popleft()
                event.waited_s += now - since
                events.append(event)
        self._shares.clear()
        return events
