"""Check that reserved hosts get their addresses (invariant I13) and that new clients are served (I14).

A client that waits in vain is a violation only if the servers that it reaches had an address that they could safely
give. This module computes a lower bound for the number of such addresses, from the ACKs and the outages alone:

* While all servers work, every free address is usable.
* After a failure, the survivors have only their own share of the addresses that were free at the last *checkpoint*,
  when all servers still worked.
* Once the missing server is *declared down*, by the operator or a timer, the survivors take over its free addresses.
  They first wait one *lead time* (MCLT), the longest lease that it can have granted without their knowledge. Addresses
  of expired leases follow one lease time later.
* After a clean stop, the survivors have all free addresses but the few that the stopped server keeps.

``sync_s`` is the time that servers get to notice a change and synchronise their leases.
"""

from __future__ import annotations

import itertools
import math

from ...dhcp import Message
from ..addresses import as_text, is_delegated, overlap, table_key
from ..checks.configurations import Configurations
from ..client import Client
from ..host import DdhcpHost
from ..observer import Observer
from ..topology import Segment, client_chaddr
from .availability import Availability

MAX_WAIT_S = 100.0  # five DISCOVERs
FAIR_SHARE = 0.5  # of an even split of the free addresses, which a survivor must be able to allocate
# The share of the range that a server keeps when it stops cleanly, since it may return alone.
KEPT_SHARE = 0.15
KEPT_AT_LEAST = 8
MIN_USABLE = 2  # for a violation; fewer addresses may be tied up in offers or lost to rounding


