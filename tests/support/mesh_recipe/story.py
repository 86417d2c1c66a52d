"""From fresh machines to devices that browse and roam, through a node's death, a cloned card and a power cut."""

from __future__ import annotations

import http.client
import json
import re
import socket
import time
from contextlib import closing
from functools import partial
from ipaddress import IPv4Address
from itertools import combinations

from ddhcp.daemon.links.arp_probe import parse_sender, probe_frame
from support.machine import run
from support.mesh_guide import block, command, join_command

from .village import OUTSIDE, PATIENCE_S, Device, Node, Village, eventually

_COMMON_ADDRESS = "10.0.128.1"
_COMMON_MAC = bytes.fromhex("02000acce550")
_ETH_P_ARP = 0x0806


def play(village: Village, kind: type[Node]) -> None:
    uplink, middle, far = nodes = [kind(village, number) for number in (2, 3, 4)]

    for node in nodes:
        wire(node)
    _step("The operator sets up ddhcp")
    printed = {uplink: uplink.operate(command("ddhcp init --mesh"))}
    for node in (middle, far):
        printed[node] = node.operate(join_command(printed[uplink]))

    _step("Debian's firewall deletes all rules when it starts, reloads or stops")
    uplink.run("systemctl start nftables")
    middle.run("systemctl enable --now nftables; systemctl reload nftables")
    far.run("systemctl start nftables; systemctl stop nftables")
    village.cables.run("nft reset counters")

    _step("Devices are online at every node")
    devices = [Device(village, node.number, at=node) for node in nodes]
    expect_online(devices)
    for node in nodes:
        assert _name_behind_link(devices[1], printed[node]) == f"node{node.number}", printed[node]
    for sender in ("0.0.0.0", _COMMON_ADDRESS):
        eventually(partial(_answers_probe, devices[0], far, sender), f"the answer to a probe from {sender}")

    phone = devices[-1]
    connection = village.connect(phone)
    for node in (middle, uplink, far, middle):
        _step(f"The phone roams to node {node.number}")
        phone.run(f"ping -n -c 4 {OUTSIDE}")  # a stay of 3 s; batman-adv announces a move only once a second
        phone.roam(node)
        assert any(phone.reaches(OUTSIDE) for _ in range(5)), "the mesh must not wait for its ARP entries to age"
        expect_alive(connection)
        phone.renew()

    _step("The node that granted the phone's lease dies")
    mac = _own_mac(far)
    far.cut_power()
    phone.renew()
    expect_alive(connection)

    _step("All nodes lose power, and return with a clone, the uplink last")
    clone = kind(village, 8)
    copy_card(far, clone)
    clone.machine.run("sh", "-ec", block("NODE=8").replace("/mnt/", "/"))
    middle.cut_power()
    uplink.cut_power()
    phone.roam(far)
    for node in (clone, far, middle, uplink):
        node.switch_on()
    assert _own_mac(far) == mac
    assert _own_mac(clone)[:-1] != mac[:-1], "a copy must differ in more than its number, which may be left unedited"
    devices += [Device(village, 10 + node.number, at=node) for node in (clone, far, middle, uplink)]
    for device in devices:
        device.renew()
    expect_online(devices)
    assert village.stray_frames() == {"server_messages": 0, "foreign_requests": 0, "flooded": 0}
    eventually(lambda: "4 of 4 nodes" in clone.operate("ddhcpctl status"), "the clone's joining")
    for text in printed.values():
        assert "warning" not in text.lower(), text
    _step("The end")


def _step(what: str) -> None:
    print(f"{time.monotonic():.1f} s: {what}", flush=True)


def wire(node: Node) -> None:
    _step(f"Node {node.number} boots, and is wired")
    node.switch_on()
    node.run(command("cp -r packaging"))
    node.run(block("NODE=7").replace("NODE=7", f"NODE={node.number}"))


def _own_mac(node: Node) -> list[str]:
    return node.network.run("ip -brief link show br-client").split()[2].split(":")


def copy_card(original: Node, clone: Node) -> None:
    for path in ("/etc", "/usr/local/sbin", "/var/lib/ddhcp"):
        run("cp", "-aT", str(original.machine.changes / path[1:]), str(clone.machine.path(path)))


def expect_online(devices: list[Device]) -> None:
    for device in devices:
        eventually(device.resolves_a_name, f"a name for {device.name}")
        eventually(partial(device.reaches, OUTSIDE), f"the outside for {device.name}")
        assert all(each == [device.address, _COMMON_ADDRESS] for each in device.leases()), device.leases()
    for one, other in combinations(devices, 2):
        assert one.address != other.address, one.address
        eventually(partial(one.reaches, other.address), f"{other.name} for {one.name}")


def expect_alive(connection: tuple[socket.socket, socket.socket]) -> None:
    data = bytes(range(256)) * 16  # several packets of full size
    for sender, receiver in (connection, connection[::-1]):
        sender.sendall(data)
        with receiver.makefile("rb") as stream:
            assert stream.read(len(data)) == data


def _name_behind_link(device: Device, printed: str) -> str:
    """Return the name of the node that a device reaches by a printed link to the dashboard."""
    ((place, token),) = re.findall(r"Dashboard +http://([^/]+)/\S*#token=(\S+)", printed)
    with device.entered(), closing(http.client.HTTPConnection(place, timeout=PATIENCE_S)) as browser:
        browser.request("GET", "/api/v1/status", headers={"Authorization": f"Bearer {token}"})
        return str(json.load(browser.getresponse())["name"])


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
