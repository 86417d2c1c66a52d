"""What the status needs from the daemon's higher layers."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Protocol

from ..runtime.deferred import Deferred
from ..shared_config.manager import ConfigManager
from .daemon_checks import DaemonState
from .occurrences import Problem


class Daemon(Protocol):
    """The state of a daemon outside its node."""

    shared_config: ConfigManager

    def statistics(self) -> dict[str, int]:
        """All counters and gauges of the daemon."""

    def daemon_state(self) -> DaemonState:
        """Return the daemon state that health checks need."""


class AlertSender(Protocol):
    """The alerts, which are loaded only if they are configured."""

    @property
    def urls(self) -> list[str]:
        """Where messages go. These are secrets."""

    def problems(self) -> Iterable[Problem]:
        """Report why messages do not arrive."""

    def send_test(self) -> Deferred[dict[str, str]]:
        """Send a test message, and return an error or "" by destination."""
