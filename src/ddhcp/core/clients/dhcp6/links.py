"""Track the IPv6 side of the client links, and select the subnets of a client's link (RFC 8415 13.1)."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from ....dhcp6 import Message
from ....dhcp6.constants import OPT_DNS_SERVERS
from ....primitives.identifiers import Address, ScopeNumber
from ...bindings.address_space import AddressSpace
from ...definitions.slot_plan import NO_SUBNET, SlotPlan
from ...events import ClientLink, ClientLink6
from ...ipv6.prefix import BITS, Prefix
from ...ipv6.slots import tag_of
from ...policy import Policy
from ...state.component import Component, State

_STAND_IN_BITS: Final = 16
_HOST_MASK: Final = 0xFFFF
_LINK_BITS: Final = 64
_SERVER_LISTS: Final = (OPT_DNS_SERVERS, 31)  # and SNTP, which gets the addresses of the NTP servers


class Links6(Component):
    """Knows which subnets are on which link or behind which relay. Subnets are positions in ``Policy.subnets6``.

    ``attached``: the scopes of the subnets on the links. ``own_slots``: this node's addresses that lie in a range.
    """

    def __init__(self, state: State, address_space: AddressSpace) -> None:
        super().__init__(state)
        self._address_space = address_space
        self.links: dict[str, ClientLink6] = {}
        self._relayed: set[Prefix] = set()  # subnets that have had clients behind a relay which is not configured
        self.refresh()

    @property
    def slots(self) -> SlotPlan | None:
        """The layout of the IPv6 subnets, None without any."""
        return self._leases.plan.slots

    def refresh(self) -> None:
        """Apply changed links or subnets."""
        self._on_links: dict[str, tuple[int, ...]] = {}
        self._by_relay: dict[int, dict[int, list[int]]] = {}  # by host bits, then by prefix
        self.attached: list[ScopeNumber] = []
        self.own_slots: list[Address] = []
        slots = self.slots
        if slots is None:
            return
        by_interface: dict[str, list[int]] = {}
        for number, subnet in enumerate(slots.subnets):
            by_interface.setdefault(subnet.interface, []).append(number)
            for relay in subnet.relays:
                self._by_relay.setdefault(BITS - relay.length, {}).setdefault(relay.first, []).append(number)
        for link in self.links.values():
            found = {at for address, _ in link.addresses if (at := slots.subnet_at(address)) is not None}
            self._on_links[link.name] = tuple(sorted({*found, *by_interface.get(link.name, ())}))
        own = [address for link in self.links.values() for address, _ in link.addresses]
        self.own_slots = [slot for address in own if (slot := slots.slot_of(address, BITS)) is not None]
        named = [slots.slot_of(address, BITS) for address in _infrastructure(self._context.config.policy)]
        for slot in (*self.own_slots, *named):
            if slot is not None and slot not in slots.reserved:
                self._address_space.exclude(slot)
        scopes = self._scopes(slots, {number for found in self._on_links.values() for number in found})
        self.attached = [scope for scope in scopes if self._leases.plan.size_of(scope)]

    def _scopes(self, slots: SlotPlan, subnets: Iterable[int]) -> list[ScopeNumber]:
        first = self._leases.plan.ipv4_scopes
        return sorted(ScopeNumber(first + pool) for number in subnets for pool in slots.pools_of[number])

    def subnets_on(self, link: str) -> tuple[int, ...]:
        """Return the subnets on a client link."""
        return self._on_links.get(link, ())

    def served(self) -> frozenset[ScopeNumber]:
        """Return the scopes in which this node can have clients now."""
        slots = self.slots
        if slots is None or not self.links:
            return frozenset()
        subnets = {number for found in self._on_links.values() for number in found}
        for number, subnet in enumerate(slots.subnets):
            if subnet.relays or self._context.config.policy.relays6 or subnet.network in self._relayed:
                subnets.add(number)
        return frozenset([ScopeNumber(self._leases.plan.ipv4_scopes), *self._scopes(slots, subnets)])

    def note_relayed(self, subnet: int) -> bool:
        """Count a subnet as served, because a relay has sent its clients here. Returns whether that is new."""
        assert self.slots is not None
        network = self.slots.subnets[subnet].network
        is_new = network not in self._relayed
        self._relayed.add(network)
        return is_new

    def note_allocated(self, slots_here: Iterable[Address]) -> None:
        """Count subnets as served in which this node could allocate before it started."""
        slots = self.slots
        if slots is not None:
            runs = [slots.run_at(slot) for slot in slots_here]
            for subnet in {slots.pools[run.pool].subnet for run in runs if run is not None} - {NO_SUBNET}:
                self.note_relayed(subnet)

    def stand_ins(self) -> dict[str, ClientLink]:
        """Describe each link by a network of slots, for finding failover partners on a link without IPv4.

        Servers in one /64 get the same network. Those with the same address, as in a mesh, get the same host too.
        """
        found: dict[str, ClientLink] = {}
        slots = self.slots
        for link in self.links.values() if slots is not None else ():
            assert slots is not None
            networks = [slots.subnets[number].network for number in self._on_links[link.name]]
            own = sorted(address for address, _ in link.addresses)
            if not networks and not own:
                continue
            network = networks[0] if networks else Prefix(own[0] >> _LINK_BITS << _LINK_BITS, _LINK_BITS)
            host = next((address for address in own if address in network), link.link_local)
            folded = (host ^ host >> 16 ^ host >> 32 ^ host >> 48) & _HOST_MASK
            found[link.name] = ClientLink(
                link.name, Address(tag_of(network) & ~_HOST_MASK | folded), _STAND_IN_BITS, link.mac
            )
        return found

    def select(self, request: Message, link: str, source: int) -> tuple[int, ...]:
        """Return the subnets of a client's link; none if they are not served, or not for this relay."""
        slots, address = self.slots, request.link_address
        if slots is None or not address:  # without one, the relay is a bridge on the link (RFC 6221)
            return self.subnets_on(link)
        found, containing = self._behind(address), slots.subnet_at(address)
        if containing is None:
            return tuple(sorted(found or self._behind(source)))
        relays = (*slots.subnets[containing].relays, *self._context.config.policy.relays6)
        if not relays or any(address in each or source in each for each in relays):
            found.update(next((x for x in self._on_links.values() if containing in x), (containing,)))
        return tuple(sorted(found))

    def _behind(self, relay: int) -> set[int]:
        return {x for bits, subnets in self._by_relay.items() for x in subnets.get(relay >> bits << bits, ())}


def _infrastructure(policy: Policy) -> set[int]:
    """Return the addresses of the relay agents, name servers and time servers that the configuration names."""
    relays = [*policy.relays6, *(relay for subnet in policy.subnets6 for relay in subnet.relays)]
    profiles = [policy.everyone, *(subnet.profile for subnet in policy.subnets6)]
    lists = [profile.options6.get(code, b"") for profile in profiles for code in _SERVER_LISTS]
    servers = {int.from_bytes(each[at : at + 16], "big") for each in lists for at in range(0, len(each), 16)}
    return servers | {relay.first for relay in relays if relay.length == BITS}
