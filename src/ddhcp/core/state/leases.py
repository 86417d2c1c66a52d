"""The bindings of the addresses in this node's own blocks, and the search for a free one."""

from __future__ import annotations

import zlib
from collections import OrderedDict
from collections.abc import Collection, Iterable, Iterator, Sequence, Set
from operator import attrgetter
from typing import Final

from ..pool import Pool
from ..records import StoredLease
from .address_plan import AddressPlan
from .expiry_queue import ExpiryQueue
from .lease import (
    DECLINED,
    HELD,
    ITS_CLIENTS,
    KEPT,
    LEASED,
    OFFERED,
    TAKEN,
    Lease,
    LeaseState,
    belongs,
    is_taken,
)
from .limits import remember
from .subnet_leases import SubnetLeases

MAX_FORMER: Final = 16384  # clients remembered that had an address which is another's now, some 2 MB
FEW_FREE: Final = 4  # fewer than one in so many
SHORTEST_GRANT_S: Final = 10  # less is not worth acknowledging: the client would do nothing but renew

_crc32: Final = zlib.crc32  # by a name of its own: in compiled code looking it up takes as long as it does


class _BlockLeases:
    """The addresses of one own block. ``bindings``: the latest of each, by its place in the block. ``free``: in order
    of use (never used first, then the longest unused), of those that anyone may have."""

    __slots__ = ("bindings", "declined", "free", "kept", "leased", "offered", "serving", "subnet")

    def __init__(self, size: int, free: dict[int, None], subnet: SubnetLeases) -> None:
        self.bindings: list[Lease | None] = [None] * size
        self.free = free
        self.subnet = subnet
        self.serving = True
        self.offered = 0
        self.leased = 0
        self.kept = 0
        self.declined = 0


