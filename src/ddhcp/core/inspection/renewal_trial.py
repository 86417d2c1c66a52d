"""Find out whether a configuration would renew a lease, by asking the same rules that answer real clients.

``lost_leases.py`` does this for the configurations before and after an edit. A *trial* builds a second set of a node's
components for one configuration. They never start and store no lease, so a thread may use the trial while the node
serves. ``clients.py`` asks the node's own components.

A *scope* is the number of a subnet, of a class's ranges in it, or of an IPv6 pool. A *slot* is the number, from
``FIRST_SLOT`` on, that stands for an IPv6 address or prefix in a lease's ``address``.
"""

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from ...dhcp import Message, keys, suboptions
from ...dhcp import constants as c
from ...primitives.identifiers import NO_ADDRESS, Address, ScopeNumber
from ..address_set import AddressSet
from ..bindings.client_request import Applicant
from ..config import NodeConfig
from ..events import ClientLink, ClientLink6
from ..ipv6.binding import Binding6
from ..policy import Reservation
from ..pool import FIRST_SLOT
from ..records import StoredLease
from ..wiring import Components

if TYPE_CHECKING:
    from ..clients.dhcp6.client_policy import Client

# The client may be at any server, so its address decides the subnet. A link affects only the options.
_ANY_LINK: Final = ClientLink("", NO_ADDRESS, 32, bytes(6))
_ANY_LINK6: Final = ClientLink6("", bytes(6), 0, ())
_DUID_PREFIX: Final = b"\xff\0\0\0\0"  # makes a DUID a client identifier (RFC 4361 6.1)


@dataclass(slots=True)
class Renewal:
    """What a configuration says to a client that wants to keep its address.

    ``host``: the client's reservation. ``moves_to``: another address or slot that is reserved for the client.
    ``denied``: why the client is not served at all, or "".
    """

    is_allowed: bool
    host: Reservation | None = None
    moves_to: Address | None = None
    denied: str = ""


