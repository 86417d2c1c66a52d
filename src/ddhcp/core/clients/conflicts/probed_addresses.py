"""Free addresses of which it is known ahead that nobody uses them, so that new clients do not wait for that.

A network is full of addresses that no server leased: printers with fixed ones, the clients of the server that was there
before, or of a store that was lost.
"""

from __future__ import annotations

import math
import zlib
from functools import partial
from typing import Final

from ...bindings.termination import Termination
from ...state.component import Component, State
from ...state.lease import DECLINED, ITS_CLIENTS
from .arp_probe import FRESH_S, NOBODY, ArpProbes

FEW: Final = 8  # addresses kept ready in each subnet that has a client link, or as many as are to be spare
MANY: Final = 4096  # at most, while clients come faster than that
CHECKED_AGAIN_S: Final = 600.0  # an address is asked for again after this
_crc32: Final = zlib.crc32


class _Stock:
    """Of one subnet: the addresses that are ready, each with the instant at which it was asked for; and how many are
    wanted."""

    __slots__ = ("addresses", "asked", "wanted")

    def __init__(self, wanted: int) -> None:
        self.addresses: dict[int, float] = {}
        self.asked: set[int] = set()
        self.wanted = wanted


class ProbedAddresses(Component):
    """What is found in use instead is taken out of service."""

    def __init__(self, state: State, arp_probes: ArpProbes, termination: Termination) -> None:
        super().__init__(state)
        self._arp_probes = arp_probes
        self._termination = termination
        self._stocks: dict[int, _Stock] = {}
        self._check_again_at = math.inf

    def configure(self) -> None:
        """The subnets or what is asked for may have changed."""
        self._stocks.clear()
        self._check_again_at = math.inf
        self._few = min(MANY, max(FEW, self._context.config.spare_leases))

    def take(self, client: bytes, zone: int, now: float) -> int | None:
        """A free address for a new client. The same client gets the same one from a server that forgot everything, as
        far as possible (rule B6)."""
        stock = self._stocks.get(zone)
        if stock is None or not self._arp_probes.can_ask(zone):
            return None
        found: int | None = None
        while stock.addresses and found is None:
            ready = stock.addresses
            address = list(ready)[_crc32(client) % len(ready)] if len(ready) <= FEW else next(iter(ready))
            checked_at = ready.pop(address)
            if self._leases.is_free(address):
                found = address
                if now - checked_at > FRESH_S:  # its client gets it, and is moved should somebody use it by now
                    self._arp_probes.ask(address, zone, now, partial(self._on_known_late, address))
                self._arp_probes.note(address, NOBODY, now)
        if found is None:
            stock.wanted = min(MANY, 2 * stock.wanted)
        return found

    def fill(self, zone: int, now: float) -> None:
        """Ask for more addresses when few are left."""
        if not self._arp_probes.can_ask(zone):
            return
        stock = self._stocks.get(zone)
        if stock is None:
            stock = self._stocks[zone] = _Stock(self._few)
        known = len(stock.addresses) + len(stock.asked)
        missing = stock.wanted - known
        if missing < FEW // 2 or self._leases.free_in_zone(zone) <= known:
            return
        for address in self._leases.some_free(zone, missing, stock.addresses.keys() | stock.asked):
            stock.asked.add(address)
            self._arp_probes.ask(address, zone, now, partial(self._on_known, stock, zone, address))

    def _on_known(self, stock: _Stock, zone: int, address: int, now: float) -> None:
        stock.asked.discard(address)
        if not self._leases.is_free(address):
            return
        user = self._arp_probes.user(address, now)
        if user:
            self._termination.take_out(address, user, now)
            self.fill(zone, now)
            return
        stock.addresses[address] = now
        self._termination.note_unused(address)
        self._check_again_at = min(self._check_again_at, now + CHECKED_AGAIN_S)

    def _on_known_late(self, address: int, now: float) -> None:
        """A client was offered the address meanwhile, and may itself use it by now."""
        user, lease = self._arp_probes.user(address, now), self._leases.at(address)
        is_its_own = lease is not None and lease.state in ITS_CLIENTS and lease.chaddr[: len(user or b"")] == user
        if user and not is_its_own and (lease is None or lease.state is not DECLINED):
            self._termination.take_out(address, user, now)

    def deadline(self) -> float:
        """When :meth:`run` wants to be called next; infinity if never."""
        return self._check_again_at

    def run(self, now: float) -> None:
        """Ask again for what was asked for long ago; want fewer addresses if few were taken."""
        if now < self._check_again_at:
            return
        self._check_again_at = math.inf
        for zone, stock in self._stocks.items():
            old = [address for address, at in stock.addresses.items() if at + CHECKED_AGAIN_S <= now]
            for address in old:
                del stock.addresses[address]
            stock.wanted = max(self._few, stock.wanted // 2)
            for at in stock.addresses.values():
                self._check_again_at = min(self._check_again_at, at + CHECKED_AGAIN_S)
            self.fill(zone, now)
