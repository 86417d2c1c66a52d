"""Run name collection, peer polling and DNS updates in one thread each, so that none can delay a DHCP reply."""

from __future__ import annotations

import logging
import math
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from queue import Empty, Queue
from typing import TypeVar

from ...core import Node
from ...system.gil import shorten_switch_interval
from ..api.request_queue import Busy, RequestQueue
from ..logs.event_log import EventLog
from .collector import IDLE_FACTOR, NameCollector
from .config import NamesConfig
from .ddns.journal import Journal
from .ddns.reconciler import DdnsStatus, Reconciler
from .ddns.records import Registration
from .exchange import NameExchange
from .messages import Message, NamesReply, Ranking
from .poller import PeerPoller

INTERVAL_S = 1.0  # changes within this time are published together
MAX_INTERVAL_S = 10.0  # however long publishing takes
DISCOVERY_S = 15.0  # after the start, for peers to be discovered and polled
LOOP_TIMEOUT_S = 10.0
STOP_TIMEOUT_S = 2.0

T = TypeVar("T")


class NameService:
    """Publishes the swarm's host names between :meth:`start` and :meth:`close`.

    ``store``: the path of the lease store, beside which state is persisted; None for no persistence. ``error``: why
    the hosts file cannot be written, if so.
    """

    def __init__(
        self,
        config: NamesConfig,
        node: Node,
        exchange: NameExchange,
        *,
        store: Path | None,
        request_queue: RequestQueue,
        log: EventLog,
        clock: Callable[[], float],
    ) -> None:
        self.error: str | None = None
        self._hosts_file = config.hosts_file
        self._node = node
        self._exchange = exchange
        self._request_queue = request_queue
        self._event_log = log
        self._clock = clock
        first_use, journal = (Path(f"{store}.{suffix}") if store is not None else None for suffix in ("names", "ddns"))
        self._collector = NameCollector(
            node, exchange.leases, self._on_loop, default_domain=config.domain, first_use_path=first_use
        )
        self._poller = PeerPoller(self._send)
        self._reconciler: Reconciler | None = None
        steps = {"names": self.publish, "names-poll": self._poll}
        if config.dns_updates is not None:
            self._reconciler = Reconciler(
                config.dns_updates, Journal(journal), node.config.fqdn_policy, self._log_conflict
            )
            steps["ddns"] = self._update_dns
        self._threads = [
            threading.Thread(target=self._repeat, args=(step,), name=f"ddhcp-{name}", daemon=True)
            for name, step in steps.items()
        ]
        self._stopping = threading.Event()
        self._discovered_at = math.inf
        self._has_polled = False
        exchange.on_message = self._on_message

    @property
    def ddns(self) -> DdnsStatus:
        """The state of dynamic DNS; all zero if that is off."""
        if self._reconciler is None:
            return DdnsStatus()
        if not self._collector.domains.all:  # not a start-up error: the shared configuration may yet bring one
            return replace(self._reconciler.status, error="no domain is configured; set names.domain")
        return self._reconciler.status

    def statistics(self) -> dict[str, int]:
        """Return the gauges of dynamic DNS, if it is on."""
        if self._reconciler is None:
            return {}
        return {f"ddhcp.ddns.{name}": getattr(self.ddns, name) for name in ("registered", "backlog", "conflicts")}

    def start(self) -> None:
        """Start the threads that collect and publish host names."""
        shorten_switch_interval()
        self._discovered_at = self._clock() + DISCOVERY_S
        for thread in self._threads:
            thread.start()

    def close(self) -> None:
        """Stop publishing host names. Hosts file and DNS records stay, since the leases outlive the daemon."""
        self._stopping.set()
        publisher = self._threads[0]  # the other threads hold nothing that is not yet persisted
        if publisher.is_alive():
            publisher.join(STOP_TIMEOUT_S)
        if not publisher.is_alive():
            self._collector.save()

    def publish(self) -> float:
        """Pass changed host names to the hosts file and to dynamic DNS. Returns the pause before the next call."""
        started_at, is_complete = time.thread_time(), self._has_polled
        changes = self._collector.update(self._clock())
        if self._reconciler is not None:
            self._reconciler.publish(changes, is_complete=is_complete)
        if self._hosts_file is not None:
            try:
                self._hosts_file.publish(changes)
                self.error = None
            except OSError as error:
                before, self.error = self.error, error.strerror or str(error)
                if self.error != before:
                    self.log(logging.ERROR, "names-failed", path=str(self._hosts_file.path), error=self.error)
        return _pause_after(started_at)

    def _poll(self) -> float:
        now = self._clock()
        peers = self._on_loop(lambda: self._node.inspect.peers(now))
        reachable = [peer.address for peer in peers if peer.reads_memos and peer.state == "up"]
        self._collector.peer_listings.append(self._poller.poll(reachable, self._collector.rankings))
        self._has_polled = now >= self._discovered_at
        return self._poller.interval_s

    def _update_dns(self) -> float:
        assert self._reconciler is not None
        started_at, before = time.thread_time(), self.ddns.error
        has_more = self._reconciler.step(self._clock())
        status = self.ddns
        if status.error is not None and status.error != before:
            self.log(logging.WARNING, "ddns-failed", error=status.error, backlog=status.backlog)
        elif status.error is None and before is not None:
            self.log(logging.INFO, "ddns-recovered", backlog=status.backlog)
        # Even with a backlog, the event loop gets the interpreter to itself half of the time.
        return time.thread_time() - started_at if has_more else _pause_after(started_at)

    def _repeat(self, step: Callable[[], float]) -> None:
        pause_s = 0.0
        while not self._stopping.wait(pause_s):
            try:
                pause_s = step()
            except (Busy, Empty):
                pause_s = INTERVAL_S
            except Exception as error:
                self._report_bug(error)
                pause_s = MAX_INTERVAL_S

    def _report_bug(self, error: Exception) -> None:
        def reraise() -> None:
            raise error  # the event loop's guard logs and counts it

        self._request_queue.call_soon(reraise)

    def _on_loop(self, work: Callable[[], T]) -> T:
        results: Queue[T | Exception] = Queue(1)
        self._request_queue.call(work, results.put)
        result = results.get(timeout=LOOP_TIMEOUT_S)
        if isinstance(result, Exception):
            raise result
        return result

    def _send(self, peer: bytes, message: Message) -> None:
        self._on_loop(lambda: self._exchange.send(peer, message, self._clock()))

    def _on_message(self, source: bytes, message: NamesReply | list[Ranking]) -> None:
        if isinstance(message, NamesReply):
            self._poller.receive(source, message)
        else:
            self._collector.peer_rankings.append(message)

    def _log_conflict(self, name: str, client: Registration) -> None:
        self.log(logging.WARNING, "ddns-conflict", name=name, address=str(client.ip), mac=client.mac.hex(":"))

    def log(self, level: int, event: str, **fields: object) -> None:
        """Log an event from any thread."""
        self._request_queue.call_soon(lambda: self._event_log.write(level, event, fields))


def _pause_after(started_at: float) -> float:
    """Return a pause in proportion to the CPU time that this thread has used since ``started_at``."""
    return min(MAX_INTERVAL_S, max(INTERVAL_S, IDLE_FACTOR * (time.thread_time() - started_at)))
