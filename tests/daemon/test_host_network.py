"""Detection of the host's gateway, DNS servers and forwarding state, for default DHCP options."""

from __future__ import annotations

import socket
from ipaddress import IPv4Address

import pytest
from pyroute2 import IPRoute

from ddhcp.daemon.links.host_network import default_gateway, detect_network_defaults, is_name_server, name_servers
from ddhcp.daemon.links.interfaces import get_interface


def number(text):
    return int(IPv4Address(text))


@pytest.mark.parametrize(
    ("first", "second", "servers"),
    [
        ("nameserver 10.0.0.53\nsearch a\nnameserver 9.9.9.9\n", "", ["10.0.0.53", "9.9.9.9"]),
        ("nameserver 127.0.0.53\noptions edns0\n", "nameserver ::1\nnameserver 9.9.9.9 # x", ["9.9.9.9"]),
        ("nameserver\nnameserver x\nnameserver 0.0.0.0\n", None, []),
        ("".join(f"nameserver 10.0.0.{n}\n" for n in range(1, 9)), "", ["10.0.0.1", "10.0.0.2", "10.0.0.3"]),
        (None, None, []),
    ],
)
def test_only_resolvers_reachable_by_clients_are_returned(tmp_path, first, second, servers):
    files = tmp_path / "resolv.conf", tmp_path / "resolved"
    for path, text in zip(files, (first, second), strict=True):
        if text is not None:
            path.write_text(text)
    assert name_servers(files) == [number(server) for server in servers]


@pytest.fixture
def uplink(isolated):
    """An interface with two addresses, in a private network namespace."""
    with IPRoute() as route:
        route.link("add", kind="veth", ifname="around0", peer={"ifname": "around0b"})
        index = socket.if_nametoindex("around0")
        for end in ("around0", "around0b"):
            route.link("set", index=socket.if_nametoindex(end), state="up")
        for address in ("10.77.0.1", "10.78.0.1"):
            route.addr("add", index=index, address=address, prefixlen=24)
        yield route, index
        route.link("del", index=index)


def test_the_default_gateway_must_be_on_the_interface(uplink):
    route, index = uplink
    assert default_gateway(index) == 0
    route.route("add", dst="default", gateway="10.77.0.254")
    assert default_gateway(index) == number("10.77.0.254")
    assert default_gateway(index + 100) == 0


def test_a_local_dns_server_is_detected_on_a_specific_or_wildcard_address(uplink):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.bind(("10.77.0.1", 53))
        assert [is_name_server(number(text)) for text in ("10.77.0.1", "10.78.0.1")] == [True, False]
        around = detect_network_defaults(get_interface("around0"))
        assert around.answers_at == (number("10.77.0.1"),)
    assert not is_name_server(number("10.77.0.1"))
    for family, everywhere in ((socket.AF_INET, "0.0.0.0"), (socket.AF_INET6, "::")):
        with socket.socket(family, socket.SOCK_DGRAM) as sock:
            sock.bind((everywhere, 53))
            assert is_name_server(number("10.78.0.1"))


def test_ip_forwarding_is_detected(uplink):
    for value in ("1", "0"):
        with open("/proc/sys/net/ipv4/conf/around0/forwarding", "w") as file:
            file.write(value)
        assert detect_network_defaults(get_interface("around0")).forwards is (value == "1")
