"""Tell how urgent a DHCPv6 message is, and which earlier one it makes obsolete, by the rules of DHCPv4's triage.

The message type alone proves nothing, since any host can send a Renew. One DUID may run several exchanges, as for an
address and for a prefix; their first IAs tell them apart.
"""

from ....dhcp import DecodeError
from ....dhcp.keys import ia_identity
from ....dhcp6 import constants as c
from ....dhcp6 import parse_request
from ....dhcp6.summary import link_addresses, summarise
from ....primitives.identifiers import NodeIdentity
from ...events import Dhcp6Received
from ...ipv6.slots import slot_of
from ...priorities import ELSEWHERE, NEW, PARTNERS, RENEWING, RETURNING, SELECTING, Place
from ...state.component import Component, State
from ..admission.load_balancing import LoadBalancer
from .holders import Holders


class Triage6(Component):
    """Finds the place of a datagram in the queues of an overloaded server."""

    def __init__(self, state: State, balancer: LoadBalancer, holders: Holders) -> None:
        super().__init__(state)
        self._balancer = balancer
        self._holders = holders

    def place_of(self, event: Dhcp6Received, now: float) -> Place:
        """Return the place of any datagram from a client link."""
        kind, duid, first_ia = summarise(event.data)
        if kind != c.SOLICIT and kind != c.REQUEST:
            is_known = kind != c.INFORMATION_REQUEST and self.names_own_lease(event)
            is_renewal = kind in (c.RENEW, c.REBIND)
            return (RENEWING if is_renewal else SELECTING) if is_known else NEW, duid, event.data
        relay = _relay(event)
        if kind == c.SOLICIT:
            is_known = self._holders.has_lease_of_duid(duid)
            priority = RETURNING if is_known else NEW
            if self._balancer.leaves_to_partner6(event.link, relay, duid, now):
                priority = ELSEWHERE if is_known else PARTNERS
        else:
            priority = SELECTING if self.names_own_lease(event) else NEW
        return priority, duid, relay.to_bytes(16, "big") + first_ia

    def on_partner_selected(self, event: Dhcp6Received, partner: NodeIdentity) -> None:
        """Note a Request that names a partner."""
        self._balancer.on_partner_selected6(event.link, _relay(event), partner)

    def names_own_lease(self, event: Dhcp6Received) -> bool:
        """Return whether a datagram names a lease that its client holds or was offered."""
        try:
            request = parse_request(event.data)
        except DecodeError:
            return False
        for ia in request.ias:
            for named in ia.leases[:2]:
                lease = self._leases.at(slot_of(named.address, named.length))
                if lease is not None and lease.identity == ia_identity(ia.kind, ia.iaid, request.client_id):
                    return True
        return False


def _relay(event: Dhcp6Received) -> int:
    """Return the innermost link-address that a relay has set, or 0."""
    relay = 0
    for address in link_addresses(event.data):
        relay = address or relay
    return relay
