"""What ``network-test play`` prints, and the commands that the user types into it."""

from __future__ import annotations

import contextlib
import os
import shlex
import signal
import sys
from collections.abc import Iterator, Sequence

from ..network import TestbedError
from .devices import Devices
from .village import ISLAND, NODES, Village

_ISLAND_NAMES = " and ".join(NODES[realm] for realm in ISLAND)
_HELP = f"""\
Type a command here, and watch the dashboard:
  stop bakery         cut a node's power
  start bakery        start that node again
  split               cut {_ISLAND_NAMES} off from the other nodes
  heal                join the mesh again
  list                show each node's devices, and the link to its dashboard
  ctl church status   run ddhcpctl on a node
Ctrl-C or `quit` ends the mesh, and leaves nothing behind."""


def run() -> int:
    """Run the mesh until the user ends it, and return the exit status. Raises :class:`TestbedError`."""
    with contextlib.suppress(KeyboardInterrupt), contextlib.closing(Village()) as village:
        print(f"Starting a mesh of {len(NODES)} nodes: {', '.join(NODES)}.", flush=True)
        village.open()
        devices = Devices(len(NODES), village.destinations)
        devices.start()
        print(f"Devices now come and roam. Open the dashboard of {NODES[0]}:\n\n  {village.link(0)}\n")
        if tunnel := ssh_tunnel(village.ports):
            print(f"You are logged in with SSH, so first run this on the machine with your browser:\n\n  {tunnel}\n")
        print(_HELP)
        for line in _typed_lines():
            try:
                _execute(shlex.split(line), village, devices)
            except (TestbedError, ValueError) as error:  # shlex refuses an open quotation
                print(error)
    print("\nThe mesh is gone.")
    return 0


def ssh_tunnel(ports: Sequence[int]) -> str | None:
    """Return the command that forwards the dashboards' ports to the user's machine; None outside an SSH login."""
    match os.environ.get("SSH_CONNECTION", "").split():
        case [_, _, server, ssh_port]:  # ssh(1): the client's address and port, and then the server's
            words = ["ssh", "-N", *(f"-L{port}:127.0.0.1:{port}" for port in ports)]
            if ssh_port != "22":
                words += ["-p", ssh_port]
            user = os.environ.get("SUDO_USER") or os.environ.get("USER")
            return shlex.join([*words, f"{user}@{server}" if user else server])
    return None


def _typed_lines() -> Iterator[str]:
    """Yield the user's lines until `quit` or Ctrl-D. Without a terminal, the end of input does not end the mesh."""
    is_terminal = sys.stdin.isatty()
    while True:
        print("\nmesh> " if is_terminal else "", end="", flush=True)
        line = sys.stdin.buffer.readline().decode(errors="replace")
        if not line and not is_terminal:
            signal.pause()
        if not line or line.strip() in ("quit", "exit"):
            return
        yield line


def _execute(words: list[str], village: Village, devices: Devices) -> None:
    match words:
        case []:
            pass
        case ["stop", name]:
            village.stop(_realm(name))
            print(f"{name} is off, and so is its dashboard. Mobile devices move to other nodes.")
        case ["start", name]:
            village.start(_realm(name))
            print(f"{name} is running.")
        case ["split"]:
            village.cut_off(ISLAND)
            print(f"{_ISLAND_NAMES} are cut off. Their side, as {NODES[ISLAND[0]]} sees it:")
            print(f"  {village.link(ISLAND[0])}")
        case ["heal"]:
            village.cut_off(())
            print("The mesh is joined.")
        case ["list"]:
            _list(village, devices)
        case ["ctl", name, *arguments]:
            if not village.is_running(_realm(name)):
                raise TestbedError(f"{name} is off; type `start {name}`")
            with contextlib.suppress(KeyboardInterrupt):  # ends only `top` or `events --follow`
                village.ctl(_realm(name), arguments)
        case _:
            print(_HELP)


def _realm(name: str) -> int:
    if name not in NODES:
        raise TestbedError(f"there is no node {name!r}; choose one of {', '.join(NODES)}")
    return NODES.index(name)


def _list(village: Village, devices: Devices) -> None:
    for realm, node in enumerate(NODES):
        print(f"{node:10} {village.link(realm) if village.is_running(realm) else 'off'}")
        for name, address in sorted(devices.addresses(realm).items()):
            print(f"  {name:16} {address or 'no address'}")