class RenewalTrial:
    """One configuration on a node's client links. ``plan``: its subnets and ranges, with those that the links imply."""

    def __init__(self, components: Components) -> None:
        self.policy = components.context.config.policy
        self.plan = components.leases.plan
        self.routers = components.served_links.routers()
        self._components = components
        self._policies = components.policies
        subnets = self._policies.subnets
        self._attached = {network for link in subnets.on_links.values() for network in link}
        # By subnet: all subnets of its link, any of which may serve the client.
        self._on_same_link = {network: link for link in reversed(subnets.shared_links()) for network in link}
        self._on_same_link6: dict[int, tuple[int, ...]] = {}
        if self.policy.subnets6:
            served = components.load_dhcp6().links
            for name in served.links:
                self._on_same_link6.update({subnet: served.subnets_on(name) for subnet in served.subnets_on(name)})

    def renewal(self, lease: StoredLease, options: Mapping[int, bytes]) -> Renewal:
        """Return the answer to a lease's renewal. ``options``: those that the lease does not record."""
        request, relay_options = request_of(lease)
        request.options.update(options)
        scope = self.scope_of(lease)
        if self._policies.is_denied(request):
            return Renewal(is_allowed=False, denied="denied")
        if scope is None:
            return Renewal(is_allowed=False)
        if lease.address >= FIRST_SLOT:
            return self._renewal6(lease, request, relay_options, scope)
        network = self.plan.scopes[scope].network
        networks = self._on_same_link.get(network, (network,))
        policy = self._policies.resolve_in(networks, request, _ANY_LINK, relay_options)
        is_allowed = not policy.denied and self._fits(lease, policy.scope, policy.reservation)
        moves_to = None if policy.reserved == lease.address else policy.reserved
        return Renewal(is_allowed, policy.reservation, moves_to, policy.denied)

    def _renewal6(
        self, lease: StoredLease, request: Message, relay_options: dict[int, bytes], scope: ScopeNumber
    ) -> Renewal:
        from ..clients.dhcp6.client_policy import group_of_pool  # a DHCPv4 server does not load it

        slots = self.plan.slots
        assert slots is not None
        binding = lease.binding6
        pool = scope - self.plan.ipv4_scopes
        # Pool 0 has the reserved addresses and prefixes that lie in no other pool.
        subnet = slots.pools[pool].subnet if pool else slots.subnet_at(binding.network or binding.address)
        client = self._client6(request, relay_options, subnet)
        if lease.address in client.reserved.values():
            return Renewal(not client.denied, client.host, denied=client.denied)
        group = group_of_pool(slots, pool)
        is_allowed = not client.denied and pool in client.pools.get(group, []) and self._fits(lease, scope, None)
        return Renewal(is_allowed, client.host, client.reserved.get(group), client.denied)

    def _client6(self, request: Message, relay_options: dict[int, bytes], subnet: int | None) -> Client:
        subnets: tuple[int, ...] = () if subnet is None else self._on_same_link6.get(subnet, (subnet,))
        return self._components.load_dhcp6().policies.resolve_as_dhcp4(request, _ANY_LINK6, subnets, relay_options)

    def unserved6(self, client: Binding6, options: Mapping[int, bytes]) -> str:
        """Return why a DHCPv6 client without a lease is not served, or "". ``options``: in the terms of DHCPv4."""
        slots = self.plan.slots
        if slots is None:
            return "no-subnet"
        request, relay_options = _request_of6(client)
        request.options.update(options)
        return self._client6(request, relay_options, slots.subnet_at(client.network)).denied

    def _fits(self, lease: StoredLease, scope: ScopeNumber, host: Reservation | None) -> bool:
        """Return whether the configuration allows a lease's address for a client of this scope and reservation."""
        client = Applicant(lease.identity, lease.chaddr, scope, host, 0, None)
        return self._components.eligibility.policy_mismatch(client, lease.address) is None

    def scope_of(self, lease: StoredLease) -> ScopeNumber | None:
        """Return the scope of a lease's address or prefix; None if the configuration does not provide for it."""
        if lease.address < FIRST_SLOT:
            return self.plan.scope_at(lease.address)
        slots = self.plan.slots
        slot = None if slots is None else slots.configured_slot(lease.binding6.address, lease.binding6.length)
        return None if slot is None else self.plan.scope_at(slot)

    def is_attached(self, scope: ScopeNumber) -> bool:
        """Return whether an IPv4 scope is on one of the client links."""
        return self.plan.scopes[scope].network in self._attached

    def relays(self, scope: ScopeNumber) -> AddressSet:
        """Return the relay agents through which the clients of an IPv4 scope are taken to ask."""
        subnet = self.plan.subnet(scope)
        of_subnet = [] if subnet is None else [relay.span for relay in subnet.relays]
        for_all = AddressSet([relay.span for relay in self.policy.relays])
        network = self.plan.network_of(scope)
        inside = for_all.within(network.prefix, network.last)  # such a relay selects the subnet of its own address
        return AddressSet([*of_subnet, *inside]) if of_subnet or inside else for_all


def trial_of(config: NodeConfig, links: Sequence[ClientLink], links6: Sequence[ClientLink6]) -> RenewalTrial:
    """Build the trial of a configuration on these client links."""
    components = Components(config, random.Random(0))
    components.served_links.up(links)
    if config.policy.subnets6:
        served = components.load_dhcp6().links
        served.links.update({link.name: link for link in links6})
        served.refresh()
    return RenewalTrial(components)


def request_of(lease: StoredLease) -> tuple[Message, dict[int, bytes]]:
    """Rebuild a renewal and its relay's sub-options from a lease.

    Classes and reservations see a DHCPv6 client in the terms of DHCPv4, so both families yield such a message.
    """
    if lease.address < FIRST_SLOT:
        request = keys.message_of(lease.identity, lease.chaddr)
        request.ciaddr = lease.address
        relay_options = suboptions(lease.relay_info)
    else:
        request, relay_options = _request_of6(lease.binding6)
    if lease.hostname:
        request.options[c.OPT_HOSTNAME] = lease.hostname
    return request, relay_options


def _request_of6(client: Binding6) -> tuple[Message, dict[int, bytes]]:
    request = Message(chaddr=client.mac.ljust(c.CHADDR_SIZE, b"\0"))
    request.options[c.OPT_CLIENT_ID] = _DUID_PREFIX + client.duid
    return request, {c.RELAY_CIRCUIT_ID: client.interface_id, c.RELAY_REMOTE_ID: client.remote_id}
