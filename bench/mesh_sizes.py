"""Measure simulated meshes of several sizes: ddhcp nodes with a key, beside models of the C daemon."""

import argparse
import platform
import signal
import sys
import time
from collections.abc import Mapping

from tests.support.object_sizes import reachable_bytes

from bench.machine import imported_build, processor
from bench.sections import paragraph, publish, table
from ddhcp.sim.evaluation.mesh import START_S, Mesh, Run
from ddhcp.sim.evaluation.single_events import DOWN_S, REBOOT_S, TOGETHER_S
from ddhcp.sim.evaluation.slow_router import rejoin
from ddhcp.sim.evaluation.traffic import FRAME_OVERHEAD
from ddhcp.sim.memory import uncollected

COUNTED_S = 300.0
_OF_BOTH = {"life cycle": "life cycle packets a second", "reboot": "kB for one reboot", "boot": "kB for a boot of all"}
_OF_DDHCP = {
    "boot CPU": "a node's CPU time for a boot of all, ms",
    "CPU": "... and for a minute of renewals, ms",
    "memory": "a node's tables, MB",
    "seconds of learning": "a slow router ends its learning phase, s after its boot",
    "seconds until it serves": "... serves a new device",
    "seconds until it hears all": "... hears all peers",
}
Figures = dict[str, float]


def _cpu_ms(mesh: Mesh, seconds: float) -> float:
    """Let time pass, and return the CPU time for each node."""
    began_at = time.process_time()
    mesh.run_for(seconds)
    return 1000 * (time.process_time() - began_at) / mesh.setup.nodes


def _reboot_kb(mesh: Mesh) -> float:
    """Reboot the last node, and return what that node sends, and receives by unicast."""
    host = mesh.hosts[mesh.setup.nodes - 1]
    sizes = []

    def count(sender: int, data: bytes, receiver: bytes | None) -> None:
        if sender == host.number or receiver == host.address:
            sizes.append(len(data) + FRAME_OVERHEAD)

    mesh.observer.on_sent.append(count)
    mesh.stop(host.number)
    mesh.engine.after(DOWN_S, mesh.boot_diskless, host.number)
    mesh.run_for(REBOOT_S)
    mesh.observer.on_sent.remove(count)
    return sum(sizes) / 1000


@uncollected()
def measure(kind: str, nodes: int) -> Figures:
    """Take one mesh through all steps, since its boot is the slowest to simulate."""
    mesh = Mesh(Run(kind, nodes, has_key=True))
    mesh.start_all(TOGETHER_S)
    figures = {"boot CPU": _cpu_ms(mesh, START_S)}
    figures["boot"] = mesh.take_traffic().octets.total() / 1000
    mesh.run_for(2 * COUNTED_S)
    figures["life cycle"] = mesh.take_traffic().packets.total() / (2 * COUNTED_S)
    mesh.populate()
    figures["CPU"] = _cpu_ms(mesh, COUNTED_S) * 60 / COUNTED_S
    figures["memory"] = sum(reachable_bytes(host.node) for host in list(mesh.ddhcp_hosts())[:1]) / 1e6
    figures["reboot"] = _reboot_kb(mesh)
    return figures | rejoin(mesh)


def _number(value: float) -> str:
    return f"{value:,.0f}" if value >= 10 else f"{value:.2g}"


def section(ours: Mapping[int, Figures], classic: Mapping[int, Figures]) -> str:
    """Return the section of RESULTS.md, given the figures by the number of nodes."""
    rows = [
        [f"{title}, ddhcp / classic", *(f"{_number(ours[n][name])} / {_number(classic[n][name])}" for n in ours)]
        for name, title in _OF_BOTH.items()
    ]
    rows += [[title, *(_number(each[name]) for each in ours.values())] for name, title in _OF_DDHCP.items()]
    machine = f"{processor()}, Python {platform.python_version()}"
    note = f"The figures are for {imported_build()}. Machine: {machine}."
    return f"{table(['nodes', *map(_number, ours)], rows)}\n\n{paragraph(note)}"


def _give_up(*_: object) -> None:
    print("the next size takes longer than --minutes, and is left out", file=sys.stderr)
    sys.exit(0)


def main() -> None:
    """Print the table after each size."""
    parser = argparse.ArgumentParser(prog="python -m bench.mesh_sizes", description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[30, 100], help="default: %(default)s")
    parser.add_argument("--minutes", type=float, default=30, help="the most CPU time for a size (default %(default)s)")
    parser.add_argument("--write", action="store_true", help="also write the figures into bench/RESULTS.md")
    options = parser.parse_args()
    if min(options.nodes) < 1 or options.minutes <= 0:
        parser.error("--nodes and --minutes must be above 0")
    signal.signal(signal.SIGPROF, _give_up)
    ours = {}
    classic = {}
    for nodes in sorted(options.nodes):
        signal.setitimer(signal.ITIMER_PROF, 60 * options.minutes)
        ours[nodes] = measure("ours", nodes)
        classic[nodes] = measure("classic", nodes)
        signal.setitimer(signal.ITIMER_PROF, 0)
        publish("mesh sizes", section(ours, classic), writes=options.write)


if __name__ == "__main__":
    main()
