"""Run several ddhcp daemons on one server link for a benchmark. Call ``kernel.isolate()`` first."""

from __future__ import annotations

import os
import subprocess
import sysconfig
import time
from pathlib import Path
from types import TracebackType
from typing import Self

import ddhcp
from bench.frames import FRAME_SIZE, SLOT_SIZE, ClientFrames
from bench.loadgen import CLIENT_PORT, process_cpu_s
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
_SENT = ("mcast.send_pkg", "direct.send_pkg")
_SENT_BYTES = ("mcast.send_byte", "direct.send_byte")


class Swarm:
    """Runs ``count`` daemons, each with its own client link and ``spares`` spare leases. Files go to ``directory``."""

    def __init__(self, count: int, directory: Path, *, block_bits: int, spares: int) -> None:
        self._directory = directory
        self._options = ["-L", "-t", str(TENTATIVE_S), "-b", str(block_bits), "-s", str(spares)]
        self._spares = spares
        self._realms, self._network = range(count), realms(count)
        self._nodes: list[subprocess.Popen[bytes]] = []

    def __enter__(self) -> Self:
        self._network.__enter__()
        self._nodes += map(self._start, self._realms)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for node in self._nodes:
            node.terminate()
        for node in self._nodes:
            node.wait()
        self._network.__exit__(None, None, None)

    def _start(self, realm: int) -> subprocess.Popen[bytes]:
        command = [*daemon_command(), *self._options, "-N", str(ADDRESS.network), "-i", SWARM_INTERFACE]
        command += ["-c", INTERFACE, "-o", "lease-time=3600", "-C", str(self._socket(realm))]
        command += ["--store", str(self._directory / f"{realm}.sqlite")]
        # The daemon may run with the system's interpreter, which does not know this virtual environment.
        paths = os.pathsep.join([str(Path(ddhcp.__file__).parents[1]), sysconfig.get_path("purelib")])
        with self._log(realm).open("wb") as log:
            return subprocess.Popen(
                inside(realm, command),
                stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT,
                env={"PYTHONPATH": paths, **os.environ, "DDHCP_STATE_DIR": str(self._directory)},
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

    def wait_until_ready(self) -> None:
        """Wait until every node knows all its peers and has its spare leases. Raises RuntimeError or TimeoutError."""
        wait_until(lambda: all(map(self._is_ready, self._realms)), READY_S, "nodes with spare addresses", poll_s=0.2)
        time.sleep(SETTLE_S)

    def _is_ready(self, realm: int) -> bool:
        if self._nodes[realm].poll() is not None:
            lines = self._log(realm).read_text(errors="replace").strip().splitlines()
            raise RuntimeError(f"a node exited: {' '.join(lines[-1:])}")
        found = self._statistics(realm)
        knows_all_peers = found.get("ddhcp.peers", 0) >= len(self._realms) - 1
        return knows_all_peers and found.get("ddhcp.leases.free", 0) >= self._spares

    def _statistics(self, realm: int) -> dict[str, int]:
        try:
            text = b"".join(ask(self._socket(realm), Request(Command.STATISTICS))).decode()
            return {key: value for key, value in parse_statistics(text).items() if isinstance(value, int)}
        except (CtlError, ValueError, OSError):
            return {}

    def cpu_s(self) -> float:
        """Return the total CPU seconds of all nodes."""
        return sum(process_cpu_s(node.pid) or 0.0 for node in self._nodes)

    def sent(self) -> tuple[int, int]:
        """Return the total packets and bytes that the nodes have sent to their peers."""
        found = [self._statistics(realm) for realm in self._realms]
        packets, size = (sum(each.get(key, 0) for each in found for key in keys) for keys in (_SENT, _SENT_BYTES))
        return packets, size
