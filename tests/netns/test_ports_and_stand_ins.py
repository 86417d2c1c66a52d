"""Returning and replugged devices on the lived-in network, through an edit and the failure of a server."""

import contextlib
import csv
import json
import socket
from collections.abc import Iterator
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv4Network
from itertools import count
from pathlib import Path

import pytest

from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.testbed.waiting import wait_until
from support.hosts import TIMEOUT_S, Host
from support.lived_in.daemons import LivedInSite
from support.lived_in.network import ANNEX, GUESTS, RELAY, Device, newcomer
from support.machine import run

pytestmark = [pytest.mark.slow, pytest.mark.repetition]

OVERFLOW = "192.168.4."
RULES = """
[[class]]
name = "visitors"
vendor-class = "visitor"
lease-time = 20

[[class]]
name = "hall"
circuit-id = "hall*"
options.domain-name = "hall"

[[class]]
name = "cafe"
circuit-id = "cafe*"
options.domain-name = "cafe"
"""
EDIT = f"""
[dhcp]
rapid-commit = true

[[subnet]]
network = "{GUESTS}0/24"
ranges = "{GUESTS}20-{GUESTS}229"

[[subnet]]
network = "{OVERFLOW}0/24"
ranges = "{OVERFLOW}10-{OVERFLOW}149"
"""


def typed(text: str) -> bytes:
    """Return text behind a type and a length, as Cisco's switches send it."""
    return bytes((1, len(text))) + text.encode()


@dataclass
class Visitors:
    """Devices with short leases. Of the ``displaced``, a static host will take the address."""

    displaced: list[Device]
    displaced_in_annex: list[Device]
    asleep: list[Device]
    repeated: list[Device]
    tunnelled: list[Device]
    in_hall: list[Device]

    def __iter__(self) -> Iterator[Device]:
        return (device for group in vars(self).values() for device in group)


