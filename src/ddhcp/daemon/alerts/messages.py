"""The wording of the messages."""

from __future__ import annotations

import time
from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from ...console.durations import duration
from ..health.device_names import device_text
from ..health.findings import FAILING, FINDINGS
from ..health.occurrences import MAX_NAMED, listed
from .episodes import NEW_DEVICE, Alert
from .known_devices import NewDevice
from .outbox import MAX_DEVICES

MAX_DEVICES_LISTED: Final = 10  # a chat message may have as few as 2,000 characters


class Message(NamedTuple):
    """Plain text. ``kind``: Apprise's "info", "success", "warning" or "failure"."""

    title: str
    body: str
    kind: str


def trial_message(server: str) -> Message:
    """Return the message of ``ddhcpctl test-alert``."""
    return Message(f"[ddhcp] {server}: Test", f"Alerts of the DHCP server {server} arrive here.", "info")


def compose(server: str, alerts: Sequence[Alert], flapping: Collection[str], retired: Collection[str] = ()) -> Message:
    """Put the changes of findings into one message, the worst first.

    ``flapping``: the findings that reach their hourly limit with this message. ``retired``: servers whose finding
    "peer-missing" has ended because they were retired, not because they returned.
    """
    gone = [x for x in alerts if x.name == "peer-missing" and x.has_ended and x.subject in retired]
    groups: dict[tuple[str, bool], list[Alert]] = {}
    for each in sorted(alerts, key=lambda alert: (alert.has_ended, alert.level != FAILING)):
        if each not in gone and each.name != NEW_DEVICE:
            groups.setdefault((each.name, each.has_ended), []).append(each)
    parts = [Message(_heading(group), _paragraph(group, flapping), _kind(group[0])) for group in groups.values()]
    if gone:
        heading = f"Server retired ({_one_line(listed([each.subject for each in gone]))})"
        parts.append(Message(heading, f"{heading}\nIf only one server is left, add another for failover.", "info"))
    if devices := [each for each in alerts if each.name == NEW_DEVICE]:
        parts.append(_new_devices(devices))
    worst, *others = parts
    title = f"[ddhcp] {server}: {worst.title}" + (f" (+{len(others)} more)" if others else "")
    return Message(title, "\n\n".join(each.body for each in parts), worst.kind)


def framed(message: Message, dashboard: str, impact: str = "") -> Message:
    """Begin a message with the ``impact`` on devices, and end it with the dashboard's URL. Either may be empty."""
    paragraphs = (_one_line(impact), message.body, dashboard and f"Dashboard: {dashboard}")
    return message._replace(body="\n\n".join(filter(None, paragraphs)))


def device_line(device: NewDevice) -> str:
    """Describe a new device."""
    place = f"{device.address} in {device.subnet}" if device.subnet else device.address
    return f"{device_text(device.id, device.name)}, {device.vendor or 'vendor unknown'}, {place}"


def _new_devices(devices: Sequence[Alert]) -> Message:
    heading = "New device" if len(devices) == 1 else f"{len(devices):,} new devices"
    if len(devices) == MAX_DEVICES:
        heading = f"At least {heading}"
    lines = [heading, *(_one_line(each.text) for each in devices[:MAX_DEVICES_LISTED])]
    if len(devices) > MAX_DEVICES_LISTED:
        lines.append(f"and {len(devices) - MAX_DEVICES_LISTED:,} more")
    return Message(heading, "\n".join(lines), "info")


def _kind(alert: Alert) -> str:
    return "success" if alert.has_ended else "failure" if alert.level == FAILING else "warning"


def _heading(group: Sequence[Alert]) -> str:
    heading = FINDINGS[group[0].name].title
    if subjects := [each.subject for each in group if each.subject]:
        heading += f" ({_one_line(listed(subjects))})"
    return f"Resolved: {heading}" if group[0].has_ended else heading


def _paragraph(group: Sequence[Alert], flapping: Collection[str]) -> str:
    first = min(group, key=lambda alert: alert.since)
    since = time.strftime("%Y-%m-%d %H:%M %Z", time.localtime(first.since))
    lines = [_heading(group)]
    if first.has_ended:
        lines.append(f"{first.name} began {since}, and lasted {duration(round(first.lasted_s))}.")
    else:
        lines += map(_one_line, list(dict.fromkeys(each.text for each in group))[:MAX_NAMED])
        lines.append(f"{first.name}, {group[0].level} since {since}.")
    if first.name in flapping:
        lines.append("This finding keeps changing, so the next message about it may be up to an hour late.")
    return "\n".join(lines)


def _one_line(text: str) -> str:
    """Keep a name from the network from adding lines or mail headers."""
    return "".join(each if each.isprintable() else " " for each in text)
