"""Prepare the heap for serving, once the start is over."""

from __future__ import annotations

import contextlib
import ctypes
import gc

from ...system import libc

GC_THRESHOLDS = (50_000, 20, 50)  # see gc.set_threshold


def settle_heap() -> None:
    """Return what the start has freed to the kernel, freeze existing objects, and raise the collector's thresholds.

    Packet handling creates no cycles, but its allocations trigger collections that would scan every lease.
    """
    with contextlib.suppress(AttributeError):  # only glibc has it
        libc.function("malloc_trim", ctypes.c_size_t)(0)
    gc.freeze()
    gc.set_threshold(*GC_THRESHOLDS)
    gc.enable()
