"""Describe client networks that all servers share."""

from __future__ import annotations

from dataclasses import dataclass

from ..core.events import ClientLink
from ..core.policy import AddressRange, Network, Policy, Profile, Reservation, Subnet

PREFIX_LEN = 24
FIRST_SERVER = 2  # host number of server 0 in every network; the router has 1
UPLINK = "uplink"  # the interface on which relayed requests arrive
UPLINK_PREFIX = 0xC0000200  # 192.0.2.0/24


def client_chaddr(number: int, generation: int = 0) -> bytes:
    """Return a locally administered hardware address that ends with the client's number, padded to 16 bytes."""
    return (b"\x02" + generation.to_bytes(2, "big") + number.to_bytes(3, "big")).ljust(16, b"\0")


@dataclass(frozen=True, slots=True)
class Segment:
    """One /24 with its dynamic range and clients. ``reservations`` holds (client number, address) pairs."""

    prefix: int
    addresses: range
    lease_s: int
    clients: range
    reservations: tuple[tuple[int, int], ...] = ()
    is_relayed: bool = False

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
        return (UPLINK_PREFIX if self.is_relayed else self.prefix) + FIRST_SERVER + number

    def subnet(self) -> Subnet:
        """Return the servers' configuration for this network segment."""
        return Subnet(
            Network(self.prefix, PREFIX_LEN),
            ranges=(AddressRange(self.addresses[0], self.addresses[-1]),),
            routers=(self.router,),
            relays=(Network(self.router),) if self.is_relayed else (),
            profile=Profile(lease_time_s=self.lease_s),
        )


@dataclass(frozen=True, slots=True)
class Lan:
    """The networks of a site whose servers all serve every client."""

    segments: tuple[Segment, ...]
    has_sync_cable: bool = False  # otherwise the server link is the first client interface
    answers_probes: bool = True  # conflict detection hides duplicates, so some runs go without
    has_peer_down_timer: bool = True  # false for the setting "never"

    def policy(self) -> Policy:
        """Return the servers' subnets and reservations."""
        reservations = tuple(
            Reservation((client_chaddr(number)[:6],), address=address)
            for segment in self.segments
            for number, address in segment.reservations
        )
        return Policy(subnets=tuple(segment.subnet() for segment in self.segments), reservations=reservations)

    def client_links(self, number: int, server_link_mac: bytes) -> list[ClientLink]:
        """Return the client interfaces of one server."""
        addresses = {segment.interface: segment.server_address(number) for segment in self.segments}
        links = []
        for position, (name, address) in enumerate(addresses.items()):
            is_server_link = position == 0 and not self.has_sync_cable
            mac = server_link_mac if is_server_link else bytes((6, position)) + server_link_mac[2:]
            links.append(ClientLink(name, address, PREFIX_LEN, mac))
        return links
