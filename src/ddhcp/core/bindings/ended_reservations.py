"""Withhold the address of an ended reservation, which a partner may have leased unheard to the former host."""

from __future__ import annotations

from collections.abc import Mapping

from ...dhcp import keys
from ...primitives.identifiers import FORMER_HOST, Address, BlockIndex, NodeIdentity
from ..identity.peer import Peer
from ..ipv6.prefix import BITS
from ..pool import FIRST_SLOT
from ..state.component import Component, State
from ..state.lease import KEPT, SELF
from ..state.replica_sets import NOBODY
from .record_publisher import REASSIGN, Publisher
from .unclaimed_blocks import UnclaimedBlocks


class EndedReservations(Component):
    """Applies rule 8 by records, which are replicated and outlast a restart.

    An unreachable partner becomes the address's allocator. A partner may also have given the former host a full-length
    lease without replicating it. So an address that is dynamic now is recorded as that host's expired lease. Like any
    other, that lease is freed when the partners agree (rule 4), or a lease time after one is declared down (rule 5).
    """

    def __init__(self, state: State, publisher: Publisher, unclaimed: UnclaimedBlocks) -> None:
        super().__init__(state)
        self._publisher = publisher
        self._unclaimed = unclaimed
        self._unconfirmed: dict[BlockIndex, dict[Address, float]] = {}  # when each ended; until its block is stored

    def on_ended(self, reserved_at: Mapping[Address, float], now: float) -> None:
        """React to an edit that has taken addresses from their hosts. ``reserved_at``: when each was reserved."""
        plan, missing, lost = self._leases.plan, self._missing_partners(), self._lost_partners()
        has_partner = not all(peer.is_down for peer in self._peers.partners.values())
        for address in filter(plan.is_in_ranges, reserved_at) if missing or lost or has_partner else ():
            index, since = self._context.pool.index_of(address), reserved_at[address]
            if missing:
                self._leave_to(missing[0], address, now)
            elif knew := {x: at for x, at in lost.items() if since < at and now < self._times.leases_end_at(index, at)}:
                self._allow_for(knew, address, now)
            elif has_partner:
                self._unconfirmed.setdefault(index, {})[address] = now
                self._replica_sets.to_review[index] = None

    def review(self, index: BlockIndex, now: float) -> None:
        """Protect a stored block's addresses. A partner counts as reachable for some seconds after its failure."""
        for address, ended_at in self._unconfirmed.pop(index, {}).items():
            is_unheard = any(x.heard_at <= ended_at and not x.is_down for x in self._peers.partners.values())
            if is_unheard and self._is_unbound_and_dynamic(address):
                self._keep_for_host(address, None, now, now)

    def on_peer_changed(self, peer: Peer, now: float) -> None:
        """Protect the addresses in blocks that are not stored, if a partner has failed without learning of the edit."""
        if not peer.partner_address or not peer.is_unreachable:
            return
        for addresses in self._unconfirmed.values():
            for address, ended_at in addresses.items():
                if peer.heard_at <= ended_at and self._leases.plan.is_in_ranges(address):
                    self._leave_to(peer, address, now)

    def _missing_partners(self) -> list[Peer]:
        """Return those that cannot be reached and are not down, also a predecessor that this node has never met."""
        sets = self._replica_sets
        unmet = [self._peers.get(x) for x in sets.unmet_members() if self._context.has_partner and sets.shared_with(x)]
        return [x for x in [*self._peers.partners.values(), *unmet] if x and x.is_unreachable and not x.is_down]

    def _lost_partners(self) -> dict[NodeIdentity, float]:
        """Return the members that are down and have not returned, with the instants of their loss."""
        lost = self._replica_sets.lost_members() if self._context.has_partner else {}
        return {
            node: at for node, at in lost.items() if (x := self._peers.get(node)) is None or not x.is_up or x.is_down
        }

    def _leave_to(self, peer: Peer, address: Address, now: float) -> None:
        self._unclaimed.open_with([peer], address, now)
        replicas = self._replica_sets.get(self._context.pool.index_of(address))
        if replicas is None:
            return
        if peer.address not in replicas.members:  # a newcomer has claimed the block
            self._replica_sets.join(replicas, peer.address)
        is_ours = self._leases.allocator(address) in (SELF, NOBODY) and replicas.has_live(peer.address)
        if (lease := self._leases.binding(address)) is not None:
            lease.since = None  # the partner may have the binding too, so its end needs agreement
        elif self._leases.plan.is_dynamic(address):
            self._keep_for_host(address, peer.address if is_ours else None, now, now)
        elif is_ours:
            self._publisher.publish(address, REASSIGN, now, peer.address)

    def _allow_for(self, lost: dict[NodeIdentity, float], address: Address, now: float) -> None:
        if not self._is_unbound_and_dynamic(address):
            return
        self._unclaimed.open_with([], address, now)
        if (replicas := self._replica_sets.get(self._context.pool.index_of(address))) is not None:
            for node, at in lost.items():
                self._replica_sets.list_loss(replicas, node, at)
            self._keep_for_host(address, None, max(lost.values()), now)

    def _is_unbound_and_dynamic(self, address: Address) -> bool:
        return self._leases.plan.is_dynamic(address) and self._leases.binding(address) is None

    def _keep_for_host(self, address: Address, allocator: NodeIdentity | None, lost_at: float, now: float) -> None:
        """Record an ended binding of the former host, which only a partner lost at ``lost_at`` can know."""
        plan, kind = self._leases.plan, 0
        if address >= FIRST_SLOT and (slot := plan.binding6(address, b"")) is not None:
            kind = keys.IA_NA if slot.length == BITS else keys.IA_PD
        key = keys.for_former_host(address, kind)
        chaddr = keys.ia_chaddr(key) if kind else keys.NO_CHADDR
        lease = self._leases.bind(address, key, chaddr, KEPT, now, FORMER_HOST.encode())
        lease.since, lease.term_s = None, self._times.longest_at_s(self._context.pool.index_of(address), lost_at)
        lease.ipv6 = plan.binding6(address, key) if kind else None
        self._publisher.publish(address, REASSIGN, now, allocator)
