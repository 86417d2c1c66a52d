"""One address's binding to a client, and the states that it goes through."""

from __future__ import annotations

import enum
import math
from typing import Final

from ..records import StoredLease

SELF: Final = b""  # this node, wherever a node's address is expected
MAX_UINT32: Final = 0xFFFFFFFF
FREE_ROW: Final = "free"  # the stored state of an address without a client


class LeaseState(enum.Enum):
    """The state of an address's latest binding.

    KEPT: over at this node, but the other members have yet to agree. RELEASED and EXPIRED addresses are free, and
    remember their last client (RFC 2131 4.3.1).
    """

    OFFERED = "offered"
    LEASED = "leased"
    KEPT = "kept"
    RELEASED = "released"
    EXPIRED = "expired"
    DECLINED = "declined"


# The members by name, for what every packet passes: Python 3.11 looks a member of an enum up by a property that is
# written in Python, and a new client needs some thirty of them.
OFFERED: Final = LeaseState.OFFERED
LEASED: Final = LeaseState.LEASED
KEPT: Final = LeaseState.KEPT
DECLINED: Final = LeaseState.DECLINED

ACTIVE: Final = (OFFERED, LEASED)
HELD: Final = (LEASED, KEPT)  # by a client that was acknowledged it
ITS_CLIENTS: Final = (OFFERED, LEASED, KEPT)
TAKEN: Final = (OFFERED, LEASED, KEPT, DECLINED)


def is_taken(state: LeaseState | None) -> bool:
    """Whether it is one of TAKEN, for what every packet passes: ``in`` asks each member whether it is equal."""
    return state is OFFERED or state is LEASED or state is KEPT or state is DECLINED


class Lease:
    """One address's binding. ``identity``: the client's key; ``chaddr``: 16 bytes as on the wire; ``expires_at``:
    end of the offer, lease, keeping or probation; ``hostname``: what the client calls itself, b"" if it does not.

    ``granted_s``, ``held_until``: what the store says about prolonging this lease (see :class:`StoredLease`); 0 if
    it says nothing, or says it of another binding. Of an offer ``granted_s`` is the longest time that it is for, 0 if
    there is none. ``since``: when the client got the address,
    None if that is not known; ``renewed_at``: when any member granted it last. ``registered_at``,
    ``registrations``: by which ring of nodes its registrars were told of it, and how often.

    ``place``: the node in whose realm the client renewed last, b"" for this one; ``moved_at``: when it came there.
    ``granted_at``: when this process granted it last. ``released_at``: grants before this instant are void.
    ``agreed_by``: the members that accepted this node's proposal to end the binding, None if there is none.
    """

    __slots__ = (
        "address", "agreed_by", "chaddr", "expires_at", "fqdn_flags", "granted_at", "granted_s", "has_agreed",
        "held_until", "hostname", "identity", "is_pending", "moved_at", "place", "registered_at", "registrations",
        "relay_info", "released_at", "renewed_at", "scheduled_at", "since", "state", "term_s",
    )  # fmt: skip

    def __init__(self, address: int, identity: bytes, chaddr: bytes, state: LeaseState, expires_at: float) -> None:
        self.address = address
        self.identity = identity
        self.chaddr = chaddr
        self.state = state
        self.expires_at = expires_at
        self.hostname = b""
        self.granted_s = 0
        self.held_until = 0.0
        self.relay_info = b""
        self.fqdn_flags = -1
        self.term_s = 0
        self.is_pending = self.has_agreed = False
        self.agreed_by: tuple[bytes, ...] | None = None
        self.released_at: float | None = None
        self.since: float | None = None
        self.renewed_at = self.granted_at = self.moved_at = -math.inf
        self.place = b""
        self.registered_at = self.registrations = 0
        self.scheduled_at = 0.0  # instant of this lease's entry in the expiry heap, 0 if it has none

    def has_stayed(self) -> bool:
        """Whether the client renewed this lease, as it does if it is there; or had it before this node started."""
        return self.state is not OFFERED and (self.since is None or self.renewed_at > self.since)

    def describe(self, hostname: bytes, relay_info: bytes, fqdn_flags: int, term_s: int) -> None:
        """Update what is known about the client; empty values change nothing. A change must be stored again."""
        if hostname and hostname != self.hostname:
            self.hostname, self.held_until = hostname, 0.0
        if relay_info and relay_info != self.relay_info:
            self.relay_info, self.held_until = relay_info, 0.0
        if 0 <= fqdn_flags != self.fqdn_flags:
            self.fqdn_flags, self.held_until = fqdn_flags, 0.0
        if term_s > self.term_s:
            self.term_s, self.held_until = term_s, 0.0

    def stored(self, generation: int = 0, allocator: bytes = SELF) -> StoredLease:
        """Return this binding as a row of the store."""
        is_leased = self.state is LEASED
        return StoredLease(
            self.address, self.identity, self.chaddr, self.state._value_, self.expires_at, self.hostname,
            self.granted_s if is_leased else 0, self.held_until if is_leased else 0.0, 0, generation, allocator,
            self.term_s, self.is_pending, self.has_agreed, self.relay_info, self.fqdn_flags,
        )  # fmt: skip

    def is_covered(self, granted_s: int) -> bool:
        """Whether the store already says that this lease, just prolonged by ``granted_s`` seconds, may run so long."""
        return self.state is LEASED and granted_s <= self.granted_s and self.expires_at <= self.held_until

    def cover(self, granted_s: int, slack_s: int) -> None:
        """Let the next row cover renewals of up to ``granted_s`` seconds during the next ``slack_s`` seconds."""
        self.granted_s, self.held_until = granted_s, self.expires_at + slack_s


# Identities that no client sends; see ddhcp.dhcp.identity for the others.
_TWIN: Final = b"\2"
_USER: Final = b"\3"
_MAC_SIZE: Final = 6
_MAX_IDENTITY: Final = 256


def twin_identity(identity: bytes, chaddr: bytes) -> bytes:
    """The identity of a second machine that sends the client identifier of another one: copies of one disk do."""
    return (_TWIN + chaddr[:_MAC_SIZE] + identity)[:_MAX_IDENTITY]


def is_twin(lease: Lease) -> bool:
    """Whether ``lease`` is of such a machine."""
    return lease.identity[:1] == _TWIN


def user_identity(mac: bytes) -> bytes:
    """The identity of a device that uses an address without a lease. Its binding is DECLINED: it is to be found there,
    and nobody else gets the address."""
    return _USER + mac


def is_used_by(lease: Lease | StoredLease, chaddr: bytes) -> bool:
    """Whether the client with this hardware address was found to use the address of ``lease`` without having one."""
    return lease.identity == _USER + chaddr[:_MAC_SIZE]


def is_named_by(lease: Lease, identity: bytes, chaddr: bytes) -> bool:
    """Whether a client that is done with ``lease`` shows that it is the one that has it. Everybody on its network knows
    its hardware address, so that is enough only for a lease without a client identifier."""
    return lease.identity == identity or (lease.identity[:1] != b"\0" and lease.chaddr == chaddr)


def belongs(lease: Lease | StoredLease, identity: bytes, chaddr: bytes) -> bool:
    """Whether ``lease`` is this client's: by its identity, or by its hardware address when either side has no client
    identifier. Some clients send one only in some messages (rule G2, Q10); two different ones are two clients.
    """
    if lease.identity == identity:
        return True
    both_have_client_id = lease.identity[:1] == b"\0" and identity[:1] == b"\0"
    return lease.chaddr == chaddr and not both_have_client_id
