"""Report the failover state: each peer's state, what it means for clients, when it ends, and the command that helps."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from shlex import quote

from ...console.durations import duration
from ...core.authority import states
from ...core.views import RedundancyView, ReplicaPeerView
from .health import WARNING, Problem, listed
from .rows import address_text

END_WAIT = "ddhcpctl end-wait"
PHASES = tuple(state.name for state in states.PEER_STATES)
_MEANINGS = {
    states.PEER_NORMAL.name: "Leases are replicated.",
    states.PEER_INTERRUPTED.name: "All leases are renewed; new clients get only this node's free addresses.",
    states.PEER_STOPPED.name: "It was stopped in order; this node serves all clients.",
    states.PEER_DOWN.name: "It counts as off; this node takes over its free addresses.",
    states.PEER_UNCONFIRMED.name: "This node has not reached it since returning; clients keep the address they name.",
    states.PEER_RECOVERING.name: "One of the two lost lease records; new clients get the other's free addresses.",
}


def redundancy_status(view: RedundancyView) -> dict[str, object]:
    """Return the status's "redundancy" object, which shows how well leases are replicated."""
    return {
        "leases": view.leases - view.leases6,
        "unreplicated": view.unreplicated - view.unreplicated6,
        "leases6": view.leases6,
        "unreplicated6": view.unreplicated6,
        "peers": [
            {
                "name": peer.name or None,
                "address": address_text(peer.address),
                "reached_at": address_text(peer.locator or peer.address),
                "state": peer.state,
                "silent_s": int(peer.silent_s),
                "partner": peer.is_partner,
                "on_client_link": peer.is_on_client_link,
                "phase": peer.phase,
                "meaning": _MEANINGS[peer.phase],
                "ends_s": None if peer.ends_s is None else math.ceil(peer.ends_s),
                "at_end": _at_end(peer, view),
                "command": _command(peer, view),
            }
            for peer in view.peers
        ],
        "recovering_s": math.ceil(view.recovering_s),
        "wait_s": math.ceil(wait_s(view)),
        "lease_cap_s": view.lease_cap_s,
    }


def wait_s(view: RedundancyView) -> float:
    """Return for how long this node still avoids free addresses on which unknown leases may run."""
    return max(view.recovering_s, view.takeover_s, view.unconfirmed_s)


def is_running(peer: ReplicaPeerView) -> bool:
    """Return whether a peer is known to run, so that it must not be declared down."""
    return peer.state == "up" or peer.is_on_client_link or peer.is_heard


def is_off(peer: ReplicaPeerView) -> bool:
    """Return whether a peer was stopped or declared down."""
    return peer.phase in (states.PEER_STOPPED.name, states.PEER_DOWN.name)


def new_ranges_warning(view: RedundancyView) -> str | None:
    """Say why addresses that are added to the ranges now may be unusable, if a partner is interrupted."""
    absent = [peer for peer in view.peers if peer.is_partner and peer.state != "up" and not is_off(peer)]
    if not absent:
        return None
    warning = f"No contact with {labels(absent)}: new addresses may be unusable until contact returns"
    if any(map(is_running, absent)):
        return f"{warning}."
    return f"{warning} or, if it is off, you run `ddhcpctl peer-down {quote(label(absent[0]))}`."


def _at_end(peer: ReplicaPeerView, view: RedundancyView) -> str | None:
    """Say what happens after ``peer.ends_s``, in words that "in 5m" can follow."""
    if peer.ends_s is None:
        return None
    if peer.phase == states.PEER_DOWN.name:
        return "The takeover is"
    if peer.phase == states.PEER_RECOVERING.name:
        return "Both serve new clients again"
    if peer.phase == states.PEER_UNCONFIRMED.name and view.unconfirmed_s:
        return "This node serves new clients"
    return "The peer is declared down"


def _command(peer: ReplicaPeerView, view: RedundancyView) -> str | None:
    """Return the command that gives clients more service, if the operator knows that the peer is off."""
    if peer.phase in (states.PEER_DOWN.name, states.PEER_RECOVERING.name) or view.unconfirmed_s:
        return END_WAIT if wait_s(view) else None
    if is_running(peer) or (peer.phase == states.PEER_STOPPED.name and not view.is_strict):
        return None
    return f"ddhcpctl peer-down {quote(label(peer))}"


