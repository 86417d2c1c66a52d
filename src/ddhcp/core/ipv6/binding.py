"""Express a DHCPv6 binding in the fields of a lease record, and read it back.

The identity holds IA type, IAID and DUID, and ``chaddr`` a digest of it. ``relay_info`` holds sub-options as in DHCPv4:
the relay's port under the codes of option 82, and the rest under codes that no relay sends.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from ...dhcp import suboptions
from ...dhcp.constants import RELAY_CIRCUIT_ID, RELAY_REMOTE_ID
from ...primitives.digests import blake2b
from ...primitives.octets import OCTETS
from .prefix import BITS, lease_text

IA_IDENTITY: Final = b"\5"  # the first byte of an IA's identity
MAX_PORT_ID: Final = 88  # bytes kept of Interface-Id and Remote-Id; a replicated record has 255 for all sub-options
_DUID_AT: Final = 6
_LEASED: Final = 250
_MAC: Final = 251
_NEXT_HOP: Final = 252
_RELAY: Final = 253
_NETWORK: Final = 254
_ADDRESS_SIZE: Final = 16


@dataclass(slots=True)
class Binding6:
    """What a lease record says about a DHCPv6 binding. Unknown parts are empty or 0.

    ``length``: 128 for an address, else that of the delegated prefix. ``next_hop``: the client's link-local address
    or, if ``is_relayed``, the address of the relay agent next to this server. ``network``: the first address of a
    subnet on the client's link.
    """

    address: int
    length: int
    duid: bytes
    iaid: int
    mac: bytes
    next_hop: int
    is_relayed: bool
    interface_id: bytes
    remote_id: bytes
    network: int = 0

    @property
    def is_prefix(self) -> bool:
        """Whether the binding is an IA_PD."""
        return self.length != BITS

    @property
    def text(self) -> str:
        """The address, or the prefix with its length."""
        return lease_text(self.address, self.length)


def ia_identity(kind: int, iaid: int, duid: bytes) -> bytes:
    """Return the identity of a binding (RFC 8415 4.2). ``kind``: the option code of its IA."""
    return IA_IDENTITY + (kind << 32 | iaid).to_bytes(5, "big") + duid


def ia_chaddr(identity: bytes) -> bytes:
    """Return what stands for a binding's hardware address; a client's MAC is not known on every path."""
    return blake2b(identity, digest_size=16).digest()


def _field(code: int, value: bytes) -> bytes:
    return b"%b%b%b" % (OCTETS[code], OCTETS[len(value)], value) if value else b""


def leased_field(address: int, length: int) -> bytes:
    """Return the part of ``relay_info`` that names the address or prefix."""
    return _field(_LEASED, address.to_bytes(_ADDRESS_SIZE, "big") + OCTETS[length])


def client_fields(
    mac: bytes, next_hop: int, is_relayed: bool, interface_id: bytes, remote_id: bytes, network: int = 0
) -> bytes:
    """Return the part of ``relay_info`` that says where the client is."""
    hop = _field(_RELAY if is_relayed else _NEXT_HOP, next_hop.to_bytes(_ADDRESS_SIZE, "big")) if next_hop else b""
    port = _field(RELAY_CIRCUIT_ID, interface_id[:MAX_PORT_ID]) + _field(RELAY_REMOTE_ID, remote_id[:MAX_PORT_ID])
    link = _field(_NETWORK, network.to_bytes(_ADDRESS_SIZE, "big").rstrip(b"\0"))
    return b"%b%b%b%b" % (_field(_MAC, mac), hop, port, link)


def read_binding(identity: bytes, relay_info: bytes) -> Binding6:
    """Read the binding from the lease record of a slot. A record without a client, or of an offer, has no address."""
    fields, is_ia = suboptions(relay_info), identity[:1] == IA_IDENTITY
    leased = int.from_bytes(fields.get(_LEASED, b"")[: _ADDRESS_SIZE + 1], "big")
    hop = fields.get(_RELAY) or fields.get(_NEXT_HOP, b"")
    return Binding6(
        leased >> 8, min(leased & 0xFF, BITS) or BITS, identity[_DUID_AT:] if is_ia else b"",
        int.from_bytes(identity[2:_DUID_AT], "big") if is_ia else 0, fields.get(_MAC, b""),
        int.from_bytes(hop[:_ADDRESS_SIZE], "big"), _RELAY in fields, fields.get(RELAY_CIRCUIT_ID, b""),
        fields.get(RELAY_REMOTE_ID, b""),
        int.from_bytes(fields.get(_NETWORK, b"")[:_ADDRESS_SIZE].ljust(_ADDRESS_SIZE, b"\0"), "big"),
    )  # fmt: skip
