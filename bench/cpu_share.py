"""Give processes a fixed share of a core, by a cgroup of either version. Requires root."""

import contextlib
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path

PERIOD_US = 40_000  # with the usual 100 ms, a limited server would stand still for longer than a slow machine does
_WEIGHT = 20  # times the default, so that other work does not take the quota away


def hierarchy(mounts: Path = Path("/proc/mounts")) -> Path:
    """Return the root of the cgroups that have the cpu controller. Raises FileNotFoundError."""
    for line in mounts.read_text().splitlines():
        _, place, kind, options = line.split()[:4]
        if kind == "cgroup" and "cpu" in options.split(","):
            return Path(place)
        if kind == "cgroup2" and "cpu" in Path(place, "cgroup.controllers").read_text().split():
            return Path(place)
    raise FileNotFoundError("no mounted cgroup hierarchy has the cpu controller")


def make_group(root: Path, cores: float) -> Path:
    """Create a cgroup whose processes together get that share of a core. Raises OSError."""
    quota_us = round(cores * PERIOD_US)
    if (root / "cgroup.controllers").exists():  # version 2
        (root / "cgroup.subtree_control").write_text("+cpu")
        files = {"cpu.max": f"{quota_us} {PERIOD_US}", "cpu.weight": 100 * _WEIGHT}
    else:
        files = {"cpu.cfs_period_us": PERIOD_US, "cpu.cfs_quota_us": quota_us, "cpu.shares": 1024 * _WEIGHT}
    group = Path(tempfile.mkdtemp(prefix="ddhcp-bench-", dir=root))
    try:
        for name, value in files.items():
            (group / name).write_text(str(value))
    except OSError:  # such as for a quota below a millisecond
        group.rmdir()
        raise
    return group


@contextlib.contextmanager
def limited(pids: Iterable[int], cores: float) -> Iterator[None]:
    """Limit processes, with their threads and later children, until the context exits. Raises OSError."""
    root = hierarchy()
    group = make_group(root, cores)
    try:
        _move(pids, group)
        yield
    finally:
        _move(map(int, (group / "cgroup.procs").read_text().split()), root)
        group.rmdir()


def _move(pids: Iterable[int], group: Path) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            (group / "cgroup.procs").write_text(str(pid))
