"""One connection of HTTP/1.1, which ends when its client keeps the daemon waiting."""

from __future__ import annotations

import asyncio
import socket
import struct
from collections.abc import Callable
from typing import Any

from uvicorn.protocols.http.h11_impl import H11Protocol

from .connection_limits import LimitedConnection

CHECK_EVERY_S = 1.0
HEADERS_WITHIN_S = 5.0  # from the connection, or the end of the request before, to the whole head of a request
READ_WITHIN_S = 30.0  # by a client that takes nothing of what it is sent
_AT_ONCE = struct.pack("ii", 1, 0)  # struct linger: on, for no time (socket(7))


class Connection(H11Protocol, LimitedConnection):
    """``count_malformed`` is called for each request that is none. ``left``: when the connection has ended."""

    def __init__(
        self,
        config: Any,
        server_state: Any,
        count_malformed: Callable[[], None],
        left: Callable[[LimitedConnection], None],
    ) -> None:
        super().__init__(config, server_state, {})
        self._left = left
        self._count_malformed = count_malformed
        self._waiting_since: float | None = self.loop.time()
        self._stuck_since: float | None = None
        self._check: asyncio.TimerHandle | None = None

    def send_400_response(self, msg: str) -> None:
        self._count_malformed()
        super().send_400_response(msg)

    def connection_made(self, transport: Any) -> None:
        super().connection_made(transport)
        self._check = self.loop.call_later(CHECK_EVERY_S, self._look)

    def connection_lost(self, exc: Exception | None) -> None:
        if self._check is not None:
            self._check.cancel()
            self._check = None
        self._left(self)
        super().connection_lost(exc)

    def give_way(self) -> bool:
        is_idle = self.transport is not None and (self.cycle is None or self.cycle.response_complete)
        if is_idle:
            self.transport.abort()
        return is_idle

    def pause_writing(self) -> None:
        self._stuck_since = self.loop.time()
        super().pause_writing()

    def resume_writing(self) -> None:
        self._stuck_since = None
        super().resume_writing()

    def _look(self) -> None:
        now = self.loop.time()
        if self.cycle is not None and not self.cycle.response_complete:
            self._waiting_since = None
        elif self._waiting_since is None:
            self._waiting_since = now
        is_late = self._waiting_since is not None and now - self._waiting_since > HEADERS_WITHIN_S
        is_stuck = self._stuck_since is not None and now - self._stuck_since > READ_WITHIN_S
        if is_late or is_stuck:
            # Else the kernel would go on offering what is left, megabytes for each connection, for minutes.
            self.transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _AT_ONCE)
            self.transport.abort()
            return
        self._check = self.loop.call_later(CHECK_EVERY_S, self._look)