class Walk:
    """What devices and the operator do. The visitors of a group return in each way that ``_return`` knows."""

    def __init__(self, site: LivedInSite) -> None:
        self.site, self.residents = site, site.residents
        self.running = list(site.servers)
        self.waiting: list[Device] = []  # for the addresses of their ports
        self._numbers = count(1)
        self._static = self._firewalled_host("static", 240)
        self._repeater, self._proxy = self._firewalled_host("repeater", 241), self._firewalled_host("proxy", 242)
        self._repeater_mac = self._device(GUESTS).mac
        self._repeater.run(f"ip link set eth0 address {self._repeater_mac.hex(':')}")
        self._proxy_device = self._device(GUESTS)
        self._proxy.run(f"ip link set eth0 address {self._proxy_device.mac.hex(':')}")
        self.residents.move_in([self._proxy_device])

    def _firewalled_host(self, name: str, number: int) -> Host:
        """Return a host on the guests' link that answers ARP for its addresses, but no echo request."""
        host = self.site.guests.host(name, f"{GUESTS}{number}")
        host.run("echo 1 >/proc/sys/net/ipv4/icmp_echo_ignore_all")
        return host

    def _device(self, link: str, **fields: object) -> Device:
        return replace(newcomer(next(self._numbers), link), **fields)

    def _group(self, link: str, **fields: object) -> list[Device]:
        return [self._device(link, vendor_class=b"visitor", **fields) for _ in range(4)]

    def _leased(self, server: Host, search: str = "") -> dict[str, dict[str, str]]:
        return {row["address"]: row for row in server.json(f"ddhcpctl leases --state leased {search}")["clients"]}

    def _in_use(self, server: Host) -> set[str]:
        """Return the addresses that clients may still use: those of leases, also in the margin for slow clocks."""
        kept = server.json("ddhcpctl leases --state kept")["clients"]
        return {*self._leased(server), *(row["address"] for row in kept if row["expires_in_s"] > 0)}

    def _leave(self, device: Device) -> str:
        """Unplug a device, and return its address."""
        del self.residents.devices[device.name]
        return str(IPv4Address(self.residents.acks.pop(device.name).yiaddr))

    def visit(self) -> None:
        """Let visitors take leases, and leave."""
        self._visitors = Visitors(
            displaced=self._group(GUESTS),
            displaced_in_annex=self._group(ANNEX),
            asleep=self._group(GUESTS),
            repeated=self._group(GUESTS, repeater=self._repeater_mac),
            tunnelled=self._group(GUESTS, is_tunnelled=True),
            in_hall=self._group(ANNEX, port=(b"hall-1",)),
        )
        self.residents.move_in(self._visitors)
        self._former = {device.name: self._leave(device) for device in self._visitors}

    def _return(self, group: list[Device]) -> list[Message | None]:
        """Let a group ask for its former addresses. Returns each device's ACK, or None if it has lost its address.

        Three devices reboot, and are heard by one server, the other, and both. The last begins with a DISCOVER.
        """
        acks = []
        *rebooting, discovering = group
        for device, server in zip(rebooting, (self.running[0], self.running[-1], None), strict=True):
            request = self.residents.message(device, c.REQUEST, requested=int(IPv4Address(self._former[device.name])))
            reply = self.site.broadcast(device, request, server)
            assert reply is not None, device
            acks.append(reply if reply.message_type == c.ACK else None)
        self.residents.move_in([discovering])
        ack = self.residents.acks[discovering.name]
        return [*acks, ack if self._leave(discovering) == self._former[discovering.name] else None]

    @contextlib.contextmanager
    def _answering(self, host: Host | None, group: list[Device]) -> Iterator[None]:
        """Let a host, or else the router, answer for the former addresses of a group."""

        def change(verb: str) -> None:
            for address in (f"{self._former[device.name]}/32" for device in group):
                if host is None:
                    run("ip", "address", verb, address, "dev", "guests")
                else:
                    host.run(f"ip address {verb} {address} dev eth0")

        change("add")
        yield
        change("delete")

    def return_after_the_leases(self) -> None:
        visitors = self._visitors
        self._wait_until_free(*self._former.values())
        for host, group in ((self._static, visitors.displaced), (None, visitors.displaced_in_annex)):
            with self._answering(host, group):
                assert not any(self._return(group)), group

        self.residents.rebind([self._proxy_device])
        stand_ins = (self._proxy, visitors.asleep), (self._repeater, visitors.repeated), (None, visitors.tunnelled)
        for host, group in stand_ins:
            with self._answering(host, group):
                assert all(self._return(group)), group

        in_cafe = [replace(device, port=(b"cafe-2",)) for device in visitors.in_hall]
        for device, ack in zip(in_cafe, self._return(in_cafe), strict=True):
            assert ack is not None
            assert ack.options[c.OPT_DOMAIN_NAME] == b"cafe"
            assert self._renew_past_the_relay(device, ack).options[c.OPT_DOMAIN_NAME] == b"cafe"
        addresses = {self._former[device.name] for device in in_cafe}
        for server in self.running:
            assert addresses <= set(self._leased(server, "cafe-2"))

    def _renew_past_the_relay(self, device: Device, ack: Message) -> Message:
        request = self.residents.message(replace(device, link=GUESTS), c.REQUEST, ciaddr=ack.yiaddr)
        with self._answering(None, [device]), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
            client.settimeout(TIMEOUT_S)
            client.bind((self._former[device.name], c.CLIENT_PORT))
            client.sendto(request.encode(), (str(IPv4Address(ack.server_identifier)), c.SERVER_PORT))
            return Message.decode(client.recv(1500))

    def copy_a_port(self, circuit_id: bytes, remote_id: bytes, reserved: str) -> Device:
        """Reserve an address for a port, and give it a class, by the words of `leases`. Returns the device there."""
        server = self.running[-1]
        device = self._device(ANNEX, port=(circuit_id, remote_id))
        address = self.residents.boot(device)
        heading, line = server.run(f"COLUMNS=200 ddhcpctl leases {device.name}").stdout.splitlines()
        port = line[heading.index("port") :].rstrip()
        assert list(self._leased(server, f"'{port}'")) == [address]
        (row,) = csv.reader(server.run(f"ddhcpctl leases --csv '{port}'").stdout.splitlines()[1:])
        assert " of ".join(cell.removeprefix("'") for cell in row[-2:]) == port

        keys = "circuit-id = {}\nremote-id = {}\n".format(*map(json.dumps, port.split(" of ")))
        rules = f'[[reservation]]\n{keys}address = "{reserved}"\n'
        rules += f'[[class]]\n{keys}name = "{device.name}"\noptions.domain-name = "{device.name}"\n'
        server.run("ddhcpctl config merge -", given=rules)
        wait_until(lambda: self.residents.boot(device) == reserved, TIMEOUT_S, "the port's address", 1)
        assert self.residents.acks[device.name].options[c.OPT_DOMAIN_NAME] == device.name.encode()
        return device

    def replug(self, device: Device) -> None:
        """Move a device from its reserved port to a plain one, and plug another device in there."""
        reserved = self._leave(device)
        moved = replace(device, port=())
        request = self.residents.message(moved, c.REQUEST, requested=int(IPv4Address(reserved)))
        assert self.site.broadcast(moved, request).message_type == c.NAK
        discover = self.residents.message(moved, c.DISCOVER)
        discover.options[c.OPT_RAPID_COMMIT] = b""
        assert self.site.broadcast(moved, discover).message_type == c.OFFER
        assert self.residents.boot(moved).startswith(OVERFLOW)
        successor = self._device(ANNEX, port=device.port, reserved=reserved)
        if self.running == self.site.servers:
            self._wait_until_free(reserved)
        address = self.residents.boot(successor)
        if address != reserved:  # the dead server may have leased it too, and must agree to the end
            assert self.running != self.site.servers
            assert address.startswith(OVERFLOW)
            self.waiting.append(successor)

    def _wait_until_free(self, *addresses: str) -> None:
        wait_until(lambda: all(self._in_use(x).isdisjoint(addresses) for x in self.running), TIMEOUT_S, "the end", 0.5)

    def move_to_the_ports_address(self, device: Device) -> None:
        """Let a device rebind, which has had to take a dynamic address."""
        self._wait_until_free(device.reserved)
        request = self.residents.message(device, c.REQUEST, ciaddr=self.residents.acks[device.name].yiaddr)
        assert self.site.broadcast(device, request).message_type == c.NAK
        assert self.residents.boot(device) == device.reserved

    def meet_a_rogue_server(self, rogue: str) -> None:
        device = self._device(ANNEX)
        self.site.broadcast(device, self.residents.message(device, c.DISCOVER))
        chosen = {"requested": int(IPv4Address(rogue)) + 100, "server": int(IPv4Address(rogue))}
        assert self.site.broadcast(device, self.residents.message(device, c.REQUEST, **chosen)) is None
        for server in self.running:

            def report(server: Host = server) -> list[str]:
                return [x["text"] for x in server.json("ddhcpctl status")["problems"] if f"{rogue} " in x["text"]]

            (text,) = wait_until(report, TIMEOUT_S, "the rogue server", 1)
            assert f"in {ANNEX}0/24 behind the relay {RELAY}" in text

    def list_a_network(self) -> None:
        network = IPv4Network(f"{GUESTS}0/23")
        for server in self.running:
            found = set(self._leased(server, str(network)))
            assert all(IPv4Address(address) in network for address in found)
            assert found >= {each for each in self.residents.addresses.values() if IPv4Address(each) in network}

    def check(self, stage: int) -> None:
        """The visitors return, ports are reserved and replugged, and the residents keep their addresses."""
        self.return_after_the_leases()
        self.replug(self.copy_a_port(typed(f"Gi1/0/{stage}"), typed("switch4"), f"{ANNEX}{200 + stage}"))
        self.replug(self.copy_a_port(b"1/1/%d" % stage, b"00:11:22:33:44:55", f"{OVERFLOW}{200 + stage}"))
        self.meet_a_rogue_server(f"192.168.0.{stage}")
        self.residents.rebind(self.residents.awake)
        self.list_a_network()


def test_a_pair_probes_and_follows_ports_as_one_server(isolated: None, tmp_path: Path) -> None:
    with contextlib.ExitStack() as resources:
        site = LivedInSite(tmp_path, resources)
        attic, cellar = site.servers
        attic.run("ddhcpctl config merge -", given=RULES)
        site.residents.move_in()
        walk = Walk(site)
        walk.visit()
        walk.check(1)

        cellar.run("ddhcpctl config merge -", given=EDIT)
        walk.visit()
        walk.check(2)

        walk.visit()
        site.wait_for_partners()
        site.stop(attic, "KILL")
        walk.running = [cellar]
        walk.check(3)

        walk.visit()
        site.start(attic)
        site.wait_for_partners()
        walk.running = [attic, cellar]
        for device in walk.waiting:
            walk.move_to_the_ports_address(device)
        walk.check(4)
