"""Run ddhcp or Debian 13's Kea on the benchmark's LAN, alone or as a pair."""

from __future__ import annotations

import json
import os
import secrets
import subprocess
import sysconfig
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.failover import ha_hooks
from bench.loadgen import process_cpu_s, resident_mb
from bench.network import inside, lan
from bench.servers import ADDRESS, INTERFACE, LEASE_TIME_S, Start, compiled_environment, daemon_command, kea_settings
from ddhcp.control_protocol.protocol import Command, Request
from ddhcp.ctl.connection import CtlError, ask

ROOT = Path(__file__).resolve().parents[1]
KEA_ROOT = ROOT / "build/roots/kea"
_KEA_DIRECTORIES = ("KEA_PIDFILE_DIR", "KEA_LOCKFILE_DIR", "KEA_DHCP_DATA_DIR", "KEA_LOG_FILE_DIR")


@dataclass(frozen=True, slots=True)
class Setup:
    """A server configuration to benchmark: ddhcp or Kea, alone or as a pair."""

    title: str
    servers: int = 1
    is_kea: bool = False
    has_key: bool = False
    more_settings: str = ""


def _kea_libraries() -> Path:
    return next(KEA_ROOT.glob("usr/lib/*-linux-gnu*"))


def kea_program(name: str) -> list[str]:
    """Return the command that runs a program of the unpacked Kea with its own C library."""
    libraries = _kea_libraries()
    loader = next(libraries.glob("ld-linux*.so.*"))
    return [str(loader), "--library-path", str(libraries), str(KEA_ROOT / "usr/sbin" / name)]


class Servers:
    """Starts, monitors and kills the DHCP servers of one benchmark configuration."""

    def __init__(self, setup: Setup, directory: Path) -> None:
        self._setup = setup
        self._directory = directory
        self._key = secrets.token_hex(32)
        self._running: dict[int, tuple[subprocess.Popen[bytes], Path]] = {}

    def start(self, number: int) -> None:
        """Start a server with an empty lease store."""
        home = Path(tempfile.mkdtemp(dir=self._directory))
        start = self._kea(number, home) if self._setup.is_kea else self._ddhcp(home)
        environment = {
            **os.environ,
            "PYTHONPATH": os.pathsep.join([str(ROOT / "src"), sysconfig.get_path("purelib")]),
            **start.environment,
        }
        with (home / "output").open("wb") as output:
            process = subprocess.Popen(inside(number, start.command), stdout=output, stderr=output, env=environment)
        self._running[number] = process, home

    def _ddhcp(self, home: Path) -> Start:
        (home / "ddhcp.toml").write_text(f"dhcp.lease-time = {LEASE_TIME_S}\n{self._setup.more_settings}")
        options = ["-c", INTERFACE, "-i", INTERFACE, "-N", ADDRESS.network, "--config", home / "ddhcp.toml"]
        options += ["-C", home / "ctl", "--store", home / "leases.sqlite"]
        if self._setup.has_key:
            (home / "key").touch(0o600)
            (home / "key").write_text(self._key)
            options += ["--key-file", home / "key"]
        return Start([*daemon_command(), *map(str, options)], {"DDHCP_STATE_DIR": str(home), **compiled_environment()})

    def _kea(self, number: int, home: Path) -> Start:
        settings, hooks = kea_settings(home, threads=2), _kea_libraries() / "kea/hooks"
        if self._setup.servers > 1:
            settings["hooks-libraries"] = [
                {**hook, "library": str(hooks / Path(str(hook["library"])).name)}
                for hook in ha_hooks("hot-standby", f"server{number + 1}", str(ADDRESS.ip).rpartition(".")[0])
            ]
        (home / "kea.conf").write_text(json.dumps({"Dhcp4": settings}))
        places = {**dict.fromkeys(_KEA_DIRECTORIES, str(home)), "KEA_HOOKS_PATH": str(hooks)}
        return Start([*kea_program("kea-dhcp4"), "-c", str(home / "kea.conf")], places)

    def kill(self, number: int) -> None:
        """Kill a server, if it runs."""
        if number in self._running:
            process, _ = self._running.pop(number)
            process.kill()
            process.wait()

    def check(self) -> None:
        """Raise :class:`ChildProcessError` with its last output if a server has exited."""
        for process, home in self._running.values():
            if process.poll() is not None:
                lines = (home / "output").read_text(errors="replace").splitlines()
                raise ChildProcessError(": ".join([f"{self._setup.title} has exited", *lines[-1:]]))

    def cpu_s(self) -> float:
        """Return the CPU time of all servers so far."""
        return sum(process_cpu_s(process.pid) or 0.0 for process, _ in self._running.values())

    def memory_mb(self) -> float:
        """Return the proportional set size of the first server."""
        return resident_mb(self._running[0][0].pid) or 0.0

    def stored_leases(self, number: int) -> int:
        """Return how many leases a ddhcp server has, replicas included; 0 while it does not answer."""
        try:
            reply = ask(self._running[number][1] / "ctl", Request(Command.JSON, arguments={"command": "status"}))
            return int(json.loads(b"".join(reply))["redundancy"]["leases"])
        except CtlError:
            return 0


@contextmanager
def running(setup: Setup) -> Iterator[Servers]:
    """Create the benchmark LAN and run the DHCP servers on it until the context exits."""
    with lan(setup.servers), tempfile.TemporaryDirectory(prefix="ddhcp-bench-", ignore_cleanup_errors=True) as path:
        servers = Servers(setup, Path(path))
        try:
            for number in range(setup.servers):
                servers.start(number)
            yield servers
        finally:
            for number in range(setup.servers):
                servers.kill(number)
