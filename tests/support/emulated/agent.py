"""The program in the emulated machine. It reads one request per line as JSON, and answers with one line.

Importing the daemon takes ten seconds there, so it is done once, and each node is a fork.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from ddhcp.control_protocol.protocol import Command, Request
from ddhcp.ctl.connection import CtlError, ask
from ddhcp.daemon import start as _preloaded  # noqa: F401
from ddhcp.daemon.main import main as daemon
from ddhcp.testbed import kernel


def _namespace(host: str) -> Path:
    return Path("/run/netns", host) if host else Path("/proc/self/ns/net")


def run(host: str, script: str) -> tuple[int, str]:
    """Run a shell script in a network namespace, and return its exit status and output."""
    with kernel.entered(_namespace(host)):  # not in the child, which would take a full fork
        result = subprocess.run(
            ["/bin/sh", "-ec", script], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            check=False,
        )  # fmt: skip
    return result.returncode, result.stdout.decode(errors="replace")


def read(path: str) -> str:
    """Return a file's text."""
    return Path(path).read_text(errors="replace")


def sleep(seconds: float) -> float:
    """Let time pass in the machine, and return its clock."""
    time.sleep(seconds)
    return time.monotonic()


def start(host: str, arguments: list[str], log: str) -> int:
    """Start a daemon in a network namespace, and return its process ID."""
    pid = os.fork()
    if not pid:
        try:
            kernel.join(_namespace(host))
            output = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
            os.dup2(output, 1)
            os.dup2(output, 2)
            os._exit(daemon(arguments))
        finally:
            os._exit(1)
    return pid


def stop(pid: int, signal: int) -> None:
    """Signal a daemon, and wait for its end."""
    os.kill(pid, signal)
    os.waitpid(pid, 0)


def query(path: str, command: str) -> object:
    """Return a daemon's answer to a management command, None if there is none."""
    try:
        return json.loads(b"".join(ask(Path(path), Request(Command.JSON, arguments={"command": command}))))
    except (CtlError, ValueError):  # not started yet, or it gave up on a request that was slow to arrive
        return None


def main() -> None:
    """Serve requests until the input ends."""
    functions: dict[str, Callable[..., object]] = {x.__name__: x for x in (run, read, sleep, start, stop, query)}
    for line in sys.stdin:
        name, *arguments = json.loads(line)
        try:
            answer = json.dumps(functions[name](*arguments))
        except OSError as error:
            answer = repr(error)  # not JSON, so the caller reports it
        print(answer, flush=True)


if __name__ == "__main__":
    main()
