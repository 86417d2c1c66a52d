"""Read-only queries that say when an address can go to a new client, and what must happen first.

An operator who reserves or releases an address, or adds a range, is told if the change takes effect only later. There
are three causes of delay:

* Another client has a binding there. An ended binding is *kept* until all servers agree that it is over.
* Each free address has one *allocator*, the only server that may lease it, and that server is unreachable. It must
  return, or be declared *down* by the operator or by a timer.
* A *wait* follows the loss of a server: its addresses are withheld until any lease unknown here has ended.

Example: partner B is unreachable, and the operator reserves a free address whose allocator is B. The forecast is
``missing={B}`` and a ``wait_s`` of B's lead time: B must return, or be declared down and that time must pass.

A forecast is an upper bound, and no decision depends on it. ``tests/daemon/api/test_delayed_edits.py`` compares
forecasts with what clients get.
"""

from __future__ import annotations

import math
from dataclasses import dataclass

from ...dhcp import suboptions
from ...dhcp.constants import RELAY_CIRCUIT_ID, RELAY_REMOTE_ID
from ...primitives.identifiers import Address, BlockIndex, NodeIdentity
from ..address_set import AddressSet
from ..config import NEVER
from ..identity.peer import Peer
from ..instants import LONG_AGO
from ..policy import Reservation
from ..state.component import Component
from ..state.failover_times import margin_s
from ..state.lease import KEPT, LEASED, SELF, Lease
from ..state.ledger import Loss
from ..state.relation import is_listed
from ..state.replica_sets import NOBODY
from ..wiring import Components
from .waits import WaitInspection


@dataclass(frozen=True, slots=True)
class Forecast:
    """The steps, in order, after which an address is available.

    A forecast without steps is false, and ``|`` combines the steps of two forecasts.
    """

    missing: frozenset[NodeIdentity] = frozenset()  # these servers return, or are declared down
    needs_release: bool = False  # the operator ends another client's binding
    wait_s: float = 0.0  # this time passes
    is_bound: bool = False  # another client's binding is among the causes
    timer_s: float = 0.0  # until the timer counts the missing servers as down where the address lies

    def __bool__(self) -> bool:
        return bool(self.missing) or self.needs_release or self.wait_s > 0

    def __or__(self, other: Forecast) -> Forecast:
        return Forecast(
            missing=self.missing | other.missing,
            needs_release=self.needs_release or other.needs_release,
            wait_s=max(self.wait_s, other.wait_s),
            is_bound=self.is_bound or other.is_bound,
            timer_s=max(self.timer_s, other.timer_s),
        )


@dataclass(frozen=True, slots=True)
class Takeover:
    """The seconds until this node may use the free addresses of its missing partners, with the wait included.

    ``by_command_s``: if they are declared down now. ``by_timer_s``: without a command; infinity if no timer runs.
    ``sooner``: the subnets whose shorter leases free the stored blocks before that, the earliest first.
    """

    by_command_s: float
    by_timer_s: float
    sooner: tuple[tuple[str, float], ...]


