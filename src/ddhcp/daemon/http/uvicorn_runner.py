"""uvicorn, set up to be strict: small heads, and connections from our own doors. Everything of the HTTP thread."""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Callable, Mapping
from typing import Any

import uvicorn
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from ...histogram import Histogram
from ..api.bridge import Bridge
from ..logs.recent import RecentEvents
from .access import Access
from .app import Web, make_app
from .connection import Connection
from .connection_limits import ConnectionLimiter, LimitedConnection
from .middleware import MAX_HEAD, RequestGuard
from .snapshots import Snapshots

KEEP_ALIVE_S = 5


class _Server(uvicorn.Server):
    """Serves whom ``doors`` let in. ``report``: told of what fails."""

    def __init__(
        self, config: uvicorn.Config, count_malformed: Callable[[], None], report: Callable[[Exception], None]
    ) -> None:
        super().__init__(config)
        self._count_malformed = count_malformed
        self._report = report
        self.doors: ConnectionLimiter | None = None

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        """In place of uvicorn's own way to listen, which takes connections without a limit."""
        assert self.doors is not None
        await self.lifespan.startup()
        self.servers = []
        self.doors.open(self._connect, self._report)
        self.started = True

    def _connect(self, left: Callable[[LimitedConnection], None]) -> LimitedConnection:
        return Connection(self.config, self.server_state, self._count_malformed, left)

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """End the connections."""
        assert self.doors is not None
        self.doors.close()
        await super().shutdown(sockets)


class UvicornRunner:
    """``report``: told of bugs, and of what else fails."""

    def __init__(
        self,
        bridge: Bridge,
        recent: RecentEvents,
        histograms: Mapping[str, Histogram],
        *,
        names: tuple[str, ...],
        access: Access,
        check_host: bool,
        report: Callable[[Exception], None],
    ) -> None:
        self._recent = recent
        self._report = report
        self._snapshots = Snapshots(bridge)
        self._web = Web(self._snapshots, recent, histograms)
        app = RequestGuard(make_app(self._web, report), names=names, check_host=check_host, access=access)
        self._server = _Server(
            uvicorn.Config(
                self._counting(app), http="h11", ws="none", lifespan="off", loop="asyncio", server_header=False,
                proxy_headers=False,
                # What it has to say anybody who connects can make it say; malformed requests are counted.
                log_config=None, log_level=logging.CRITICAL, access_log=False,
                timeout_keep_alive=KEEP_ALIVE_S, h11_max_incomplete_event_size=MAX_HEAD, timeout_graceful_shutdown=1,
            ), self._count_malformed, report,
        )  # fmt: skip
        self._loop: asyncio.AbstractEventLoop | None = None
        self._has_news = False

    def _counting(self, app: ASGIApp) -> ASGIApp:
        requests = self._web.requests

        async def counted(scope: Scope, receive: Receive, send: Send) -> None:
            async def send_counted(message: Message) -> None:
                if message["type"] == "http.response.start":
                    key = (str(message["status"]),)
                    requests[key] = requests.get(key, 0) + 1
                await send(message)

            await app(scope, receive, send_counted)

        return counted

    def _count_malformed(self) -> None:
        requests = self._web.requests
        requests["400",] = requests.get(("400",), 0) + 1

    async def serve(self, doors: ConnectionLimiter) -> None:
        """Serve until :meth:`stop`."""
        self._loop = asyncio.get_running_loop()
        # By itself asyncio writes to standard error, and what fails for each connection fails for as many as come.
        self._loop.set_exception_handler(self._on_failure)
        logging.getLogger("asyncio").addHandler(logging.NullHandler())
        self._server.doors = doors
        self._recent.listen(self._on_event)
        sampling = asyncio.create_task(self._snapshots.sample())
        try:
            await self._server.serve()
        finally:
            self._recent.unlisten(self._on_event)
            sampling.cancel()

    def _on_failure(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        error = context.get("exception")
        self._report(error if isinstance(error, Exception) else RuntimeError(str(context.get("message"))))

    def _on_event(self) -> None:
        """From the loop's thread, for every event: wake the streams, once for as many as come together."""
        if not self._has_news and self._loop is not None and not self._loop.is_closed():
            self._has_news = True
            self._loop.call_soon_threadsafe(self._tell)

    def _tell(self) -> None:
        self._has_news = False
        self._web.note_change()

    def stop(self) -> None:
        """From any thread: end the streams of events, then everything else."""
        self._server.should_exit = True
        if self._loop is not None and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._web.stop)
