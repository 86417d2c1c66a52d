"""Create the namespaces and links for benchmarks. Call ``kernel.isolate()`` first."""

import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from ipaddress import IPv4Address, IPv4Network, IPv6Network
from pathlib import Path

from bench.servers import ADDRESS, INTERFACE, SWARM_INTERFACE
from ddhcp.testbed import layout
from ddhcp.testbed.links import Netlink
from ddhcp.testbed.network import Network

CLIENTS_END = layout.realm_uplink(0)  # the clients' end of the link to the first server
LAN_END = "clients"  # the clients' interface on a LAN
NEXT_HOP = IPv4Address("10.77.255.253")  # next hop to all clients; outside every pool
NEXT_HOP_MAC = "02:de:00:00:00:02"
RELAYED = IPv4Network("10.78.0.0/16")  # the clients' subnet behind the relay agent NEXT_HOP
GIADDR = RELAYED[1]
HOSTS = IPv4Network("10.77.254.0/24")  # further addresses of the clients' interface
PREFIX6 = IPv6Network("2001:db8:77::/64")
NEXT_HOP6 = PREFIX6[0xFFFD]  # the relay agent of DHCPv6
RELAYED6 = IPv6Network("2001:db8:78::/64")
LONG_LINE = IPv4Network("10.76.0.0/24")  # between the servers of a routed pair
ROUND_TRIP_S = 0.020  # of that line
ROOT = Path(__file__).resolve().parents[1]


def server_address(number: int) -> IPv4Address:
    """Return the address of a server on the LAN."""
    return ADDRESS.ip + number


def server_mac(number: int) -> str:
    """Return the MAC address of a server on the LAN."""
    return f"02:de:00:00:01:{number:02x}"


def inside(realm: int, command: Sequence[str]) -> list[str]:
    """Wrap ``command`` so that it runs in the network namespace of server number ``realm``."""
    return ["ip", "netns", "exec", layout.node_namespace(realm), *command]


@contextmanager
def realms(count: int = 1) -> Iterator[Network]:
    """Create ``count`` temporary server namespaces, each with a direct veth link to its clients."""
    network = Network()
    try:
        network.ensure(count)
        with Netlink() as main:
            for realm in range(count):
                main.set_master(main.links()[layout.realm_uplink(realm)].index, 0)
                _give_address(realm)
        yield network
    finally:
        network.stop()


@contextmanager
def lan(count: int) -> Iterator[None]:
    """Connect ``count`` servers with consecutive addresses and the clients' interface to one bridge."""
    bridge, port = layout.realm_bridge(0), f"{LAN_END}-port"
    with realms(count):
        for realm in range(count):
            reset = [f"link set {INTERFACE} {change}" for change in ("down", f"address {server_mac(realm)}", "up")]
            _ip(reset, realm)
            _give_address(realm, server_address(realm))
            others = (server_address(other) for other in range(count) if other != realm)
            _ip([f"route add {other} dev {INTERFACE}" for other in others], realm)
            _ip([f"route add {RELAYED} via {NEXT_HOP} dev {INTERFACE}"], realm)
        _ip([f"link add {LAN_END} address {NEXT_HOP_MAC} up type veth peer name {port}"])
        try:
            _ip([f"link set {each} master {bridge} up" for each in (port, *map(layout.realm_uplink, range(count)))])
            subprocess.run(["bridge", "fdb", "replace", NEXT_HOP_MAC, "dev", port, "master", "static"], check=True)
            yield
        finally:
            _ip([f"link delete {LAN_END}"])


def add_ipv6(count: int) -> None:
    """Give the servers on the LAN addresses in ``PREFIX6``, and the clients' interface a link-local one."""
    for realm in range(count):
        _ip([f"address add {PREFIX6[realm + 1]}/{PREFIX6.prefixlen} dev {INTERFACE} nodad"], realm)
    _ip([f"address add fe80::dd/64 dev {LAN_END} nodad"])


