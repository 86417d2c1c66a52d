"""Clocks: monotonic boot time for protocol timers, and wall time for stored leases and for display."""

import time
from pathlib import Path

_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


def boot_time() -> float:
    """Return monotonic seconds since boot, including time spent suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def wall_minus_boot() -> float:
    """Return the offset from boot time to wall time, in seconds. It changes when the wall clock is set."""
    return time.time() - boot_time()


def boot_id() -> str:
    """Return the kernel's boot ID, or "". Boot times are comparable only within one ID."""
    try:
        return _BOOT_ID.read_text().strip()
    except OSError:
        return ""
