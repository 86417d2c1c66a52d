"""Describe the machine and the programs of a benchmark run."""

from __future__ import annotations

import os
import platform
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from bench import kea
from bench.servers import is_compiled
from bench.statistics import quantile_ms
from ddhcp import __version__

_SYNC_SAMPLES = 200
_BUSY = 0.5  # load average per core above which results are flagged


def machine(directory: Path) -> dict[str, object]:
    """Return the hardware and software details of this machine, and the sync latency of ``directory``."""
    with open("/proc/cpuinfo") as information:
        models = [line.split(":", 1)[1].strip() for line in information if line.startswith("model name")]
    with open("/proc/meminfo") as information:
        memory_kb = int(information.readline().split()[1])
    return {
        "version": __version__,
        "is_compiled": is_compiled(),
        "kea": kea.version(),
        "processor": models[0] if models else platform.machine(),
        "cores": os.cpu_count(),
        "memory_mb": memory_kb // 1024,
        "kernel": platform.release(),
        "python": platform.python_version(),
        "sync_p50_ms": _sync_ms(directory),
        "load_before": round(os.getloadavg()[0], 2),
    }


def describe(found: Mapping[str, Any]) -> str:
    """Describe the result of :func:`machine` in sentences, with a warning if the machine was under load."""
    text = (
        f"ddhcp {found['version']} ({'compiled' if found['is_compiled'] else 'pure Python'}) and Kea {found['kea']} on "
        f"{found['cores']} cores ({found['processor']}, {found['memory_mb'] // 1000} GB, Linux {found['kernel']}, "
        f"Python {found['python']}), shared with the load generator. A small synced write took "
        f"{found['sync_p50_ms']:.1f} ms."
    )
    is_busy = found["load_before"] > _BUSY * (found["cores"] or 1)
    return f"{text} **The machine was busy, so the rates are too low.**" if is_busy else text


def _sync_ms(directory: Path) -> float | None:
    """Return the median time of a small append and fdatasync in ``directory``, in milliseconds."""
    path, taken_ns = directory / "sync", []
    with path.open("wb", buffering=0) as file:
        for _ in range(_SYNC_SAMPLES):
            began_ns = time.perf_counter_ns()
            file.write(bytes(256))
            os.fdatasync(file.fileno())
            taken_ns.append(time.perf_counter_ns() - began_ns)
    path.unlink()
    return quantile_ms(taken_ns, 0.5)
