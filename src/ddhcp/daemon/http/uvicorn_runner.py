"""Configure and run uvicorn in the HTTP thread."""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Callable, Container, Mapping
from functools import partial
from typing import Any

import uvicorn
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from ...primitives.histogram import Histogram
from ..api.request_queue import RequestQueue
from ..logs.recent import RecentEvents
from .acceptor import Acceptor
from .access import Access
from .app import make_app
from .budgeting import within_budgets
from .connection import Connection
from .connection_limits import Evictable
from .event_stream import EventStreams
from .metrics import Labelled, exposition
from .middleware import MAX_HEAD, RequestGuard
from .queries import Queries

KEEP_ALIVE_S = 5


class _Server(uvicorn.Server):
    """A uvicorn server that gets its connections from an :class:`Acceptor`."""

    def __init__(
        self,
        config: uvicorn.Config,
        acceptor: Acceptor,
        count_malformed: Callable[[], None],
        report: Callable[[Exception], None],
    ) -> None:
        super().__init__(config)
        self._count_malformed = count_malformed
        self._report = report
        self._acceptor = acceptor
        self.stopping = asyncio.Event()

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        """Start the acceptor instead of uvicorn's listeners, which have no connection limit."""
        await self.lifespan.startup()
        self.servers = []
        self._acceptor.start(self._connect, self._report)
        self.started = True

    def _connect(self, on_close: Callable[[Evictable], None]) -> Evictable:
        return Connection(self.config, self.server_state, self._count_malformed, on_close)

    async def main_loop(self) -> None:
        """Sleep until the end. uvicorn's own loop wakes ten times a second, for its exit flag and the Date header."""
        await self.stopping.wait()

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """Stop accepting HTTP connections and close the open ones."""
        self._acceptor.close()
        await super().shutdown(sockets)


class UvicornRunner:
    """Owns the ASGI application and its server. ``report`` logs internal errors."""

    def __init__(
        self,
        acceptor: Acceptor,
        request_queue: RequestQueue,
        recent: RecentEvents,
        histograms: Mapping[str, Histogram],
        *,
        names: Container[str],
        access: Access,
        check_host: bool,
        report: Callable[[Exception], None],
    ) -> None:
        self._recent = recent
        self._report = report
        self._queries = Queries(request_queue, recent)
        self._streams = EventStreams(recent, access)
        self._requests: Labelled = {}
        render_metrics = partial(exposition, histograms=histograms, requests=self._requests)
        app = RequestGuard(
            within_budgets(make_app(self._queries, self._streams, render_metrics, report)),
            names=names,
            check_host=check_host,
            access=access,
        )
        self._server = _Server(
            uvicorn.Config(
                self._counting(app), http="h11", ws="none", lifespan="off", loop="asyncio", server_header=False,
                proxy_headers=False,
                # Any client could flood uvicorn's log; malformed requests are counted instead.
                log_config=None, log_level=logging.CRITICAL, access_log=False,
                timeout_keep_alive=KEEP_ALIVE_S, h11_max_incomplete_event_size=MAX_HEAD, timeout_graceful_shutdown=1,
            ), acceptor, self._count_malformed, report,
        )  # fmt: skip
        self._loop: asyncio.AbstractEventLoop | None = None
        self._is_wake_pending = False

    def _counting(self, app: ASGIApp) -> ASGIApp:
        """Wrap an application to count its responses by status code, for the metrics."""
        requests = self._requests

        async def counted(scope: Scope, receive: Receive, send: Send) -> None:
            async def send_counted(message: Message) -> None:
                if message["type"] == "http.response.start":
                    key = (str(message["status"]),)
                    requests[key] = requests.get(key, 0) + 1
                await send(message)

            await app(scope, receive, send_counted)

        return counted

    def _count_malformed(self) -> None:
        requests = self._requests
        requests["400",] = requests.get(("400",), 0) + 1

    async def serve(self) -> None:
        """Serve HTTP until :meth:`stop` is called."""
        self._loop = asyncio.get_running_loop()
        # asyncio's default handler would write to standard error once per failing connection.
        self._loop.set_exception_handler(self._on_failure)
        logging.getLogger("asyncio").addHandler(logging.NullHandler())
        self._recent.on_event = self._on_event
        sampling = asyncio.create_task(self._queries.collect_samples())
        try:
            await self._server.serve()
        finally:
            sampling.cancel()

    def _on_failure(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        error = context.get("exception")
        self._report(error if isinstance(error, Exception) else RuntimeError(str(context.get("message"))))

    def _on_event(self) -> None:
        """Wake the event streams, once per burst of events. Called from the main loop."""
        if not self._is_wake_pending and self._loop is not None and not self._loop.is_closed():
            self._is_wake_pending = True
            self._loop.call_soon_threadsafe(self._wake_streams)

    def _wake_streams(self) -> None:
        self._is_wake_pending = False
        self._streams.wake()

    def stop(self) -> None:
        """End the event streams and stop the server. Thread-safe."""
        self._server.should_exit = True
        if self._loop is not None and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._streams.stop)
            self._loop.call_soon_threadsafe(self._server.stopping.set)
