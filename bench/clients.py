"""Track the transactions and addresses of the load generator's DHCP clients."""

import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from typing import Protocol

from bench.frames import (
    MAX_CLIENTS,
    MESSAGE_TYPE,
    MIN_REPLY_BYTES,
    OFFER,
    PLAIN_IPV4,
    TAG_COUNT,
    ClientFrames,
    parse_reply,
    reply_fields,
)

NS_PER_S = 1_000_000_000


class Transport(Protocol):
    """Carries the prepared messages of the load generator's clients."""

    def send(self, numbers: Sequence[int]) -> None:
        """Send the prepared messages of the clients with these numbers."""

    def receive(self, wait_s: float) -> int:
        """Wait up to ``wait_s`` for replies, and return the number received."""


class Link(Transport, Protocol):
    """The load generator's frame transport; see :class:`bench.packet_socket.BatchLink`."""

    @property
    def incoming(self) -> bytearray:
        """The receive buffer."""

    @property
    def starts(self) -> Sequence[int]:
        """The offset of each frame in the receive buffer."""

    def length(self, index: int) -> int:
        """Return the length of a received frame in bytes."""


class Crowd(ABC):
    """The load generator's clients of either DHCP version. Messages have the names and types of DHCPv4.

    ``clock`` returns nanoseconds. ``addresses``: each client's address, or 0. ``requesting``: whether each has accepted
    an offer. ``foreign``: the number of replies that match no transaction.
    """

    link: Transport

    def __init__(self, count: int, clock: Callable[[], int]) -> None:
        self.clock = clock
        self.count = count
        self.addresses = [0] * count
        self.requesting = bytearray(count)
        self.foreign = 0

    @abstractmethod
    def discover(self, client: int) -> None:
        """Prepare a DISCOVER with a new transaction ID as the client's next message."""

    @abstractmethod
    def choose(self, client: int, address: int) -> None:
        """Prepare a REQUEST for the offered ``address`` as the client's next message."""

    @abstractmethod
    def renew(self, client: int) -> None:
        """Prepare a renewal as a bound client's next message. Call :meth:`begin_exchange` before each transmission."""

    @abstractmethod
    def begin_exchange(self, client: int) -> None:
        """Give the client's next message a new transaction ID."""

    @abstractmethod
    def replies(self, count: int) -> list[tuple[int, int, int]]:
        """Parse ``count`` received messages; return (client, type, address) for those that match a transaction."""

    def duplicates(self) -> int:
        """Return the number of duplicate address assignments."""
        held = [address for address in self.addresses if address]
        return len(held) - len(set(held))

    def bound_clients(self, clients: Iterable[int]) -> list[int]:
        """Return the clients that have a lease."""
        return [client for client in clients if self.addresses[client]]

    def probe(self, client: int, timeout_s: float) -> bool:
        """Send DISCOVERs, and return whether any server makes an offer within ``timeout_s``."""
        give_up_ns = self.clock() + int(timeout_s * NS_PER_S)
        while (left_ns := give_up_ns - self.clock()) > 0:
            self.discover(client)
            self.link.send([client])
            count = self.link.receive(min(0.2, left_ns / NS_PER_S))
            if any(who == client and kind == OFFER for who, kind, _ in self.replies(count)):
                return True
        return False


class Clients(Crowd):
    """The load generator's DHCPv4 clients. Each renews with the server whose offer it accepted."""

    link: Link

    def __init__(self, link: Link, frames: ClientFrames, clock: Callable[[], int] = time.perf_counter_ns) -> None:
        super().__init__(frames.count, clock)
        self.link = link
        self._frames = frames
        self._xids = [-1] * frames.count
        self._tag = 0
        self._servers: dict[bytes, tuple[int, bytes]] = {}  # (server identifier, MAC) by MAC
        self._offerers: dict[int, tuple[int, bytes]] = {}  # (server identifier, MAC) by offered address

    def discover(self, client: int) -> None:
        """Prepare a DISCOVER with a new transaction ID as the client's next message."""
        self.requesting[client] = 0
        self._frames.discover(client)
        self.begin_exchange(client)

    def choose(self, client: int, address: int) -> None:
        """Prepare a REQUEST for the offered ``address`` as the client's next message."""
        self.requesting[client] = 1
        self._frames.request(client, address, self._offerers[address][0])

    def renew(self, client: int) -> None:
        """Prepare a renewal as a bound client's next message. Call :meth:`begin_exchange` before each transmission."""
        self._frames.renew(client, self.addresses[client], *self._offerers[self.addresses[client]])

    def begin_exchange(self, client: int) -> None:
        """Give the client's next message a new transaction ID."""
        self._tag = tag = (self._tag + 1) % TAG_COUNT
        self._xids[client] = self._frames.set_xid(client, tag)

    def replies(self, count: int) -> list[tuple[int, int, int]]:
        """Parse ``count`` received frames; return (client, message type, yiaddr) for those that match a transaction."""
        incoming, starts, xids, known = self.link.incoming, self.link.starts, self._xids, self.count
        found = []
        for index in range(count):
            start = starts[index]
            version, length, xid, address, owner, option, kind = reply_fields(incoming, start)
            # Fast path: most servers send no IP options and put the message type first.
            if option != MESSAGE_TYPE or version != PLAIN_IPV4 or length < MIN_REPLY_BYTES:
                reply = parse_reply(incoming, start, self.link.length(index))
                if reply is None:
                    continue
                xid, kind, address, owner = reply.xid, reply.kind, reply.address, reply.client
            client = xid & MAX_CLIENTS - 1
            if owner == client < known and xids[client] == xid:
                if kind == OFFER:
                    self._offerers[address] = self._sender(index)
                found.append((client, kind, address))
            else:
                self.foreign += 1
        return found

    def server_of(self, client: int) -> int:
        """Return the identifier of the client's server, 0 if it holds no address."""
        return self._offerers.get(self.addresses[client], (0, b""))[0]

    def _sender(self, index: int) -> tuple[int, bytes]:
        """Return the identifier and MAC address of a reply's server. Only its first reply is parsed."""
        start = self.link.starts[index]
        mac = bytes(self.link.incoming[start + 6 : start + 12])
        if mac not in self._servers:
            offer = parse_reply(self.link.incoming, start, self.link.length(index))
            self._servers[mac] = offer.server_id if offer is not None else 0, mac
        return self._servers[mac]
