"""The addresses of the servers under test, and the interpreter and package with which ddhcp runs."""

import functools
import os
import shutil
import subprocess
import sys
import sysconfig
from ipaddress import IPv4Interface
from pathlib import Path

INTERFACE = "client0"  # the server's end of the clients' link
SWARM_INTERFACE = "server0"
ADDRESS = IPv4Interface("10.77.0.1/16")
LEASE_TIME_S = 3600
BLOCK_BITS = 7
TENTATIVE_S = 2
CLASSIC_VARIABLE = "CLASSIC_DDHCPD"
PACKAGE_VARIABLE = "DDHCP_BENCH_PACKAGE"
_ROOT = Path(__file__).resolve().parents[1]
_SYSTEM_PYTHON = "/usr/bin/python3"
_SBIN_DIRECTORIES = (Path("/usr/sbin"), Path("/usr/local/sbin"))  # not in every user's PATH


def program(name: str) -> str | None:
    """Return the path of an executable, searching the sbin directories too, or None."""
    return shutil.which(name) or next((str(d / name) for d in _SBIN_DIRECTORIES if os.access(d / name, os.X_OK)), None)


def classic_program() -> str | None:
    """Return the path of the C daemon ddhcpd, or None if it is not installed."""
    return os.environ.get(CLASSIC_VARIABLE) or program("ddhcpd")


def package() -> Path:
    """Return the directory with the package under test: a named one, that of `make compiled`, or the sources."""
    compiled = _ROOT / "build/compiled"
    return Path(os.environ.get(PACKAGE_VARIABLE) or (compiled if compiled.exists() else _ROOT / "src")).resolve()


def is_compiled() -> bool:
    """Return whether the package under test has the core compiled by mypyc."""
    return any(package().glob("ddhcp__mypyc*.so"))


def compiled_environment() -> dict[str, str]:
    """Return the environment variables that select the package under test."""
    return _importing(package())


def source_environment() -> dict[str, str]:
    """Return the environment variables that select the sources."""
    return _importing(_ROOT / "src")


def _importing(directory: Path) -> dict[str, str]:
    # The daemon may run with the system's interpreter, which does not know this virtual environment.
    return {"PYTHONPATH": os.pathsep.join((str(directory), sysconfig.get_path("purelib")))}


@functools.cache
def daemon_python() -> str:
    """Return the interpreter for benchmarked daemons: the system's if it has the running version, else this one.

    Packages use the system's interpreter, and builds of one version can differ in speed by a third.
    """
    ask = "import sqlite3, sys; print(sys.implementation.cache_tag)"
    try:
        answer = subprocess.run([_SYSTEM_PYTHON, "-c", ask], capture_output=True, text=True, check=False).stdout
    except OSError:
        return sys.executable
    return _SYSTEM_PYTHON if answer.strip() == sys.implementation.cache_tag else sys.executable


def daemon_command() -> list[str]:
    """Return the command that runs ddhcp in the foreground."""
    return [daemon_python(), "-m", "ddhcp.daemon.main", "-D"]
