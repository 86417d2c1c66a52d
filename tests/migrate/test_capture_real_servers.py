"""Captures of the real dnsmasq, Kea and dhcpd show no difference after an import, and show each planted mistake."""

import contextlib
import json
import select
import socket
from collections.abc import Iterator
from dataclasses import replace
from ipaddress import IPv4Interface
from pathlib import Path
from typing import Any

import pytest
from imported import Probe
from scapy.utils import wrpcap

from ddhcp.dhcp import Message, parse_udp_frame, udp_frame
from ddhcp.dhcp import constants as c
from ddhcp.migrate import main as command
from ddhcp.migrate.host_network import HostNetwork
from support.server_lab import CLIENT_MAC, PATIENCE_S, SERVER_MAC, ServerLab

pytestmark = [pytest.mark.netns, pytest.mark.slow]

SERVER = IPv4Interface("10.1.0.1/24")
PRINTER, PXE, LAPTOP, PHONE, REMOTE = (f"02:00:5e:10:00:0{n}" for n in range(1, 6))
WINDOWS_OPTIONS = bytes((1, 3, 6, 15, 31, 33, 43, 44, 46, 47, 119, 121, 249, 252))
DEVICES = [
    Probe(PRINTER),
    Probe(PXE, {60: b"PXEClient:Arch:00007", 93: b"\0\7", 97: bytes(range(17))}),
    Probe(LAPTOP, {12: b"Laptop", 81: b"\0\0\0Laptop", 61: b"\xff" + bytes(range(14)), 55: WINDOWS_OPTIONS}),
    Probe(PHONE, {12: b"My Phone", 51: (90 * 86400).to_bytes(4), 55: bytes((1, 121, 3, 6, 15, 108, 114, 119, 252))}),
    Probe(REMOTE, {82: b"\1\2p1", 55: bytes((1, 3, 6, 12, 15, 28, 42))}, relay="172.16.5.1"),
]
DNSMASQ = f"""\
port=0
domain=home.arpa
dhcp-range=set:lan,10.1.0.100,10.1.0.150,2h
dhcp-range=set:far,172.16.5.100,172.16.5.150,255.255.255.0,2h
dhcp-range=172.16.6.100,172.16.6.150,255.255.255.0,2h
dhcp-option=tag:lan,option:router,10.1.0.254
dhcp-option=tag:far,option:router,172.16.5.1
dhcp-option=option:dns-server,10.1.0.53
dhcp-option=option:domain-search,a.home.arpa,b.home.arpa
dhcp-host={PRINTER},10.1.0.9,printer
dhcp-vendorclass=set:pxe,PXEClient
dhcp-boot=tag:pxe,ipxe.efi,,10.1.0.69
"""
DHCPD = f"""\
authoritative; ping-check off; default-lease-time 7200; max-lease-time 7200;
option domain-name-servers 10.1.0.53; option domain-name "home.arpa";
option domain-search "a.home.arpa", "b.home.arpa";
if substring(option vendor-class-identifier, 0, 9) = "PXEClient" {{ filename "ipxe.efi"; next-server 10.1.0.69; }}
subnet 10.1.0.0 netmask 255.255.255.0 {{ range 10.1.0.100 10.1.0.150; option routers 10.1.0.254; }}
subnet 172.16.5.0 netmask 255.255.255.0 {{ range 172.16.5.100 172.16.5.150; option routers 172.16.5.1; }}
subnet 172.16.6.0 netmask 255.255.255.0 {{ range 172.16.6.100 172.16.6.150; }}
host printer {{ hardware ethernet {PRINTER}; fixed-address 10.1.0.9; option host-name "printer"; }}
"""
KEA = """{"Dhcp4": {
"interfaces-config": {"interfaces": ["eth0"]}, "lease-database": {"type": "memfile", "persist": false},
"valid-lifetime": 7200,
"option-data": [{"name": "domain-name-servers", "data": "10.1.0.53"}, {"name": "domain-name", "data": "home.arpa"},
  {"name": "domain-search", "data": "a.home.arpa, b.home.arpa"}],
"client-classes": [{"name": "pxe", "test": "substring(option[60].hex, 0, 9) == 'PXEClient'",
  "boot-file-name": "ipxe.efi", "next-server": "10.1.0.69"}],
"subnet4": [
  {"subnet": "10.1.0.0/24", "pools": [{"pool": "10.1.0.100-10.1.0.150"}],
   "option-data": [{"name": "routers", "data": "10.1.0.254"}],
   "reservations": [{"hw-address": "02:00:5e:10:00:01", "ip-address": "10.1.0.9", "hostname": "printer"}]},
  {"subnet": "172.16.5.0/24", "pools": [{"pool": "172.16.5.100-172.16.5.150"}],
   "option-data": [{"name": "routers", "data": "172.16.5.1"}]},
  {"subnet": "172.16.6.0/24", "pools": [{"pool": "172.16.6.100-172.16.6.150"}]}]
}}"""
ALL = {each.mac for each in DEVICES}
MISTAKES = {  # the right text, the wrong one, and who notices
    "address": ('"10.1.0.9"', '"10.1.0.19"', {PRINTER}),
    "lease-time": ('"2h"', '"1h"', ALL),
    "routers": ("10.1.0.254", "10.1.0.253", ALL - {REMOTE}),
    "boot-file": ("ipxe.efi", "ipxe.pxe", {PXE}),
    "no-answer": ("172.16.5.", "172.16.7.", {REMOTE}),
}


