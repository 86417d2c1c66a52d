"""Report the DHCP servers that compete with this node without being its peers.

A rival leases from this node's ranges, or tries to become a peer with the wrong key. A foreign server is any other DHCP
server whose offers the clients on this node's links have taken.
"""

from __future__ import annotations

from collections.abc import Iterator

from ...control_protocol import commands
from ...core import Node, dotted
from ...core.membership.foreign_servers import MAX_WINS, ForeignServerView, server_text
from ...core.membership.rivals import RivalView
from .device_names import device_text
from .occurrences import MAX_NAMED, Finding, counted, finding, listed
from .remedies import Remedy

_PORTS = "UDP ports 1234 and 1235"
_ROUTED_PORT = "UDP port 1236 (swarm.routed-port)"
_ANY_PORTS = f"{_PORTS}, or for another network {_ROUTED_PORT},"
_SAME_KEY = "Give both the same swarm.key-file."
_CAUSES = {
    "no-key-here": f"It has a swarm key, and this server has none. {_SAME_KEY}",
    "no-key-there": f"This server has a swarm key, and that server has none. {_SAME_KEY}",
    "other-key": f"It has another swarm key. {_SAME_KEY}",
    "block-size": "It has another block size. Give both the same block-bits.",
    "firewall-here": f"It hears this server, but none of its messages arrive. Open {_ANY_PORTS} in this machine's "
    "firewall.",
    "firewall-there": f"This server hears it, but is not heard. Open {_ANY_PORTS} in that machine's firewall.",
    "firewall": f"Neither hears the other. Open {_PORTS} in both firewalls, and check that the server interfaces are "
    "on one link that carries IPv6 multicast.",
    "no-route": "It is in another network, which multicast does not reach. Give both the same swarm.key-file, set "
    f'swarm.peers = ["{{server}}"], and allow {_ROUTED_PORT} between them.',
    "unknown": f"Check the swarm key and the firewall ({_PORTS}) on both.",
}


def rival_findings(node: Node, now: float) -> Iterator[Finding]:
    """Yield one finding for each of the first few rivals, and for each foreign server."""
    if others := node.service.prevailing_nodes():
        yield finding(
            "block-size-differs",
            f"This server has blocks of {node.config.pool.block_size} addresses, unlike {listed(others)}. It neither "
            "renews nor leases an address in their blocks. Give it their block-bits (-b), and restart it.",
        )
    for rival in node.service.rivals(now)[:MAX_NAMED]:
        if rival.is_leasing:
            causes = ("block-size-differs",) if rival.cause == "block-size" else ()
            yield finding("other-server", _text(rival), causes=causes)
        else:
            yield finding("key-mismatch", f"Server {rival.server} cannot become a partner. {_CAUSES[rival.cause]}")
    for server in node.service.foreign_servers(now):
        yield _foreign(server, acceptance(node, server.server))


def acceptance(node: Node, server: str) -> Remedy:
    """Return the command that appends a foreign server to `accepted-servers`."""
    accepted = map(server_text, node.config.policy.accepted_servers)
    return Remedy(commands.CONFIG_SET, server, ",".join([*accepted, server]))


def _foreign(found: ForeignServerView, accept: Remedy) -> Finding:
    server = f"The DHCPv6 server with the DUID {found.server}" if ":" in found.server else f"Server {found.server}"
    won = len(found.devices)
    names = [device_text(x.hex(":").upper(), name.decode(errors="replace")) for x, name in found.devices[:MAX_NAMED]]
    return finding(
        "other-dhcp-server",
        f"{server} is no partner, but has given addresses to {'at least ' if won == MAX_WINS else ''}"
        f"{counted(won, 'device')} heard on {found.link}. Switch its DHCP service off, and reconnect the devices. If "
        f"that server is intended, run `{accept}`.",
        f"Devices: {listed(names, won)}.",
        subjects=[found.server],
        remedies=[accept],
    )


def _text(rival: RivalView) -> str:
    example = f" (such as {dotted(rival.address)})" if rival.address else ""
    remedy = _CAUSES[rival.cause].format(server=rival.server)
    if not rival.is_ddhcp:
        remedy = f"Stop it, or separate the ranges, unless it runs ddhcp. If it does: {remedy[0].lower()}{remedy[1:]}"
    return (
        f"Server {rival.server} leases addresses of this server's ranges{example} without being its partner, so two "
        f"clients may get one address. {remedy}"
    )
