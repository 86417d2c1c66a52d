"""A flood of spoofed DHCP messages does not cost existing clients their addresses, replies or hook calls."""

import ctypes
import os
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from ddhcp.core.pool import dotted
from ddhcp.testbed import layout
from ddhcp.testbed.dhcpclient import ClientGroup
from support.testbed.lan import new_clients
from support.testbed.mesh import Mesh

pytestmark = [pytest.mark.netns, pytest.mark.slow]

FLOODER = Path(__file__).parent.parent / "support" / "flooder.py"
SO_ATTACH_FILTER = 26
PATIENCE_S = 60
DRAIN_S = 240  # the flood fills the queue with 16,384 hook calls, which take about a minute
LEASE_S = 60  # a client that renews has six attempts: some are lost in the flood
CLIENTS = 20
SERVER_NICENESS = -15
SERVER = 0x0A000001
POOL, ADDRESSES = 0x0A000100, 250


def filter_out_requests(sock: socket.socket) -> None:
    """Attach a socket filter that passes only ARP and DHCP replies, so the test need not read the flood."""
    load_16, load_8, is_equal, end = 0x28, 0x30, 0x15, 0x06  # <linux/filter.h>: frames by type, protocol and port
    program = (
        (load_16, 0, 0, 12), (is_equal, 5, 0, 0x0806), (is_equal, 0, 5, 0x0800), (load_8, 0, 0, 23),
        (is_equal, 0, 3, socket.IPPROTO_UDP), (load_16, 0, 0, 36), (is_equal, 0, 1, 68), (end, 0, 0, 65535),
        (end, 0, 0, 0),
    )  # fmt: skip
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in program))
    sock.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", len(program), ctypes.addressof(code)))


def prioritise(pid: int) -> None:
    """Give a process a core of its own, if permitted. While it waits for one, the flood overflows its socket."""
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(PermissionError, ProcessLookupError):
            os.setpriority(os.PRIO_PROCESS, int(thread.name), SERVER_NICENESS)


@contextmanager
def flood(others: Iterable[bytes]) -> Iterator[None]:
    """Run the flooder on the client network, also spoofing the MAC addresses ``others``."""
    command = [sys.executable, str(FLOODER), layout.realm_bridge(0), str(SERVER), str(POOL + 1), str(ADDRESSES)]
    command += [mac.hex() for mac in others]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        process.stdout.readline()  # wait for "ready"
        yield
        process.kill()


@pytest.mark.repetition
def test_existing_clients_keep_their_leases_during_a_flood(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> None:
    """I25, W11: messages of every kind, for longer than a lease."""
    mesh, calls, hook = make_mesh(1), tmp_path / "calls", tmp_path / "hook"
    hook.write_text(f'echo "$@" >>{calls}\n')
    options = ("-o", f"51:4:0.0.0.{LEASE_S}", "-H", str(hook))
    node = mesh.start(0, "-L", "-t", "2", "-N", f"{dotted(POOL)}/24", *options)
    mesh.wait_for_blocks(PATIENCE_S)
    prioritise(node.process.pid)
    clients = new_clients(CLIENTS)
    crowd = ClientGroup(layout.realm_bridge(0), clients)
    filter_out_requests(crowd._socket)
    for client in clients:
        client.start(time.monotonic())
    assert crowd.run(lambda: all(client.state == "BOUND" for client in clients), PATIENCE_S)
    before = {client.mac: client.address for client in clients}
    expected_calls = {f"lease {dotted(client.address)} {client.mac.hex(':').upper()}" for client in clients}
    calls.write_text("")
    with flood(before):
        crowd.run(lambda: False, 1.5 * LEASE_S)
    lost = [client.mac for client in clients if any(x.reason in ("NAK", "EXPIRE") for x in client.changes)]
    assert not [(mac.hex(":"), dotted(before[mac])) for mac in lost]
    assert crowd.run(lambda: expected_calls <= set(calls.read_text().splitlines()), DRAIN_S), "hooks"
    assert before == {client.mac: client.address for client in clients}
    assert node.statistics()["dhcp.recv_pkg"] > 100 * CLIENTS, "there was a flood"
    crowd.close()
