"""Keep background threads from delaying the event loop."""

import sys

SWITCH_INTERVAL_S = 0.0005  # Python's default of 5 ms is too long for a packet to wait for the GIL


def shorten_switch_interval() -> None:
    """Make threads yield the GIL sooner. Call this before starting a CPU-bound thread."""
    sys.setswitchinterval(SWITCH_INTERVAL_S)