class LeaseTable:
    """Bindings by address, and by subnet and client; free addresses by block and zone (see :class:`AddressPlan`). The
    zones are the subnets.

    Some addresses are blocked: never handed out (network, broadcast, server, router). Some are reserved for one client
    by ``plan``: they are not among the free ones, and may still be bound. ``free_count``: free addresses of zone 0;
    ``offered_count``, ``leased_count``, ``kept_count``, ``declined_count``: of all. All operations are constant time
    but for the expiry heap (logarithmic).
    """

    def __init__(self, pool: Pool, plan: AddressPlan) -> None:
        self._pool = pool
        self.plan = plan
        self._blocked: set[int] = set()
        self._size = 0
        self._subnets = [SubnetLeases() for _ in range(plan.zone_count)]  # by zone
        self._blocks: dict[int, _BlockLeases] = {}
        self._tainted: set[int] = set()
        self._former: OrderedDict[bytes, None] = OrderedDict()  # clients that stayed, whose address somebody else got
        self._expiries = ExpiryQueue(self.at)
        self._unfilled: list[int] | None = None  # blocks whose free addresses are not known before all bindings are
        self.offered_count = 0
        self.leased_count = 0
        self.kept_count = 0
        self.declined_count = 0

    def __len__(self) -> int:
        return self._size

    def __iter__(self) -> Iterator[Lease]:
        for block in self._blocks.values():
            for lease in block.bindings:
                if lease is not None:
                    yield lease

    def replan(self, plan: AddressPlan) -> bool:
        """Take a changed plan; whether zones may have changed. No binding ends. If they have it is found anew what is
        free to whom, which takes time for all of it."""
        before_plan, self.plan, self._pool = self.plan, plan, plan.pool
        reserved_otherwise = plan.reserved_otherwise(before_plan)
        if reserved_otherwise is not None:
            for address in reserved_otherwise:
                self._free_or_take(address)
            return False
        self._subnets = [SubnetLeases() for _ in range(plan.zone_count)]
        for index, block in self._blocks.items():
            before, block.subnet = block.subnet, self._subnets[plan.zone_of(index)]
            block.subnet.size += self._pool.block_size
            block.free = {address: None for address in self._addresses(index) if self._is_for_anyone(address)}
            if block.serving:
                self._open(index, block)
            for lease in block.bindings:
                if lease is not None and lease.state is DECLINED:
                    block.subnet.put_out_of_service(lease.address, before.put_back(lease.address))
        for lease in sorted(self, key=attrgetter("expires_at")):
            subnet = self._subnet_at(lease.address)
            subnet.clients.restored(lease)
            if lease.state is OFFERED:
                subnet.offers[lease.address] = None
        return True

    def _free_or_take(self, address: int) -> None:
        """Other clients than before may get ``address``."""
        index = self._pool.index_of(address) if address in self._pool else -1
        block = self._blocks.get(index)
        if block is None:
            return
        is_free = self._is_for_anyone(address)
        if is_free and address not in block.free:
            self._give_back(index, block, address)
        elif address in block.free and not is_free:
            self._take(index, block, address)

    def _is_for_anyone(self, address: int) -> bool:
        lease = self.at(address)
        is_bound = lease is not None and lease.state in TAKEN
        return not is_bound and address not in self._blocked and self.plan.is_for_anyone(address)

    # --- blocks ---------------------------------------------------------------------------------

    def add_block(self, index: int) -> None:
        """The addresses of block ``index`` may be leased from now on. Nothing happens if they may already."""
        if index in self._blocks:
            return
        block = self._blocks[index] = _BlockLeases(self._pool.block_size, {}, self._subnets[self.plan.zone_of(index)])
        block.subnet.size += self._pool.block_size
        if self._unfilled is not None:
            self._unfilled.append(index)
            return
        block.free = self._for_anyone(index)
        self._open(index, block)

    def _for_anyone(self, index: int) -> dict[int, None]:
        """The addresses of a block that are free when it has no bindings."""
        zone = self.plan.zone_of(index)
        free = {address: None for address in self.plan.for_anyone(index) if self.plan.zone_at(address) == zone}
        for address in self._blocked.intersection(free):
            del free[address]
        return free

    def drop_block(self, index: int) -> list[Lease]:
        """Forget block ``index`` and its bindings; returns the bindings it had, of any state."""
        block = self._blocks.pop(index, None)
        if block is None:
            return []
        if block.serving:
            self._close(index, block)
        self.offered_count -= block.offered
        self.leased_count -= block.leased
        self.kept_count -= block.kept
        self.declined_count -= block.declined
        dropped = [lease for lease in block.bindings if lease is not None]
        self._size -= len(dropped)
        subnet = block.subnet
        subnet.size -= self._pool.block_size
        for lease in dropped:
            subnet.offers.pop(lease.address, None)
            subnet.put_back(lease.address)
            subnet.clients.forget(lease)
        self._tainted.difference_update(self._addresses(index))
        return dropped

    def suspend_block(self, index: int) -> None:
        """Keep the bindings of block ``index``, but hand out nothing from it until :meth:`resume_block`."""
        block = self._blocks[index]
        if block.serving:
            block.serving = False
            self._close(index, block)

    def resume_block(self, index: int) -> None:
        """Block ``index`` may be leased from again; it is added if it is new."""
        block = self._blocks.get(index)
        if block is None:
            self.add_block(index)
        elif not block.serving:
            block.serving = True
            self._open(index, block)

    def _open(self, index: int, block: _BlockLeases) -> None:
        block.subnet.free_count += len(block.free)
        if block.free:
            block.subnet.with_free[index] = None

    def _close(self, index: int, block: _BlockLeases) -> None:
        block.subnet.free_count -= len(block.free)
        block.subnet.with_free.pop(index, None)

    def _addresses(self, index: int) -> range:
        first = self._pool.first_address(index)
        return range(first, first + self._pool.block_size)

    @property
    def block_indices(self) -> Collection[int]:
        """The indices of the blocks whose bindings are kept here."""
        return self._blocks.keys()

    def has_block(self, index: int) -> bool:
        """Whether the bindings of block ``index`` are kept here."""
        return index in self._blocks

    def in_block(self, index: int) -> Iterator[Lease]:
        """The latest bindings of the addresses of block ``index``, of any state."""
        block = self._blocks.get(index)
        for lease in block.bindings if block is not None else ():
            if lease is not None:
                yield lease

    def reserve(self, address: int) -> None:
        """``address`` is never handed out from now on; an unexpired lease on it runs out by itself."""
        self._blocked.add(address)
        index = self._pool.index_of(address)
        block = self._blocks.get(index)
        if block is not None and address in block.free:
            self._take(index, block, address)

    def unreserve(self, address: int) -> None:
        """The opposite of :meth:`reserve`."""
        self._blocked.discard(address)
        index = self._pool.index_of(address)
        block = self._blocks.get(index)
        lease = self.at(address)
        is_bound = lease is not None and lease.state in TAKEN
        if block is None or is_bound or address in block.free or not self._is_for_anyone(address):
            return
        self._give_back(index, block, address)

    def reserved_blocks(self) -> set[int]:
        """The indices of the blocks, whoever owns them, in which addresses are never handed out."""
        return {self._pool.index_of(address) for address in self._blocked if address in self._pool}

    def is_reserved(self, address: int) -> bool:
        """Whether ``address`` is never handed out."""
        return address in self._blocked

    @property
    def free_count(self) -> int:
        """How many addresses outside the subnets are free."""
        return self._subnets[0].free_count

    def free_in_zone(self, zone: int) -> int:
        """How many addresses of a zone are free."""
        return self._subnets[zone].free_count

    def is_nearly_full(self, zone: int) -> bool:
        """Whether few of the addresses are free that this node has in a zone."""
        subnet = self._subnets[zone]
        return subnet.free_count * FEW_FREE < subnet.size

    def free_beside(self, index: int) -> int:
        """How many addresses are free in the zone of own block ``index``, that block not counted."""
        block = self._blocks[index]
        return block.subnet.free_count - (len(block.free) if block.serving else 0)

    def usage(self, index: int) -> tuple[int, int]:
        """(offered, leased) of own block ``index``."""
        block = self._blocks[index]
        return block.offered, block.leased

    def is_unused(self, index: int) -> bool:
        """Whether own block ``index`` has no offer, no lease, and no kept or declined address."""
        block = self._blocks[index]
        return not (block.offered or block.leased or block.kept or block.declined)

    # --- lookup ---------------------------------------------------------------------------------

    def at(self, address: int) -> Lease | None:
        """The latest binding of ``address``, of any state."""
        pool = self._pool
        if address not in pool:
            return None
        index = pool.index_of(address)
        block = self._blocks.get(index)
        return None if block is None else block.bindings[address - pool.first_address(index)]

    def _put(self, address: int, lease: Lease | None) -> None:
        """Make ``lease`` the latest binding of ``address``, in a block of ours; None: it has none."""
        index = self._pool.index_of(address)
        bindings, place = self._blocks[index].bindings, address - self._pool.first_address(index)
        self._size += (lease is not None) - (bindings[place] is not None)
        bindings[place] = lease

    def of(self, identity: bytes, chaddr: bytes) -> Lease | None:
        """This client's binding, in whichever subnet it has one; before all others one that it holds."""
        found = self.all_of(identity, chaddr)
        return next((lease for lease in found if lease.state in HELD), found[0] if found else None)

    def all_of(self, identity: bytes, chaddr: bytes) -> list[Lease]:
        """This client's bindings, at most one in each subnet."""
        found = []
        for subnet in self._subnets:
            lease = subnet.clients.of(identity, chaddr)
            if lease is not None:
                found.append(lease)
        return found

    def everywhere(self, identity: bytes, chaddr: bytes) -> list[Lease]:
        """The leases of everybody with this identity or this hardware address, the latest renewed first."""
        found = [lease for subnet in self._subnets for lease in subnet.clients.all_of(identity, chaddr).values()]
        return sorted((x for x in found if x.state is LEASED), key=attrgetter("renewed_at", "expires_at"), reverse=True)

    def in_zone(self, zone: int, identity: bytes, chaddr: bytes) -> Lease | None:
        """This client's binding in one subnet (RFC 2131 2.1: an address is bound to a client in a subnet)."""
        return self._subnets[zone].clients.of(identity, chaddr)

    def beside(self, address: int, identity: bytes) -> Lease | None:
        """The binding of another address that the client with this identity has in the subnet of ``address``, which is
        ours: what it holds comes before what it is offered."""
        return self._subnet_at(address).clients.beside(address, identity)

    def _subnet_at(self, address: int) -> SubnetLeases:
        """The subnet of an address in a block of ours."""
        return self._blocks[self._pool.index_of(address)].subnet

    @staticmethod
    def belongs(lease: Lease | StoredLease, identity: bytes, chaddr: bytes) -> bool:
        """Whether ``lease`` is this client's (see :func:`~ddhcp.core.state.lease.belongs`)."""
        return belongs(lease, identity, chaddr)

    def is_its_hosts(self, lease: Lease, chaddr: bytes) -> bool:
        """Whether the reserved address of ``lease`` is held by the host that it is reserved for, which comes under
        another identity now: firmware and installed system send different client identifiers, a laptop has two cards.
        ``chaddr``: of a client that was recognised as that host."""
        reservation = self.plan.reservation(lease.address)
        if reservation is None or lease.state not in ITS_CLIENTS:
            return False
        return lease.chaddr == chaddr or reservation.lists(lease.identity, lease.chaddr)

    def holds_another(self, address: int, identity: bytes, chaddr: bytes) -> bool:
        """Whether this client has an unexpired lease of ours on another address of the subnet of ``address``."""
        other = self._subnet_at(address).clients.of(identity, chaddr)
        return other is not None and other.state is LEASED and other.address != address

    def is_free(self, address: int) -> bool:
        """Whether ``address`` lies in a block of ours and may be bound to anyone now."""
        block = self._blocks.get(self._pool.index_of(address)) if address in self._pool else None
        return block is not None and block.serving and address in block.free

    def is_unbound(self, address: int) -> bool:
        """Whether ``address`` lies in a block of ours, handed out from or not, and is nobody's."""
        block = self._blocks.get(self._pool.index_of(address)) if address in self._pool else None
        if block is None:
            return False
        lease = self.at(address)
        is_reserved = self.plan.reservation(address) is not None and (lease is None or lease.state not in TAKEN)
        return address in block.free or is_reserved

    def is_open_to(self, address: int, identity: bytes, chaddr: bytes, *, is_vouched_for: bool = False) -> bool:
        """Whether ``address``, in a block of ours, may be bound to this client now: it is free, or reserved for it and
        taken by no other host. ``is_vouched_for``: another node of ours, which saw the whole request, has recognised
        the client."""
        reservation = self.plan.reservation(address)
        if reservation is None:
            return self.is_free(address)
        block = self._blocks.get(self._pool.index_of(address))
        lease = self.at(address)
        return (
            block is not None
            and block.serving
            and address not in self._blocked
            and (lease is None or lease.state not in TAKEN or self.is_its_hosts(lease, chaddr))
            and (is_vouched_for or reservation.recognises(identity, chaddr))
        )

    def pick_free(self, identity: bytes, zone: int = 0) -> int | None:
        """A free address: from the earliest claimed block of the zone that has one.

        There the one that a hash of the client's key names, if nobody had it before, so that a client gets the same
        address from a server that forgot everything; else the one unused for longest (rule B6).
        """
        for index in self._subnets[zone].with_free:
            free = self._blocks[index].free
            first = self._pool.first_address(index)
            wanted = first + _crc32(identity) % self._pool.block_size
            if wanted in free and self.at(wanted) is None and wanted not in self._tainted:
                return wanted
            return next(iter(free))
        return None

    def some_free(self, zone: int, count: int, known: Set[int]) -> list[int]:
        """Up to ``count`` free addresses beside those that are ``known``, in the order in which they are handed out."""
        found: list[int] = []
        for index in self._subnets[zone].with_free:
            for address in self._blocks[index].free:
                if len(found) >= count:
                    return found
                if address not in known:
                    found.append(address)
        return found

    def oldest_offer(self, zone: int) -> Lease | None:
        """The offer in a subnet that has waited longest for its REQUEST."""
        for address in self._subnets[zone].offers:
            return self.at(address)
        return None

    def taken_by(self, chaddr: bytes, zone: int = 0) -> int:
        """How many addresses of a subnet are offered to, leased to or kept for this hardware address."""
        return self._subnets[zone].clients.count(chaddr)

    def has_served(self, chaddr: bytes, zone: int) -> bool:
        """Whether a client with this hardware address has an address of a subnet, or had one."""
        return self._subnets[zone].clients.has_served(chaddr) or chaddr in self._former

    def make_room(self, zone: int, chaddr: bytes = b"") -> Lease | None:
        """Of the clients behind one hardware address in a subnet the binding that has been unused for longest. Without
        ``chaddr``: of those behind any that has many."""
        clients = self._subnets[zone].clients
        crowd = chaddr or clients.crowd()
        return clients.longest_unused(crowd) if crowd is not None else None

    def note_alive(self, lease: Lease) -> None:
        """Somebody answered for the address of ``lease``: it is in use."""
        self._subnet_at(lease.address).clients.bound(lease)

    def longest_out_of_service(self, zone: int, now: float) -> Lease | None:
        """The DECLINED address of a subnet that may be tried again before all others."""
        address = self._subnets[zone].longest_out_of_service(now)
        return self.at(address) if address is not None else None

    def keep_out_of_service(self, address: int, until: float) -> None:
        """A DECLINED address is not to be tried again before that, nor before all others."""
        self._subnet_at(address).put_out_of_service(address, until)

    def is_tainted(self, address: int) -> bool:
        """Whether somebody unknown may use ``address``: it was declined, or came to us in a dispute."""
        return address in self._tainted

    # --- change ---------------------------------------------------------------------------------

    def bind(
        self,
        address: int,
        identity: bytes,
        chaddr: bytes,
        state: LeaseState,
        expires_at: float,
        hostname: bytes = b"",
    ) -> Lease:
        """Bind ``address`` (in a block of ours) to a client, replacing whatever binding it had."""
        lease = self.at(address)
        clients = self._subnet_at(address).clients
        if lease is None:
            lease = Lease(address, identity, chaddr, state, expires_at)
            self._put(address, lease)
            self._count(lease, None, state)
        else:
            if lease.identity != identity or lease.chaddr != chaddr:
                clients.forget(lease)
                if lease.has_stayed():
                    remember(self._former, lease.chaddr, None, MAX_FORMER)
                lease.identity, lease.chaddr, lease.hostname = identity, chaddr, b""
                lease.granted_s, lease.held_until = 0, 0.0
            if lease.state is not LEASED:
                lease.held_until = 0.0  # what is in the store covers renewals, no lease that begins after it has ended
            self._count(lease, lease.state, state)
            lease.state, lease.expires_at = state, expires_at
            lease.ending = None
        if hostname and hostname != lease.hostname:
            lease.held_until = 0.0
            lease.hostname = hostname
        clients.bound(lease)
        self._expiries.add(lease)
        return lease

    def begin_restoring(self) -> None:
        """Leave it to :meth:`end_restoring` to find what is free in the blocks that are added from now on: in most of
        them nothing is."""
        self._unfilled = []

    def restore(self, blocks: Iterable[tuple[int, Sequence[Lease]]]) -> list[Lease]:
        """Enter bindings in TAKEN states from the store, of addresses that have none, by the own block that they are
        in: what :meth:`bind` does, at a fraction of the cost, because a start waits for a hundred thousand of them.

        Returns those whose client had another one in the subnet; which of them is its own :meth:`prefer` says, and
        until then it is the last.
        """
        contested: list[Lease] = []
        for index, leases in blocks:
            block, first = self._blocks[index], self._pool.first_address(index)
            bindings, clients = block.bindings, block.subnet.clients
            for lease in leases:
                bindings[lease.address - first] = lease
                self._tally(block, lease.state, 1)
                if not clients.restored(lease):
                    contested.append(lease)
                if lease.state is DECLINED:
                    block.subnet.put_out_of_service(lease.address, lease.expires_at)
            self._expiries.restore(leases)
            self._size += len(leases)
        return contested

    def end_restoring(self) -> None:
        """All bindings from the store are there."""
        unfilled, self._unfilled = self._unfilled, None
        for index in unfilled or ():
            block, first = self._blocks[index], self._pool.first_address(index)
            bound = [at for at, lease in enumerate(block.bindings) if lease is not None and lease.state in TAKEN]
            if len(bound) < len(block.bindings):
                block.free = self._for_anyone(index)
                for at in bound:
                    block.free.pop(first + at, None)
            if block.serving:
                self._open(index, block)
        self._expiries.end_restoring()

    def prefer(self, lease: Lease) -> None:
        """Of several bindings of one client this one is its own: the one that is found."""
        self._subnet_at(lease.address).clients.bound(lease)

    def remember(
        self,
        address: int,
        identity: bytes,
        chaddr: bytes,
        state: LeaseState,
        expires_at: float,
        hostname: bytes,
    ) -> None:
        """Note the last client of a free address, from the store; ``state`` is RELEASED or EXPIRED."""
        lease = Lease(address, identity, chaddr, state, expires_at)
        lease.hostname = hostname
        self._put(address, lease)
        self._subnet_at(address).clients.restored(lease)

    def end(self, lease: Lease, state: LeaseState) -> None:
        """An offer or lease is over: ``state`` is RELEASED or EXPIRED; the address is free, its client remembered."""
        self._count(lease, lease.state, state)
        lease.state = state

    def keep(self, lease: Lease, until: float) -> None:
        """A lease is over, and its address stays closed to everybody else until then."""
        self._count(lease, lease.state, KEPT)
        lease.state, lease.expires_at, lease.ending = KEPT, until, None
        self._expiries.add(lease)

    def forget(self, lease: Lease) -> None:
        """The address is free and nobody is remembered (a withdrawn offer)."""
        self._count(lease, lease.state, None)
        self._put(lease.address, None)
        self._subnet_at(lease.address).clients.forget(lease)

    def taint(self, address: int) -> None:
        """Somebody unknown may use ``address``, in a block of ours: it is to be probed before it is offered again."""
        self._tainted.add(address)

    def taint_block(self, index: int) -> None:
        """The same for every address of own block ``index`` that is not leased."""
        for address in self._addresses(index):
            lease = self.at(address)
            if lease is None or lease.state is not LEASED:
                self._tainted.add(address)

    def untaint(self, address: int) -> None:
        """Nobody answered for ``address``."""
        self._tainted.discard(address)

    def pop_expired(self, now: float) -> Lease | None:
        """The next binding in a TAKEN state whose time has run out, or None. The caller ends it."""
        return self._expiries.pop(now)

    def next_expiry_at(self) -> float | None:
        """A lower bound of the instant at which :meth:`pop_expired` may find something."""
        return self._expiries.next_at()

    def _count(self, lease: Lease, old: LeaseState | None, new: LeaseState | None) -> None:
        """Keep the counters and the free set in step with a change of state."""
        if old is new:
            return
        address = lease.address
        index = self._pool.index_of(address)
        block = self._blocks[index]
        self._tally(block, old, -1)
        self._tally(block, new, 1)
        if old is OFFERED:
            del block.subnet.offers[address]
        elif new is OFFERED:
            block.subnet.offers[address] = None
        if old is DECLINED:
            block.subnet.put_back(address)
        elif new is DECLINED:
            block.subnet.put_out_of_service(address)
        was_taken, is_bound = is_taken(old), is_taken(new)
        if was_taken and (new is DECLINED or not is_bound):
            block.subnet.clients.ended(lease)
        if was_taken == is_bound:
            return
        if is_bound:
            if address in block.free:
                self._take(index, block, address)
        elif address not in self._blocked and self.plan.is_for_anyone(address):
            self._give_back(index, block, address)

    def _tally(self, block: _BlockLeases, state: LeaseState | None, change: int) -> None:
        if state is LEASED:
            block.leased += change
            self.leased_count += change
        elif state is OFFERED:
            block.offered += change
            self.offered_count += change
        elif state is KEPT:
            block.kept += change
            self.kept_count += change
        elif state is DECLINED:
            block.declined += change
            self.declined_count += change

    def _give_back(self, index: int, block: _BlockLeases, address: int) -> None:
        """An address of a block is free."""
        block.free[address] = None
        if block.serving:
            block.subnet.free_count += 1
            block.subnet.with_free[index] = None

    def _take(self, index: int, block: _BlockLeases, address: int) -> None:
        """A free address of a block is free no more."""
        del block.free[address]
        if block.serving:
            block.subnet.free_count -= 1
            if not block.free:
                del block.subnet.with_free[index]
        if not block.free:
            block.free = {}  # a dictionary keeps the memory of what was in it
