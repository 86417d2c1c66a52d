"""Zones, DNS queries to them, and the memos that carry names between servers."""

import socket
from functools import partial
from ipaddress import ip_address, ip_network

import dns.flags
import dns.message
import dns.query
import dns.rcode
import dns.update

from ddhcp.console.errors import StartError
from ddhcp.core import NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core.policy import Network, Policy, Profile, Subnet
from ddhcp.daemon.names.answers.authority import authority
from ddhcp.daemon.names.answers.responder import respond
from ddhcp.daemon.names.answers.server import DnsServer
from ddhcp.daemon.names.answers.zones import Zones
from ddhcp.daemon.names.domains import Domains
from ddhcp.daemon.names.messages import ServerName
from ddhcp.daemon.names.table import Name

TIMEOUT_S = 20
PRINTER = Name("printer", "home.example", bytes(6))
QUERY = dns.message.make_query("printer.home.example", "A", use_edns=0)


def make_zones() -> Zones:
    iot = Subnet(Network(0x0A000880, 25), profile=Profile({15: b"iot.lab.home.example"}))
    domains = Domains(NodeConfig(Pool(0x0A000000, 20, 32), policy=Policy(subnets=(iot,))), "home.example")
    own = ServerName("attic", tuple(map(ip_address, ("10.0.0.2", "10.0.8.130", "fd00::2"))))
    peers = {b"peer": ServerName("garage", tuple(ip_address(f"10.0.2.{number}") for number in range(1, 41)))}
    zones = Zones()
    zones.authority = authority(domains, [ip_network("10.0.0.0/22"), ip_network("10.0.8.128/25")], own, peers)
    zones.publish({0x0A000309: PRINTER, 0x0A000881: Name("lamp", "iot.lab.home.example", bytes(6))})
    zones.is_complete = True
    return zones


ZONES = make_zones()


def ask(query: dns.message.Message, zones: Zones = ZONES, *, is_tcp: bool = False) -> dns.message.Message:
    response = dns.message.from_wire(respond(zones, query.to_wire(), is_tcp=is_tcp) or b"")
    assert query.id == response.id
    assert bool(response.flags & dns.flags.RA) == bool(response.flags & dns.flags.AA)
    return response


def values(response: dns.message.Message) -> list[str]:
    return sorted(str(record) for rrset in response.answer for record in rrset)


def listen(host: str) -> tuple[DnsServer, int]:
    while True:
        with socket.create_server(("127.0.0.1", 0)) as unused:
            port = unused.getsockname()[1]
        try:
            return DnsServer([(host, port)], partial(respond, ZONES)), port
        except StartError as error:
            if "another program" not in str(error):
                raise


def memo(data: bytes, *, is_trusted: bool = True) -> f.HeardMemo:
    return f.HeardMemo(source=bytes(16), data=data, is_trusted=is_trusted)
