"""Run several ddhcp daemons on one server link for a benchmark. Call ``kernel.isolate()`` first."""

import os
import subprocess
import sysconfig
import time
from collections import Counter
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path
from types import TracebackType
from typing import Self

import ddhcp
from bench.frames import FRAME_SIZE, SLOT_SIZE, ClientFrames
from bench.loadgen import CLIENT_PORT, process_cpu_s, with_children
from bench.network import inside, realms
from bench.packet_socket import BatchLink
from bench.servers import ADDRESS, INTERFACE, SWARM_INTERFACE, TENTATIVE_S, daemon_command
from ddhcp.control_protocol.classic_responses import parse_statistics
from ddhcp.control_protocol.protocol import Command, Request
from ddhcp.ctl.connection import CtlError, ask
from ddhcp.testbed import layout
from ddhcp.testbed.waiting import wait_until

READY_S = 200.0
SETTLE_S = 5.0
NODE = "{node}"  # in an option, stands for the number of the node
_SENT = ("mcast.send_pkg", "direct.send_pkg")
_SENT_BYTES = ("mcast.send_byte", "direct.send_byte")


def quick_options(block_bits: int, spares: int) -> list[str]:
    """Return the options of a node that serves at once, with that many spare leases."""
    timers = ["-L", "-t", str(TENTATIVE_S), "-o", "lease-time=3600"]
    return [*timers, "-N", str(ADDRESS.network), "-b", str(block_bits), "-s", str(spares)]


class Swarm:
    """The network for ``count`` daemons, each with its own client link. Files go to ``directory``."""

    def __init__(
        self,
        count: int,
        directory: Path,
        options: list[str],
        network: Callable[[int], AbstractContextManager[object]] = realms,
    ) -> None:
        self._directory = directory
        self._options = options
        self._realms, self._network = range(count), network(count)
        self._nodes: list[subprocess.Popen[bytes]] = []
        self._stopped_cpu_s = 0.0

    def __enter__(self) -> Self:
        self._network.__enter__()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for node in self._nodes:
            node.terminate()
        for node in self._nodes:
            node.wait()
        self._network.__exit__(None, None, None)

    def start_next(self) -> None:
        """Start one more daemon."""
        self._nodes.append(self._start(len(self._nodes)))

    def start_in_turn(self) -> None:
        """Start each daemon once the one before has its peers, so that a small machine keeps up with the challenges."""
        for _ in self._realms:
            self.start_next()
            wait_until(self._has_newest_joined, READY_S, "the peers of a new node", poll_s=0.2)

    def _has_newest_joined(self) -> bool:
        realm = len(self._nodes) - 1
        return self._nodes[realm].poll() is not None or self._statistics(realm).get("ddhcp.peers", -1) >= realm

    def stop(self, realm: int) -> None:
        """Stop a daemon cleanly."""
        node = self._nodes[realm]
        self._stopped_cpu_s += process_cpu_s(node.pid) or 0.0
        node.terminate()
        node.wait()

    def start_diskless(self, realm: int) -> None:
        """Start a stopped daemon again, without its stored files."""
        for path in self._directory.glob(f"{realm}.*"):
            path.unlink()
        self._nodes[realm] = self._start(realm)

    def _start(self, realm: int) -> subprocess.Popen[bytes]:
        options = [each.replace(NODE, str(realm)) for each in self._options]
        command = [*daemon_command(), *options, "-i", SWARM_INTERFACE]
        command += ["-c", INTERFACE, "-C", str(self._socket(realm))]
        command += ["--store", str(self._directory / f"{realm}.sqlite")]
        # The daemon may run with the system's interpreter, which does not know this virtual environment.
        paths = os.pathsep.join([str(Path(ddhcp.__file__).parents[1]), sysconfig.get_path("purelib")])
        with self._log(realm).open("wb") as log:
            return subprocess.Popen(
                inside(realm, command),
                stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT,
                env={**os.environ, "PYTHONPATH": paths, "DDHCP_STATE_DIR": str(self._directory)},
            )  # fmt: skip

    def _socket(self, realm: int) -> Path:
        return self._directory / f"{realm}.ctl"

    def _log(self, realm: int) -> Path:
        return self._directory / f"{realm}.log"

    def links(self, frames: ClientFrames) -> list[BatchLink]:
        """Open a packet socket on each node's client link."""
        return [
            BatchLink(layout.realm_uplink(realm), CLIENT_PORT, FRAME_SIZE, frames.buffer, SLOT_SIZE)
            for realm in self._realms
        ]

    def start_all(self, spares: int) -> None:
        """Start the remaining daemons, and wait for all peers and spares. Raises RuntimeError or TimeoutError."""
        for _ in self._realms[len(self._nodes) :]:
            self.start_next()
        wait_until(
            lambda: all(self._is_ready(realm, spares) for realm in self._realms),
            READY_S,
            "nodes with spare addresses",
            poll_s=0.2,
        )
        time.sleep(SETTLE_S)

    def _is_ready(self, realm: int, spares: int) -> bool:
        if self._nodes[realm].poll() is not None:
            lines = self._log(realm).read_text(errors="replace").strip().splitlines()
            raise RuntimeError(f"a node exited: {' '.join(lines[-1:])}")
        found = self._statistics(realm)
        knows_all_peers = found.get("ddhcp.peers", 0) >= len(self._realms) - 1
        return knows_all_peers and found.get("ddhcp.leases.free", 0) >= spares

    def _statistics(self, realm: int) -> dict[str, int]:
        try:
            text = b"".join(ask(self._socket(realm), Request(Command.STATISTICS))).decode()
            return {key: value for key, value in parse_statistics(text).items() if isinstance(value, int)}
        except CtlError, ValueError, OSError:
            return {}

    def pids(self) -> list[int]:
        """Return the process IDs of the daemons."""
        return [node.pid for node in self._nodes]

    def cpu_s(self) -> float:
        """Return the total CPU seconds of all nodes."""
        return self._stopped_cpu_s + sum(process_cpu_s(node.pid) or 0.0 for node in self._nodes)

    def memory_mb(self) -> float:
        """Return the mean of the nodes' anonymous memory, which they cannot share as they do their files."""
        pids = [pid for node in self._nodes for pid in with_children(node.pid)]
        lines = [line for pid in pids for line in Path(f"/proc/{pid}/status").read_text().splitlines()]
        kilobytes = sum(int(line.split()[1]) for line in lines if line.startswith("RssAnon:"))
        return kilobytes * 1024 / 1e6 / len(self._nodes)

    def counters(self) -> Counter[str]:
        """Return the sums of the nodes' statistics."""
        return sum((Counter(self._statistics(realm)) for realm in self._realms), Counter[str]())

    def sent(self) -> tuple[int, int]:
        """Return the total packets and bytes that the nodes have sent to their peers."""
        found = self.counters()
        return sum(found[key] for key in _SENT), sum(found[key] for key in _SENT_BYTES)
