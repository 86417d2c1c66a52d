"""What can happen to a node. Every event is a value; :meth:`ddhcp.core.Node.handle` takes one at a time.

Addresses: IPv4 as ``int``; IPv6 link-local as its 16 packed bytes; hardware addresses as 6 bytes.
Instants are in seconds on a monotonic clock that goes on while the machine sleeps.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from .config import NodeConfig
from .records import StoredBlock, StoredClaim, StoredLease, StoredNode, StoredPeer, StoredReplicaSet

# A question, an answer or news for one node that waited for longer than this, because the process was stopped, is
# dropped: who sent it has sent it again, or has given up. So is what a client gave back.
STALE_AFTER_S: Final = 2.0


@dataclass(slots=True, frozen=True)
class Start:
    """The node starts. The fields are what the store remembers, with instants
    already translated to the monotonic clock; all empty for a new node."""

    blocks: tuple[StoredBlock, ...] = ()
    leases: tuple[StoredLease, ...] = ()
    claims: tuple[StoredClaim, ...] = ()
    peers: tuple[StoredPeer, ...] = ()
    replica_sets: tuple[StoredReplicaSet, ...] = ()
    node: StoredNode | None = None


@dataclass(slots=True, frozen=True)
class Stop:
    """The node is asked to stop in good order. It hands its blocks over or gives them up, and emits
    :class:`~ddhcp.core.effects.Stopped` when nothing is left to wait for (perhaps at a later event)."""


@dataclass(slots=True, frozen=True)
class Wake:
    """The instant that :meth:`~ddhcp.core.Node.deadline` named has come."""


@dataclass(slots=True, frozen=True)
class ServerLinkUp:
    """The server link can carry packets: ``mac`` is the interface's hardware address (6 bytes), ``address``
    its IPv6 link-local address (16 bytes). Sent again when either changes."""

    mac: bytes
    address: bytes


@dataclass(slots=True, frozen=True)
class ServerLinkDown:
    """The server link is gone, down, or has no usable link-local address."""


@dataclass(slots=True, init=False)
class SwarmReceived:
    """A datagram from the server link. ``source`` is the sender's IPv6 link-local address (16 bytes); ``multicast``
    tells the groups (port 1234) from what was sent to this node alone (port 1235). ``waited_s``: how long it lay in the
    socket, because the process was stopped or busy."""

    data: bytes
    source: bytes
    multicast: bool
    waited_s: float

    def __init__(self, data: bytes, source: bytes, multicast: bool, waited_s: float = 0.0) -> None:
        self.data = data
        self.source = source
        self.multicast = multicast
        self.waited_s = waited_s


@dataclass(slots=True, frozen=True)
class Surroundings:
    """What a machine does for the clients on an interface, and uses itself. ``forwards``: it passes their packets on.
    ``gateway``: its own router, if that is on this interface, else 0. ``answers_at``: its addresses there at which a
    name server listens. ``name_servers``: those that it asks itself."""

    forwards: bool = False
    gateway: int = 0
    answers_at: tuple[int, ...] = ()
    name_servers: tuple[int, ...] = ()


@dataclass(slots=True, frozen=True)
class ClientLink:
    """A client interface that serves: its name, IPv4 address and network, hardware address (6 bytes) and MTU. ``more``:
    its other IPv4 addresses, with the prefix lengths of their networks. ``surroundings``: what clients there may use
    unless something else is configured; None if they are to get what is configured, and no more."""

    name: str
    address: int
    prefix_len: int
    mac: bytes
    mtu: int = 1500
    more: tuple[tuple[int, int], ...] = ()
    surroundings: Surroundings | None = None

    @property
    def addresses(self) -> tuple[tuple[int, int], ...]:
        """All addresses with the prefix lengths of their networks."""
        return ((self.address, self.prefix_len), *self.more)

    def has(self, address: int) -> bool:
        """Whether ``address`` is one of the interface's own."""
        return address == self.address or any(address == other for other, _ in self.more)


@dataclass(slots=True, frozen=True)
class ClientLinkUp:
    """A client interface is ready (or its address, MAC or MTU changed)."""

    link: ClientLink


@dataclass(slots=True, frozen=True)
class ClientLinkDown:
    """A client interface vanished, went down or lost its IPv4 address."""

    name: str


