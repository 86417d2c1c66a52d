"""Encode the rarely needed fields of a lease ("details") for a reply to a peer's query of all leases.

Such a reply lists each lease as a ``Client``, whose fixed fields lack, for example, the relay agent information. Each
further field is appended as a tag (1 byte), a length (2) and a value. It is sent only if the receiver would otherwise
assume another value. Receivers skip unknown tags, so a later version can add fields.
"""

from __future__ import annotations

import struct
from dataclasses import replace
from typing import Final

from ...core.pool import FIRST_SLOT
from ...core.records import StoredLease
from ...dhcp import keys
from ...dhcp.constants import CHADDR_SIZE
from .messages import CLIENTS_BYTES, Client, client_size

# By tag, the fields of StoredLease, which are bytes or integers. A released tag never changes.
FIELDS: Final = {1: "identity", 2: "chaddr", 3: "fqdn_flags", 4: "relay_info"}
_HEAD: Final = struct.Struct("!BH")
_INTEGER_SIZE: Final = 8
_MAX_VALUE_SIZE: Final = 256


def with_details(client: Client, lease: StoredLease) -> Client:
    """Return ``client`` with the encoded details of its lease."""
    assumed = lease_of(client, 0.0)
    details = b""
    for tag, name in FIELDS.items():
        value = getattr(lease, name)
        if value != getattr(assumed, name):
            data = value[:_MAX_VALUE_SIZE] if isinstance(value, bytes) else value.to_bytes(_INTEGER_SIZE, signed=True)
            detail = _HEAD.pack(tag, len(data)) + data
            if client_size(client) + len(details) + len(detail) <= CLIENTS_BYTES:  # an entry must fit one reply
                details += detail
    return replace(client, details=details) if details else client


def lease_of(client: Client, reported_at: float) -> StoredLease:
    """Return the lease that an entry of a client list describes. A detail that is cut short is ignored."""
    key, chaddr = _assumed_holder(client)
    lease = StoredLease(client.address, key, chaddr, client.state, reported_at + client.left_s, client.name)
    if client.address >= FIRST_SLOT:
        lease.ipv6 = client.binding
    rest = client.details
    while len(rest) >= _HEAD.size:
        tag, size = _HEAD.unpack_from(rest)
        data = rest[_HEAD.size : _HEAD.size + size]
        rest = rest[_HEAD.size + size :]
        name = FIELDS.get(tag)
        if name is not None and len(data) == size:
            is_bytes = isinstance(getattr(lease, name), bytes)
            setattr(lease, name, data if is_bytes else int.from_bytes(data, signed=True))
    lease.chaddr = lease.chaddr[:CHADDR_SIZE].ljust(CHADDR_SIZE, b"\0")
    return lease


def _assumed_holder(client: Client) -> tuple[bytes, bytes]:
    """Return the key and chaddr that a client has unless its details tell otherwise."""
    if client.address >= FIRST_SLOT:  # a DHCPv6 lease
        binding = client.binding
        key = keys.ia_identity(keys.IA_PD if binding.is_prefix else keys.IA_NA, binding.iaid, binding.duid)
        return key, keys.ia_chaddr(key)
    key = keys.for_client_id(client.client_id) if client.client_id else keys.for_chaddr(client.mac)
    return key, client.mac
