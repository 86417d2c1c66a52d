"""The event loop: dispatch ready descriptors and timers, then flush the resulting effects in one batch."""

from __future__ import annotations

import contextlib
import logging
import math
import random
import selectors
import signal
import socket
import sqlite3
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import FrameType
from typing import TYPE_CHECKING

from ..core import Node, NodeConfig
from ..core import effects as f
from ..core import events as e
from ..settings import Settings, locate_problems, schema
from ..settings.names import publishes_names
from ..store import stored_files
from ..store.committer import Committer
from ..store.contents import StoreContents
from ..store.database import Store
from ..store.writer import Writer
from ..system.clock import boot_time, wall_minus_boot
from .api.request_queue import RequestQueue
from .cluster.group_check import GroupCheck
from .cluster.legacy_reservations import migrate_hosts
from .control_socket.handler import ControlHandler
from .control_socket.server import ControlSocket
from .core_config import for_mesh, network_mismatches, network_warnings
from .effect_runner import EffectRunner
from .history.query import History
from .history.recorder import HistoryRecorder
from .history.registered_addresses import RegisteredAddresses
from .hooks import Hooks
from .links.client_link import ClientSockets
from .links.examination import Examination, Results
from .links.families import as_served, is_ipv6_only
from .links.interfaces import Interface, interfaces_with_ipv4
from .links.links import Links
from .links.peer_links import PeerLinks
from .logs.event_log import EventLog
from .names.exchange import NameExchange
from .names.leases import LocalLeases
from .process.sd_notify import ServiceManager
from .reload import Change, Reloader, ReloadRunner
from .runtime.background_task import BackgroundTasks
from .runtime.exception_guard import Callback, ExceptionGuard
from .runtime.guarded_node import GuardedNode
from .runtime.timer import BootTimer
from .shared_config.manager import ConfigManager, Runtime
from .shared_config.readiness import lacks_policy

if TYPE_CHECKING:  # optional components are imported on first use
    from ..settings.listen_address import ListenAddress
    from .alerts.new_devices import NewDevices
    from .alerts.service import Alerts
    from .http.access import Access
    from .http.service import HttpServer
    from .links.dhcp6.prefix_routes import PrefixRoutes
    from .names.config import NamesConfig
    from .names.service import NameService
    from .registry import RegistryClient

STOP_TIMEOUT_S = 5.0  # for flushing leases to replicas and to the store
CLOCK_SET_WITHIN_S = 600.0  # routers without an RTC set their clock within this time after boot
MIN_CLOCK_JUMP_S = 2.0  # a larger forward jump of the wall clock means a VM pause or a clock step
HOOKS_TIMEOUT_S = 8.0  # for queued hooks at shutdown; the service manager allows 15 s in total
EXCEPTION_BACKOFF_S = 1.0  # back-off after a timer handler raised
SURVEY_EVERY_S = 0.01  # a timer of a component other than the node may run this late after it was set
REBUILD_RETRY_S = 5.0  # after the store could not be read

_COUNTERS = tuple(
    f"daemon.{name}"
    for name in (
        "exceptions",
        "receive_errors",
        "oversized",
        "send_errors",
        "commit_errors",
        "answers_withheld",
        "foreign_sources",
        "crowded_out",
        "muted_packets",
        "invariant_checks",
        "rebuilds",
    )
)


def _ignore_signal(number: int, frame: FrameType | None) -> None:
    """Do nothing: the signal reaches the loop through the wakeup descriptor."""


def _examine(wanted: Examination) -> Results:
    from .links.trial import examine  # lazy, for less memory

    return examine(wanted)


