"""What the operator does by the guide, and what devices can expect, in any story."""

import socket
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from ipaddress import IPv4Address
from itertools import combinations
from pathlib import Path

from ddhcp.daemon.links.arp_probe import parse_sender, probe_frame
from ddhcp.testbed.waiting import wait_until
from support.machine import run
from support.mesh_guide import block, command, join_command

from .village import COMMON_ADDRESS, OUTSIDE, PATIENCE_S, Device, Node, eventually, step

RECIPE = "packaging/examples/mesh-node"
_COMMON_MAC = bytes.fromhex("02000acce550")
_ETH_P_ARP = 0x0806


def wire(node: Node, settings: str = "", release: Path | None = None) -> None:
    """``settings``: further lines of the settings file. ``release``: an earlier one, whose files to install."""
    step(f"Node {node.number} boots, and is wired")
    node.switch_on()
    if release:
        run("cp", "-r", f"{release}/{RECIPE}/etc", f"{release}/{RECIPE}/usr", str(node.machine.root))
    else:
        node.run(command("cp -r packaging"))
    node.run(f"echo '{settings}' >>/etc/default/mesh-node\n" + block("NODE=7").replace("NODE=7", f"NODE={node.number}"))


def set_up_ddhcp(nodes: Sequence[Node]) -> dict[Node, str]:
    """Return what each node has printed."""
    step("The operator sets up ddhcp")
    first, *others = nodes
    printed = first.operate(command("ddhcp init --mesh"))
    return {first: printed} | {node: node.operate(join_command(printed)) for node in others}


def upgrade(node: Node) -> None:
    node.run(block("mesh-node.saved"))


def offer_uplink(node: Node) -> None:
    node.run(block("UPLINK=yes"))


def await_test(node: Node, test: str, result: str) -> None:
    """Wait until the latest result of one of keepalived's tests is "succeeded" or "failed"."""
    latest = f"journalctl -b -u mesh-uplink -o cat | grep -F 'VRRP_Script({test})' | tail -n 1"
    wait_until(lambda: result in node.run(latest), PATIENCE_S, f"{test} on node {node.number}", 5)


@contextmanager
def recovery(what: str, devices: Sequence[Device], limit_s: float = PATIENCE_S) -> Iterator[None]:
    """After the block's mishap, wait until all devices browse again, and print the time since the block began."""
    step(what)
    began = time.monotonic()
    yield
    _expect_browsing(devices)
    outage_s = time.monotonic() - began
    step(f"    online after {outage_s:.0f} s")
    assert outage_s < limit_s


def _expect_browsing(devices: Sequence[Device]) -> None:
    for device in devices:
        eventually(partial(device.reaches, OUTSIDE), f"the outside for {device.name}")
        eventually(device.resolves_a_name, f"a name for {device.name}")


def expect_online(devices: Sequence[Device]) -> None:
    _expect_browsing(devices)
    for device in devices:
        assert all(each == [device.address, COMMON_ADDRESS] for each in device.leases()), device.leases()
    for one, other in combinations(devices, 2):
        assert one.address != other.address, one.address
        eventually(partial(one.reaches, other.address), f"{other.name} for {one.name}")


def expect_alive(connection: tuple[socket.socket, socket.socket]) -> None:
    data = bytes(range(256)) * 16  # several packets of full size
    for sender, receiver in (connection, connection[::-1]):
        sender.sendall(data)
        with receiver.makefile("rb") as stream:
            assert stream.read(len(data)) == data


def expect_answers_to_probes(device: Device, node: Node) -> None:
    for sender in ("0.0.0.0", COMMON_ADDRESS):
        eventually(partial(_answers_probe, device, node, sender), f"the answer to a probe from {sender}")


def _answers_probe(device: Device, node: Node, sender: str) -> bool:
    """Return whether a node hears a device answer a conflict probe, which is sent as the daemon sends it."""
    address = int(IPv4Address(device.address))
    with node.network.entered(), socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as link:
        link.bind(("anygw", _ETH_P_ARP))
        link.settimeout(2)
        link.send(probe_frame(_COMMON_MAC, address, int(IPv4Address(sender))))
        try:
            answer = parse_sender(link.recv(128), _COMMON_MAC)
        except TimeoutError:
            return False
    return answer is not None and answer[0] == address
