"""Which address of an own block a client is offered (RFC 2131 4.3.1): at once, after a check, or when there is one."""

from __future__ import annotations

import math
from functools import partial
from typing import Final

from ...bindings.granting import Granting
from ...bindings.termination import Termination
from ...events import AddressProbed
from ...ownership.authority import Authority
from ...ownership.inquirer import Inquirer
from ...ownership.keepers import is_late
from ...policy import Probe
from ...remedies import Remedy
from ...state.component import Component, State
from ...state.lease import DECLINED, ITS_CLIENTS, KEPT, OFFERED, SELF, Lease, is_used_by
from ...state.leases import SHORTEST_GRANT_S
from ..conflicts.arp_probe import NOBODY, ArpProbes
from ..conflicts.duplicate_client_id import DuplicateClientIds
from ..conflicts.probed_addresses import ProbedAddresses
from ..exchange import Exchange, Exchanges
from ..replies import ReplySender
from .allocator import LATER, OFFER_LIFETIME_S, Allocator
from .wait_queue import WaitQueue

_ONE_ADDRESS: Final = Remedy.ONE_ADDRESS  # asked for with every DISCOVER, and slow to be looked up in Python 3.11


class Offers(Component):
    """Chooses and offers it."""

    def __init__(
        self,
        state: State,
        authority: Authority,
        inquirer: Inquirer,
        granting: Granting,
        termination: Termination,
        exchanges: Exchanges,
        replies: ReplySender,
        arp_probes: ArpProbes,
        probed_addresses: ProbedAddresses,
        duplicate_ids: DuplicateClientIds,
        allocator: Allocator,
        wait_queue: WaitQueue,
    ) -> None:
        super().__init__(state)
        self._authority = authority
        self._inquirer = inquirer
        self._granting = granting
        self._termination = termination
        self._exchanges = exchanges
        self._replies = replies
        self._arp_probes = arp_probes
        self._probed_addresses = probed_addresses
        self._duplicate_ids = duplicate_ids
        self._allocator = allocator
        self._wait_queue = wait_queue
        self.configure()

    def configure(self) -> None:
        """Take a changed policy."""
        self._plan = self._leases.plan
        self._policy = self._context.config.policy
        self._checks_new = self._policy.conflicts.probe is Probe.ALWAYS
        self._arp_probes.configure()
        self._probed_addresses.configure()

    # --- choosing -------------------------------------------------------------------------------

    def offer_own(self, x: Exchange, now: float) -> None:
        """Offer an address of an own block, or have the client wait for one."""
        lease = self.lease_of(x, now)
        if lease is not None and lease.state in ITS_CLIENTS and not self._can_lease(x, lease.address, now):
            self.wait(x, now)  # the binding is kept while the block is fenced: no second address meanwhile
            return
        address = self._find(x, lease, now)
        if address is None:
            self.wait(x, now)
        elif address != LATER:
            self._wait_queue.remove(x)
            self.offer(x, address, now)

    def _offer_own_again(self, x: Exchange, now: float) -> None:
        current = self._exchanges.taken_up_again(x)
        if current is not None:
            self.offer_own(current, now)

    def lease_of(self, x: Exchange, now: float) -> Lease | None:
        """The client's binding, if it can be offered again.

        It cannot if its address is by now reserved for another host, held back or in no range. Nor if the binding is
        that of another machine that looks like this one, or if the address cannot be had for long.
        """
        lease = self._leases.in_zone(x.terms.zone, x.key, x.chaddr)
        if lease is None or not self._context.has(_ONE_ADDRESS):
            return None
        if lease.state is KEPT and self._leases.is_reserved(lease.address):
            return None
        if self._duplicate_ids.is_another(x, lease, now):
            self._duplicate_ids.tell_apart(x, lease)
            return None
        if lease.has_agreed or (lease.state is OFFERED and self._authority.node_for(lease.address, now) != SELF):
            return None
        if self._authority.is_lost(self._context.pool.index_of(lease.address)):
            return None
        claimed = self._table.claiming.get(self._context.pool.index_of(lease.address))
        if claimed is not None and is_late(claimed, now):
            return None
        reservation = self._plan.reservation(lease.address)
        is_its_own = reservation is x.terms.reservation if reservation is not None else self.is_for(lease.address, x)
        return lease if is_its_own else None

    def _find(self, x: Exchange, lease: Lease | None, now: float) -> int | None:
        """The address that the client has, had, or asks for, else a new one; ``LATER`` if that is being found out."""
        if lease is not None:
            if lease.state in ITS_CLIENTS:
                return lease.address
            if lease.state is DECLINED:
                if is_used_by(lease, x.chaddr) and self._can_lease(x, lease.address, now):
                    return lease.address
            elif self.is_grantable(x, lease.address, now):
                return lease.address
        wanted = x.request.requested_address
        if wanted is not None and self.is_grantable(x, wanted, now) and self.is_for(wanted, x):
            return wanted
        address = self._allocator.find(x, now, partial(self._offer_own_again, x))
        if address is None or address == LATER or self._can_lease(x, address, now):
            return address
        return None

    def may_have(self, x: Exchange, address: int) -> bool:
        """Whether ``address``, in an own block, is free for this client."""
        reservation = self._plan.reservation(address)
        if reservation is None:
            return self._leases.is_free(address)
        return reservation is x.terms.reservation and self._leases.is_open_to(address, x.key, x.chaddr)

    def is_grantable(self, x: Exchange, address: int, now: float) -> bool:
        """Whether the client would be offered ``address``, in an own block, and have it granted."""
        if address == x.terms.reserved:
            self._authority.open_reserved(address, now)
        return self.may_have(x, address) and self._can_lease(x, address, now)

    def _can_lease(self, x: Exchange, address: int, now: float) -> bool:
        """Whether a REQUEST for ``address``, in an own block, would be granted: what could not is not offered
        either."""
        shortest_s = min(x.terms.lease_s, SHORTEST_GRANT_S)
        return self._context.can_commit and self._authority.may_grant(address, shortest_s, now)

    def is_for(self, address: int, x: Exchange) -> bool:
        """Whether ``address`` is one for the client's subnet, and its own if it is reserved."""
        plan = self._plan
        if plan.zone_count == 1:
            return True
        return plan.zone_at(address) == x.terms.zone and (address == x.terms.reserved or plan.is_in_ranges(address))

    # --- offering -------------------------------------------------------------------------------

    def offer(self, x: Exchange, address: int, now: float) -> None:
        """Offer ``address``, of an own block, once it is certain that nobody uses it."""
        lease = self._leases.at(address)
        if lease is not None and lease.state is DECLINED:  # the client was found using it
            self._send(x, address, now)
            return
        is_checked = self._is_to_be_checked(x, address, lease) and self._arp_probes.user(address, now) != NOBODY
        name = x.request.name  # many clients do not say it again in their REQUEST
        if lease is None or lease.state not in ITS_CLIENTS:
            longest_s = self._granting.longest_s(address, x.key, x.chaddr, now)
            offered = self._leases.bind(address, x.key, x.chaddr, OFFERED, now + OFFER_LIFETIME_S, name)
            offered.granted_s = int(longest_s) if longest_s < math.inf else 0
        else:
            if lease.state is OFFERED:
                lease.expires_at = now + OFFER_LIFETIME_S
            if name and name != lease.hostname:
                lease.hostname, lease.held_until = name, 0.0  # what the store has does not cover the next renewal
        if is_checked or self._arp_probes.is_awaited(address):
            self._arp_probes.ask(address, x.terms.zone, now, partial(self._on_checked, x, address), x.key)
        else:
            self._send(x, address, now)
        self.ensure_supply(x.terms.zone, now)

    def _is_to_be_checked(self, x: Exchange, address: int, before: Lease | None) -> bool:
        """Whether somebody may use ``address``, whose latest binding is ``before``: a new address, or one that another
        client had. The client would itself answer for its own."""
        if not self._arp_probes.can_check(x, address):
            return False
        if before is not None and (
            self._leases.belongs(before, x.key, x.chaddr) or self._leases.is_its_hosts(before, x.chaddr)
        ):
            return self._leases.is_tainted(address)
        return self._checks_new or before is not None or self._leases.is_tainted(address)

    def _on_checked(self, x: Exchange, address: int, now: float) -> None:
        """It is known who uses the address that a client is to be offered."""
        current = self._exchanges.taken_up_again(x)
        if current is None or not self._is_bound_to(x, address) or not self._can_lease(x, address, now):
            return
        user = self._arp_probes.user(address, now)
        if user and not (user == x.mac and self._leases.taken_by(x.chaddr, current.terms.zone) <= 1):
            self._termination.take_out(address, user, now)
            self.offer_own(current, now)
            return
        self._leases.untaint(address)
        self._send(current, address, now)

    def _is_bound_to(self, x: Exchange, address: int) -> bool:
        lease = self._leases.at(address)
        return lease is not None and lease.state in ITS_CLIENTS and self._leases.belongs(lease, x.key, x.chaddr)

    def _commit(self, x: Exchange, address: int, now: float) -> bool:
        """Lease at once what would be offered (RFC 4039)."""
        lease_s = x.terms.lease_time_s(x.request.lease_time_s)
        granted_s = self._granting.bind(address, x.key, x.chaddr, lease_s, now, x.request)
        if granted_s > 0:
            self._arp_probes.forget(address)  # its client uses it from now on
            reply = partial(self._replies.ack, x, address, is_rapid=True)
            if self._granting.must_wait(address):
                self._granting.wait(address, granted_s, reply, now)
            else:
                reply(granted_s, now)
        return granted_s > 0

    def _send(self, x: Exchange, address: int, now: float) -> None:
        if self._policy.rapid_commit and x.request.rapid_commit and self._commit(x, address, now):
            return
        longest_s = self._granting.longest_s(address, x.key, x.chaddr, now)
        lease_s = self._authority.limit_s(address, x.terms.lease_time_s(x.request.lease_time_s), now)
        self._replies.offer(x, address, int(min(lease_s, longest_s)), now)

    def probed(self, event: AddressProbed, now: float) -> None:
        """Somebody answered for an address, or it is certain that nobody does."""
        self._arp_probes.probed(event, now)

    # --- waiting --------------------------------------------------------------------------------

    def wait(self, x: Exchange, now: float) -> None:
        """No address yet: remember the client, so that it is offered one as soon as there is one."""
        if self._wait_queue.add(x, now):
            self.ensure_supply(x.terms.zone, now)

    def serve_waiting(self, now: float) -> None:
        """Addresses became free: offer them to those who wait, and know ahead who uses the others."""
        self._wait_queue.serve(self._serve, now)
        for zone in self._arp_probes.links:
            self._probed_addresses.fill(zone, now)

    def _serve(self, x: Exchange, now: float) -> bool:
        """Offer a waiting client what there is for it now."""
        if x.terms.reserved is not None:
            if not self.is_grantable(x, x.terms.reserved, now):
                return False
            self.offer(x, x.terms.reserved, now)
            return True
        lease = self.lease_of(x, now)
        if lease is not None and lease.state in ITS_CLIENTS and not self._can_lease(x, lease.address, now):
            return False
        address = self._find(x, lease, now)
        if address is None:
            return False
        if address != LATER:
            self.offer(x, address, now)
        return True

    def ensure_supply(self, zone: int, now: float) -> None:
        """Have more blocks claimed when free addresses run short, and know ahead who uses those that there are."""
        self._probed_addresses.fill(zone, now)
        if zone == 0:
            self._inquirer.ensure_supply(now)
            return
        wanted = self._context.config.spare_leases + self._demand.in_zone(zone)
        missing = wanted - self._leases.free_in_zone(zone)
        if missing > 0:
            self._inquirer.supply_zone(zone, missing, now)

    # --- time -----------------------------------------------------------------------------------

    def deadline(self) -> float:
        """When :meth:`run` wants to be called next; infinity if never."""
        at = min(self._arp_probes.deadline(), self._probed_addresses.deadline())
        return min(at, self._wait_queue.deadline())

    def run(self, now: float) -> None:
        """Go on with what nobody answered for; forget clients that did not ask again."""
        self._arp_probes.run(now)
        self._probed_addresses.run(now)
        self._wait_queue.run(now)
