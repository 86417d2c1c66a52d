"""Execute the requests received on the control socket."""

from __future__ import annotations

import json
import logging
from collections.abc import Callable, MutableMapping
from typing import TYPE_CHECKING

from ...control_protocol.protocol import Command, Request
from ...core import Node
from ...core import events as e
from ...system.clock import boot_time
from ..api.arguments import Answer, Arguments
from ..api.commands import Api
from ..api.option_commands import check_option
from ..effect_runner import EffectRunner
from ..health.daemon_checks import DaemonState
from ..hooks import Hooks
from ..links.links import Links
from ..links.own_addresses import OwnAddresses
from ..logs.event_log import EventLog
from ..runtime.deferred import Deferred
from ..shared_config.manager import ConfigManager
from . import classic_output

if TYPE_CHECKING:
    from ...control_protocol import replies
    from ..names.service import NameService


class ControlHandler:
    """Handles classic (ddhcpd) control requests, and passes JSON requests to ``api``.

    ``effect_runner`` applies operator events to the node. ``statistics()`` returns all counters; ``counters`` holds the
    daemon's own, for resetting. ``stop(reason, now)`` shuts down gracefully. ``history(arguments)`` queries the lease
    history. ``reload(dry_run)`` reloads the configuration, and fails with ValueError. ``is_broken()``: the node awaits
    a rebuild.
    """

    def __init__(
        self,
        node: Node,
        log: EventLog,
        links: Links,
        *,
        effect_runner: EffectRunner,
        is_durable: bool,
        hooks: Hooks | None,
        counters: MutableMapping[str, int],
        statistics: Callable[[], dict[str, int]],
        stop: Callable[[str, float], None],
        reload: Callable[[bool], Deferred[replies.Reloaded]],
        history: Callable[[Arguments], Deferred[replies.History]],
        config: ConfigManager,
        is_broken: Callable[[], bool] = lambda: False,
    ) -> None:
        self._node = node
        self.shared_config = config
        self._log = log
        self._links = links
        self._is_durable = is_durable
        self._hooks = hooks
        self._counters = counters
        self._statistics = statistics
        self._effect_runner = effect_runner
        self._stop = stop
        self._is_broken = is_broken
        self._reload = reload
        self.history = history
        self.was_store_corrupt = False
        self.unheard_groups: Callable[[float], list[bytes]] = lambda now: []
        self.names: NameService | None = None
        self.addresses = OwnAddresses(lambda: links.client_names)
        self.http_file_errors: Callable[[], tuple[str, ...]] = tuple
        self._began_at = boot_time()
        self.api = Api(node, self, log.recent)

    def answer(self, request: Request) -> str | Deferred[str]:
        """Return the response text for a control request. Raises ValueError to reject it."""
        node, now = self._node, boot_time()
        match request.command:
            case Command.SHOW_BLOCKS:
                return classic_output.blocks_text(node.view(), node.block_views(now))
            case Command.SHOW_OPTIONS:
                return self._options_text()
            case Command.SET_OPTION:
                check_option(request.code, request.payload)
                self._effect_runner.feed(e.SetOption(request.code, request.payload), now)
                return self._options_text()
            case Command.REMOVE_OPTION:
                self._effect_runner.feed(e.RemoveOption(request.code), now)
                return self._options_text()
            case Command.SET_LOG_LEVEL:
                self._log.level = log_level(request.level)
                self._log.write(logging.INFO, "log-level", {"level": logging.getLevelName(self._log.level).lower()})
                return ""
            case Command.STATISTICS:
                return classic_output.statistics_text(self._statistics())
            case Command.STATISTICS_RESET:
                text = classic_output.statistics_text(self._statistics())
                self._effect_runner.feed(e.ResetStatistics(), now)
                self._counters.update(dict.fromkeys(self._counters, 0))
                return text
            case _:
                answer = self.api.answer(request.arguments)
                return answer.map(_as_line) if isinstance(answer, Deferred) else _as_line(answer)

    # --- the API's Host protocol ----------------------------------------------------------------

    def feed_event(self, event: e.Event) -> None:
        """Pass an operator's command to the core as an event."""
        self._effect_runner.feed(event, boot_time())

    def statistics(self) -> dict[str, int]:
        """All counters and gauges of the daemon."""
        return self._statistics()

    def daemon_state(self) -> DaemonState:
        """Return the daemon state that health checks need."""
        up, waiting = self._links.clients_up(), self._links.clients_without_policy()
        return DaemonState(
            server_interface=self._links.peers.name,
            server_link_up=self._links.peers.is_up,
            server_link_error=self._links.peers.error,
            routed_port_error=self._links.peers.port_error,
            unheard_groups=tuple(self.unheard_groups(boot_time())),
            peers_unresolved=self._links.peers.unresolved(),
            client_interfaces=tuple(up),
            clients_missing=tuple(self._links.clients_missing()),
            client_faults=self._links.client_faults(),
            clients_without_policy=tuple(waiting),
            store="sqlite" if self._is_durable else "memory",
            dhcp6=self._links.dhcp6_status(),
            addresses=self.addresses.of_clients(),
            store_error=self._effect_runner.store_error,
            is_broken=self._is_broken(),
            was_store_corrupt=self.was_store_corrupt,
            uptime_s=boot_time() - self._began_at,
            hooks_dropped=self._hooks.dropped_recently() if self._hooks is not None else 0,
            hook_error=self._hooks.error if self._hooks is not None else None,
            ddns_error=self.names.ddns.error if self.names is not None else None,
            ddns_backlog=self.names.ddns.backlog if self.names is not None else 0,
            held_back={} if self._links.auto is None else self._links.auto.held_back(),
            http_file_errors=self.http_file_errors(),
            names_error=self.names.error if self.names is not None else None,
        )

    def drain(self) -> None:
        """Send pending lease updates to the peers, then stop the daemon."""
        self._stop("drain", boot_time())

    def reload(self, *, dry_run: bool = False) -> Deferred[replies.Reloaded]:
        """Reload the configuration and report which changes took effect."""
        return self._reload(dry_run)

    def _options_text(self) -> str:
        return classic_output.options_text(self._node.options(), self._node.lease_time_s, not self._links.client_names)


def _as_line(answer: Answer) -> str:
    return json.dumps(answer) + "\n"


def log_level(verbosity: int) -> int:
    """Map a verbosity (count of ``-v``, or ddhcpd's level byte) to a log level: 0 warning, 1 info, 2 or more debug."""
    return (logging.WARNING, logging.INFO)[verbosity] if verbosity < 2 else logging.DEBUG
