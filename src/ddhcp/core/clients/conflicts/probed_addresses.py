"""Probe free addresses ahead of demand, so that new clients do not wait for conflict detection.

Addresses can be in use without a lease: by statically configured hosts, or by the clients of a previous server.
"""

from __future__ import annotations

import math
import zlib
from collections import OrderedDict
from functools import partial
from typing import Final

from ...bindings.termination import Termination
from ...state.component import Component, State
from ...state.demand import MAX_BURST, BurstDetector
from ...state.lease import ASSIGNED, DECLINED
from ...state.timers import Timers
from .arp_probe import FRESH_S, NOBODY, ArpProbes

MIN_STOCK: Final = 8  # probed addresses per directly attached scope, unless more spares are configured
REPROBE_S: Final = 600.0  # a ready address is probed again after this
# Probes leave in paced batches that fit into a socket's send buffer: a dropped probe would pass for an unanswered one.
BATCH: Final = 192
BATCH_GAP_S: Final = 0.008
_crc32: Final = zlib.crc32


class _Stock:
    """The pre-probed addresses of one scope.

    ``ready``: with the instant of their probe. ``known``: ready or being probed.
    """

    __slots__ = ("burst", "known", "ready")

    def __init__(self) -> None:
        self.ready: OrderedDict[int, float] = OrderedDict()
        self.known: set[int] = set()
        self.burst = BurstDetector()


class ProbedAddresses(Component):
    """Keeps a stock of probed addresses that grows during a burst. Addresses found in use are taken out of service."""

    def __init__(self, state: State, arp_probes: ArpProbes, termination: Termination) -> None:
        super().__init__(state)
        self._arp_probes = arp_probes
        self._termination = termination
        self._stocks: dict[int, _Stock] = {}
        self._next_batch: Timers[int] = Timers()
        self._reprobe_at = math.inf

    def configure(self) -> None:
        """Discard the pre-probed addresses, because the address ranges or the conflict policy may have changed."""
        self._stocks.clear()
        self._reprobe_at = math.inf
        self._min_stock = min(MAX_BURST, max(MIN_STOCK, self._context.config.spare_leases))

    def take(self, client: bytes, scope: int, now: float) -> int | None:
        """Return a probed address for a new client, None if none is ready.

        A hash of the client selects it from a small stock, so that a server without its store tends to repeat itself.
        """
        stock = self._stocks.get(scope)
        if stock is None or not self._arp_probes.can_probe_scope(scope):
            return None
        stock.burst.add(1, now)
        ready = stock.ready
        while ready:
            address = list(ready)[_crc32(client) % len(ready)] if len(ready) <= MIN_STOCK else next(iter(ready))
            probed_at = ready.pop(address)
            stock.known.discard(address)
            former = self._leases.at(address)  # a lease since the probe voids its result
            if self._leases.is_free(address) and (former is None or former.expires_at <= probed_at):
                if now - probed_at > FRESH_S:  # the client gets it, and is moved if it turns out to be in use
                    self._arp_probes.probe(address, scope, now, partial(self._on_probed_late, address))
                self._arp_probes.note(address, NOBODY, now)
                return address
        return None

    def fill(self, scope: int, now: float) -> None:
        """Probe more free addresses for conflicts if a scope has few pre-probed ones left."""
        if scope in self._next_batch or not self._arp_probes.can_probe_scope(scope):
            return
        stock = self._stocks.get(scope)
        if stock is None:
            stock = self._stocks[scope] = _Stock()
        wanted, known = max(self._min_stock, stock.burst.expected(now)), len(stock.known)
        count = min(BATCH, wanted - known)
        if count < min(BATCH, wanted // 2) or self._leases.free_in_scope(scope) <= known:
            return
        addresses = self._leases.some_free(scope, count, stock.known)
        stock.known.update(addresses)
        for address in addresses:
            self._arp_probes.probe(address, scope, now, partial(self._on_probed, stock, scope, address))
        if len(addresses) == BATCH:
            self._next_batch.set(scope, now + BATCH_GAP_S)

    def _on_probed(self, stock: _Stock, scope: int, address: int, now: float) -> None:
        if not self._leases.is_free(address):
            stock.known.discard(address)
        elif responder_mac := self._arp_probes.responder(address, now):
            stock.known.discard(address)
            self._termination.quarantine_conflict(address, responder_mac, now)
            self.fill(scope, now)
        else:
            stock.ready[address] = now
            self._termination.note_unused(address)
            self._reprobe_at = min(self._reprobe_at, now + REPROBE_S)

    def _on_probed_late(self, address: int, now: float) -> None:
        """Handle the probe result for an address that was offered meanwhile, for which its client may have answered."""
        responder_mac, lease = self._arp_probes.responder(address, now), self._leases.at(address)
        is_its_own = (
            lease is not None and lease.state in ASSIGNED and lease.chaddr[: len(responder_mac or b"")] == responder_mac
        )
        if responder_mac and not is_its_own and (lease is None or lease.state is not DECLINED):
            self._termination.quarantine_conflict(address, responder_mac, now)

    def deadline(self) -> float:
        """Return when :meth:`run` must next probe free addresses in advance, infinity if never."""
        return min(self._reprobe_at, self._next_batch.next_at())

    def run(self, now: float) -> None:
        """Send the due batches of conflict probes, and replace addresses whose probe result is stale."""
        while (due := self._next_batch.pop(now)) is not None:
            self.fill(due, now)
        if now < self._reprobe_at:
            return
        self._reprobe_at = math.inf
        for scope, stock in self._stocks.items():
            for address, probed_at in list(stock.ready.items()):
                if probed_at + REPROBE_S > now:
                    self._reprobe_at = min(self._reprobe_at, probed_at + REPROBE_S)
                    break
                del stock.ready[address]
                stock.known.discard(address)
            self.fill(scope, now)
