"""Prioritise DHCPv6 messages under overload, so that a flood of new clients does not cost others their leases.

The order is: clients that extend a lease, clients that were offered one, new clients, and last any message beyond a
client's small quota. ``receive_queue`` does the same for DHCPv4.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable

from ....core.events import Dhcp6Received
from ....dhcp6.constants import INFORMATION_REQUEST, REBIND, RENEW, SOLICIT
from ....dhcp6.summary import summarise
from ..receive_queue import AT_ONCE, FLOOD_BATCH, KNOWN_AT_ONCE, MAX_WAITING, SHARE

_Queue = deque[tuple[Dhcp6Received, float]]  # with the time of receipt


class Backlog:
    """The priority queues of one client interface. ``dropped`` counts overflows.

    ``is_known`` tests whether a message names a lease that its client holds or was offered. The message type alone
    proves nothing, since any host can send a Renew.
    """

    def __init__(self, is_known: Callable[[Dhcp6Received], bool]) -> None:
        self._is_known = is_known
        self._renewing: _Queue = deque()
        self._requesting: _Queue = deque()
        self._new: _Queue = deque()
        self._over_quota: _Queue = deque()
        self._counts: dict[tuple[int, bytes], int] = {}  # messages per type and DUID since the last ``take``
        self.dropped = 0

    def __len__(self) -> int:
        return len(self._renewing) + len(self._requesting) + len(self._new) + len(self._over_quota)

    def put(self, events: Iterable[Dhcp6Received], now: float) -> None:
        """Queue messages by priority."""
        counts = self._counts
        for event in events:
            key = summarise(event.data)
            kind = key[0]
            count = counts[key] = counts.get(key, 0) + 1
            if count > SHARE:
                queue = self._over_quota
            elif kind in (SOLICIT, INFORMATION_REQUEST) or not self._is_known(event):
                queue = self._new
            else:
                queue = self._renewing if kind in (RENEW, REBIND) else self._requesting
            if len(queue) < MAX_WAITING:
                queue.append((event, now))
            else:
                self.dropped += 1

    def take(self, now: float, *, is_flooded: bool) -> list[Dhcp6Received]:
        """Pop the next batch, in which every queue has a part. ``is_flooded``: the socket could not be drained."""
        events: list[Dhcp6Received] = []
        for queue, limit in (
            (self._renewing, KNOWN_AT_ONCE),
            (self._requesting, KNOWN_AT_ONCE),
            (self._new, AT_ONCE),
            (self._over_quota, AT_ONCE),
        ):
            room = max(FLOOD_BATCH, limit - len(events))  # the higher queues use up the room, except for a minimum
            if is_flooded and queue is not self._renewing:
                room = FLOOD_BATCH
            for _ in range(min(len(queue), room)):
                event, received_at = queue.popleft()
                event.waited_s += now - received_at
                events.append(event)
        self._counts.clear()
        return events
