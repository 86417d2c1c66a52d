"""Tell how urgent a DHCPv4 message is, and which earlier one it makes obsolete, at a fraction of the cost of parsing.

A client has one DISCOVER or REQUEST under way at a time, and ignores the answers to its earlier ones. So each replaces
the one before. A message about a running lease replaces only its own repetition: otherwise, a single forged message
could displace a renewal.
"""

from ....dhcp import constants as c
from ....dhcp import read_u32
from ....dhcp.keys import NO_CHADDR
from ....dhcp.summary import summarise
from ....primitives.identifiers import NO_ADDRESS, Address, ScopeNumber
from ...events import DhcpReceived
from ...priorities import ELSEWHERE, NEW, PARTNERS, RENEWING, RETURNING, SELECTING, Place
from ...state.blocks import BlockState
from ...state.component import Component, State
from ...state.relation import has_hardware
from ..subnets.client_policy import PolicyResolver
from .load_balancing import LoadBalancer
from .relay_filter import RelayFilter


class Triage(Component):
    """Finds the place of a datagram in the queues of an overloaded server."""

    def __init__(self, state: State, policies: PolicyResolver, relays: RelayFilter, balancer: LoadBalancer) -> None:
        super().__init__(state)
        self._policies = policies
        self._relays = relays
        self._balancer = balancer

    def place_of(self, event: DhcpReceived, now: float) -> Place:
        """Return the place of any datagram from a client link."""
        data = event.data
        if len(data) < c.SNAME_AT:
            return NEW, b"", b""
        chaddr = data[c.CHADDR_AT : c.SNAME_AT]
        ciaddr = Address(read_u32(data, c.CIADDR_AT))
        if ciaddr:
            machine = data[c.CIADDR_AT : c.CIADDR_AT + 4] + chaddr  # a forger must know both to fill its places
            return self._priority_of_holder(chaddr, ciaddr), machine, _without_secs(data)
        kind, client_id, names_server = summarise(data)
        giaddr = Address(read_u32(data, c.GIADDR_AT))
        scopes = self._scopes(event.link, giaddr)
        is_known = False
        for scope in scopes:
            is_known = is_known or self._leases.has_served(chaddr, scope)
        if kind != c.DISCOVER and kind != c.REQUEST:
            return SELECTING if is_known else NEW, chaddr, _without_secs(data)  # a DECLINE precedes its DISCOVER
        priority = RETURNING if is_known else NEW
        if kind == c.DISCOVER:
            if chaddr != NO_CHADDR and self._balancer.leaves_to_partner(event.link, giaddr, chaddr, now):
                priority = ELSEWHERE if is_known else PARTNERS
        elif names_server and (is_known or self._has_offer(chaddr, scopes, now)):
            priority = SELECTING
        return priority, chaddr, data[c.GIADDR_AT : c.CHADDR_AT] + client_id  # a router may ask behind several relays

    def _priority_of_holder(self, chaddr: bytes, address: Address) -> int:
        """Return the priority of a message from a client that says that it has ``address``."""
        pool = self._context.pool
        if address not in pool:
            return NEW
        lease = self._leases.at(address)
        if lease is not None and has_hardware(lease, chaddr):
            return RENEWING
        index = pool.index_of(address)
        may_have_roamed = not self._leases.has_block(index) and self._table.state(index) is BlockState.CLAIMED
        return ELSEWHERE if may_have_roamed else NEW

    def _scopes(self, link: str, giaddr: Address) -> list[ScopeNumber]:
        if giaddr and not self._policies.subnets.accepts_relay(giaddr):
            if not self._relays.is_neighbour(giaddr, link):
                return []
            giaddr = NO_ADDRESS  # the relay is on the receiving link, so its clients belong to that link's subnets
        return self._policies.subnets.scopes_near(link, giaddr)

    def _has_offer(self, chaddr: bytes, scopes: list[ScopeNumber], now: float) -> bool:
        """Return whether this node has offered the client an address: its own, or a peer's, which leaves no record."""
        for scope in scopes:
            if self._leases.taken_by(chaddr, scope):
                return True
        return self._selections.of(chaddr).is_discovering(now)


def _without_secs(data: bytes) -> bytes:
    return data[: c.SECS_AT] + data[c.FLAGS_AT :]
