"""Blocks, leases and peers as plain data: one shape for the control socket, the HTTP interface and the tool."""

from __future__ import annotations

import math

from ...control_protocol.answers import STATE_NAMES
from ...core import Pool, dotted
from ...core.inspection import Inspection
from ...core.policy import Reservation
from ...core.records import StoredLease
from ...core.state import peers
from ...core.views import BlockView, PeerView, Sighting
from ...settings.addresses import read_mac

UNKNOWN = bytes(16)
ETHERNET_SIZE = 6


def address_text(address: bytes) -> str | None:
    """A node's address as text, None for the zeros that stand for an unknown one."""
    return None if address == UNKNOWN or not address else peers.address_text(address)


def node_text(name: str, address: bytes) -> str:
    """A node for people: what it is called, with its address on the server link."""
    return f"{name} ({address_text(address)})" if name else f"the node at {address_text(address)}"


def mac_text(chaddr: bytes) -> str:
    """A hardware address as in the log: upper-case hexadecimal with colons."""
    return chaddr[:ETHERNET_SIZE].hex(":").upper()


def parse_mac(text: str) -> bytes | None:
    """The chaddr (16 bytes) that ``text`` names as a hardware address, None if it is none."""
    mac = read_mac(text)
    return mac.ljust(16, b"\0") if mac is not None else None


def hostname_text(hostname: bytes) -> str | None:
    """What a client calls itself, with bytes that are no UTF-8 escaped; None if it has no name."""
    return hostname.decode("utf-8", "backslashreplace") or None


def client_id_text(lease: StoredLease) -> str:
    """The client identifier of a lease's holder in hexadecimal, "" if it sends none."""
    return lease.identity[1:].hex() if lease.identity[:1] == b"\0" else ""


def block_row(block: BlockView, pool: Pool) -> dict[str, object]:
    """One block."""
    first = pool.first_address(block.index)
    return {
        "index": block.index,
        "first": dotted(first),
        "last": dotted(first + pool.block_size - 1),
        "state": block.state,
        "state_name": STATE_NAMES[block.state],
        "owner": block.owner.hex(),
        "owner_address": address_text(block.owner_address),
        "owner_name": block.owner_name or None,
        "claim_count": block.claim_count,
        "offered": block.offered,
        "leased": block.leased,
        "timeout_s": block.timeout_s,
    }


def lease_row(
    lease: StoredLease, pool: Pool, now: float, *, name: bytes, seen: Sighting | None, owner: bytes,
    inspect: Inspection,
) -> dict[str, object]:  # fmt: skip
    """One binding of a client called ``name``. ``expires_in_s`` is negative for one that has ended. ``at``: the other
    node in whose realm the client renewed last, None if that was here or is not known. ``lessor``: the node whose lease
    it is, None for our own. ``node``: in whose realm it is, by name if it has one, for ``there_s`` seconds."""
    place = seen.node if seen is not None and seen.node != inspect.address else b""
    name_of = inspect.name_of
    where = (seen.node or inspect.address) if seen is not None else b""
    return {
        "address": dotted(lease.address),
        "mac": mac_text(lease.chaddr),
        "client_id": client_id_text(lease) or None,
        "hostname": hostname_text(name),
        "state": lease.state,
        "expires_in_s": math.ceil(lease.expires_at - now),
        "block": pool.index_of(lease.address),
        "at": address_text(place),
        "at_name": name_of(place) or None,
        "lessor": address_text(owner),
        "lessor_name": name_of(owner) or None,
        "node": name_of(where) or address_text(where),
        "there_s": _ago(seen.since, now) if seen is not None else None,
        "heard_ago_s": _ago(seen.heard_at, now) if seen is not None else None,
        "reserved": inspect.is_for_a_host(lease.address),
    }


def _ago(at: float | None, now: float) -> int | None:
    return None if at is None else max(0, int(now - at))


def reservation_row(reservation: Reservation) -> dict[str, object]:
    """A host of the configuration."""
    return {
        "name": reservation.name,
        "address": None if reservation.address is None else dotted(reservation.address),
        "macs": [mac_text(mac) for mac in reservation.hardware_addresses],
        "hostname": hostname_text(reservation.hostname),
        "deny": reservation.deny,
        "shared": reservation.is_shared,
    }


def peer_row(peer: PeerView) -> dict[str, object]:
    """One peer. ``kind``: "ddhcp" speaks our extensions, "classic" does not, "unknown" is being asked."""
    heard = peer.refreshes + peer.refreshes_lost
    return {
        "address": address_text(peer.address),
        "name": peer.name or None,
        "node_id": peer.node_id.hex(),
        "state": peer.state,
        "kind": "unknown" if peer.is_ours is None else "ddhcp" if peer.is_ours else "classic",
        "software": peer.software or None,
        "heard_ago_s": None if peer.heard_ago_s == math.inf else round(peer.heard_ago_s, 1),
        "refresh_s": None if peer.refresh_s is None else round(peer.refresh_s, 1),
        "refreshes": peer.refreshes,
        "loss": round(peer.refreshes_lost / heard, 3) if heard else None,
        "has_key": peer.is_trusted,
    }