def redundancy_problems(view: RedundancyView) -> Iterator[Problem]:
    """Yield the failover health warnings: missing peers, unreplicated leases, and the waits that are running."""
    yield from _missing_peers(view)
    if view.unreplicated:
        missing = [peer for peer in view.peers if peer.state != "up"]
        remedy = f"Bring back {labels(missing)}, or add a server." if missing else "See `ddhcpctl peers`."
        has_copies = len(missing) < len(view.peers)
        where = "on fewer servers than intended" if has_copies else "on this server only"
        yield Problem(
            "leases-unreplicated", WARNING, f"{view.unreplicated} of {view.leases} leases are {where}. {remedy}"
        )
    if view.takeover_s > 0:
        yield Problem(
            "takeover-pending", WARNING,
            f"The free addresses of a peer that is down become usable in {_time(view.takeover_s)}, when any lease that "
            f"it did not replicate has expired. If it granted none, `{END_WAIT}` uses them now.",
        )  # fmt: skip
    if view.recovering_s > 0:
        yield Problem(
            "recovering", WARNING,
            "This node may lack lease records: a server was declared down, or its store was lost or rolled back. It "
            f"renews leases, and allocates from the affected blocks again in {_time(view.recovering_s)}. If no lease "
            f"is unknown, `{END_WAIT}` ends the wait.",
        )  # fmt: skip
    if view.unreached:
        named = listed([str(address_text(address)) for address in view.unreached])
        yield Problem(
            "peers-unanswered", WARNING,
            f"No answer from {named} (swarm.peers). Check that ddhcp runs there with the same key and prefix, the "
            "route, and that the firewalls pass swarm.routed-port (UDP).",
        )  # fmt: skip


def _missing_peers(view: RedundancyView) -> Iterator[Problem]:
    unreachable = [peer for peer in view.peers if peer.state == "unreachable"]
    if cut_off := [peer for peer in unreachable if is_running(peer)]:
        yield Problem(
            "peer-partitioned", WARNING,
            f"Running, but not replicating: {labels(cut_off)}. The server link is broken, at least in one direction: "
            "check the cable, the key and the firewall (UDP 1234 and 1235 over IPv6, or swarm.routed-port).",
        )  # fmt: skip
    silent = [peer for peer in unreachable if not is_running(peer)]
    if view.unconfirmed_s > 0:
        yield Problem(
            "unconfirmed", WARNING,
            "This node is back from an absence in which a partner may have taken over. It renews leases, and serves "
            f"new clients when it has reached its partners, or in {_time(view.unconfirmed_s)}. If they have been off "
            f"all the time, `{END_WAIT}` ends the wait.",
        )  # fmt: skip
    if silent:
        first = min(silent, key=lambda peer: (peer.phase == states.PEER_STOPPED.name, peer.silent_s))
        yield Problem(
            "peer-missing", WARNING,
            f"No contact with {labels(silent)} for {duration(int(first.silent_s))}. {_outlook(first, view)}",
        )  # fmt: skip


def _outlook(peer: ReplicaPeerView, view: RedundancyView) -> str:
    """Say what the absence of a peer means for clients, and what the operator can do."""
    name = quote(label(peer))
    if peer.phase == states.PEER_STOPPED.name:
        kept = f" If it will stay off, `ddhcpctl peer-down {name}` takes over the free addresses that it has kept."
        return (
            f"{_MEANINGS[peer.phase]} Start it again, or run `ddhcpctl retire {name}` if it will not return."
            f"{kept if view.is_strict else ''}"
        )
    if view.unconfirmed_s > 0:
        return "Known leases are still renewed."
    if view.has_resigned and view.is_strict:
        return (
            "This node was stopped before it, so it prolongs no lease from that time, and has few free addresses. "
            f"Start the partner, or run `ddhcpctl peer-down {name}` if it is off and will stay off."
        )
    until = "" if peer.ends_s is None else f" for another {_time(peer.ends_s)}"
    return (
        f"Known leases are still renewed, but its free addresses cannot be used{until}. If it is off and will stay "
        f"off, `ddhcpctl peer-down {name}` takes them over."
    )


def _time(seconds: float) -> str:
    return duration(math.ceil(seconds))


def label(peer: ReplicaPeerView) -> str:
    """Return a peer's name, or else its address."""
    return peer.name or str(address_text(peer.address))


def labels(peers: Sequence[ReplicaPeerView]) -> str:
    """List the first few of these peers."""
    return listed([label(peer) for peer in peers])
