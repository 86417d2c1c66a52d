"""How bindings end: given back, declined, run out, or found in use by somebody else.

While this node was silent, another one that has a copy of a lease may have prolonged it. So the address of a lease that
has ended is KEPT for its client. It becomes free when no prolonged lease can be left, or as soon as all nodes with
copies have said that they did not prolong it. They are asked at once when a client gave its address back, else when
addresses are short.
"""

from __future__ import annotations

import logging
import math
from collections import OrderedDict
from typing import Final

from ..copies.replication import Replication
from ..copies.streams import Streams
from ..effects import ForgetLease, RunHook, SaveLease
from ..formatting import mac_text
from ..ownership.ownership import Ownership
from ..pool import dotted
from ..remedies import Remedy
from ..state.blocks import DRIFT
from ..state.component import Component, State
from ..state.internal_events import AddressesFree, LeasesAcknowledged
from ..state.lease import (
    ACTIVE,
    DECLINED,
    HELD,
    KEPT,
    LEASED,
    OFFERED,
    Lease,
    LeaseState,
    is_named_by,
    is_used_by,
    user_identity,
)
from ..state.limits import RateLimiter, remember
from ..state.timers import Timers

ANSWERED_WITHIN_S: Final = 2.0  # then whoever would take this node's place is to know that the address is kept
ASK_AGAIN_S: Final = 30.0  # while nodes with copies come, go or start anew
MAX_TOLD: Final = 4096  # addresses found in use that the log is told of only once
_NO_CHADDR: Final = bytes(16)
# RFC 5227 2.1.1: probing takes 7 s at most, and the ACK may have waited for the disk.
DECLINED_WITHIN_S: Final = 30.0
ANSWER_S: Final = 1.5  # within this an acknowledgement is with its client
CROWDED: Final = 8  # while fewer than one in so many blocks are free, somebody may wait for an address anywhere


