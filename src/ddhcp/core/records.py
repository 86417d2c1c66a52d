"""What a node must find again after a restart: the rows of the store, free of any storage detail.

All instants here are on the core's monotonic clock; the store translates them to wall-clock time when it
writes and back when it reads (rule H3).
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(slots=True, frozen=True)
class StoredBlock:
    """A block this node owns. ``promised_until`` is the latest instant up to which the node has announced
    its claim; other nodes keep off the block until then."""

    index: int
    promised_until: float


@dataclass(slots=True, frozen=True)
class StoredClaim:
    """A block that another node owned when it was last heard. ``owner_id``, ``owner``: its node id and server link
    address, zeros if they are not known. ``closed_until``: up to when the block is taken for that node's if it is not
    heard again; later than what it announced, so that not every refresh has to be written."""

    index: int
    owner_id: bytes
    owner: bytes
    closed_until: float


@dataclass(slots=True, frozen=True)
class StoredPeer:
    """Another node of this kind. ``address``: on the server link. ``known_until``: up to when it may be at work if it
    is not heard again; later than a node that goes on running would take it to be, so that not every word of it has to
    be written. ``partner_address``: its IPv4 address if it is a failover partner, else 0. ``is_down``: it was declared
    down."""

    address: bytes
    node_id: bytes
    known_until: float
    name: str = ""
    partner_address: int = 0
    is_down: bool = False


@dataclass(slots=True, frozen=True)
class StoredNode:
    """This node's identity on the server link, which it needs to serve when it starts without carrier there.

    ``sequence`` grows with the commits; a peer that has seen a higher one reveals a lost or rolled-back disk.
    ``has_partner``: the node has had a failover partner.
    """

    address: bytes
    node_id: bytes
    sequence: int
    has_partner: bool = False


@dataclass(slots=True, frozen=True)
class StoredMember:
    """A member of a replica set.

    ``node``: its server link address (16 bytes), b"" for this node. ``rank``: the order of joining, below 2^32.
    ``state``: 0 joining, 1 active, 2 down. ``lost_at``: when it was declared down or lost its disk, so that what it
    granted earlier may be unknown; None if neither happened.
    """

    node: bytes
    rank: int
    state: int
    lost_at: float | None = None


@dataclass(slots=True, frozen=True)
class StoredReplicaSet:
    """The nodes that store the leases of block ``index``.

    ``founder``: the node that claimed the block (16 bytes, b"" for this node); it allocates the addresses that have no
    record. ``epoch``: a random number below 2^32 that tells separate claims of one block apart.
    """

    index: int
    epoch: int
    founder: bytes
    members: tuple[StoredMember, ...]


@dataclass(slots=True, init=False)
class StoredLease:
    """The durable record of one address.

    ``address``: IPv4. ``identity``: the client's key (see :func:`ddhcp.dhcp.identity`). ``chaddr``: the 16 bytes
    of the BOOTP field. ``state``: ``"leased"``; ``"kept"`` (over here, but not yet at all replicas); ``"declined"``;
    ``"released"`` or ``"expired"`` (free, with its last client); ``"free"`` (without one: the identity is a zero byte).
    ``expires_at``: end of the lease, or of a declined address's probation. ``hostname``: as the client sent it, b"" if
    it did not. ``relay_info``: option 82. ``fqdn_flags``: the flags of option 81, -1 without it. ``kept_s``: always 0.

    ``generation`` grows when the holder changes. ``allocator``: the node that may allocate the address while it is free
    (16 bytes, b"" for this node). ``term_s``: the client's full lease time. ``is_pending``: no replica has stored the
    binding yet. ``has_agreed``: this node has agreed to end the binding, and does not renew it.

    Not every renewal is written: a row says for how long the binding may be prolonged without another write. Such
    renewals are of at most ``granted_s`` seconds each and end at ``held_until`` at the latest. So after a crash at an
    unknown moment the client may believe in its lease until :meth:`latest_end`, and no longer.
    """

    address: int
    identity: bytes
    chaddr: bytes
    state: str
    expires_at: float
    hostname: bytes
    granted_s: int
    held_until: float
    kept_s: int
    generation: int
    allocator: bytes
    term_s: int
    is_pending: bool
    has_agreed: bool
    relay_info: bytes
    fqdn_flags: int

    def latest_end(self, now: float) -> float:
        """The latest instant at which a lease that this row covers can end if none was given after ``now``."""
        end = min(self.held_until, now + self.granted_s)
        return end if end > self.expires_at else self.expires_at

    def __init__(
        self,
        address: int,
        identity: bytes,
        chaddr: bytes,
        state: str,
        expires_at: float,
        hostname: bytes = b"",
        granted_s: int = 0,
        held_until: float = 0.0,
        kept_s: int = 0,
        generation: int = 0,
        allocator: bytes = b"",
        term_s: int = 0,
        is_pending: bool = False,
        has_agreed: bool = False,
        relay_info: bytes = b"",
        fqdn_flags: int = -1,
    ) -> None:
        self.address = address
        self.identity = identity
        self.chaddr = chaddr
        self.state = state
        self.expires_at = expires_at
        self.hostname = hostname
        self.granted_s = granted_s
        self.held_until = held_until
        self.kept_s = kept_s
        self.generation = generation
        self.allocator = allocator
        self.term_s = term_s
        self.is_pending = is_pending
        self.has_agreed = has_agreed
        self.relay_info = relay_info
        self.fqdn_flags = fqdn_flags


@dataclass(slots=True, frozen=True)
class StoredHost:
    """An entry of the list of reservations that all nodes keep: the device with hardware address ``mac`` (6 bytes) gets
    ``address`` (None: any) and is called ``name`` (b"": as it calls itself). ``is_removed``: there is no such
    reservation any more. Of two entries for one device the one with the higher ``version`` counts, then the one whose
    ``author`` (8 bytes, a node id) is greater."""

    mac: bytes
    address: int | None
    name: bytes
    version: int
    author: bytes
    is_removed: bool = False


@dataclass(slots=True, frozen=True)
class StoredPast:
    """That the device with hardware address ``mac`` (6 bytes) was acknowledged ``address`` at an instant, in seconds of
    the wall clock. ``until``: when it has it no more unless it is seen again; None if its end will be told. An end is
    told as ``until`` at that instant."""

    address: int
    mac: bytes
    at: float
    until: float | None
