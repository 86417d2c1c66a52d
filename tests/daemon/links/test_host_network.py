"""Detection of the host's gateway, DNS servers and forwarding state, for default DHCP options."""

import contextlib
import socket
import subprocess
import sys
from ipaddress import IPv4Address
from pathlib import Path

import pytest
from pyroute2 import IPRoute

from ddhcp.daemon.links import host_network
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


NAME_SERVER = """
import socket, sys
with socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, socket.SOCK_DGRAM) as sock:
    sock.bind((sys.argv[1], 53))
    print(flush=True)
    while True:
        query, source = sock.recvfrom(512)
        sock.sendto(query[:2] + bytes.fromhex(sys.argv[2]) + query[4:], source)
"""
RECURSIVE, REFUSING = "8180", "8105"


@contextlib.contextmanager
def name_server(address, flags):
    with subprocess.Popen([sys.executable, "-Sc", NAME_SERVER, address, flags], stdout=subprocess.PIPE) as process:
        try:
            process.stdout.readline()
            yield
        finally:
            process.kill()


def test_a_local_dns_server_is_detected_on_a_specific_or_wildcard_address(uplink):
    with name_server("10.77.0.1", RECURSIVE):
        assert [is_name_server(number(text)) for text in ("10.77.0.1", "10.78.0.1")] == [True, False]
        around = detect_network_defaults(get_interface("around0"))
        assert around.answers_at == (number("10.77.0.1"),)
    assert not is_name_server(number("10.77.0.1"))
    for everywhere in ("0.0.0.0", "::"):
        with name_server(everywhere, RECURSIVE):
            assert is_name_server(number("10.78.0.1"))


def test_a_local_dns_server_that_does_not_recurse_is_no_resolver(uplink, monkeypatch):
    monkeypatch.setattr(host_network, "LOCAL_ANSWER_S", 30)
    monkeypatch.setattr(host_network, "name_servers", lambda: [number("10.77.0.1"), number("10.77.0.53")])
    with name_server("0.0.0.0", REFUSING):
        around = detect_network_defaults(get_interface("around0"))
    assert (around.answers_at, around.name_servers) == ((), (number("10.77.0.53"),))
    with name_server("::", REFUSING):
        assert host_network.name_server_addresses6([1]) == ()


def test_the_daemons_own_dns_port_is_no_resolver(uplink):
    with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as sock:
        sock.bind(("::", 53))
        assert (is_name_server(number("10.77.0.1")), host_network.name_server_addresses6([1])) == (False, ())


@pytest.mark.parametrize(
    ("prefix_len", "default_via", "forwards", "is_reached"),
    [
        (32, "10.77.0.254", False, False),  # a tunnel
        (32, None, True, False),
        (24, "10.77.0.254", True, False),  # a bridge of containers
        (24, "10.9.0.254", False, True),  # the main LAN, as seen from a VLAN
        (24, None, True, True),  # another network of the clients' router
    ],
)
def test_a_resolver_that_only_this_host_reaches_is_left_out(
    uplink, monkeypatch, prefix_len, default_via, forwards, is_reached
):
    route, _ = uplink
    other = socket.if_nametoindex("around0b")
    route.addr("add", index=other, address="10.9.0.1", prefixlen=prefix_len)
    route.route("replace", dst="10.9.0.53/32", oif=other)
    if default_via:
        route.route("add", dst="default", gateway=default_via)
    Path("/proc/sys/net/ipv4/conf/around0/forwarding").write_text(str(int(forwards)))
    monkeypatch.setattr(host_network, "name_servers", lambda: [number("10.9.0.53"), number("9.9.9.9")])
    found = detect_network_defaults(get_interface("around0")).name_servers
    assert found == (*[number("10.9.0.53")] * is_reached, number("9.9.9.9"))


def test_ip_forwarding_is_detected(uplink):
    for value in ("1", "0"):
        with open("/proc/sys/net/ipv4/conf/around0/forwarding", "w") as file:
            file.write(value)
        assert detect_network_defaults(get_interface("around0")).forwards is (value == "1")


@pytest.mark.parametrize(("default_by", "has_uplink"), [(None, False), ("around0", False), ("around0b", True)])
def test_only_a_default_route_by_another_interface_is_an_uplink(uplink, default_by, has_uplink):
    route, _ = uplink
    if default_by:
        route.route("add", dst="0.0.0.0/0", oif=socket.if_nametoindex(default_by))
    assert detect_network_defaults(get_interface("around0")).has_uplink is has_uplink