class Loop:
    """The event loop that runs one node."""

    def __init__(
        self,
        node: Node,
        log: EventLog,
        store: Store,
        *,
        server_interface: str,
        client_interfaces: Iterable[str],
        hooks: Hooks | None,
        config: ConfigManager,
        reloader: Reloader | None = None,
        service: ServiceManager | None = None,
        writer: Writer | None = None,
        registry: RegistryClient | None = None,
        shares_clients: bool = True,
        detect_defaults: Callable[[Interface], e.Surroundings] | None = None,
        routed_port: int = 0,
    ) -> None:
        self._node = node
        self._service = service or ServiceManager({})
        self._log = log
        self._store = store
        self._stored = store.load()
        self._counters = dict.fromkeys(_COUNTERS, 0)
        self._guard = ExceptionGuard(log, self._counters)
        self._guarded = GuardedNode(node, log, self._counters)
        self._committer = Committer(store, writer)
        self._hooks = hooks
        self._selector = selectors.DefaultSelector()
        self._timer = BootTimer()
        self._warned: set[str] = set()
        self._effect_runner = EffectRunner(
            self._guarded, store, self._committer, log, hooks, self._counters,
            lambda effect, now: self._links.send(effect, now), self._guard.report,
        )  # fmt: skip
        feed = self._effect_runner.feed_guarded
        tasks = BackgroundTasks(self._watch, self._unwatch)
        self._peers = PeerLinks(
            self._selector, log, self._counters, feed, interface=server_interface, registry=registry,
            routed_port=routed_port, run_in_thread=tasks.run,
            on_mesh=lambda now: feed(e.Reconfigure(for_mesh(node.config)), now),
        )  # fmt: skip
        self._peers.name_peers(config.effective.settings[schema.PEERS], boot_time())
        self._links: Links = Links(
            self._selector, log, feed, peers=self._peers, client_interfaces=client_interfaces,
            counters=self._counters, detect_defaults=detect_defaults, is_known=lambda event: node.is_known(event),
            on_network=self._on_network, policy=lambda: node.config.policy,
            lacks_policy=lambda interface: lacks_policy(config.effective, interface),
            is_ipv6_only=lambda name, has_ipv4: is_ipv6_only(config.effective.settings, name, has_ipv4),
            as_served=lambda interface: as_served(config.effective.settings, interface),
        )  # fmt: skip
        self._effect_runner.transmit = self._links.send  # saves a call for each datagram
        self._reloads = ReloadRunner(
            reloader, log, self._service, watch=self._watch, unwatch=self._unwatch, apply=self._apply_change
        )
        self._control_handler = ControlHandler(
            node,
            log,
            self._links,
            effect_runner=self._effect_runner,
            is_durable=store.is_durable,
            counters=self._counters,
            hooks=hooks,
            statistics=self.statistics,
            stop=self._stop,
            reload=self._reloads.start,
            history=lambda arguments: self._history.answer(arguments),
            config=config,
            is_broken=lambda: self._guarded.is_broken,
        )
        self._cluster = self._control_handler.api.cluster
        self._groups = GroupCheck(node, feed, self._peers, random.Random(), boot_time())
        self._control_handler.unheard_groups = self._groups.unheard
        self._recorder = HistoryRecorder(
            node, self._effect_runner.store, self._control_handler.api.host_names, boot_time
        )
        self._history = History(node, self._recorder, store.path, tasks.run, self._cluster, boot_time)
        self._effect_runner.listeners.append(self._recorder.on_hook)
        self._registered = RegisteredAddresses(node, store.path, self._recorder.record, tasks.run)
        self._effect_runner.on_rows = self._recorder.on_rows
        self._cluster.shares_leases = shares_clients
        addresses = self._control_handler.addresses
        self._cluster.evidence.addresses = addresses.of_machine
        self._cluster.evidence.examine = lambda wanted: tasks.run(partial(_examine, wanted))
        self._watch(addresses.fileno(), lambda now: addresses.refresh())
        self._config = config
        config.start(Runtime(node, tasks.run, self._activate_shared, log.write, self._on_shared_active))
        leases = LocalLeases(node, lambda lease: self._control_handler.api.host_names().configured(lease), boot_time)
        self._name_exchange = NameExchange(
            node,
            leases,
            self._control_handler.feed_event,
            lambda: self._cluster.shares_leases,
            lambda: self._links.client_names,
        )
        self._configure_interfaces(config.effective.settings)
        self._effect_runner.on_memo = self._on_memo
        self._control: ControlSocket | None = None
        self._request_queue: RequestQueue | None = None
        self._http: HttpServer | None = None
        self._names: NameService | None = None
        self._alerts: Alerts | None = None
        self._new_devices: NewDevices | None = None
        self._routes: PrefixRoutes | None = None
        self._names_store: Path | None = None
        self._backoff_until = self._rebuild_at = self._survey_at = 0.0
        self._components_at = math.inf  # their earliest deadline at the latest survey
        self._wall_minus_boot = wall_minus_boot()
        self._stop_by: float | None = None
        self.stop_reason = ""
        self._signals, self._signal_writer = socket.socketpair()
        for sock in (self._signals, self._signal_writer):
            sock.setblocking(False)
        self._watch(self._timer.fileno(), self._on_timer)
        self._watch(self._committer.fileno(), self._effect_runner.on_committed)
        self._watch(self._signals.fileno(), self._on_signal)

    def open_control(self, path: Path) -> None:
        """Listen for control requests. Raises :class:`~ddhcp.console.errors.StartError`."""
        self._control = ControlSocket(path, self._selector, self._control_handler.answer)

    def open_routed_port(self) -> None:
        """Listen for peers that are reached by address. Raises :class:`~ddhcp.console.errors.StartError`."""
        self._peers.open_port()

    def open_dhcp6(self) -> None:
        """Listen for DHCPv6 if there are IPv6 subnets. Raises :class:`~ddhcp.console.errors.StartError`."""
        self._links.open_dhcp6()

    def route_prefixes(self) -> None:
        """Keep kernel routes to delegated prefixes."""
        from .links.dhcp6.prefix_routes import PrefixRoutes
        from .links.dhcp6.route_table import RouteTable

        node = self._node
        routes = PrefixRoutes(RouteTable(), node.lease_at, lambda: node.config.policy, self._log)
        self._routes = self._links.prefix_routes = routes
        self._effect_runner.row_listeners.append(routes.on_row)
        self._effect_runner.listeners.append(routes.on_hook)

    def open_http(self, listen: ListenAddress, names: tuple[str, ...], access: Access) -> None:
        """Start the HTTP server. Raises :class:`~ddhcp.console.errors.StartError`."""
        from .http.own_names import OwnNames
        from .http.service import HttpServer

        own = OwnNames(names, lambda: self._control_handler.shared_config.effective.settings, access.certificate_names)
        request_queue = self._open_request_queue()
        histograms = {"handling": self._effect_runner.handling, "commit": self._committer.durations}
        http = self._http = HttpServer(listen, request_queue, self._log, histograms, names=own, access=access)
        self._cluster.evidence.dashboard = lambda: http.url(self._links.client_names)
        self._control_handler.http_file_errors = access.file_errors
        self._control_handler.api.tokens = access.tokens

    def open_names(self, config: NamesConfig | None, store: Path | None) -> None:
        """Publish the clients' host names; without ``config``, as soon as a change of the settings asks for it.

        Their state is persisted beside the lease store at ``store``. Raises :class:`~ddhcp.console.errors.StartError`.
        """
        self._names_store = store
        if config is None:
            return
        from .names.service import NameService

        self._effect_runner.listeners.append(self._name_exchange.leases.note_hook)
        self._names = self._control_handler.names = NameService(
            config, self._node, self._name_exchange, store=store, request_queue=self._open_request_queue(),
            log=self._log, clock=boot_time,
        )  # fmt: skip

    def _configure_names(self, settings: Settings) -> None:
        if self._names is None and publishes_names(settings):
            from .names.config import NamesConfig

            self.open_names(NamesConfig(), self._names_store)
        if self._names is not None:
            self._names.configure(settings)
            self._names.start()

    def _configure_alerts(self, settings: Settings) -> None:
        if self._alerts is None and schema.wants_alerts(settings):
            from .alerts.service import Alerts

            api, background = self._control_handler.api, self._config.runtime.background
            dashboard = self._cluster.evidence.dashboard
            self._alerts = Alerts(
                self._node, api.findings, self._log, self._hooks, background, self._store.path, dashboard=dashboard
            )
            api.alerts = self._alerts
        if self._alerts is not None:
            self._alerts.configure(settings)
        self._configure_new_devices(self._config.effective.settings)

    def _configure_new_devices(self, settings: Settings) -> None:
        path = self._store.path and stored_files.DEVICES.beside(self._store.path)
        is_wanted = settings[schema.NEW_DEVICES] or "new-device" in settings[schema.HOOK_EVENTS]
        if self._new_devices is None and self._alerts is not None and is_wanted:
            from .alerts.new_devices import NewDevices

            self._new_devices = NewDevices(
                self._node, self._cluster.evidence, self._alerts, self._config.runtime.background, path, boot_time
            )
            self._effect_runner.row_listeners.append(self._new_devices.on_row)
        if self._new_devices is not None:
            self._new_devices.configure(settings)
        elif path is not None and not is_wanted:
            with contextlib.suppress(OSError):
                path.unlink()  # nothing would let its entries expire

    def _on_memo(self, memo: f.HeardMemo, now: float) -> None:
        self._survey_at = 0.0  # a transfer must not lose time with each of its messages
        if not self._name_exchange.receive(memo, now) and not self._groups.receive(memo, now):
            self._cluster.receive(memo, now)

    def _open_request_queue(self) -> RequestQueue:
        if self._request_queue is None:
            self._request_queue = RequestQueue(self._control_handler.api)
            self._watch(self._request_queue.fileno(), self._request_queue.run)
        return self._request_queue

    def report_option_sources(self, settings: Settings) -> None:
        """Pass the source (flag or file line) of each DHCP option to the API."""
        self._control_handler.api.options.set_sources(settings.option_source)

    def warn_about_networks(self, settings: Settings) -> None:
        """Log each warning about the configured routers and client interfaces once."""
        problems = network_warnings(settings, self._node.config, interfaces_with_ipv4(schema.ipv4_interfaces(settings)))
        for line in locate_problems(settings, [problem for problem in problems if str(problem) not in self._warned]):
            self._log.write(logging.WARNING, "config-warning", {"warning": line})
        self._warned = set(map(str, problems))

    def _on_network(self, interface: Interface) -> None:
        """Warn if a client interface's new address does not fit the address pool."""
        for mismatch in network_mismatches(self._node.config, [interface], len(self._links.client_names)):
            self._log.write(logging.WARNING, mismatch.event, mismatch.fields)

    def adopt_client(self, sockets: ClientSockets) -> None:
        """Serve DHCP on an interface whose sockets are open already."""
        self._links.adopt_client(sockets)

    def install_signal_handlers(self) -> None:
        """Route SIGTERM, SIGINT and SIGHUP through the event loop."""
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, _ignore_signal)
        signal.set_wakeup_fd(self._signal_writer.fileno(), warn_on_full_buffer=False)

    def run(self, on_ready: Callable[[], None] = lambda: None) -> bool:
        """Serve until SIGTERM or SIGINT, then shut down gracefully.

        Calls ``on_ready()`` once the stored state is restored. Returns False if the store writer died.
        """
        is_clean_exit = False
        try:
            self._guard.run(self._start, boot_time())
            on_ready()
            is_clean_exit = self._serve()
        finally:
            self._effect_runner.flush()
            self._links.flush()
            if self._hooks is not None:
                self._hooks.finish(self._signals.fileno(), HOOKS_TIMEOUT_S if is_clean_exit else 0.0)
            self._log.write(logging.INFO, "stopped")
        return is_clean_exit

    def _serve(self) -> bool:
        """Run the event loop until the node has stopped. Returns False if the store writer died."""
        while not (self._effect_runner.has_stopped and self._committer.is_idle):
            self._iterate()
            if self._committer.failure:
                self._log.write(logging.ERROR, "store-process-ended", {"because": self._committer.failure})
                return False
            if self._stop_by is not None and boot_time() >= self._stop_by:
                break
        return True

    def statistics(self) -> dict[str, int]:
        """The node's counters and the daemon's own."""
        dropped = {
            "daemon.answers_dropped": self._committer.dropped,
            "daemon.hooks_dropped": self._hooks.dropped if self._hooks is not None else 0,
        }
        names = self._names.statistics() if self._names is not None else {}
        return self._node.statistics() | self._counters | dropped | names

    def close(self) -> None:
        """Flush pending writes and release all resources."""
        signal.set_wakeup_fd(-1)
        if self._control is not None:
            self._control.close()
        for part in (self._http, self._names, self._routes):
            if part is not None:
                part.close()
        if self._request_queue is not None:
            self._request_queue.close()
        self._registered.close(boot_time())
        self._committer.close()
        self._links.close()
        self._control_handler.addresses.close()
        self._timer.close()
        self._selector.close()
        self._signals.close()
        self._signal_writer.close()

    # --- one iteration --------------------------------------------------------------------------

    def _start(self, now: float) -> None:
        stored, self._stored = self._stored, StoreContents()  # free the memory afterwards
        if stored.set_aside is not None:
            self._control_handler.was_store_corrupt = True
            self._log.write(logging.ERROR, "store-corrupt", {"set_aside": stored.set_aside})
        if stored.skipped:
            self._log.write(logging.WARNING, "store-rows-skipped", {"rows": stored.skipped})
        self._cluster.rotation.resume(self._store.path)
        self._restore(stored, now)
        migrate_hosts(stored.hosts, self._config, self._effect_runner.store)
        self._recorder.start(self._config.effective.settings[schema.HISTORY], now, has_history=stored.has_history)
        self._links.rescan(now)
        self._effect_runner.flush()
        self._links.flush()
        if self._http is not None:
            self._http.start()
        self._configure_names(self._config.effective.settings)
        self._configure_alerts(self._config.effective.settings)

    def _restore(self, stored: StoreContents, now: float) -> None:
        """Start an empty node. The next rescan gives it the server link."""
        self._peers.stored = stored.node
        self._links.announce_clients(now)
        self._effect_runner.feed_guarded(stored.start_event(), now)
        self._effect_runner.feed_guarded(self._registered.load(now), now)
        if self._routes is not None:
            for row in stored.leases:
                self._routes.note(row)

    def _rebuild(self, now: float) -> None:
        """Restart a broken node from the store, once the earlier events' rows are in it and their replies have left.

        With a failing disk that means waiting: the writer retries its rows, and would change the store afterwards.
        """
        if not self._committer.is_clean or now < self._rebuild_at:
            return
        self._rebuild_at = now + REBUILD_RETRY_S
        try:
            stored = self._store.reread()
        except (sqlite3.Error, OSError) as error:
            self._log.write(logging.ERROR, "rebuild-failed", {"error": str(error)})
            return
        commands = self._guarded.reset(now)
        self._rebuild_at = 0.0
        self._effect_runner.node_was_reset()
        self._restore(stored, now)
        for command in commands:
            self._effect_runner.feed_guarded(command, now)
        self._log.write(logging.WARNING, "state-rebuilt", {"leases": len(stored.leases)})
        self._links.rescan(now)

    def _iterate(self) -> None:
        watched = self._selector.get_map()
        has_backlog = self._links.has_backlog
        ready = self._wait(has_backlog)
        if self._request_queue is not None:
            self._request_queue.is_loop_idle = len(ready) == 1
        self._guard.run(self._detect_clock_jump, boot_time())
        for position, (key, _) in enumerate(ready):
            # An earlier callback may have closed the descriptor, and its number may have been reused.
            if not position or watched.get(key.fd) == key:
                self._guard.run(key.data, boot_time())
        if has_backlog:
            self._guard.run(self._links.process_backlog, boot_time())
        self._guard.run(self._wake, boot_time())  # replication is due at once, and shares this commit
        self._effect_runner.flush()
        if self._guarded.is_broken:
            self._guard.run(self._rebuild, boot_time())
            self._effect_runner.flush()
        self._links.flush()
        if self._hooks is not None:
            self._guard.run(self._start_hooks, boot_time())
        self._service.alive(boot_time())

    def _wait(self, has_work: bool) -> list[tuple[selectors.SelectorKey, int]]:
        """Return the ready descriptors, sleeping if there is nothing to do.

        To ask every component for its deadline costs as much as a packet. So iterations in quick succession share one
        survey, and sleep only until the next is due.
        """
        now = boot_time()
        timeout_s: float | None = self._survey_at - now
        if now >= self._survey_at:
            self._survey_at, timeout_s = now + SURVEY_EVERY_S, None
            self._guard.run(self._survey, now)
        self._guard.run(self._arm, now)
        return self._selector.select(0 if has_work else timeout_s)

    def _detect_clock_jump(self, now: float) -> None:
        """Report a forward jump of the wall clock to the node, since a VM pause also stops the boot clock."""
        before, self._wall_minus_boot = self._wall_minus_boot, wall_minus_boot()
        ahead_s = self._wall_minus_boot - before
        if ahead_s > MIN_CLOCK_JUMP_S and now > CLOCK_SET_WITHIN_S:
            self._effect_runner.feed_guarded(e.ClockStoodStill(ahead_s), now)

    def _watch(self, descriptor: int, callback: Callback) -> None:
        self._selector.register(descriptor, selectors.EVENT_READ, callback)

    def _unwatch(self, descriptor: int) -> None:
        self._selector.unregister(descriptor)

    # --- time -----------------------------------------------------------------------------------

    def _arm(self, now: float) -> None:
        at = min(self._wake_at(now), self._guarded.check_at, self._components_at)
        self._timer.arm(at if at < math.inf else None)

    def _survey(self, now: float) -> None:
        self._components_at = now + EXCEPTION_BACKOFF_S  # keeps the loop from spinning if a component raises
        deadlines = [self._stop_by, self._service.deadline()]
        if self._guarded.is_broken and self._committer.is_clean:
            deadlines.append(max(now, self._rebuild_at))
        deadlines += [
            self._links.deadline(),
            self._cluster.deadline(),
            self._history.deadline(),
            self._registered.deadline(),
            self._groups.deadline(),
        ]
        if self._routes is not None and not self._guarded.is_broken:
            deadlines.append(self._routes.deadline())
        if self._hooks is not None:
            deadlines.append(self._hooks.deadline())
        if self._names is not None:
            deadlines.append(self._names.deadline())
        if self._alerts is not None:
            deadlines.append(self._alerts.deadline())
        if self._new_devices is not None:
            deadlines.append(self._new_devices.deadline())
        if self._control is not None:
            deadlines.append(self._control.deadline())
        if self._request_queue is not None:
            deadlines.append(self._request_queue.deadline())
        self._components_at = min((at for at in deadlines if at is not None), default=math.inf)

    def _on_timer(self, now: float) -> None:
        self._timer.clear()
        self._guard.run(self._guarded.check, now)
        self._guard.run(self._wake, now)
        if now < self._components_at and now < self._survey_at:
            return
        self._survey_at = 0.0  # a component that works in steps is due again at once
        self._guard.run(self._cluster.run, now)
        self._guard.run(self._history.run, now)
        self._guard.run(self._registered.run, now)
        self._guard.run(self._groups.run, now)
        if self._links.deadline() <= now:
            self._guard.run(self._links.rescan, now)
        if self._routes is not None and not self._guarded.is_broken:
            self._guard.run(self._routes.run, now)
        if self._hooks is not None:
            self._guard.run(self._hooks.kill_overdue, now)
        if self._names is not None:
            self._guard.run(self._names.run, now)
        if self._new_devices is not None:
            self._guard.run(self._new_devices.run, now)
        if self._alerts is not None:
            self._guard.run(self._alerts.run, now)
        if self._control is not None:
            self._guard.run(self._control.close_overdue, now)
        if self._request_queue is not None:
            self._guard.run(self._request_queue.run, now)

    def _wake_at(self, now: float) -> float:
        """Return when the node is to be woken. A failure to tell must not stop the other timers."""
        try:
            return max(self._guarded.deadline(now), self._backoff_until)
        except Exception as error:
            self._guard.report(error)
            return now + EXCEPTION_BACKOFF_S

    def _wake(self, now: float) -> None:
        if self._wake_at(now) > now:
            return
        self._backoff_until = now + EXCEPTION_BACKOFF_S  # keeps the loop from spinning if the handler raises
        self._effect_runner.feed(e.Wake(), now)
        self._backoff_until = 0.0

    # --- signals and hooks ----------------------------------------------------------------------

    def _on_signal(self, now: float) -> None:
        for number in self._signals.recv(64):
            if number == signal.SIGHUP:
                self._log.reopen()
                self._log.write(logging.INFO, "log-reopened")
                with contextlib.suppress(ValueError):  # no configuration file
                    self._reloads.start()
            elif self._stop_by is None:
                self._stop(signal.Signals(number).name, now)
            else:
                self._stop_by = now  # a second signal stops immediately

    def _stop(self, reason: str, now: float) -> None:
        """Begin a graceful shutdown and log ``reason``."""
        if self._stop_by is None:
            self._log.write(logging.INFO, "stopping", {"signal": reason})
            self.stop_reason = reason
            self._service.stopping()
            self._stop_by = now + STOP_TIMEOUT_S
            self._effect_runner.feed(e.Stop(), now)

    def _activate_shared(self, settings: Settings, config: NodeConfig) -> None:
        self._reconfigure(settings, replace(config, keys=self._node.config.keys), boot_time())

    def _on_shared_active(self) -> None:
        self._guard.run(self._links.rescan, boot_time())  # an interface may have waited for the configuration

    def _reconfigure(self, settings: Settings, config: NodeConfig, now: float) -> None:
        if config.options != self._node.config.options:
            self.report_option_sources(settings)
        self._effect_runner.feed(e.Reconfigure(for_mesh(config) if self._peers.is_mesh else config), now)
        self._recorder.set_retention(settings[schema.HISTORY], now)
        self.warn_about_networks(settings)
        self._configure_names(settings)
        self._configure_new_devices(settings)

    def _apply_change(self, change: Change, now: float) -> None:
        """Apply a reloaded configuration."""
        self._config.finish_reload()
        keys = self._cluster.rotation.configure(change.config.keys)
        self._reconfigure(self._config.effective.settings, replace(change.config, keys=keys), now)
        self._cluster.shares_leases = change.settings[schema.SHARE_CLIENTS]
        if self._hooks is not None:
            self._hooks.command = change.hook
            self._hooks.events = frozenset(change.settings[schema.HOOK_EVENTS])
        if change.handler is not None:
            self._log.redirect(change.handler)
        if schema.LOG_LEVEL.key in change.applied:
            self._log.level = change.log_level
        self._peers.name_peers(change.settings[schema.PEERS], now)
        self._configure_alerts(change.settings)
        self._configure_interfaces(change.settings)
        self._links.serve(change.settings[schema.CLIENT_INTERFACES], now)  # also detects the default options again

    def _configure_interfaces(self, settings: Settings) -> None:
        if not (settings[schema.AUTO_INTERFACES] and settings[schema.CLIENT_INTERFACES]):
            self._links.auto = None
        elif self._links.auto is None:
            from .links.auto_interfaces import AutoInterfaces

            self._links.auto = AutoInterfaces(
                self._node, self._log, self._name_exchange, self._config.runtime.background,
                lambda name: name in self._config.effective.settings[schema.IPV6_ONLY_INTERFACES],
            )  # fmt: skip

    def _start_hooks(self, now: float) -> None:
        assert self._hooks is not None
        for descriptor in self._hooks.start_queued():
            self._watch(descriptor, partial(self._on_hook_ended, descriptor))

    def _on_hook_ended(self, descriptor: int, now: float) -> None:
        self._unwatch(descriptor)
        if self._hooks is not None:
            self._hooks.reap(descriptor)
