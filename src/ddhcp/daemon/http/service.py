"""HTTP as a part of the daemon: a thread that starts, serves within its limits, and stops."""

from __future__ import annotations

import asyncio
import logging
import threading
from collections.abc import Mapping
from importlib.util import find_spec
from typing import Any

from ...errors import StartError
from ...histogram import Histogram
from ...settings.listen_address import ListenAddress
from ...threads import shorten_switch_interval
from ..api.bridge import Bridge
from ..logs.event_log import EventLog
from ..runtime.exception_guard import MAX_REPORTED
from .access import HOW_TO_READ, Access
from .connection_limits import ConnectionLimiter

STOP_WITHIN_S = 2.0
_PACKAGES = ("starlette", "uvicorn", "prometheus-client")


def require_libraries() -> None:
    """Raise :class:`StartError` unless everything is there that HTTP needs besides Python."""
    missing = " ".join(name for name in _PACKAGES if find_spec(name.replace("-", "_")) is None)
    if missing:
        raise StartError(f"HTTP needs Python packages that are missing; get them with `pip install {missing}`")


class HttpServer:
    """Serves once :meth:`start` is called. ``names``: host names that are ours besides addresses. Raises
    :class:`StartError` if the address cannot be had or the libraries are missing."""

    def __init__(
        self,
        listen: ListenAddress,
        bridge: Bridge,
        log: EventLog,
        histograms: Mapping[str, Histogram],
        *,
        names: tuple[str, ...],
        access: Access,
    ) -> None:
        require_libraries()
        self._listen = listen
        self._bridge = bridge
        self._log = log
        self._histograms = histograms
        self._names = names
        self._access = access
        self._doors = ConnectionLimiter(listen)
        self._server: Any = None
        self._reported: set[str] = set()  # what failed, and where
        self._thread = threading.Thread(target=self._run, name="ddhcp-http", daemon=True)

    @property
    def address(self) -> tuple[str, int]:
        """Where it listens, if that is no UNIX socket."""
        return self._doors.address

    def start(self) -> None:
        """Begin to serve."""
        fields = {
            "address": str(self._listen),
            "reading": "open" if self._access.is_open else "token" if self._access.has_readers else "nobody",
            "changes": self._access.token is not None,
        }
        self._log.write(logging.INFO, "http-serving", fields)
        if not self._access.has_readers:
            self._log.write(logging.WARNING, "http-closed", {"advice": HOW_TO_READ})
        shorten_switch_interval()
        self._thread.start()

    def close(self) -> None:
        """End the connections and the thread."""
        server = self._server
        if server is not None:
            server.stop()
        if self._thread.ident is not None:
            self._thread.join(STOP_WITHIN_S)
        self._doors.close()

    def _run(self) -> None:
        from .uvicorn_runner import UvicornRunner

        try:
            self._server = UvicornRunner(
                self._bridge, self._log.recent, self._histograms, names=self._names, access=self._access,
                check_host=self._listen.path is None, report=self._report,
            )  # fmt: skip
            asyncio.run(self._server.serve(self._doors))
        except Exception as error:
            self._report(error)

    def _report(self, error: Exception) -> None:
        """Log what failed, once for each kind, in the loop's thread, to which the log belongs."""
        trace = error.__traceback__
        while trace is not None and trace.tb_next is not None:
            trace = trace.tb_next
        where = f"{trace.tb_frame.f_code.co_filename}:{trace.tb_lineno}" if trace is not None else "?"
        kind = f"{type(error).__name__} {where}"
        if kind in self._reported or len(self._reported) >= MAX_REPORTED:
            return
        self._reported.add(kind)
        fields = {"where": where, "error": f"{type(error).__name__}: {error}"}
        self._bridge.tell(lambda: self._log.write(logging.ERROR, "http-error", fields))
