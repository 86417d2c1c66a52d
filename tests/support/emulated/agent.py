"""The program in the emulated machine. It reads one request per line as JSON, and answers with one line.

Importing the daemon takes ten seconds there, so it is done once, and each node is a fork.
"""

import ctypes
import importlib
import json
import os
import socket
import subprocess
import sys
import time
import traceback
from collections.abc import Callable
from pathlib import Path

from ddhcp.control_protocol.protocol import Command, Request
from ddhcp.ctl.connection import CtlError, ask
from ddhcp.daemon import start as _preloaded  # noqa: F401
from ddhcp.daemon.main import main as daemon
from ddhcp.testbed import kernel

_NEW_MOUNTS_AND_HOST_NAME = 0x00020000 | 0x04000000  # CLONE_NEWNS, CLONE_NEWUTS
_OWN_FILES = """
mount --make-rprivate /
for path in /etc/ddhcp /var/lib/ddhcp /run/ddhcp; do mkdir -p $path "$0$path"; mount --bind "$0$path" $path; done
rm -f /etc/resolv.conf
"""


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


def _exit_status(function: Callable[[], int]) -> int:
    """Run a function in a fork, and wait for its end."""
    pid = os.fork()
    if not pid:
        status = 1
        try:
            status = function()
        except BaseException:
            traceback.print_exc()
        finally:
            sys.stdout.flush()
            os._exit(status)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def operate(host: str, directory: str, words: list[str]) -> tuple[int, str]:
    """Run ``ddhcp`` or ``ddhcpctl`` with the host's own name, and with the system's files below ``directory``."""
    for module in ("ddhcp.setup.commands", "ddhcp.daemon.http.app", "ddhcp.daemon.health.check"):
        importlib.import_module(module)
    program = daemon if words[0] == "ddhcp" else importlib.import_module("ddhcp.ctl.main").main
    output = Path(directory, "output")

    def forked_daemon(module: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        status = _exit_status(lambda: daemon([*arguments, "--log-file", f"{directory}/log"]))
        return subprocess.CompletedProcess(module, status, "", "")

    def on_host() -> int:
        kernel.join(_namespace(host))
        assert ctypes.CDLL(None).unshare(_NEW_MOUNTS_AND_HOST_NAME) == 0
        socket.sethostname(host)
        subprocess.run(["/bin/sh", "-ec", _OWN_FILES, directory], check=True)
        with output.open("w") as file, open(os.devnull) as nothing:
            for number, each in enumerate((nothing, file, file)):
                os.dup2(each.fileno(), number)
        vars(sys.modules["ddhcp.setup.instance"])["run_program"] = forked_daemon
        return int(program(words[1:]))

    return _exit_status(on_host), output.read_text()


def stop(pid: int, signal: int) -> None:
    """Signal a daemon, and wait for its end."""
    os.kill(pid, signal)
    os.waitpid(pid, 0)


def query(path: str, command: str) -> object:
    """Return a daemon's answer to a management command, None if there is none."""
    try:
        return json.loads(b"".join(ask(Path(path), Request(Command.JSON, arguments={"command": command}))))
    except CtlError, ValueError:  # not started yet, or it gave up on a request that was slow to arrive
        return None


def main() -> None:
    """Serve requests until the input ends."""
    functions: dict[str, Callable[..., object]] = {
        x.__name__: x for x in (run, read, sleep, start, operate, stop, query)
    }
    for line in sys.stdin:
        name, *arguments = json.loads(line)
        try:
            answer = json.dumps(functions[name](*arguments))
        except OSError as error:
            answer = repr(error)  # not JSON, so the caller reports it
        print(answer, flush=True)


if __name__ == "__main__":
    main()
