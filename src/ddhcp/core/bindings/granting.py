"""Leasing an address of an own block to a client, here or at another node."""

from __future__ import annotations

import logging
import math
from typing import Final

from ..effects import ProlongLease, RunHook, SaveLease
from ..formatting import mac_text
from ..ownership.ownership import Ownership
from ..pool import dotted
from ..state.component import Component, State
from ..state.lease import HELD, ITS_CLIENTS, KEPT, LEASED, OFFERED, Lease, is_twin
from ..state.leases import FEW_FREE, SHORTEST_GRANT_S
from ..state.peers import address_text
from .endings import Endings

# Whoever takes addresses in made-up names has most of them back within this, while clients that are there renew.
FIRST_LEASE_S: Final = 120
REPEATED_S: Final = 10  # a REQUEST that comes so soon after the first one says the same again
_SAMPLES: Final = 16  # blocks of a subnet that are looked at


class Granting(Component):
    """Binds addresses, for as long as their blocks are promised, and has that stored."""

    def __init__(self, state: State, ownership: Ownership, endings: Endings) -> None:
        super().__init__(state)
        self._ownership = ownership
        self._endings = endings

    def bind(
        self, address: int, key: bytes, chaddr: bytes, lease_s: int, now: float, hostname: bytes = b"", at: bytes = b""
    ) -> int:
        """Lease an address that is free or the client's own. ``at``: the node in whose realm the client is, b"" if it
        is here. Returns the seconds granted, 0 if none may be."""
        leases = self._leases
        holder = leases.at(address)
        former_chaddr = holder.chaddr if holder is not None and holder.state is LEASED else chaddr
        is_its_own = holder is not None and holder.state in ITS_CLIENTS and holder.chaddr == chaddr
        if holder is not None and is_its_own and (is_twin(holder) or (holder.identity[:1] == b"\0" != key[:1])):
            key = holder.identity  # it sent its client identifier before and leaves it out now
        other = leases.beside(address, key)
        before = holder.state if holder is not None else None
        is_new = holder is None or before not in HELD or holder.identity != key
        if is_new or (holder is not None and holder.granted_s == FIRST_LEASE_S):
            lease_s = int(min(lease_s, self.longest_s(address, key, chaddr, now)))
        previous_end = holder.expires_at if holder is not None else now
        lease = leases.bind(address, key, chaddr, LEASED, now + lease_s, hostname)
        index = self._context.pool.index_of(address)
        granted_s = self._ownership.promise(index, lease_s, now)
        if granted_s < min(lease_s, SHORTEST_GRANT_S):  # the link is down and what was promised runs out
            self._context.count("dhcp.unpromised")
            if before is LEASED:
                lease.expires_at = previous_end
            elif before is KEPT:
                leases.keep(lease, previous_end)
            else:
                leases.forget(lease)
            return 0
        if other is not None:
            self._leave(other, now)
        if former_chaddr != chaddr:  # another card of the same host
            self._context.effects.append(RunHook(("release", dotted(address), mac_text(former_chaddr))))
        lease.expires_at, lease.renewed_at = now + granted_s, now
        if is_new:
            lease.since, lease.place = now, b""
        if lease.place != at:
            self._note_move(lease, at, now)
        if lease.is_covered(granted_s):
            self._context.effects.append(ProlongLease(address, self._ownership.counts_on(index, granted_s, now)))
        else:
            self._context.effects.append(SaveLease(lease.cover(granted_s, self._context.config.renewal_slack_s)))
        return granted_s

    def _note_move(self, lease: Lease, at: bytes, now: float) -> None:
        lease.place, lease.moved_at = at, now
        peer = self._peers.get(at)
        self._context.log(
            logging.INFO, "client-moved", address=dotted(lease.address), mac=mac_text(lease.chaddr),
            to=address_text(at) if at else "here", **({"name": peer.name} if peer is not None and peer.name else {}),
        )  # fmt: skip

    def longest_s(self, address: int, key: bytes, chaddr: bytes, now: float) -> float:
        """For how many seconds a client may have ``address`` at first, if it is new here and few others are free:
        hardware addresses are as easily made up as client identifiers. Infinity if nothing speaks against any time."""
        lease = self._leases.at(address)
        if lease is not None and self._leases.belongs(lease, key, chaddr):
            is_repeated = lease.granted_s == FIRST_LEASE_S and now - (lease.since or -math.inf) < REPEATED_S
            return lease.granted_s or math.inf if lease.state is OFFERED or is_repeated else math.inf
        if self._leases.plan.reservation(address) is not None:
            return math.inf
        return FIRST_LEASE_S if self._is_scarce(self._leases.plan.zone_at(address) or 0) else math.inf

    def _is_scarce(self, zone: int) -> bool:
        """Whether few addresses of a subnet are free, here and in blocks that could be claimed."""
        if not self._leases.is_nearly_full(zone):
            return False
        free, count = self._table.free, self._context.pool.block_count
        if not zone:
            return len(free) * FEW_FREE < count
        sampled = [i for blocks in self._leases.plan.blocks_of(zone) for i in blocks[:: 1 + len(blocks) // _SAMPLES]]
        return sum(index in free for index in sampled) * FEW_FREE < len(sampled)

    def is_crowded(self, chaddr: bytes, zone: int) -> bool:
        """Whether as many clients as may have addresses behind this hardware address."""
        most = self._context.config.policy.limits.identities_per_mac
        return 0 < most <= self._leases.taken_by(chaddr, zone)

    def _leave(self, other: Lease, now: float) -> None:
        """One client, one address in a subnet (RFC 2131 2.1): it has chosen another one than this."""
        if other.state is OFFERED:
            self._leases.forget(other)
        elif other.state in HELD:
            self._endings.release(other.address, now)