@pytest.fixture(scope="module")
def lab(isolated: None) -> Iterator[ServerLab]:
    with contextlib.closing(ServerLab(f"eth0 {SERVER}")) as made:
        yield made


def converse(wire: socket.socket, device: Probe, frames: list[bytes]) -> None:
    """Get a lease, reboot and renew, and record the frames of both directions."""

    def ask(request: Message) -> Message:
        request.xid, source = len(frames) + 1, request.giaddr or request.ciaddr
        mac, address = (SERVER_MAC, int(SERVER.ip)) if source else (c.BROADCAST_MAC, c.BROADCAST_ADDRESS)
        frames.append(udp_frame(CLIENT_MAC, mac, source, address, 67 if request.giaddr else 68, 67, request.encode()))
        wire.send(frames[-1])
        while select.select([wire], [], [], PATIENCE_S)[0]:
            frames.append(wire.recv(2048))
            udp = parse_udp_frame(frames[-1])
            if udp is not None and (reply := Message.decode(udp.payload)).xid == request.xid:
                return reply
        raise TimeoutError(request)

    discover = device.message(0)
    offer, options = ask(discover), discover.options | {c.OPT_MESSAGE_TYPE: bytes((c.REQUEST,))}
    requested = {c.OPT_REQUESTED_ADDRESS: offer.yiaddr.to_bytes(4)}
    for request in (
        replace(discover, options=options | requested | {c.OPT_SERVER_ID: offer.options[c.OPT_SERVER_ID]}),
        replace(discover, options=options | requested),
        replace(discover, options=options, ciaddr=offer.yiaddr, giaddr=0, hops=0, flags=0),
    ):
        assert ask(request).message_type == c.ACK


@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("server", ["dnsmasq", "dhcpd", "kea"])
def test_only_planted_mistakes_show(
    lab: ServerLab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], server: str
) -> None:
    def compare(*files: Path, status: int) -> Any:
        assert command.main(["--json", "-o", str(new), *map(str, files), str(capture)]) == status, capsys.readouterr()
        return json.loads(capsys.readouterr().out)["capture"]

    monkeypatch.setattr(command, "local_host_network", lambda: HostNetwork([("eth0", SERVER)]))
    old, new, capture = (tmp_path / name for name in ("old.conf", "ddhcp.toml", "dhcp.pcap"))
    old.write_text({"dnsmasq": DNSMASQ, "dhcpd": DHCPD, "kea": KEA}[server])
    frames: list[bytes] = []
    with lab.running(server, old), lab.sockets() as sockets:
        for device in DEVICES:
            converse(sockets["eth0"], device, frames)
    wrpcap(str(capture), frames, linktype=1)

    found = compare(old, tmp_path / "leases", status=0)
    assert (found["devices"], found["requests"], found["warnings"]) == (len(DEVICES), 3 * len(DEVICES), [])
    assert found["untested_subnets"] == ["172.16.6.0/24"]
    imported = new.read_text()
    for what, (right, wrong, devices) in MISTAKES.items():
        new.write_text(imported.replace(right, wrong))
        groups = compare(status=1)["differences"]
        assert {group["what"] for group in groups} == {what}
        assert {each["mac"] for group in groups for each in group["devices"]} == devices
