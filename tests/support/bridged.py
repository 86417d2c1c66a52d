"""A test node whose API is called from other threads through a RequestQueue."""

import logging
import os
import select
import threading

from ddhcp.core import Node
from ddhcp.core import events as e
from ddhcp.daemon.api.commands import Answer
from ddhcp.daemon.api.request_queue import RequestQueue
from ddhcp.daemon.health.daemon_checks import DaemonState
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.daemon.wiring import build_api
from support.shared_config import config_manager


class BridgedNode:
    """Serves ``bridge`` requests for ``node`` in a thread that replaces the event loop. ``now``: its clock."""

    def __init__(self, node: Node, now: float) -> None:
        self.log = EventLog(logging.NullHandler(), logging.INFO)
        self.node = node
        self.now = now
        self.drained = threading.Event()
        self.store_error: str | None = None
        self.shared_config = config_manager(self.node, self.feed_event)
        self.api = build_api(self.node, self, self.log.recent, clock=lambda: self.now)
        self.request_queue = RequestQueue(self.api)
        self._ending = os.eventfd(0)
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def _run(self) -> None:
        while True:
            ready, _, _ = select.select([self.request_queue.fileno(), self._ending], [], [])
            if self._ending in ready:
                return
            self.request_queue.run(self.now)

    def feed_event(self, event: e.Event) -> None:
        self.node.handle(event, self.now)

    def statistics(self) -> dict[str, int]:
        return self.node.statistics()

    def daemon_state(self) -> DaemonState:
        return DaemonState("server0", True, ("client0",), (), "sqlite", self.store_error, 5.0)

    def drain(self) -> None:
        self.drained.set()

    def reload(self, *, dry_run: bool = False) -> Answer:
        raise ValueError("there is no configuration file")

    def close(self) -> None:
        """Stop the thread."""
        os.eventfd_write(self._ending, 1)
        self._thread.join()
        self.request_queue.close()
