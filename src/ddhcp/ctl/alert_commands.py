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
    found = daemon.ask(commands.TEST_ALERT)
    if not options.json:
        for each in found["destinations"]:
            outcome = f"failed: {each['error']}" if each["error"] else "sent"
            print(f"{each['name']}: {outcome}")
    return found


def exit_status(found: replies.AlertsTested) -> int:
    """Return 1 if a destination was not reached."""
    return int(any(each["error"] for each in found["destinations"]))
