"""A timerfd on CLOCK_BOOTTIME, so that overdue timers fire immediately after a suspend."""

from __future__ import annotations

import ctypes
import os
import struct

from ...system import libc

_CLOCK_BOOTTIME = 7
_NS_PER_S = 1_000_000_000
_NEVER_S = 1e9  # 30 years after boot
_TFD_TIMER_ABSTIME = 1
# struct itimerspec: interval and expiry. On 32-bit glibc and musl this symbol takes longs; the variant for a 64-bit
# time_t has a different name.
_ITIMERSPEC = struct.Struct("@4l")
_timerfd_create = libc.function("timerfd_create", ctypes.c_int, ctypes.c_int)
_timerfd_settime = libc.function("timerfd_settime", ctypes.c_int, ctypes.c_int, ctypes.c_char_p, ctypes.c_void_p)


class BootTimer:
    """A descriptor that becomes readable at a given boot time. Raises OSError if unsupported."""

    def __init__(self) -> None:
        self._descriptor = libc.checked(_timerfd_create(_CLOCK_BOOTTIME, os.O_NONBLOCK | os.O_CLOEXEC))
        self._at: float | None = None

    def fileno(self) -> int:
        """The descriptor to poll for the timer's expiry."""
        return self._descriptor

    def arm(self, at: float | None) -> None:
        """Set the timer to boot time ``at``, or disarm it with None. A past time fires immediately."""
        if at == self._at:
            return
        self._at = at
        # A value of zero would disarm: an instant that has passed is set to the first nanosecond after boot.
        ns = 0 if at is None else max(1, int(min(at, _NEVER_S) * _NS_PER_S))
        value = _ITIMERSPEC.pack(0, 0, *divmod(ns, _NS_PER_S))
        libc.checked(_timerfd_settime(self._descriptor, _TFD_TIMER_ABSTIME, value, None))

    def clear(self) -> None:
        """Consume the timer's expiration."""
        self._at = None
        try:
            os.read(self._descriptor, 8)
        except BlockingIOError:
            return

    def close(self) -> None:
        """Close the timer's descriptor."""
        os.close(self._descriptor)
