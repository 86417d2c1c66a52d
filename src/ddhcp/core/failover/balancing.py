"""Pass free addresses to other replica set members, so that each server of a subnet can serve new clients alone."""

from __future__ import annotations

import math
from typing import Final

from ..membership.placement import Placement
from ..ownership.inquirer import Inquirer
from ..replication.publisher import REASSIGN, Publisher
from ..state.blocks import BlockState
from ..state.component import Component, State
from ..state.lease import SELF
from ..state.peers import Peer
from ..state.replica_sets import ReplicaSet
from .takeover import Takeover

INTERVAL_S: Final = 0.5
RETRY_S: Final = 5.0  # while blocks are claimed for a partner
ZONES_AT_ONCE: Final = 128
SAMPLED_BLOCKS: Final = 64  # of a subnet, to estimate the unclaimed shares without a scan
FAIR: Final = 0.7  # a partner with less than this part of this node's free addresses gets more,
PLENTY: Final = 2048  # unless it has this many


class AddressBalancer(Component):
    """Evens out the free addresses of failover partners.

    Unclaimed blocks count for the node that can claim them alone.
    """

    def __init__(
        self, state: State, placement: Placement, inquirer: Inquirer, publisher: Publisher, takeover: Takeover
    ) -> None:
        super().__init__(state)
        self._placement = placement
        self._inquirer = inquirer
        self._publisher = publisher
        self._takeover = takeover
        self._not_before = -math.inf
        self._retry: dict[int, None] = {}
        self._retry_at = math.inf
        self._balanced: dict[tuple[int, bytes], int] = {}  # by zone and partner, the free addresses of all at that time

    def reset(self) -> None:
        """Schedule a rebalancing of all free addresses, as the failover partners or the subnets have changed."""
        self._balanced.clear()
        self._leases.changed_zones.update(dict.fromkeys(range(self._leases.plan.zone_count)))

    def return_unneeded(self, replicas: ReplicaSet, now: float) -> None:
        """Pass on the free addresses that another replica set member can use and this node cannot."""
        leases, index = self._leases, replicas.index
        if not leases.is_open(index):
            return
        block = self._table.get(index)
        for peer in replicas.current_peers():
            if not self._can_allocate(replicas, peer, now):
                continue
            # In a mesh the announcing node holds all free addresses, so that it can give the block up.
            collects = block is not None and block.is_claimed_by(peer.address) and not peer.partner_address
            for address in leases.unbound_at(index, SELF):
                here, there = self._context.serves(address), peer.serves(address)
                if there > here or (collects and there == here):
                    self._publisher.publish(address, REASSIGN, now, peer.address)

    def _can_allocate(self, replicas: ReplicaSet, peer: Peer, now: float) -> bool:
        return self._takeover.allocates_from(replicas, peer.address) <= now

    def deadline(self) -> float:
        """Return when :meth:`run` is due to balance free addresses between failover partners, infinity if never."""
        is_due = self._peers.partners and self._leases.changed_zones
        return max(self._not_before, self._context.started_at) if is_due else self._retry_at

    def run(self, now: float) -> None:
        """Rebalance free addresses between failover partners in the address ranges where they have changed."""
        if now < self.deadline():
            return
        changed = self._leases.changed_zones
        if now >= self._retry_at:
            changed |= self._retry
            self._retry, self._retry_at = {}, math.inf
        self._not_before = now + INTERVAL_S
        partners = [peer for peer in self._peers.partners.values() if not peer.is_unreachable]
        for zone in list(changed)[:ZONES_AT_ONCE]:
            del changed[zone]
            if partners and zone < self._leases.plan.zone_count:
                self._balance(zone, partners, now)

    def _balance(self, zone: int, partners: list[Peer], now: float) -> None:
        leases = self._leases
        shares, claimable = self._unclaimed(zone, now)
        total = leases.free_in_zone(zone) + sum(leases.free_at(zone, peer.address) for peer in partners)
        for peer in partners:
            # Partners that store different blocks can each think the other poorer, and would never stop passing.
            if self._balanced.pop((zone, peer.address), None) == total:
                self._balanced[zone, peer.address] = total
                continue
            ours = leases.free_in_zone(zone) + shares.get(self._context.address, 0)
            theirs = leases.free_at(zone, peer.address) + shares.get(peer.address, 0)
            count = min((ours - theirs) // 2, PLENTY - theirs)
            if count <= 0 or theirs >= FAIR * ours or not peer.serves(leases.plan.address_in(zone)):
                continue
            lacking = count - leases.free_in_zone(zone)
            passed = self._pass(zone, peer, count, now)
            if lacking > 0 and not any(zone in leases.plan.zones_in(index) for index in self._table.claiming):
                for index in claimable[: math.ceil(lacking / self._context.pool.block_size)]:
                    self._inquirer.want_if_available(index, now)
            if passed == count or (passed and self._is_ready(peer, now)):
                self._balanced[zone, peer.address] = total
            if passed < count:
                self._retry[zone], self._retry_at = None, min(self._retry_at, now + RETRY_S)

    def _is_ready(self, peer: Peer, now: float) -> bool:
        return all(self._can_allocate(x, peer, now) for x in self._replica_sets.shared_with(peer.address))

    def _pass(self, zone: int, peer: Peer, count: int, now: float) -> int:
        """Pass up to ``count`` addresses to a failover partner, those that would be used last. Returns how many."""
        passed = 0
        for index in reversed(self._leases.blocks_with_free(zone)):
            replicas = self._replica_sets.get(index)
            if replicas is None or not self._can_allocate(replicas, peer, now):
                continue
            for address in list(self._leases.free_in_block(index, zone))[::-1]:
                self._publisher.publish(address, REASSIGN, now, peer.address)
                passed += 1
                if passed == count:
                    return passed
        return passed

    def _unclaimed(self, zone: int, now: float) -> tuple[dict[bytes, int], list[int]]:
        """Estimate the addresses in each node's unclaimed blocks of a range group; also return some of this node's."""
        plan = self._leases.plan
        extents = plan.blocks_of(zone)
        weight = 1 + sum(map(len, extents)) // SAMPLED_BLOCKS
        offset = self._context.rng.randrange(weight)
        sample = [index for blocks in extents for index in blocks[offset::weight]]
        shares: dict[bytes, int] = {}
        claimable = []
        for index in sample:
            if self._table.state(index) is BlockState.FREE and plan.is_useful(index, zone):
                node = self._placement.keepers(index, 1, lambda address: True, now)[0]
                shares[node] = shares.get(node, 0) + weight * len(plan.dynamic_addresses(index))
                if node == self._context.address:
                    claimable.append(index)
        return shares, claimable
