"""The parts that a daemon imports and builds only if its settings ask for them, which saves memory and start time.

The ``open_`` methods are called once during the start. The ``configure_`` methods are called again after changes of the
settings, and build a part if it has become necessary.
"""

import contextlib
from collections.abc import Callable
from dataclasses import dataclass

from ..core import Node
from ..settings import Settings, schema
from ..settings.names import publishes_names
from ..store import stored_files
from ..store.committer import Committer
from ..store.database import Store
from ..system.clock import boot_time
from .api.commands import Api
from .api.request_queue import RequestQueue
from .effect_runner import EffectRunner
from .hooks.runner import Hooks
from .links.links import Links
from .logs.event_log import EventLog
from .names.exchange import NameExchange
from .runtime.exception_guard import Callback
from .runtime.guarded_node import GuardedNode
from .runtime.timed_parts import TimedParts
from .shared_config.manager import ConfigManager
lazy from ..settings.listen_address import parse_listen
lazy from .alerts.new_devices import NewDevices
lazy from .alerts.service import Alerts
lazy from .http.access import Access
lazy from .http.own_names import OwnNames
lazy from .http.service import HttpServer
lazy from .links.dhcp6.prefix_routes import PrefixRoutes
lazy from .links.dhcp6.route_table import RouteTable
lazy from .names.config import NamesConfig
lazy from .names.service import NameService


@dataclass(eq=False, repr=False)
class OptionalParts:
    """HTTP, host names, alerts and prefix routes. Each is None until it is opened."""

    node: Node
    log: EventLog
    store: Store
    config: ConfigManager
    api: Api
    guarded: GuardedNode
    committer: Committer
    effect_runner: EffectRunner
    links: Links
    name_exchange: NameExchange
    hooks: Hooks
    timed: TimedParts
    watch: Callable[[int, Callback], None]

    def __post_init__(self) -> None:
        # Not fields, since a dataclass would import the types of those.
        self.request_queue: RequestQueue | None = None
        self.names: NameService | None = None
        self.routes: PrefixRoutes | None = None
        self.access: Access | None = None
        self._http: HttpServer | None = None
        self._alerts: Alerts | None = None
        self._new_devices: NewDevices | None = None

    def start(self) -> None:
        """Start the parts that the settings ask for, once the node is restored."""
        if self._http is not None:
            self._http.start()
        self.configure_names(self.config.effective.settings)
        self.configure_alerts(self.config.effective.settings)

    def close(self) -> None:
        """Release the resources of the open parts."""
        # The queue comes first, so that waiting HTTP requests are told that the daemon is stopping.
        for part in (self.request_queue, self._http, self.names, self.routes):
            if part is not None:
                part.close()

    def route_prefixes(self) -> None:
        """Keep kernel routes to delegated prefixes."""
        node = self.node
        routes = PrefixRoutes(RouteTable(), node.lease_at, lambda: node.config.policy, self.log)
        self.routes = self.links.prefix_routes = routes
        self.effect_runner.row_listeners.append(routes.on_row)
        self.effect_runner.listeners.append(routes.on_hook)

        # While the node awaits its rebuild after an internal error, its leases must not decide about routes.
        def deadline() -> float | None:
            return None if self.guarded.is_broken else routes.deadline()

        def run(now: float) -> None:
            if not self.guarded.is_broken:
                routes.run(now)

        self.timed.add(deadline, run)

    def open_http(self, settings: Settings, access: Access) -> None:
        """Start the HTTP server. Raises :class:`~ddhcp.console.errors.StartError`."""
        listen = parse_listen(settings[schema.HTTP_LISTEN] or "")
        own_names = OwnNames(
            settings[schema.HTTP_NAMES], lambda: self.config.effective.settings, access.certificate_names
        )
        request_queue = self._open_request_queue()
        histograms = {"handling": self.effect_runner.handling, "commit": self.committer.durations}
        http = self._http = HttpServer(listen, request_queue, self.log, histograms, names=own_names, access=access)
        self.api.cluster.evidence.dashboard = lambda: http.url(self.links.client_names)
        self.access = access
        self.api.health.tokens = access.tokens

    def open_names(self, config: NamesConfig) -> None:
        """Start publishing the clients' host names. Raises :class:`~ddhcp.console.errors.StartError`."""
        self.effect_runner.listeners.append(self.name_exchange.leases.note_hook)
        self.names = NameService(
            config, self.node, self.name_exchange, store=self.store.path, request_queue=self._open_request_queue(),
            log=self.log, clock=boot_time,
        )  # fmt: skip
        self.timed.add(self.names.deadline, self.names.run)
        self.api.dns_name = self.names.name_at
        self.api.why_no_dns_name = self.names.why_unnamed
        self.api.why_not_in_dns = self.names.why_not_updated
        self.api.health.tsig_key = config.key.line() if config.key is not None else ""

    def configure_names(self, settings: Settings) -> None:
        """Apply the settings for host names."""
        if self.names is None and publishes_names(settings):
            self.open_names(NamesConfig())
        if self.names is not None:
            self.names.configure(settings)
            self.names.start()

    @property
    def is_alerting(self) -> bool:
        """Whether an alert is under way."""
        return self._alerts is not None and self._alerts.is_busy

    def configure_alerts(self, settings: Settings) -> None:
        """Apply the settings for alerts."""
        if self._alerts is None and schema.wants_alerts(settings):
            health = self.api.health
            background = self.config.runtime.background
            dashboard = self.api.cluster.evidence.dashboard
            self._alerts = Alerts(
                self.node, health, self.log, self.hooks, background, self.store.path, dashboard=dashboard
            )
            health.alerts = self._alerts
            self.timed.add(self._alerts.deadline, self._alerts.run)
        if self._alerts is not None:
            self._alerts.configure(settings)
        self.configure_new_devices(self.config.effective.settings)

    def configure_new_devices(self, settings: Settings) -> None:
        """Apply the settings for notices of new devices."""
        path = self.store.path and stored_files.DEVICES.beside(self.store.path)
        is_wanted = settings[schema.NEW_DEVICES] or "new-device" in settings[schema.HOOK_EVENTS]
        if self._new_devices is None and self._alerts is not None and is_wanted:
            self._new_devices = NewDevices(
                self.node, self.api.cluster.evidence, self._alerts, self.config.runtime.background, path, boot_time
            )
            self.effect_runner.row_listeners.append(self._new_devices.on_row)
            self.timed.add(self._new_devices.deadline, self._new_devices.run)
        if self._new_devices is not None:
            self._new_devices.configure(settings)
        elif path is not None and not is_wanted:
            with contextlib.suppress(OSError):
                # With the notices off, nothing would ever expire the devices in this file.
                path.unlink()

    def _open_request_queue(self) -> RequestQueue:
        """Return the queue through which other threads have work done in the event loop; create it on first use."""
        if self.request_queue is None:
            self.request_queue = RequestQueue(self.api)
            self.watch(self.request_queue.fileno(), self.request_queue.run)
            self.timed.add(self.request_queue.deadline, self.request_queue.run)
        return self.request_queue
