"""The command that lists the devices which got no address."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING

from ..control_protocol import commands
from ..control_protocol.vendors import vendor_of
from .daemon_client import Daemon
from .lease_commands import show

if TYPE_CHECKING:
    from ..control_protocol import replies
    from .formatting import RenderableType


def refused(daemon: Daemon, options: argparse.Namespace) -> replies.Refused:
    """Print the refused devices, grouped by their reason."""
    reply = daemon.ask(commands.REFUSED)
    show(options, lambda: _view(reply["refused"]))
    if reply["left_out"]:
        print(f"ddhcpctl: {reply['left_out']} more, which asked earlier, are not shown", file=sys.stderr)
    return reply


def _view(rows: Sequence[replies.Refusal]) -> RenderableType:
    from .formatting import Group, duration, table, text  # lazy: rich is slow to import

    if not rows:
        return text("No device of the last hour is still refused by this server.", "dim")
    parts: list[RenderableType] = []
    for why in dict.fromkeys(row["why"] for row in rows):
        devices = table("device", "name or vendor", "subnet", "asked")
        for row in (each for each in rows if each["why"] == why):
            name = row["hostname"] or (row["mac"] and vendor_of(row["mac"]))
            asked = f"{duration(row['heard_ago_s'])} ago"
            devices.add_row(text(row["mac"] or row["duid"]), text(name), text(row["network"]), text(asked))
        parts += [text(""), text(f"{why[:1].upper()}{why[1:]}:", "yellow"), devices]
    return Group(*parts[1:])  # without the empty line before the first reason
