"""The command that lists the devices which got no address."""

from __future__ import annotations

import argparse
import sys
from typing import TYPE_CHECKING

from ..control_protocol import commands
from .daemon_client import Daemon
from .lease_commands import show

if TYPE_CHECKING:
    from ..control_protocol import replies


def refused(daemon: Daemon, options: argparse.Namespace) -> replies.Refused:
    """Print the refused devices, grouped by their reason."""
    from . import views

    reply = daemon.ask(commands.REFUSED)
    show(options, lambda: views.refusals(reply["refused"]))
    if reply["left_out"]:
        print(f"ddhcpctl: {reply['left_out']} more, which asked earlier, are not shown", file=sys.stderr)
    return reply
