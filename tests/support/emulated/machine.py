"""Control the emulated machine from outside: its hosts (network namespaces), daemons and DHCP clients."""

import compileall
import json
import math
import select
import signal
import subprocess
import sys
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from ddhcp.testbed import kernel
from ddhcp.testbed.network import TestbedError

PATIENCE_S = 480.0  # on the machine's clock, which also runs while it waits for files of this host
FILES = "/run/hosts"  # in the machine: a directory for each host
_CALL_S = 900.0  # on this host's clock; the first call includes the boot
_POLL_S = 1.0
_ROOT = Path(__file__).resolve().parents[3]
_GRANTED = ("bound", "renew")
_CLIENT_SCRIPT = """#!/bin/sh
case $1 in
bound | renew) echo "$router/$dns" >"${0%/*}/options" # first, since tests read it once the route works
    ip address replace "$ip/$mask" dev eth0
    [ -z "$router" ] || ip route replace default via "${router%% *}" ;;
deconfig) ip -4 address flush dev eth0 ;;
esac
echo "$1 $ip" >>"${0%/*}/events"
"""


class Machine:
    """A machine booted by ``tool``, the path of ``tools/vm``. ``skips_waits``: run it in virtual time."""

    def __init__(self, tool: Path, *, skips_waits: bool = True, variables: Iterable[str] = ()) -> None:
        self.hosts: list[Host] = []
        compileall.compile_dir(_ROOT / "src", quiet=1)  # or the machine would, slowly
        subprocess.run([tool], check=True)
        # Looking for a program in a directory of the host is slow, so the PATH is short.
        path = f"PATH=/usr/bin:/usr/sbin:{tool.parents[1]}/build/programs/bin:{Path(sys.executable).parent}"
        environment = (path, f"PYTHONPATH={_ROOT}/src:{_ROOT}/tests", *variables)
        agent = (sys.executable, "-m", "support.emulated.agent")
        self._process = subprocess.Popen(
            [tool, *["--virtual-time"] * skips_waits, "env", *environment, *agent],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, preexec_fn=kernel.die_with_parent,
        )  # fmt: skip

    def call(self, *request: object) -> Any:
        """Call a function of the agent. Raises :class:`TestbedError` if the machine does not answer."""
        requests, answers = self._process.stdin, self._process.stdout
        assert requests is not None
        assert answers is not None
        print(json.dumps(request), file=requests, flush=True)
        line = answers.readline() if select.select([answers], [], [], _CALL_S)[0] else ""
        try:
            return json.loads(line)
        except ValueError:
            self._process.kill()
            raise TestbedError(f"the emulated machine does not answer {request}: {line}{answers.read()}") from None

    def sleep(self, seconds: float) -> float:
        """Let time pass in the machine, and return its clock."""
        return float(self.call("sleep", seconds))

    def eventually[T](self, condition: Callable[[], T], what: str) -> T:
        """Wait for a condition in the machine, and return its first true result. Raises :class:`TimeoutError`."""
        give_up_at = math.inf
        while not (answer := condition()):
            now = self.sleep(_POLL_S)
            give_up_at = min(give_up_at, now + PATIENCE_S)
            if now > give_up_at:
                raise TimeoutError(f"{what}: not within {PATIENCE_S:g} s")
        return answer

    def run(self, script: str, host: str = "") -> str:
        """Run a shell script, and return its output. Raises :class:`TestbedError` if it fails."""
        status, output = self.call("run", host, script)
        if status:
            raise TestbedError(f"{script.strip()}: exit status {status}: {output}")
        return str(output)

    def logs(self) -> str:
        """Return the logs of all hosts, and the problems of their daemons."""
        answers = {host.name: self.call("query", host.socket, "status") for host in self.hosts}
        problems = [f"{name}: {status['problems']}" for name, status in answers.items() if status]
        return "\n".join([self.run(f"tail -n 200 {FILES}/*/log || true"), *problems])

    def reset(self) -> None:
        """Remove all hosts, with their processes and files."""
        while self.hosts:
            self.hosts.pop().remove()

    def close(self) -> None:
        """Switch the machine off."""
        try:
            self._process.communicate(timeout=_CALL_S)
        finally:
            self._process.kill()


