"""What the management commands need from the daemon."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from ...core import events as e
from ..health.daemon_checks import DaemonState
from ..runtime.deferred import Deferred
from ..shared_config.manager import ConfigManager
from .arguments import (
    Arguments,
)

if TYPE_CHECKING:
    from ...control_protocol import replies


class Host(Protocol):
    """The daemon operations that the API depends on."""

    shared_config: ConfigManager

    def feed_event(self, event: e.Event) -> None:
        """Pass an event to the node and execute the I/O actions that it requests."""

    def history(self, arguments: Arguments) -> Deferred[replies.History]:
        """Query the lease history by IP or MAC address."""

    def statistics(self) -> dict[str, int]:
        """All counters and gauges of the daemon."""

    def daemon_state(self) -> DaemonState:
        """Return the daemon state that health checks need."""

    def drain(self) -> None:
        """Send pending lease updates to the peers, then stop the daemon."""

    def reload(self, *, dry_run: bool = False) -> replies.Reloaded | Deferred[replies.Reloaded]:
        """Reload the configuration, or only check it. Failure is a one-line ValueError, raised or deferred."""
