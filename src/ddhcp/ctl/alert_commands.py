"""The command that tests a server's alerts."""

from __future__ import annotations

import argparse
import sys
from typing import TYPE_CHECKING

from ..control_protocol import commands
from .daemon_client import Daemon

if TYPE_CHECKING:
    from ..control_protocol import replies


def send_test(daemon: Daemon, options: argparse.Namespace) -> replies.AlertsTested:
    """Have the daemon send a test message to each of its URLs."""
    if sys.stderr.isatty() and not options.json:
        print("Sending, which takes a few seconds ...", file=sys.stderr)
    reply = daemon.ask(commands.TEST_ALERT)
    if not options.json:
        for destination in reply["destinations"]:
            outcome = f"failed: {destination['error']}" if destination["error"] else "sent"
            print(f"{destination['name']}: {outcome}")
    return reply


def exit_status(reply: replies.AlertsTested) -> int:
    """Return 1 if a destination was not reached."""
    return int(any(destination["error"] for destination in reply["destinations"]))