def add_relay6(count: int) -> None:
    """Give the clients' interface the address ``NEXT_HOP6``, and route ``RELAYED6`` through it."""
    _ip([f"address add {NEXT_HOP6}/{PREFIX6.prefixlen} dev {LAN_END} nodad"])
    for realm in range(count):
        _ip([f"route add {RELAYED6} via {NEXT_HOP6} dev {INTERFACE}"], realm)


def add_host() -> None:
    """Give the clients' interface the addresses ``NEXT_HOP`` and ``HOSTS``, for tools that use ordinary sockets."""
    _ip([f"address add {NEXT_HOP}/{ADDRESS.network.prefixlen} dev {LAN_END}", f"route add local {HOSTS} dev {LAN_END}"])


@contextmanager
def long_line() -> Iterator[None]:
    """Separate the two servers of the LAN, and connect them by a line with a round trip of ``ROUND_TRIP_S``."""
    ends = [layout.server_port(realm) for realm in (0, 1)]
    for realm, end in enumerate(ends):
        subprocess.run(["bridge", "link", "set", "dev", layout.realm_uplink(realm), "isolated", "on"], check=True)
        _ip([f"link set {end} nomaster"])
        _ip([f"address add {LONG_LINE[realm + 1]}/{LONG_LINE.prefixlen} dev {SWARM_INTERFACE}"], realm)
    with subprocess.Popen([sys.executable, "-m", "bench.delay_line", *ends, str(ROUND_TRIP_S / 2)], cwd=ROOT) as line:
        try:
            yield
        finally:
            line.kill()


def _give_address(realm: int, address: IPv4Address = ADDRESS.ip) -> None:
    """Assign a server's address, and route all client addresses through one next hop.

    Unicast replies to thousands of clients would otherwise overflow the neighbour table, which all namespaces share.
    """
    changes = [
        f"address flush dev {INTERFACE} scope global",
        f"address add {address}/{ADDRESS.network.prefixlen} dev {INTERFACE}",
        f"neighbor add {NEXT_HOP} lladdr {NEXT_HOP_MAC} dev {INTERFACE} nud permanent",
        f"route add {NEXT_HOP}/32 dev {INTERFACE}",
        *(f"route add {half} via {NEXT_HOP} dev {INTERFACE} src {address}" for half in ADDRESS.network.subnets()),
    ]
    _ip(changes, realm)


def _ip(changes: Sequence[str], realm: int | None = None) -> None:
    namespace = [] if realm is None else ["-n", layout.node_namespace(realm)]
    subprocess.run(["ip", *namespace, "-batch", "-"], input="\n".join(changes), check=True, text=True)


@contextmanager
def dual_stack_realms(count: int) -> Iterator[Network]:
    """Like :func:`realms`, with IPv6, for a few clients that answer ARP. Batches make this quick for many realms."""
    network = Network()
    _ip([f"link add {layout.SWARM_BRIDGE} up type bridge mcast_snooping 0"])
    with network.locked():
        for realm in range(count):
            namespace = layout.node_namespace(realm)
            network.namespaces.ensure(namespace)
            port, uplink = layout.server_port(realm), layout.realm_uplink(realm)
            outer = [
                f"link add {port} up master {layout.SWARM_BRIDGE} type veth peer {SWARM_INTERFACE} netns {namespace}",
                f"link add {uplink} up type veth peer {INTERFACE} netns {namespace}",
                f"address add fe80::dd/64 dev {uplink} nodad",
            ]
            inner = [
                *(f"link set {name} up" for name in ("lo", SWARM_INTERFACE, INTERFACE)),
                f"address add {ADDRESS} dev {INTERFACE}",
                f"address add {PREFIX6[1]}/{PREFIX6.prefixlen} dev {INTERFACE} nodad",
            ]
            _ip(outer)
            _ip(inner, realm)
    try:
        yield network
    finally:
        for realm in range(count):
            _ip([f"link delete {name}" for name in (layout.server_port(realm), layout.realm_uplink(realm))])
            network.namespaces.remove(layout.node_namespace(realm))
        _ip([f"link delete {layout.SWARM_BRIDGE}"])
