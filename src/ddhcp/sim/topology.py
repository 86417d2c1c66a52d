"""Describe client networks, and the configuration with which servers serve them."""

from __future__ import annotations

from dataclasses import dataclass

from ..core.events import ClientLink
from ..core.policy import AddressRange, ClientClass, Network, Policy, Profile, Reservation, Subnet

PREFIX_LEN = 24
FIRST_SERVER = 2  # host number of server 0 in every network; the router has 1
UPLINK = "uplink"  # the interface on which relayed requests arrive
UPLINK_PREFIX = 0xC0000200  # 192.0.2.0/24
FIRST_LOCATION = 0xAC140000  # 172.20.0.0/24; each further server has the next /24
STATIC_MAC = b"\x02\xff\xff\0\0\x01"  # of the devices that do not use DHCP
VENDOR_CLASS = b"phone"  # option 60 of the clients that form a class


def routed_address_of(number: int) -> bytes:
    """Return the IPv4-mapped address of a server in a location of its own."""
    return bytes(10) + b"\xff\xff" + (FIRST_LOCATION + (number << 8) + FIRST_SERVER).to_bytes(4, "big")


def is_in_class(number: int) -> bool:
    """Return whether a simulated client sends ``VENDOR_CLASS``."""
    return number % 4 == 3


def client_chaddr(number: int, generation: int = 0) -> bytes:
    """Return a locally administered hardware address that ends with the client's number, padded to 16 bytes."""
    return (b"\x02" + generation.to_bytes(2, "big") + number.to_bytes(3, "big")).ljust(16, b"\0")


@dataclass(frozen=True, slots=True)
class Segment:
    """One network with its dynamic range and clients.

    ``reservations``: (client number, address) pairs. ``class_addresses``: only for the clients of ``VENDOR_CLASS``.
    ``has_subnet``: it is a /24 with a ``[[subnet]]``; otherwise the pool's prefix, configured as by ``--range``.
    ``static_address``: that of a device which does not use DHCP, or 0. ``is_remote``: its relay forwards to
    servers in different networks.
    """

    prefix: int
    addresses: range
    lease_s: int
    clients: range
    reservations: tuple[tuple[int, int], ...] = ()
    is_relayed: bool = False
    class_addresses: range = range(0)
    has_subnet: bool = True
    static_address: int = 0
    is_remote: bool = False

    def reserved_for(self, client: int) -> int | None:
        """Return a simulated client's reserved address, if it has one."""
        return next((address for number, address in self.reservations if number == client), None)

    def open_addresses(self) -> frozenset[int]:
        """Return the addresses that any client may get. Those that end in .0 or .255 are never leased."""
        closed = {self.static_address, *self.class_addresses, *(address for _, address in self.reservations)}
        return frozenset(x for x in self.addresses if x not in closed and x & 255 not in (0, 255))

    def allows(self, client: int, address: int) -> bool:
        """Return whether a simulated client may have an address."""
        for number, reserved in self.reservations:
            if reserved == address:
                return number == client
        return is_in_class(client) if address in self.class_addresses else address in self.addresses

    def is_first_choice(self, client: int, address: int) -> bool:
        """Return whether a simulated client may have an address, and neither it nor its class has another."""
        if (reserved := self.reserved_for(client)) is not None:
            return address == reserved
        has_class_range = is_in_class(client) and bool(self.class_addresses)
        return self.allows(client, address) and (address in self.class_addresses or not has_class_range)

    @property
    def router(self) -> int:
        """The router's address, which is also the giaddr of a relayed segment."""
        return self.prefix + 1

    @property
    def interface(self) -> str:
        """The interface on which servers receive this network segment's requests."""
        return UPLINK if self.is_relayed else f"lan{self.prefix >> 8 & 255}"

    def server_address(self, number: int) -> int:
        """Return a simulated server's address on the interface of this network segment."""
        if self.is_remote:
            return int.from_bytes(routed_address_of(number)[-4:], "big")
        return (UPLINK_PREFIX if self.is_relayed else self.prefix) + FIRST_SERVER + number

    def subnet(self) -> Subnet:
        """Return the servers' configuration for this network segment."""
        return Subnet(
            Network(self.prefix, PREFIX_LEN),
            ranges=(_as_range(self.addresses),),
            routers=(self.router,),
            relays=(Network(self.router),) if self.is_relayed else (),
            profile=Profile(lease_time_s=self.lease_s),
        )


def _as_range(addresses: range) -> AddressRange:
    return AddressRange(addresses[0], addresses[-1])


def policy_of(segments: tuple[Segment, ...]) -> Policy:
    """Return the ranges, reservations and classes with which servers serve these segments."""
    reservations = tuple(
        Reservation((client_chaddr(number)[:6],), address=address)
        for segment in segments
        for number, address in segment.reservations
    )
    class_ranges = tuple(_as_range(segment.class_addresses) for segment in segments if segment.class_addresses)
    return Policy(
        subnets=tuple(segment.subnet() for segment in segments if segment.has_subnet),
        ranges=tuple(_as_range(segment.addresses) for segment in segments if not segment.has_subnet),
        reservations=reservations,
        classes=(ClientClass("phones", (VENDOR_CLASS,), ranges=class_ranges),) if class_ranges else (),
    )


@dataclass(frozen=True, slots=True)
class Lan:
    """The networks of a site whose servers all serve every client."""

    segments: tuple[Segment, ...]
    has_sync_cable: bool = False  # otherwise the server link is the first client interface
    answers_probes: bool = True  # conflict detection hides duplicates, so some runs go without
    has_peer_down_timer: bool = True  # false for the setting "never"
    loss: float = 0.0  # of the packets on every link
    delay_s: float = 0.0  # the longest random delay on every link

    @property
    def is_routed(self) -> bool:
        """Whether each server is in a location of its own, and reaches the others by address."""
        return self.segments[0].is_remote

    def client_links(self, number: int, server_link_mac: bytes) -> list[ClientLink]:
        """Return the client interfaces of one server."""
        addresses = {segment.interface: segment.server_address(number) for segment in self.segments}
        links = []
        for position, (name, address) in enumerate(addresses.items()):
            is_server_link = position == 0 and not self.has_sync_cable
            mac = server_link_mac if is_server_link else bytes((6, position)) + server_link_mac[2:]
            links.append(ClientLink(name, address, PREFIX_LEN, mac))
        return links
