"""From fresh machines to devices that browse and roam, through an uplink's death, a cloned card and a power cut."""

import http.client
import json
import re
import ssl
from contextlib import closing
from pathlib import Path

from support.machine import run
from support.mesh_guide import block

from . import households, vpn
from .on_bridge import BridgedNode
from .steps import expect_alive, expect_answers_to_probes, expect_online, offer_uplink, recovery, set_up_ddhcp, wire
from .village import OUTSIDE, PATIENCE_S, Device, Node, Village, eventually, step

_TYPO = "echo UPLINK=Yes >>/etc/default/mesh-node"


def play(village: Village, release: Path) -> None:
    """``release``: the files of the latest release, with which one node begins."""
    uplink, middle, far = nodes = [BridgedNode(village, number, has_line=True) for number in (2, 3, 4)]
    households.add_resolvconf(uplink)
    for node in nodes:
        wire(node, release=release if node is far else None)
    printed = set_up_ddhcp(nodes)

    step("Debian's firewall deletes all rules when it starts, reloads or stops")
    uplink.run("systemctl start nftables")
    middle.run("systemctl enable --now nftables; systemctl reload nftables")
    far.run("systemctl start nftables; systemctl stop nftables")
    village.cables.run("nft reset counters")

    step("Devices are online at every node")
    devices = [Device(village, node.number, at=node) for node in nodes]
    expect_online(devices)
    for node in nodes:
        assert _name_behind_link(devices[1], printed[node]) == f"node{node.number}", printed[node]
        assert f"https://{node.address}:" in printed[node]
    expect_answers_to_probes(devices[0], far)
    uplink.operate("ddhcpctl check")  # it fails on any finding
    vpn.upgrade_beside_a_vpn(village, uplink, far, devices[2])
    vpn.start_on_the_active_uplink(village, uplink, devices)
    households.keep_homes_private(village, uplink, devices)
    households.ask_only_the_uplink(village, uplink, far, devices[2])
    households.pull_the_installation_cable(village, far, devices[2])
    households.name_a_home_resolver(uplink, middle, dict(zip(nodes, devices, strict=True)))
    households.plug_in_a_home_router(village, middle, uplink)
    households.narrow_the_line(village, uplink, devices[1])

    phone = devices[-1]
    connection = village.connect(phone)
    for node in (middle, uplink, far, middle):
        step(f"The phone roams to node {node.number}")
        phone.roam(node)
        assert any(phone.reaches(OUTSIDE) for _ in range(5)), "the mesh must not wait for its ARP entries to age"
        expect_alive(connection)
        phone.renew()

    step("The node that granted the phone's lease dies")
    mac = _own_mac(far)
    far.cut_power()
    phone.renew()
    expect_alive(connection)

    offer_uplink(middle)
    vpn.start_on_a_standby(village, uplink, middle, devices[1])
    step("A typo stays in the standby's settings, through a restart of its firewall, a takeover and a boot")
    assert "yes or no" in middle.run(f"{_TYPO}; ! mesh-node")
    _expect_no_stray_frames(village)
    assert "table ip mesh_node" in middle.run("systemctl restart nftables; nft list tables")
    village.cables.run("nft reset counters")  # Debian's firewall has removed the filters for a moment
    with recovery("The uplink dies, and a neighbour's line takes over", devices[1:]):
        uplink.cut_power()

    step("All nodes lose power, and return with a clone, the uplinks last")
    clone = BridgedNode(village, 8)
    copy_card(far, clone)
    clone.machine.run("sh", "-ec", block("NODE=8").replace("/mnt/", "/"))
    clone.machine.run("sh", "-ec", _TYPO)
    middle.cut_power()
    phone.roam(far)
    for node in (clone, far, middle, uplink):
        node.switch_on()
    assert far.address not in clone.network.run("ip address")
    clone.run("sed -i /=Yes/d /etc/default/mesh-node; systemctl restart mesh-node ddhcp@lan")
    assert _own_mac(far) == mac
    assert _own_mac(clone)[:-1] != mac[:-1], "a copy must differ in more than its number, which may be left unedited"
    devices += [Device(village, 10 + node.number, at=node) for node in (clone, far, middle, uplink)]
    for device in devices:
        device.renew()
    expect_online(devices)
    _expect_no_stray_frames(village)
    eventually(lambda: "4 of 4 nodes" in clone.operate("ddhcpctl status"), "the clone's joining")
    for text in printed.values():
        assert "warning" not in text.lower(), text
    assert "MESH_PORTS is empty" in clone.change_setting("MESH_PORTS=")
    step("The end")


def _expect_no_stray_frames(village: Village) -> None:
    seen = village.stray_frames()
    assert seen == {"server_messages": 0, "foreign_requests": 0, "flooded": 0}, seen


def _own_mac(node: Node) -> list[str]:
    return node.network.run("ip -brief link show br-client").split()[2].split(":")


def copy_card(original: Node, clone: Node) -> None:
    for path in ("/etc", "/usr/local/sbin", "/var/lib/ddhcp", "/var/lib/mesh-node"):
        run("cp", "-aT", str(original.machine.changes / path[1:]), str(clone.machine.path(path)))


def _name_behind_link(device: Device, printed: str) -> str:
    """Return the name of the node that a device reaches by a printed link to the dashboard."""
    ((place, token),) = re.findall(r"Dashboard +https://([^/]+)/\S*#token=(\S+)", printed)
    browser = http.client.HTTPSConnection(place, timeout=PATIENCE_S, context=ssl._create_unverified_context())
    with device.entered(), closing(browser):
        browser.request("GET", "/api/v1/status", headers={"Authorization": f"Bearer {token}"})
        return str(json.load(browser.getresponse())["name"])
