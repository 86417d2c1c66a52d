"""Which addresses a client may have: by its interface or relay, its classes, and what it has already."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from ....dhcp import Message, identity
from ....dhcp import constants as c
from ...events import ClientLink
from ...policy import Network, Policy
from ...pool import Pool
from ...state.component import Component, State
from ...state.lease import ITS_CLIENTS
from ..classification.client_classes import Classifier

UNNUMBERED: Final = 31  # an address with a prefix of this length or longer is in no network of clients
MAX_NETWORKS: Final = 1024  # of client links that are subnets without being configured


class SubnetSelector(Component):
    """Networks are numbered by the zones that stand for them, see :class:`~..state.addresses.AddressPlan`.
    ``on_links``: those on each client link, by its name; none if it is outside all of them."""

    def __init__(self, state: State) -> None:
        super().__init__(state)
        self.configure()

    def configure(self) -> None:
        """Take a changed policy or plan."""
        self._policy = self._context.config.policy
        self.classes = Classifier(self._policy.classes)
        plan = self._leases.plan
        self._plan = plan
        self.on_links: dict[str, tuple[int, ...]] = {}
        self._only = [self.classes.of(zone.only) for zone in plan.zones]
        self._subnets = [(at, zone.subnet) for at, zone in enumerate(plan.zones) if at == zone.network and zone.subnet]
        self._zones = {network: plan.zones_of(network) for network in (0, *(at for at, _ in self._subnets))}
        self._has_rest = any(plan.dynamic_spans(zone) for zone in plan.zones_of(0))
        self._demand.full.clear()

    def look(self, links: Iterable[ClientLink]) -> None:
        """Find out which networks are on the client links that there are now."""
        links = list(links)
        is_any_in_pool = any(map(self._is_in_pool, links))
        self.on_links = {link.name: self._on_link(link, is_any_in_pool=is_any_in_pool) for link in links}

    def _on_link(self, link: ClientLink, *, is_any_in_pool: bool) -> tuple[int, ...]:
        """``is_any_in_pool``: there is a link that the pool is for. If there is none, each may be."""
        own = [address for address, _ in link.addresses]
        found = tuple(
            at
            for at, subnet in self._subnets
            if subnet.interface == link.name or any(address in subnet.network for address in own)
        )
        may_be_anywhere = self._plan.zone_count == 1 and not is_any_in_pool
        has_others = self._has_rest and (may_be_anywhere or self._is_in_pool(link))
        return found or ((0,) if has_others else ())

    def _is_in_pool(self, link: ClientLink) -> bool:
        """Whether clients of the pool may be on a link that is in no subnet."""
        pool = self._context.pool
        return any(
            prefix_len >= UNNUMBERED or address in pool or pool.prefix in _network(address, prefix_len)
            for address, prefix_len in link.addresses
        )

    def _behind(self, giaddr: int) -> tuple[int, ...]:
        return tuple(at for at, subnet in self._subnets if any(giaddr in relays for relays in subnet.relays))

    def _is_beyond_relays(self, network: int) -> bool:
        """Whether all clients of a network are behind relays."""
        subnet = self._plan.subnet(network)
        has_relays = bool(self._policy.relays or (subnet is not None and subnet.relays))
        return has_relays and not any(network in found for found in self.on_links.values())

    def zones_near(self, link: str, giaddr: int) -> list[int]:
        """Where clients on a link have their addresses, or those behind a relay (``giaddr``, 0 if there is none)."""
        networks = self.on_links.get(link, ())
        if giaddr:
            networks = self._behind(giaddr) or (self._plan.network_at(giaddr) or 0,)
        return [zone for network in networks for zone in self._zones[network]]

    def networks(self, request: Message, link: ClientLink) -> tuple[int, ...]:
        """The networks that a client may be in: link selection, then subnet selection, then giaddr, else the receiving
        link (rule B11)."""
        plan = self._plan
        selected = request.subnet_selection if self._policy.subnet_selection else None
        if request.giaddr:
            selected = request.link_selection or selected
            if plan.zone_count == 1:  # whatever a relay asks for has to be the pool itself
                return (0,) if selected is None or selected in self._context.pool else ()
            if selected is None:
                if behind := self._behind(request.giaddr):
                    return behind
                selected = request.giaddr
        if selected is not None:
            network = plan.network_at(selected)
            return () if network is None else (network,)
        if request.ciaddr and request.requested_address is None and plan.zone_count > 1:
            network = plan.network_at(request.ciaddr)
            if network is not None and self._is_beyond_relays(network):  # it renews by way of a router, past its relay
                return (network,)
        return self.on_links[link.name]

    def zone(self, request: Message, networks: Iterable[int], memberships: int, reserved: int | None) -> int | None:
        """Where a client gets its address from; None if there is nothing for it. ``reserved``: its own address."""
        zones = [
            zone
            for network in networks
            for zone in self._zones[network]
            if not self._only[zone] or self._only[zone] & memberships
        ]
        if reserved is not None and (its_own := self._plan.zone_at(reserved)) is not None:
            zones.insert(0, its_own)
        if len(zones) < 2:
            return zones[0] if zones else None
        asked = request.requested_address or request.ciaddr
        zone_asked = self._plan.zone_at(asked) if asked else None
        if request.message_type != c.DISCOVER and zone_asked in zones:
            return zone_asked
        if reserved is not None:
            return zones[0]
        key = identity(request, ignore_client_id=self._policy.ignore_client_id)
        for zone in zones:
            lease = self._leases.in_zone(zone, key, request.chaddr)
            if lease is not None and lease.state in ITS_CLIENTS:
                return zone
        if zone_asked in zones:
            zones.insert(0, zone_asked)
        ready = (zone for zone in zones if self._leases.free_in_zone(zone) or self._is_worth_waiting(zone))
        to_come = (zone for zone in zones if zone not in self._demand.full)
        return next(ready, next(to_come, zones[0]))

    def _is_worth_waiting(self, zone: int) -> bool:
        """Whether a client waits for a block to be claimed rather than get an address of another zone: its class has
        addresses of its own."""
        return self._plan.zones[zone].network != zone and zone not in self._demand.full


def networks_of(
    links: Iterable[ClientLink], pool: Pool, policy: Policy, before: Iterable[Network]
) -> tuple[Network, ...]:
    """The networks of the client links that are parts of the pool and in no configured subnet: they are subnets, too.
    ``before``: what they were. They stay as long as nothing else takes their place, for links come and go."""
    here = [_network(address, prefix_len) for link in links for address, prefix_len in link.addresses]
    found: list[Network] = []
    taken = [subnet.network for subnet in policy.subnets]
    kept = [network for network in before if network in here or not any(_overlap(network, other) for other in here)]
    for network in (*kept, *here):
        is_part = pool.prefix_len < network.prefix_len < UNNUMBERED and network.prefix in pool
        is_whole = 1 << (32 - network.prefix_len) >= pool.block_size
        if is_part and is_whole and not any(_overlap(network, other) for other in (*taken, *found)):
            found.append(network)
    return tuple(found[:MAX_NETWORKS])


def _network(address: int, prefix_len: int) -> Network:
    return Network(address & 0xFFFFFFFF << (32 - prefix_len) & 0xFFFFFFFF, prefix_len)


def _overlap(one: Network, other: Network) -> bool:
    return one.prefix in other or other.prefix in one
