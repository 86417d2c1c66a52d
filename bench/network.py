"""Create the namespaces and links for benchmarks. Call ``kernel.isolate()`` first."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from ipaddress import IPv4Address

from bench.servers import ADDRESS, INTERFACE
from ddhcp.testbed import layout
from ddhcp.testbed.links import Netlink
from ddhcp.testbed.network import Network

CLIENTS_END = layout.realm_uplink(0)  # the clients' end of the link to the first server
LAN_END = "clients"  # the clients' interface on a LAN
NEXT_HOP = IPv4Address("10.77.255.253")  # next hop to all clients; outside every pool
_NEXT_HOP_MAC = "02:de:00:00:00:02"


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
            reset = [f"link set {INTERFACE} {change}" for change in ("down", f"address 02:de:0:0:1:{realm:x}", "up")]
            _ip(reset, realm)
            _give_address(realm, ADDRESS.ip + realm)
            _ip([f"route add {ADDRESS.ip + other} dev {INTERFACE}" for other in range(count) if other != realm], realm)
        _ip([f"link add {LAN_END} address {_NEXT_HOP_MAC} up type veth peer name {port}"])
        try:
            _ip([f"link set {each} master {bridge} up" for each in (port, *map(layout.realm_uplink, range(count)))])
            subprocess.run(["bridge", "fdb", "replace", _NEXT_HOP_MAC, "dev", port, "master", "static"], check=True)
            yield
        finally:
            _ip([f"link delete {LAN_END}"])


def _give_address(realm: int, address: IPv4Address = ADDRESS.ip) -> None:
    """Assign a server's address, and route all client addresses through one next hop.

    Unicast replies to thousands of clients would otherwise overflow the neighbour table, which all namespaces share.
    """
    changes = [
        f"address flush dev {INTERFACE} scope global",
        f"address add {address}/{ADDRESS.network.prefixlen} dev {INTERFACE}",
        f"neighbor add {NEXT_HOP} lladdr {_NEXT_HOP_MAC} dev {INTERFACE} nud permanent",
        f"route add {NEXT_HOP}/32 dev {INTERFACE}",
        *(f"route add {half} via {NEXT_HOP} dev {INTERFACE} src {address}" for half in ADDRESS.network.subnets()),
    ]
    _ip(changes, realm)


def _ip(changes: Sequence[str], realm: int | None = None) -> None:
    namespace = [] if realm is None else ["-n", layout.node_namespace(realm)]
    subprocess.run(["ip", *namespace, "-batch", "-"], input="\n".join(changes), check=True, text=True)