class Endings(Component):
    """Ends bindings."""

    def __init__(self, state: State, ownership: Ownership, streams: Streams, replication: Replication) -> None:
        super().__init__(state)
        self._ownership = ownership
        self._streams = streams
        self._replication = replication
        self._to_ask: Timers[int] = Timers()  # from when on others may be asked about addresses whose leases ran out
        self._asked: Timers[int] = Timers()  # until when they may answer
        self._told_in_use: OrderedDict[int, bytes] = OrderedDict()  # addresses of which the log was told, and by whom
        self.configure()

    def configure(self) -> None:
        """Take a changed policy."""
        self._conflicts = self._context.config.policy.conflicts
        declines = self._conflicts.declines_per_client
        self._decline_rate = RateLimiter(declines / self._conflicts.probation_s, declines)

    # --- given back -----------------------------------------------------------------------------

    def release(self, address: int, now: float, *, is_hearsay: bool = False) -> None:
        """End the lease of ``address``, if it is leased here; its client is remembered. ``is_hearsay``: a peer tells of
        it. Nobody knows how long after the client did, which may have the address anew."""
        lease = self._leases.at(address)
        if lease is None or lease.state not in HELD:
            return
        self._tell(lease, "released")
        if not self._keep(lease, now, is_hearsay=is_hearsay):
            self._free(lease, LeaseState.RELEASED, now)
            self._save(lease)

    def _keep(self, lease: Lease, now: float, *, is_hearsay: bool) -> bool:
        """Keep the address of a lease that its client gave back, if another node may prolong it."""
        until = self._prolonged_until(lease, now)
        if until <= now:
            return False
        self._leases.keep(lease, until)
        if not is_hearsay:
            self._ask(lease, LeaseState.RELEASED, now)
        self._save(lease)
        return True

    def _prolonged_until(self, lease: Lease, now: float) -> float:
        """Up to when another node that stands in for this one may prolong a lease; now if none can."""
        index = self._context.pool.index_of(lease.address)
        may_be = self._context.has_stand_ins or not self._ownership.is_sure(index, now)
        if lease.state not in HELD or not may_be:
            return now
        return max(now, lease.expires_at + (0 if lease.state is KEPT else self._context.keep_s))

    def _free(self, lease: Lease, how: LeaseState, now: float) -> None:
        """Nobody has an address any more; its client is remembered."""
        self._leases.end(lease, how)
        lease.expires_at, lease.ending = now, None
        self._context.internal_events.append(AddressesFree())

    # --- whether others prolonged a lease ---------------------------------------------------------

    def _ask(self, lease: Lease, how: LeaseState, now: float) -> None:
        """Ask all with copies of a lease that has ended whether they prolonged it; later, if they cannot know now."""
        if not self._is_certain(lease, now):
            self._to_ask.set(lease.address, now + ASK_AGAIN_S)
            return
        lease.ending = how
        self._asked.set(lease.address, now + ANSWERED_WITHIN_S)
        self._replication.changed(lease.address, now)
        self._free_if_known(lease, now)

    def _is_certain(self, lease: Lease, now: float) -> bool:
        """Whether all who may have prolonged a lease can be asked, and remember."""
        index = self._context.pool.index_of(lease.address)
        is_certain = self._ownership.is_sure(index, now) and self._streams.can_be_asked(index)
        return is_certain or not self._context.has(Remedy.ENDED_LEASES)

    def _free_if_known(self, lease: Lease, now: float) -> None:
        """If all with copies know that a lease has ended, and none of them prolonged it, its address is free."""
        is_known = self._streams.is_known_everywhere(lease.address) or not self._context.has(Remedy.ENDED_LEASES)
        if lease.ending is not None and is_known and self._is_certain(lease, now):
            self._context.count("dhcp.leases_reclaimed")
            self._free(lease, lease.ending, now)

    def on_acknowledged(self, news: LeasesAcknowledged, now: float) -> None:
        """Another node knows how some addresses stand."""
        leases = [self._leases.at(address) for address in news.addresses]
        for lease in [lease for lease in leases if lease is not None and lease.ending is not None]:
            if news.are_prolonged:
                self._keep_on(lease, now)
            else:
                self._free_if_known(lease, now)

    def _keep_on(self, lease: Lease, now: float) -> None:
        """Somebody prolonged a lease, or may have: its address is kept after all, and all with copies are told so."""
        lease.ending = None
        self._replication.changed(lease.address, now)

    # --- run out ----------------------------------------------------------------------------------

    def _expire(self, lease: Lease, now: float) -> None:
        """The client did not renew here. It may count its lease from the answer, which waited for the disk, and by a
        slower clock. Where another node may have stood in for this one, the address waits for longer."""
        self._tell(lease, "expired")
        until, is_over_at = self._prolonged_until(lease, now), now + ANSWER_S + DRIFT * self._context.longest_lease_s
        if until > now:
            self._to_ask.set(lease.address, is_over_at)
        self._leases.keep(lease, max(until, is_over_at))

    def _is_short(self) -> bool:
        """Whether somebody may wait for an address: here, or anywhere in a crowded pool."""
        is_crowded = len(self._table.free) * CROWDED < self._context.pool.block_count
        return self._demand.total > 0 or is_crowded

    # --- in use by somebody else ------------------------------------------------------------------

    def may_decline(self, address: int, identity: bytes, chaddr: bytes, now: float) -> bool:
        """Whether a client may say that ``address`` is in use: it found that out when it got the address, not later."""
        lease = self._leases.at(address)
        if lease is None or lease.state not in ACTIVE or not is_named_by(lease, identity, chaddr):
            return False
        return lease.state is OFFERED or now - lease.renewed_at <= DECLINED_WITHIN_S

    def decline(self, address: int, now: float, *, is_hearsay: bool = False) -> None:
        """Its client found ``address``, offered or leased here, in use: nobody gets it for a while. Past the caps it is
        given back instead, and probed before it is offered to anybody else. ``is_hearsay``: as for a release."""
        lease = self._leases.at(address)
        if lease is None or lease.state not in ACTIVE:
            return
        self._tell(lease)
        if not self._decline_rate.allows(lease.chaddr, now) or self._has_declined_enough():
            self._context.count("dhcp.drop.too-many-declines")
            self._context.log(logging.WARNING, "too-many-declines", address=dotted(address), mac=mac_text(lease.chaddr))
            self._leases.taint(address)
            if not self._keep(lease, now, is_hearsay=is_hearsay):
                self._forget(lease)
            return
        self._put_on_probation(address, lease.identity, lease.chaddr, self._prolonged_until(lease, now), now)
        self._context.log(
            logging.WARNING, "address-declined", address=dotted(address), mac=mac_text(lease.chaddr),
            seconds=self._conflicts.probation_s,
        )  # fmt: skip

    def take_out(self, address: int, user: bytes, now: float) -> None:
        """The device with hardware address ``user`` uses ``address``, of an own block, without a lease. Nobody else
        gets it for a while, nor before the lease ends that somebody may have of it."""
        if not self._leases.has_block(self._context.pool.index_of(address)):
            return  # it was lost since somebody was asked
        lease, client, until = self._leases.at(address), _NO_CHADDR, now
        if lease is not None:
            client = lease.chaddr if lease.state in ACTIVE else client
            until = max(self._prolonged_until(lease, now), lease.expires_at if lease.state is LEASED else now)
            self._tell(lease)
        self._put_on_probation(address, user_identity(user), user.ljust(len(_NO_CHADDR), b"\0"), until, now)
        self._context.count("dhcp.conflicts")
        if self._told_in_use.get(address) == user:
            return
        remember(self._told_in_use, address, user, MAX_TOLD)
        self._context.log(
            logging.WARNING, "address-in-use", address=dotted(address), mac=mac_text(client), by=mac_text(user),
            seconds=self._conflicts.probation_s,
        )  # fmt: skip

    def _put_on_probation(self, address: int, identity: bytes, chaddr: bytes, until: float, now: float) -> None:
        """Nobody else gets an address for a while, nor before ``until``."""
        probation_ends = max(until, now + self._conflicts.probation_s)
        self._save(self._leases.bind(address, identity, chaddr, DECLINED, probation_ends))
        self._leases.keep_out_of_service(address, until)

    def put_back(self, address: int, user: bytes) -> None:
        """What the device ``user`` answered for ``address`` says nothing about it."""
        lease = self._leases.at(address)
        if lease is not None and is_used_by(lease, user):
            self.abandon(lease)

    def abandon(self, lease: Lease) -> None:
        """Nobody has the address of a binding any more, and no other node can have prolonged it."""
        self._tell(lease, "released")
        self._forget(lease)
        self._context.internal_events.append(AddressesFree())

    def _forget(self, lease: Lease) -> None:
        self._leases.forget(lease)
        self._context.effects.append(ForgetLease(lease.address))

    def _has_declined_enough(self) -> bool:
        leases = self._leases
        own = sum(leases.free_in_zone(zone) for zone in range(leases.plan.zone_count))
        own += leases.offered_count + leases.leased_count + leases.kept_count + leases.declined_count
        return leases.declined_count >= max(1, int(own * self._conflicts.max_declined_share))

    # --- telling ------------------------------------------------------------------------------------

    def _save(self, lease: Lease) -> None:
        """The lease was ended: what the store says about prolonging it is void."""
        lease.granted_s, lease.held_until = 0, 0.0
        self._context.effects.append(SaveLease(lease.stored()))

    def _tell(self, lease: Lease, how: str = "") -> None:
        """If an address was leased, hooks are told that it is not any more; and the log, if it is to say how."""
        if lease.state is LEASED:
            address, mac = dotted(lease.address), mac_text(lease.chaddr)
            self._context.effects.append(RunHook(("release", address, mac)))
            if how:
                self._context.log(logging.INFO, f"lease-{how}", address=address, mac=mac)

    # --- time ---------------------------------------------------------------------------------------

    def deadline(self) -> float:
        """When :meth:`run` wants to be called next; infinity if never."""
        at = min(self._asked.next_at(), self._to_ask.next_at() if self._is_short() else math.inf)
        expiry = self._leases.next_expiry_at()
        return at if expiry is None else min(at, expiry)

    def run(self, now: float) -> None:
        """End what has run out."""
        while (address := self._asked.pop(now)) is not None:
            lease = self._leases.at(address)
            if lease is not None and lease.ending is not None:
                self._keep_on(lease, now)
        while self._is_short() and (address := self._to_ask.pop(now)) is not None:
            lease = self._leases.at(address)
            if lease is not None and lease.state is KEPT:
                self._ask(lease, LeaseState.EXPIRED, now)
        while (lease := self._leases.pop_expired(now)) is not None:
            if lease.state is LEASED:
                self._expire(lease, now)
            elif lease.state is KEPT:
                self._free(lease, LeaseState.EXPIRED, now)
            else:
                if lease.state is DECLINED:
                    self._leases.taint(lease.address)
                self._leases.forget(lease)
                self._context.internal_events.append(AddressesFree())