class Host:
    """A network namespace, in which a daemon can run."""

    def __init__(self, machine: Machine, name: str) -> None:
        self.machine = machine
        self.name = name
        self.directory = f"{FILES}/{name}"
        self.socket = f"{self.directory}/ddhcp.sock"
        self._daemon = 0
        machine.run(f"mkdir -p {self.directory}; ip netns add {name}")
        machine.hosts.append(self)
        self.run("echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad; ip link set lo up")

    def run(self, script: str) -> str:
        """Run a shell script on the host, and return its output. Raises :class:`TestbedError` if it fails."""
        return self.machine.run(script, self.name)

    def eventually[T](self, condition: Callable[[], T], what: str) -> T:
        """Wait for a condition about this host, and return its first true result. Raises :class:`TimeoutError`."""
        return self.machine.eventually(condition, f"{what} at {self.name}")

    def spawn(self, command: str) -> int:
        """Start a command in the background, with its output in the log, and return its process ID."""
        return int(self.run(f"{command} >>{self.directory}/log 2>&1 & echo $!"))

    def write(self, name: str, text: str) -> str:
        """Create a file that only root can use, and return its path."""
        path = f"{self.directory}/{name}"
        self.run(f"cat >{path} <<'END'\n{text}\nEND\nchmod 700 {path}")
        return path

    def read(self, name: str) -> str:
        """Return the text of one of the host's files, such as "log"."""
        return str(self.machine.call("read", f"{self.directory}/{name}"))

    def start(self, *arguments: str) -> None:
        """Start a daemon without a store."""
        own = ["-C", self.socket, "--store", "memory", "--name", self.name]
        self._daemon = self.machine.call("start", self.name, [*arguments, *own], f"{self.directory}/log")

    def operate(self, command: str) -> str:
        """Run a ``ddhcp`` or ``ddhcpctl`` command as on an installed machine, and return its output."""
        self.socket = f"{self.directory}/run/ddhcp/lan/ddhcp.sock"
        status, output = self.machine.call("operate", self.name, self.directory, command.split())
        if status:
            raise TestbedError(f"{command}: exit status {status}: {output}")
        return str(output)

    def stop(self, number: signal.Signals = signal.SIGKILL) -> None:
        """End the daemon, if it runs."""
        if self._daemon:
            self.machine.call("stop", self._daemon, number)
            self._daemon = 0

    def ask(self, command: str) -> Any:
        """Return the daemon's answer to a management command, once it gives one."""
        return self.eventually(lambda: self.machine.call("query", self.socket, command), "the daemon")

    def problems(self) -> set[str]:
        """Return the names of the daemon's health problems."""
        return {problem["name"] for problem in self.ask("status")["problems"]}

    def remove(self) -> None:
        """Remove the host, with its processes and files."""
        self.stop()
        self.machine.run(
            f"for pid in $(ip netns pids {self.name}); do kill -KILL $pid || true; done;"
            f"ip netns delete {self.name}; rm -r {self.directory}"
        )


class Client(Host):
    """A host with udhcpc, whose cable is plugged into a bridge of another host."""

    def __init__(self, machine: Machine, name: str, at: Host, bridge: str = "br-client") -> None:
        super().__init__(machine, name)
        self._at, self._bridge, self._udhcpc = at, bridge, 0
        self._script = self.write("script", _CLIENT_SCRIPT)
        self.run(f": >{self.directory}/events; ip link add eth0 up type veth peer name to-{name} netns {at.name}")
        at.run(f"ip link set to-{name} master {bridge} up")

    def roam(self, to: Host) -> None:
        """Move the cable to the same bridge of another host."""
        self._at.run(f"ip link set to-{self.name} netns {to.name}")
        to.run(f"ip link set to-{self.name} master {self._bridge} up")
        self._at = to

    def events(self) -> list[list[str]]:
        """Return what udhcpc has reported: each event, with the address if it has one."""
        return [line.split() for line in self.read("events").splitlines()]

    def boot(self) -> None:
        """Start udhcpc anew, without memory of a lease."""
        if self._udhcpc:
            self.run(f"kill -KILL {self._udhcpc}")
        self._udhcpc = self.spawn(f"udhcpc -f -t 0 -T 2 -i eth0 -s {self._script}")

    def lease(self) -> str:
        """Boot, and return the address that the client gets."""
        return self._granted(self.boot)

    def renew(self) -> str:
        """Renew the lease, and return the address that the client has afterwards."""
        return self._granted(lambda: self.run(f"kill -USR1 {self._udhcpc}"))

    def release(self) -> None:
        """Release the lease, and give up the address."""
        self.run(f"kill -USR2 {self._udhcpc}")
        self.eventually(lambda: self.events()[-1] == ["deconfig"], "the release")

    def _granted(self, cause: Callable[[], object]) -> str:
        seen = len(self.events())
        cause()
        return self.eventually(lambda: [x[1] for x in self.events()[seen:] if x[0] in _GRANTED], "a lease")[0]
