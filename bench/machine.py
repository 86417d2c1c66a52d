"""Describe the machine and the programs of a benchmark run, and measure the machine's other load."""

import contextlib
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
from ddhcp.core import node
from ddhcp.sim.evaluation.commit import measured_commit

# Read at the start: a benchmark that writes its page edits the checkout.
VERSION = f"{__version__} (commit {measured_commit()})"
_SYNC_SAMPLES = 200
_KERNEL_THREAD = 0x00200000  # PF_KTHREAD, among the flags in /proc/PID/stat


def processor() -> str:
    """Return the model of this machine's processor."""
    with open("/proc/cpuinfo") as information:
        models = [line.split(":", 1)[1].strip() for line in information if line.startswith("model name")]
    return models[0] if models else platform.machine()


def machine(directory: Path) -> dict[str, object]:
    """Return the hardware and software details of this machine, and the sync latency of ``directory``."""
    with open("/proc/meminfo") as information:
        memory_kb = int(information.readline().split()[1])
    return {
        "version": VERSION,
        "is_compiled": is_compiled(),
        "kea": kea.version(),
        "processor": processor(),
        "cores": os.cpu_count(),
        "memory_mb": memory_kb // 1024,
        "kernel": platform.release(),
        "python": platform.python_version(),
        "sync_p50_ms": _sync_ms(directory),
    }


def build_name(found: Mapping[str, Any]) -> str:
    """Name the build of ddhcp in the result of :func:`machine`."""
    return f"the {'compiled' if found['is_compiled'] else 'pure Python'} build of ddhcp {found['version']}"


def imported_build() -> str:
    """Name the build of ddhcp that this process has imported."""
    return build_name({"is_compiled": not node.__file__.endswith(".py"), "version": VERSION})


def describe(found: Mapping[str, Any]) -> str:
    """Describe the result of :func:`machine` in sentences."""
    return (
        f"The figures are for {build_name(found)} and Kea {found['kea']}. The servers share {found['cores']} cores "
        f"with the load generator ({found['processor']}, {found['memory_mb'] // 1000} GB, Linux {found['kernel']}, "
        f"Python {found['python']}). A small synced write took {found['sync_p50_ms']:.1f} ms."
    )


def other_cpu_s(proc: Path = Path("/proc")) -> dict[int, float]:
    """Return the CPU time so far by process, and under 0 that which the hypervisor withheld. Call it between jobs.

    Kernel threads are left out, because they write the servers' leases. So are the ended children of this process and
    its ancestors, which inherit the killed servers.
    """
    processes = {}
    for path in proc.glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):  # it has ended
            processes[int(path.parent.name)] = path.read_text(errors="replace").rpartition(")")[2].split()
    ancestors = [os.getpid()]
    while ancestors[-1] in processes:
        ancestors.append(int(processes[ancestors[-1]][1]))
    ticks = {0: int((proc / "stat").read_text().split()[8])}  # "steal"
    for pid, fields in processes.items():  # proc_pid_stat(5), from the state on
        if fields[0] != "Z" and not int(fields[6]) & _KERNEL_THREAD:
            ticks[pid] = sum(map(int, fields[11 : 13 if pid in ancestors else 15]))
    return {pid: count / os.sysconf("SC_CLK_TCK") for pid, count in ticks.items()}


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