@dataclass(slots=True, init=False)
class DhcpReceived:
    """A UDP payload received on port 67 of client interface ``link`` (its name). ``source`` and ``destination``
    are the IPv4 addresses of the datagram; a destination of 255.255.255.255 marks a broadcast. ``waited_s``: for how
    many seconds it lay in the socket before it was read. ``is_astray``: the relay that it names is not reached by this
    interface."""

    link: str
    data: bytes
    source: int
    destination: int
    waited_s: float
    is_astray: bool

    def __init__(self, link: str, data: bytes, source: int, destination: int, waited_s: float = 0.0) -> None:
        self.link = link
        self.data = data
        self.source = source
        self.destination = destination
        self.waited_s = waited_s
        self.is_astray = False


@dataclass(slots=True, frozen=True)
class AddressProbed:
    """What a :class:`~ddhcp.core.effects.ProbeAddress` found on client interface ``link``: somebody with hardware
    address ``mac`` uses ``address`` (``in_use``), or it is certain already that nobody does."""

    link: str
    address: int
    in_use: bool
    mac: bytes = b""


@dataclass(slots=True, frozen=True)
class SetOption:
    """The operator sets a DHCP option that every client gets (control socket, request 3)."""

    code: int
    value: bytes


@dataclass(slots=True, frozen=True)
class RemoveOption:
    """The operator removes a DHCP option (control socket, request 4)."""

    code: int


@dataclass(slots=True, frozen=True)
class EndLease:
    """The operator ends the lease of ``address``, as if its client had released it; nothing happens if this node leases
    it to nobody."""

    address: int


@dataclass(slots=True, frozen=True)
class HoldAddress:
    """The operator has ``address``, in the pool, handed out to nobody from now on, or (``held`` false) again. A lease
    of it runs out by itself."""

    address: int
    held: bool = True


@dataclass(slots=True, frozen=True)
class SendMemo:
    """The daemon has something to tell that of the node at ``destination`` (16 bytes), for their operators. It gets
    lost if that node cannot read it."""

    data: bytes
    destination: bytes


@dataclass(slots=True, frozen=True)
class ResetStatistics:
    """The operator resets the counters (control socket, request 7)."""


@dataclass(slots=True, frozen=True)
class Reconfigure:
    """The operator changed the configuration. The pool is the same; no lease is dropped. What the operator set over
    the control socket stays unless the configuration changed there too."""

    config: NodeConfig


@dataclass(slots=True, frozen=True)
class ClockStoodStill:
    """For ``seconds`` the machine stood still, its monotonic clock as well: it was paused or saved as a virtual one,
    and others may have taken what this node had promised. All that shows it is a wall clock that ran ahead; one that
    was only set looks the same. To be told before anything else that happened meanwhile."""

    seconds: float


@dataclass(slots=True, frozen=True)
class RegistryAnswered:
    """The result of registry request ``number`` (:class:`~ddhcp.core.effects.AskRegistry`).

    ``problem``: why it failed, or "". ``ttl_s``: the confirmed lifetime of this node's entries, counted from the
    request. ``standing``: the blocks registered as its own. ``refused``: wanted blocks that another node owns, each
    with that node's id (8 bytes) and address (16 bytes). ``nodes``: the addresses of all nodes. ``warning``: an error
    that leaves the result valid, such as a refused write.
    """

    number: int
    problem: str = ""
    ttl_s: float = 0.0
    standing: tuple[int, ...] = ()
    refused: tuple[tuple[int, bytes, bytes], ...] = ()
    nodes: tuple[bytes, ...] = ()
    warning: str = ""


@dataclass(slots=True, frozen=True)
class SendFailed:
    """The last datagrams to the server link could not be sent (the error is counted by the driver). ``left``: so many
    durable multicasts had left before them; 0 if that is not known."""

    left: int = 0


@dataclass(slots=True, frozen=True)
class DeclarePeerDown:
    """The operator confirms that the node at ``address`` (16 bytes) is not running."""

    address: bytes


@dataclass(slots=True, frozen=True)
class StoreHealth:
    """Commits have begun to fail, or succeed again."""

    is_writable: bool


Event = (
    Start
    | Stop
    | Wake
    | ServerLinkUp
    | ServerLinkDown
    | SwarmReceived
    | ClientLinkUp
    | ClientLinkDown
    | DhcpReceived
    | AddressProbed
    | SetOption
    | RemoveOption
    | EndLease
    | HoldAddress
    | SendMemo
    | ResetStatistics
    | Reconfigure
    | ClockStoodStill
    | RegistryAnswered
    | SendFailed
    | DeclarePeerDown
    | StoreHealth
)
