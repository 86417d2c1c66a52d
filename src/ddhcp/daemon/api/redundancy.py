"""Report the failover state: replication status, its health checks, and the ``peer-down`` command."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from ipaddress import ip_address

from ...console.durations import duration
from ...core import Node, dotted
from ...core.events import DeclarePeerDown
from ...core.views import RedundancyView, ReplicaPeerView
from .arguments import MAX_SEARCH, Answer, Arguments, RequestError, string_argument
from .health import WARNING, Problem
from .rows import address_text

MAX_NAMED = 4  # peers listed in one message


def redundancy_status(view: RedundancyView) -> dict[str, object]:
    """Return the status's "redundancy" object, which shows how well leases are replicated."""
    return {
        "leases": view.leases,
        "unreplicated": view.unreplicated,
        "peers": [
            {
                "name": peer.name or None,
                "address": address_text(peer.address),
                "state": peer.state,
                "silent_s": int(peer.silent_s),
                "partner": peer.is_partner,
                "on_client_link": peer.is_on_client_link,
            }
            for peer in view.peers
        ],
        "recovering_s": math.ceil(view.recovering_s),
        "lease_cap_s": view.lease_cap_s,
    }


def redundancy_problems(view: RedundancyView) -> Iterator[Problem]:
    """Yield the failover health warnings: missing peers, unreplicated leases, pending takeover or recovery."""
    if cut_off := [peer for peer in view.peers if peer.is_on_client_link]:
        yield Problem(
            "peer-partitioned", WARNING,
            f"Running, but not replicating: {_labels(cut_off)}. Either a node cannot write its store (see the status "
            "of both), or the server link is broken: check the cable and the firewall (UDP 1234 and 1235 over IPv6).",
        )  # fmt: skip
    if silent := [peer for peer in view.peers if peer.state == "unreachable" and not peer.is_on_client_link]:
        yield Problem(
            "peer-missing", WARNING,
            f"No contact with {_labels(silent)} for {duration(int(min(peer.silent_s for peer in silent)))}. Known "
            "leases are still renewed, but its free addresses cannot be used until failover.peer-down-after has passed "
            "for their subnet. If it is off and will stay off, `ddhcpctl peer-down NODE` takes them over.",
        )  # fmt: skip
    if view.unreplicated:
        missing = [peer for peer in view.peers if peer.state != "up"]
        remedy = f"Bring back {_labels(missing)}, or add a server." if missing else "See `ddhcpctl peers`."
        yield Problem(
            "leases-unreplicated", WARNING, f"{view.unreplicated} of {view.leases} leases lack a replica. {remedy}"
        )
    if view.takeover_s > 0:
        yield Problem(
            "takeover-pending", WARNING,
            f"The free addresses of a peer that is down become usable in {duration(math.ceil(view.takeover_s))}, when "
            "any lease that it did not replicate has expired. No action is needed.",
        )  # fmt: skip
    if view.recovering_s > 0:
        yield Problem(
            "recovering", WARNING,
            "This node lost data or was declared down. It renews leases, and allocates from the affected blocks again "
            f"in {duration(math.ceil(view.recovering_s))}. Until then new clients may need its peers.",
        )  # fmt: skip


def declare_peer_down(node: Node, feed: Callable[[DeclarePeerDown], None], arguments: Arguments, now: float) -> Answer:
    """Execute ``peer-down`` (Kea's partner-down). Raises :class:`RequestError` if the peer is still running."""
    peer = _find_peer(node, string_argument(arguments, "node", MAX_SEARCH).strip(), now)
    if peer.state == "up":
        raise RequestError(
            f"{_label(peer)} is up (last heard {duration(int(peer.silent_s))} ago); stop it, and wait until "
            "`ddhcpctl status` shows it as unreachable", "conflict",
        )  # fmt: skip
    if peer.is_on_client_link:
        raise RequestError(
            f"{_label(peer)} is still heard on the client link; repair the server link, or stop that node", "conflict"
        )
    feed(DeclarePeerDown(peer.address))
    return {
        "name": peer.name or None,
        "address": address_text(peer.address),
        "already_down": peer.state == "down",
        "lead_time_s": node.config.lead_time_s,
    }


def _find_peer(node: Node, wanted: str, now: float) -> ReplicaPeerView:
    """Look a peer up by name, inter-server link address, client link address or node id."""
    if not wanted:
        raise RequestError('"node" must be the name or address of a peer')
    try:
        key = str(ip_address(wanted.partition("%")[0]))
    except ValueError:
        key = wanted.lower()
    peers = node.inspect.redundancy(now).peers
    aliased = {
        row.address for row in node.peers_of_ours() if row.partner_address and key == dotted(row.partner_address)
    }
    aliased |= {row.address for row in node.inspect.peers(now) if key == row.node_id.hex()}
    found = [
        peer for peer in peers if peer.address in aliased or key in (peer.name.lower(), address_text(peer.address))
    ]
    if not found:
        raise RequestError(
            f"{wanted!r} shares no leases with this node; peers that do: {_labels(peers) or 'none'}", "not-found"
        )
    if len(found) > 1:
        addresses = ", ".join(f"{address_text(peer.address)} ({peer.state})" for peer in found[:MAX_NAMED])
        raise RequestError(f"{wanted!r} matches several peers; give an address: {addresses}", "conflict")
    return found[0]


def _label(peer: ReplicaPeerView) -> str:
    return peer.name or str(address_text(peer.address))


def _labels(peers: Sequence[ReplicaPeerView]) -> str:
    more = f" and {len(peers) - MAX_NAMED} more" if len(peers) > MAX_NAMED else ""
    return ", ".join(map(_label, peers[:MAX_NAMED])) + more
