"""The command that tests a server's alerts."""

from __future__ import annotations

import argparse
import sys

from .daemon_client import Daemon, Object


def send_test(daemon: Daemon, options: argparse.Namespace) -> Object:
    """Have the daemon send a test message to each of its URLs."""
    if sys.stderr.isatty() and not options.json:
        print("Sending, which takes a few seconds ...", file=sys.stderr)
    found = daemon.ask("test-alert")
    if not options.json:
        for each in found["destinations"]:
            outcome = f"failed: {each['error']}" if each["error"] else "sent"
            print(f"{each['name']}: {outcome}")
    return found


def exit_status(found: Object) -> int:
    """Return 1 if a destination was not reached."""
    return int(any(each["error"] for each in found["destinations"]))