class ForecastInspection(Component):
    """Makes forecasts. A reservation or release need not have been made yet."""

    def __init__(self, components: Components, running: WaitInspection) -> None:
        super().__init__(components)
        self._wait_inspection = running
        self._authority = components.authority
        self._arbitration = components.arbitration
        self._detector = components.detector
        self._losses = components.losses
        self._partners = components.partners
        self._standing = components.standing
        self._wait_rules = components.waits

    def at(self, address: Address, now: float) -> Forecast:
        """Return the forecast for the host of a reserved address, or for the address of an ended binding."""
        if (host := self._leases.plan.reservation(address)) is not None:
            return self.of_reservation(address, host, now)
        lease = self._binding(address)
        return self._until_binding_ends(lease, None, now) if lease is not None and lease.state is KEPT else Forecast()

    def of_reservation(self, address: Address, host: Reservation, now: float) -> Forecast:
        """Return when a host gets an address that is reserved for it now."""
        if (lease := self._binding(address)) is not None:
            return Forecast() if _belongs_to(lease, host) else self._until_binding_ends(lease, host, now)
        if not self._needs_allocator(address, host, now):
            return Forecast()
        # The address is treated like a free dynamic one. Waits may run here, at a partner, or begin with a takeover.
        running = self._wait_inspection
        wait = running.at(address, now)
        own_wait_s = 0.0 if wait is None else wait.ends_s
        partners_waits_s = running.of_deciders(address, now).values()
        forecast = Forecast(wait_s=max([own_wait_s, *partners_waits_s]))
        forecast |= self._until_partner_recovers(address, now)
        missing = [node for node in running.missing_holders(address, now) if not running.is_down(node)]
        if missing:
            forecast |= self._until_takeover(missing, self._context.pool.index_of(address), now)
        return forecast

    def of_release(self, address: Address, now: float) -> Forecast:
        """Return when another client can get an address that is released now."""
        host = self._leases.plan.reservation(address)
        if (lease := self._binding(address)) is None:
            return Forecast()
        return self._until_binding_ends(lease, host, now, is_released_now=True)

    def of_new_range(self, added: AddressSet, now: float) -> Forecast:
        """Return when all addresses can be leased that an edit adds to the ranges."""
        missing = [peer.address for peer in self._missing_partners() if self._may_allocate(peer, added)]
        return self._until_takeover(missing, None, now) if missing else Forecast()

    def takeover(self, now: float) -> Takeover:
        """Return when the missing partners' free addresses become usable. Takes time for each stored block."""
        nodes = frozenset([peer.address for peer in self._missing_partners()])
        by_timer_s = self.timed_takeover_s(None, now)
        plan = self._leases.plan
        stored = self._replica_sets.all() if by_timer_s < math.inf else []
        # Blocks of the same scopes (subnets or pools) have the same times, so one example of each is enough.
        examples = {tuple(plan.scopes_in(replicas.index)): replicas.index for replicas in stored}
        sooner: dict[str, float] = {}
        for scopes, index in examples.items():
            left_s = self.timed_takeover_s(index, now)
            for scope in scopes:
                subnet = self._wait_inspection.subnet_of(scope)
                if plan.size_of(scope) and 0 < left_s < sooner.get(subnet, by_timer_s):
                    sooner[subnet] = left_s
        ordered = tuple(sorted(sooner.items(), key=lambda pair: (pair[1], pair[0])))  # by time, then by subnet
        return Takeover(self._wait_if_lost_s(nodes, None, now), by_timer_s, ordered)

    def timed_takeover_s(self, index: BlockIndex | None, now: float) -> float:
        """Return the seconds until the missing partners' addresses in a block are usable without a command.

        That is after the timer and the wait that follows it; infinity if no timer runs. None stands for all blocks.
        """
        missing = self._missing_partners()
        stored = index if index is not None and self._leases.has_block(index) else None
        ends = []
        for peer in missing:
            down_at = self._timer_ends_at(peer, stored, now)
            if down_at == math.inf:
                return math.inf
            lacks_copy = self._lacks_copy([each.address for each in missing])
            loss = self._losses.by_timer(peer.address, down_at, lacks_copy=lacks_copy)
            ends_at = self._times.wait_ends_at(self._ledger.present(peer.address), loss, index)
            if index is not None and stored is None and not self._standing.is_back_from_stop:
                # A partner's right to unclaimed blocks ends when no claim of that partner can still run.
                ends_at = min(ends_at, self._arbitration.arbitrates_until(peer, index))
            ends.append(ends_at)
        return max(ends, default=math.inf) - now

    def timed_end_s(self, lease: Lease, now: float) -> float:
        """Return the seconds until an ended binding is over without a command; infinity if no timer helps."""
        replicas = self._replica_sets.at(lease.address)
        ends = [now if lease.ending.is_early else lease.expires_at]
        ends.append(self._wait_rules.for_binding(lease, replicas).ends_at)
        for peer in self._missing_voters(lease):
            down_at = self._timer_ends_at(peer, replicas.index, now)
            ends.append(down_at)
            if not (lease.ending.is_early and self._was_silent_at_release(peer, lease.ending.released_at)):
                loss = self._losses.by_timer(peer.address, down_at, lacks_copy=False)
                ends.append(self._times.wait_ends_at(self._times.row_of(peer.address), loss, replicas.index, lease))
        # After a shorter renewal, whose ACK may be lost, other members keep the former expiry, which is unknown here.
        is_shortened = not lease.ending.is_early and max(ends) == lease.expires_at < lease.renewed_at + lease.term_s
        is_kept_by_others = is_shortened and not all(peer.is_unreachable for peer in replicas.peers)
        return math.inf if is_kept_by_others else max(ends) - now

    def _timer_ends_at(self, peer: Peer, index: BlockIndex | None, now: float) -> float:
        """Return when the timer counts a missing peer as down; infinity if no timer runs."""
        down_at = self._detector.down_at(peer, index)
        has_no_timer = down_at - now >= NEVER / 2  # a disabled timer lasts about ``NEVER`` seconds
        is_restarted = self._partners.is_heard(peer, now)  # by each sign of the peer
        return math.inf if has_no_timer or is_restarted else down_at

    def _lacks_copy(self, nodes: list[NodeIdentity]) -> bool:
        """Return whether both copies of a lease may be gone once these servers are lost."""
        return len(nodes) > 1 or any(self._losses.lacks_copy(node) for node in nodes)

    def _may_allocate(self, peer: Peer, added: AddressSet) -> bool:
        """Return whether a partner may be the allocator of any of the ``added`` addresses.

        Even a stopped partner may be: its handover passed on only addresses that were in the ranges then.
        """
        if not self._partners.is_stopped(peer):
            return True
        pool = self._context.pool
        for replicas in self._replica_sets.shared_with(peer.address):
            first = pool.first_address(replicas.index)
            has_added = added.overlaps(first, first + pool.block_size - 1)
            if has_added and any(address in added for address in self._leases.unbound_at(replicas.index, peer.address)):
                return True
        return False

    def is_releasable(self, address: Address, now: float) -> bool:
        """Return whether the operator may end a binding: no client but its own can have the address."""
        if (lease := self._binding(address)) is None:
            return False
        if lease.state is LEASED:
            return True
        is_end_open = lease.state is KEPT and not lease.ending.has_agreed  # this node has not yet agreed to the end
        return is_end_open and self._authority.node_for(address, now) == SELF

    # --- until a binding has ended ----------------------------------------------------------------

    def _binding(self, address: Address) -> Lease | None:
        return self._leases.binding(address) if address in self._context.pool else None

    def _until_binding_ends(
        self, lease: Lease, host: Reservation | None, now: float, *, is_released_now: bool = False
    ) -> Forecast:
        """Return the steps until a binding has ended, and its address can go to ``host`` or to any other client."""
        address = lease.address
        replicas = self._replica_sets.at(address)
        must_agree = self._missing_voters(lease)
        missing = frozenset(peer.address for peer in must_agree)
        forecast = Forecast(missing, is_bound=True, timer_s=self._timer_s(missing, replicas.index, now))
        wait_s = self._wait_inspection.while_bound(lease, now).ends_at - now

        # A release ends the binding early, unless one of those servers may have renewed the lease afterwards.
        is_released = is_released_now or (lease.ending.is_early and wait_s <= 0)
        released_at = now if is_released_now else lease.ending.released_at
        ends_by_release = is_released and all(self._was_silent_at_release(peer, released_at) for peer in must_agree)
        if not ends_by_release and self.is_releasable(address, now):
            forecast |= Forecast(needs_release=True)
        elif not ends_by_release:  # the lease must expire, and so must any renewal by a missing server
            renewed_s = self._wait_if_lost_s(forecast.missing, replicas.index, now, lease)
            left_s = lease.expires_at + margin_s(lease) - now
            forecast |= Forecast(wait_s=max(left_s, renewed_s, wait_s))

        # ``_needs_allocator`` trusts a stopped partner to learn of a reservation at its return. That no longer holds
        # if the partner must be declared down to end the binding.
        awaits_stopped = any(map(self._partners.is_stopped, must_agree)) and self._leases.plan.is_in_ranges(address)
        if awaits_stopped or self._needs_allocator(address, host, now):
            forecast |= self._until_allocator_may_lease(address, now)
        return forecast

    def _missing_voters(self, lease: Lease) -> list[Peer]:
        """Return the unreachable servers that may know a binding, and so must agree to its end."""
        replicas = self._replica_sets.at(lease.address)
        unreachable = [peer for peer in replicas.peers if peer.is_unreachable]
        return [peer for peer in unreachable if not self._partners.cannot_have(peer, lease, replicas)]

    def _was_silent_at_release(self, peer: Peer, released_at: float) -> bool:
        """Return whether a peer was already silent at a release.

        Once the peer is declared down, the release then counts as later than all of the peer's grants.
        """
        partners = self._partners
        # Only the timer assumes that a partner has been off since it fell silent.
        is_silence_trusted = partners.has_timer and bool(peer.partner_address)
        if not is_silence_trusted or not self._context.has_clock_run_since(released_at):
            return False
        return peer.failed_at < released_at and not partners.is_heard(peer, released_at)

    # --- until a free address has a running allocator ---------------------------------------------

    def _needs_allocator(self, address: Address, host: Reservation | None, now: float) -> bool:
        """Return whether only an address's allocator may bind it, since some server may treat it as dynamic."""
        if not self._leases.plan.is_in_ranges(address):
            return False
        if host is None:
            return True
        absent = [peer for peer in self._peers.partners.values() if peer.is_unreachable or peer.is_down]
        index = self._context.pool.index_of(address)
        # A store that was replaced, or whose server this node has never met, will never learn of the reservation.
        has_lost_store = any(row.is_replaced for row in self._times.rows_with_leases(index, now))
        is_any_unaware = has_lost_store or self._wait_rules.unmet_with_leases(index, now)
        if all(map(self._partners.is_stopped, absent)) and not is_any_unaware:
            return False  # the running servers learn of the reservation within seconds
        replicas = self._replica_sets.get(index)
        return not self._authority.is_reserved_everywhere(address, replicas, now)

    def _until_allocator_may_lease(self, address: Address, now: float) -> Forecast:
        """Return the steps, after the end of a binding, until the address's allocator or its successor may lease it."""
        replicas = self._replica_sets.at(address)
        allocator = self._leases.allocator(address)
        if allocator == SELF:
            return Forecast(wait_s=max(0.0, self._wait_rules.for_own_addresses(replicas).ends_at - now))
        # The allocator is NOBODY in a block that no server has claimed. Then any of the peers may have leased there.
        unreachable = [peer.address for peer in replicas.peers if peer.is_unreachable]
        missing = [node for node in unreachable if allocator in (node, NOBODY)]
        if missing:
            return self._until_takeover(missing, replicas.index, now)
        if replicas.has_live(allocator):  # a running peer, which waits if it has lost records
            return Forecast(wait_s=max(0.0, self._wait_rules.for_recovery(replicas, allocator).ends_at - now))
        # The allocator is down already, and the wait for its addresses runs.
        return Forecast(wait_s=max(0.0, self._wait_rules.for_takeover(replicas).ends_at - now))

    def _until_partner_recovers(self, address: Address, now: float) -> Forecast:
        """Return the wait of a running partner that decides about an unbound address, and has lost a store."""
        index = self._context.pool.index_of(address)
        allocator = self._leases.allocator(address) if self._leases.has_block(index) else NOBODY
        deciders = self._arbitration.partners_to_ask(index, now) if allocator == NOBODY else [allocator]
        ends = [self._wait_rules.for_lost_stores(node, index).ends_at for node in deciders if node != SELF]
        return Forecast(wait_s=max([now, *ends]) - now)

    def _until_takeover(self, missing: list[NodeIdentity], index: BlockIndex | None, now: float) -> Forecast:
        """Return the wait that ``peer-down`` would begin. A takeover needs every missing partner declared down."""
        nodes = frozenset([*missing, *(peer.address for peer in self._missing_partners())])
        return Forecast(nodes, wait_s=self._wait_if_lost_s(nodes, index, now), timer_s=self._timer_s(nodes, index, now))

    def _timer_s(self, nodes: frozenset[NodeIdentity], index: BlockIndex | None, now: float) -> float:
        """Return the seconds until the timer counts the missing ``nodes`` as down for a block.

        A stored block follows its subnet's timer. An unclaimed block waits at most until they are down in all subnets.
        """
        stored = index if index is not None and self._leases.has_block(index) else None
        peers = [peer for peer in map(self._peers.get, nodes) if peer is not None and peer.is_unreachable]
        ends = [self._detector.down_at(peer, stored) for peer in peers]
        return max([now, *ends]) - now

    def _wait_if_lost_s(
        self, nodes: frozenset[NodeIdentity], index: BlockIndex | None, now: float, lease: Lease | None = None
    ) -> float:
        """Return the length of the wait if these servers are lost now, given their lease times and lead times."""
        alone_until = LONG_AGO if self._standing.state.is_confirmed else now
        loss = Loss(now, alone_until, lacks_copy=self._lacks_copy(list(nodes)))
        ends = [self._times.wait_ends_at(self._times.row_of(node), loss, index, lease) for node in nodes]
        return max([now, *ends]) - now

    def _missing_partners(self) -> list[Peer]:
        return [peer for peer in self._peers.partners.values() if peer.is_unreachable and not peer.is_down]


def _belongs_to(lease: Lease, host: Reservation) -> bool:
    """Return whether a binding is a host's, also by the name or the switch port that the binding has recorded."""
    if is_listed(lease, host) or lease.hostname.lower() in map(bytes.lower, host.hostnames):
        return True
    relay = suboptions(lease.relay_info if lease.ipv6 is None else lease.ipv6.encoded())
    wanted = ((host.circuit_ids, RELAY_CIRCUIT_ID), (host.remote_ids, RELAY_REMOTE_ID))
    return bool(host.ports) and all(relay.get(code) in ids for ids, code in wanted if ids)