class AllocationChecker:
    """Counts the free addresses of one segment from the ACKs that servers sent.

    A lease that expires during an outage does not count as free until the outage is over, because a missing server may
    have renewed it. If that server stopped cleanly, leases that began after the stop do count.
    """

    def __init__(
        self, observer: Observer, availability: Availability, configurations: Configurations, segment: Segment
    ) -> None:
        setup = observer.setup
        leases_s = [x.lease_s for each in (setup.segments, *setup.edits) for x in each if x.shares_subnet(segment)]
        self._observer = observer
        self._availability = availability
        self._configurations = configurations
        self._segment = segment
        self._shortest_s = min(leases_s)
        self._longest_s = max(leases_s)
        self._lead_s = min(setup.lead_time_s, setup.longest_lease_s)
        self._timer_s = 2 * setup.longest_lease_s + 100  # the longest time until the timer declares a server down
        self._recovery_s = setup.longest_lease_s + self._lead_s + availability.sync_s
        self._ends_at: dict[int, float] = {}  # by address: when its last lease expires
        self._began_at: dict[int, float] = {}  # by address: when its last client got it
        self._surely_over_at: dict[int, dict[bytes, float]] = {}  # by address and client: when the lease is surely over
        self._prolonged_to: dict[int, float] = {}  # by address: the expiry that a server assumes after a crash
        self._lost_at: dict[int, float] = {}  # by client: when the network last lost one of its packets
        self._complete_at = 0.0  # when all servers were last connected and recovered
        self._free_at_checkpoint = len(segment.open_addresses())
        self._bound_since: set[int] = set()  # the addresses that have got a new lease since that checkpoint
        self._had_one_configuration = True  # when the servers were last all connected
        self._outage_since = math.inf
        self._declared_at = -math.inf  # when a server was last declared down, at the latest
        observer.on_ack.append(self._on_ack)

    def _on_ack(self, number: int, message: Message, granter: int) -> None:
        """Count an address as leased. The server cannot know whether the client receives the ACK."""
        if message.lease_time_s is None:
            return
        now = self._observer.engine.now
        address = message.yiaddr
        is_leased = now < self._ends_at.get(address, 0.0)
        if not is_leased or message.chaddr not in self._surely_over_at[address]:
            self._bound_since.add(address)
        if not self._may_be_on_stopped_server(address):
            self._began_at[address] = now
        ends_at = max(self._ends_at.get(address, 0.0), now + message.lease_time_s)
        self._ends_at[address] = ends_at
        self._surely_over_at.setdefault(address, {})[message.chaddr] = ends_at + self._longest_s

    def _may_be_on_stopped_server(self, address: int) -> bool:
        """Return whether a cleanly stopped server may still have a lease of this address on its disk.

        If that server returned alone, it would renew the lease. The others therefore need not reuse the address.
        """
        availability = self._availability
        stopped_at = [availability.absent_since[number] for number in availability.stopped]
        began_at = self._began_at.get(address, math.inf)
        return any(began_at < at + availability.sync_s and self._free_at(address) > at for at in stopped_at)

    def recovered(self, host: DdhcpHost) -> None:
        """After a crashed server has restarted, extend the leases on its disk by ``store.renewal-slack``.

        The server may have renewed them without writing, so it treats them as lasting that much longer.
        """
        for address, ends_at in self._ends_at.items():
            row = host.disk.leases.get(table_key(address))
            if row is not None and row.state == "leased":
                until = min(ends_at + host.config.renewal_slack_s, self._observer.engine.now + self._longest_s)
                self._prolonged_to[address] = max(until, self._prolonged_to.get(address, 0.0))

    def packet_lost(self, client: Client) -> None:
        """Start measuring a simulated client's wait again."""
        self._lost_at[client.number] = self._observer.engine.now

    def acknowledged(self, client: Client) -> None:
        """Check that an ACK to a reserved host names its address."""
        reserved = self._reserved_for(client)
        if reserved not in (None, client.address) and self._observer.setup.older is None:
            text = f"c{client.number} gets {as_text(client.address)} instead of its reserved address"
            self._observer.violation("I13", text, address=reserved)

    def _reserved_for(self, client: Client) -> int | None:
        """Return the reserved address that a client must get now, or None.

        After the reservation was edited, the client must get the address only once all servers have the edit and no
        other lease of the address can still be valid.
        """
        if client.chaddr != client_chaddr(client.number):
            return None  # the device that the reservation names has been replaced
        configurations = self._configurations
        if configurations.edited_at == -math.inf:
            return self._segment.reserved_for(client.number)
        self.checkpoint()
        if configurations.reservation_edited_at(client.number) == -math.inf:
            return self._unchanged_reservation(client)
        if not configurations.is_uniform or configurations.edited_at > self._complete_at:
            return None
        reserved = configurations.in_force(client.number)[-1].reserved_for(client.number)
        other_leases_over_at = [
            at
            for leased in self._leased_as(reserved or 0)
            for chaddr, at in self._surely_over_at[leased].items()
            if chaddr != client.chaddr or leased != reserved
        ]
        return reserved if max(other_leases_over_at, default=0.0) <= self._complete_at else None

    def _unchanged_reservation(self, client: Client) -> int | None:
        """Return the address that a client must get from a reservation that was never edited, or None.

        The protocol makes one exception: the address is in a range, and the servers were separated while their
        configurations differed. The missing server might then lease the address to another client.
        """
        reserved = self._segment.reserved_for(client.number)
        segments = self._configurations.in_force(client.number)
        if reserved is None or self._had_one_configuration or self._availability.is_settled:
            return reserved
        return None if any(reserved in x.addresses or reserved in x.class_addresses for x in segments) else reserved

    def checkpoint(self) -> None:
        """Record the free addresses if no outage is under way. Call before connectivity changes."""
        availability = self._availability
        now = self._observer.engine.now
        self._note_declarations()
        if availability.is_complete:
            has_edit_spread = now - self._configurations.edited_at >= availability.sync_s
            self._had_one_configuration = has_edit_spread and self._configurations.is_uniform
        if availability.is_complete and availability.stable_s >= availability.sync_s + self._lead_s:
            if not self._is_recovering():
                self._complete_at = now - availability.sync_s
            self._free_at_checkpoint = self._count_free(self._complete_at)
            self._bound_since.clear()

    def _note_declarations(self) -> None:
        """Update the latest time at which the operator or the timer may have declared a server down."""
        availability = self._availability
        now = self._observer.engine.now
        lan = self._observer.setup.lan
        self._declared_at = max([self._declared_at, *availability.declared_down_at.values()])
        self._outage_since = math.inf if availability.is_complete else min(self._outage_since, availability.changed_at)
        timer_s = 2 * self._shortest_s + 100
        if lan and lan.has_peer_down_timer and now + availability.sync_s >= self._outage_since + timer_s:
            self._declared_at = max(self._declared_at, min(now, availability.changed_at + timer_s))

    def waiting(self, client: Client, servers: list[int]) -> None:
        """Check a client that has no address and can reach ``servers``. Report it if they should have served it."""
        availability = self._availability
        now = self._observer.engine.now
        if client.waiting_since is None:
            return
        waited_without_loss_s = now - max(client.waiting_since, self._lost_at.get(client.number, 0.0))
        if waited_without_loss_s < MAX_WAIT_S:
            return
        unchanged_s = min(availability.stable_s, now - self._configurations.range_edited_at(client.number))
        if unchanged_s < availability.sync_s + MAX_WAIT_S:
            return
        recovery_s = self._lead_s + availability.sync_s + MAX_WAIT_S
        ready = [
            number
            for number in servers
            if availability.is_ready(number) and now - availability.disk_lost_at.get(number, -math.inf) > recovery_s
        ]
        if not ready or now < availability.upgraded_at:
            return
        text = f"c{client.number} has waited {now - client.waiting_since:.0f} s"
        if (reserved := self._reserved_for(client)) is not None:
            self._observer.violation("I13", f"{text} for its reserved address {as_text(reserved)}", address=reserved)
        elif (usable := max(self._usable(client, ready), self._usable_after_stops(ready))) >= MIN_USABLE:
            example = min(sorted(self._open_addresses()), key=self._free_at)
            text += f", although {usable:.0f} of {self._count_free(now)} free addresses should be usable"
            self._observer.violation("I14", f"{text}; {as_text(example)} is free", address=example)

    def _usable(self, client: Client, ready: list[int]) -> float:
        """Return how many addresses the ``ready`` servers must be able to allocate now."""
        availability = self._availability
        now = self._observer.engine.now
        self.checkpoint()
        free = self._count_free(self._complete_at)
        missing = [host.number for host in availability.hosts if host.number not in ready]
        if availability.are_connected(ready):
            is_intact = now - self._data_lost_at() >= self._recovery_s
            if is_intact and not missing and availability.is_all_current:
                return self._count_free(now - MAX_WAIT_S)  # synchronised servers withhold nothing
            # A survivor's restart may begin the waits after a takeover again, but does not reset the peer-down timer.
            down_at = max(map(self._down_at, missing), default=0.0)
            waited_s = min(availability.stable_s, now - down_at) - availability.sync_s - MAX_WAIT_S
            if waited_s > self._lead_s + 1.02 * self._observer.setup.longest_lease_s and is_intact:
                return self._count_free(now - MAX_WAIT_S)
            if waited_s > self._lead_s and self._were_lost_apart(missing):
                return free
        if self._configurations.range_edited_at(client.number) > self._complete_at:
            return 0  # the servers have not divided the new range among themselves
        # The survivors have only their share, less what they have used. New leases count as used even if their
        # addresses were not certain to be free at the checkpoint, since the share may have consisted of those.
        used = max(self._free_at_checkpoint - free, len(self._bound_since & self._open_addresses()))
        return FAIR_SHARE * self._free_at_checkpoint * len(ready) / len(availability.hosts) - used

    def _usable_after_stops(self, ready: list[int]) -> float:
        """Return how many addresses must be usable if every missing server still counts as cleanly stopped."""
        availability = self._availability
        now = self._observer.engine.now
        missing = {host.number for host in availability.hosts}.difference(ready)
        is_clean = availability.stopped == missing and availability.failed_until < self._complete_at
        if not missing or not is_clean or self._is_recovering() or not availability.are_connected(ready):
            return 0
        addresses = self._open_addresses()
        expired = [address for address in addresses if self._free_at(address) <= now - MAX_WAIT_S]
        free = sum(not self._may_be_on_stopped_server(address) for address in expired)
        return free - len(missing) * max(KEPT_AT_LEAST, math.ceil(KEPT_SHARE * len(addresses)))

    def _were_lost_apart(self, missing: list[int]) -> bool:
        """Return whether the survivors had time for a takeover after each failure of a server, before the next."""
        availability = self._availability
        lost = sorted((availability.absent_since.get(number, -math.inf), number) for number in missing)
        pause_s = self._lead_s + availability.sync_s
        return all(
            self._down_at(earlier_server) + pause_s < next_lost_at
            for (_, earlier_server), (next_lost_at, _) in itertools.pairwise(lost)
        )

    def _down_at(self, number: int) -> float:
        """Return when the others must have declared a missing server down; infinity if they need not."""
        availability = self._availability
        lan = self._observer.setup.lan
        by_operator = availability.declared_down_at.get(number, math.inf)
        if lan is None or not lan.has_peer_down_timer or lan.is_routed or not availability.is_all_current:
            return by_operator
        # A full disk is noticed at the next write.
        unnoticed_s = self._longest_s if availability.hosts[number].disk_fails else 0
        return min(by_operator, availability.absent_since.get(number, math.inf) + unnoticed_s + self._timer_s)

    def _data_lost_at(self) -> float:
        """Return when a disk was last lost, an older release replaced or a stopped clock resumed."""
        servers = self._availability
        return max(servers.upgraded_at, servers.thawed_at, *servers.disk_lost_at.values())

    def _is_recovering(self) -> bool:
        """Return whether a loss of data or a peer-down may delay the reuse of leases."""
        return self._observer.engine.now - max(self._declared_at, self._data_lost_at()) < self._recovery_s

    def _count_free(self, since: float) -> int:
        """Count the addresses that have been free at least since this time."""
        return sum(self._free_at(address) <= since for address in self._open_addresses())

    def _leased_as(self, address: int) -> list[int]:
        """Return ``address`` if it has been leased. For a prefix, return all leased prefixes that overlap it."""
        if is_delegated(address):
            return [leased for leased in self._ends_at if overlap(leased, address)]
        return [address] if address in self._ends_at else []

    def _free_at(self, address: int) -> float:
        """Return from when the servers must regard an address as free; 0 if it was never leased."""
        return max(map(self._over_at, self._leased_as(address)), default=0.0)

    def _over_at(self, address: int) -> float:
        """Return when the servers must regard the last lease of an address as ended.

        After a failure they may not know the last renewal, and may wait for a further lease time.
        """
        ends_at = self._ends_at[address]
        availability = self._availability
        is_exact = availability.failed_until + availability.sync_s < ends_at - self._longest_s
        margin_s = 0.02 * self._longest_s + availability.sync_s
        free_at = ends_at + (margin_s if is_exact else self._longest_s)
        return max(free_at, self._prolonged_to.get(address, -math.inf) + margin_s)

    def _open_addresses(self) -> frozenset[int]:
        """Return the addresses that every server may give to any client."""
        segments = self._configurations.in_force(self._segment.clients[0]) if self._segment.clients else [self._segment]
        return frozenset.intersection(*(segment.open_addresses() for segment in segments))
