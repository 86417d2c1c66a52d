"""The ``test-alert`` command."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Protocol

from ..health.occurrences import Problem
from ..runtime.deferred import Deferred, settled
from .arguments import RequestError

if TYPE_CHECKING:
    from ...control_protocol.replies import AlertsTested


class AlertSender(Protocol):
    """What the API needs of the alerts, which are loaded only if they are configured."""

    @property
    def urls(self) -> list[str]:
        """Where messages go. These are secrets."""

    def problems(self) -> Iterable[Problem]:
        """Report why messages do not arrive."""

    def send_test(self) -> Deferred[dict[str, str]]:
        """Send a test message, and return an error or "" by destination."""


def send_test_alert(alerts: AlertSender | None) -> Deferred[AlertsTested]:
    """Execute ``test-alert``. The daemon sends, so the test meets the same user and sandbox as a real alert."""
    errors: Deferred[dict[str, str]] = settled({}) if alerts is None else alerts.send_test()
    return errors.map(_reply)


def _reply(errors: dict[str, str]) -> AlertsTested:
    if not errors:
        raise RequestError("this server has no URL for alerts; run `ddhcp init --notify URL`, or set alerts.url-file")
    return {"destinations": [{"name": name, "error": error or None} for name, error in errors.items()]}
