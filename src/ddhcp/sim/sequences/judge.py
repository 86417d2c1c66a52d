"""Check that failover partners keep their promises, from the events, the replies to clients and the status alone.

P1: a server that has stored a running lease renews it. P2: no address is leased to two clients at once. P3: no server
withholds addresses for longer than it has a reason to.

Some breaches of P1 and P2 are unavoidable, and are *excused*. Example: A loses its disk and restarts while it cannot
hear B. A cannot tell this from being the last server left, so it must answer, and may lease an address that is in use.
Such a server, which lacks something that only a partner can tell it, is *misled*. Once a misled server has answered
without hearing a partner, the run is *blind*.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from ..addresses import as_text
from ..observer import Observer

REPLICATED_S = 20.0  # from an ACK until connected partners must have stored the lease
PARTNER_WAIT_S = 105.0  # for which a server that knows of its data loss must wait for a partner, less a margin


@dataclass(slots=True)
class Promise:
    """A lease as its client knows it.

    ``stored_until``: its expiry at each server that acknowledged it, or said that it had all leases.
    ``witnesses``: the servers that can know of it and have kept their disks.
    """

    chaddr: bytes
    until: float
    granted_at: float
    stored_until: dict[int, float]
    witnesses: set[int]


class Judge:
    """Records leases, and reports broken promises.

    ``misled``: the servers that were declared down, have lost their disk, or counted as stopped when an address was
    reserved. ``is_blind``: see :meth:`note_blind`; for the rest of the run, breaches of P1 and P2 are excused.
    ``excused``: the number of breaches that were not reported.

    A server has *evidence* of a data loss if its disk is damaged, or is empty although a partner is configured.
    """

    def __init__(self, observer: Observer) -> None:
        self._observer = observer
        self.leases: dict[int, Promise] = {}  # by address
        self.misled: set[int] = set()
        self.excused = 0
        self.is_blind = False
        # The servers with evidence that they have forgotten leases, and until when each has to expect a partner.
        self._must_wait_until: dict[int, float] = {}
        self._unstarted: set[int] = set()  # the servers that will find such evidence at their next start

    def note_blind(self, server: int) -> None:
        """Record that a misled server has answered a client without hearing a partner.

        From now on, both new and running leases may be duplicated. A server with evidence of its data loss is excused
        only after it has waited for ``PARTNER_WAIT_S``, and has seen no partner serve in that time.
        """
        if self._observer.engine.now >= self._must_wait_until.get(server, 0.0):
            self.is_blind = True

    def started(self, server: int) -> None:
        """Record a start, at which a server finds any evidence of a loss."""
        if server in self._unstarted:
            self._unstarted.remove(server)
            self._must_wait_until[server] = self._observer.engine.now + PARTNER_WAIT_S

    def partner_served(self, servers: set[int]) -> None:
        """Record that these servers could see a client choose another server. Their wait for a partner restarts."""
        for server in servers & self._must_wait_until.keys():
            self._must_wait_until[server] = self._observer.engine.now + PARTNER_WAIT_S

    def overruled(self, server: int) -> None:
        """Record that the operator has told a server to expect no partner."""
        self._must_wait_until.pop(server, None)

    def acknowledged(self, address: int, chaddr: bytes, until: float, server: int, witnesses: set[int]) -> None:
        """Record an ACK, and check that no other client holds the address. ``witnesses``: the servers that can know."""
        held = self.leases.get(address)
        now = self._observer.engine.now
        stored_until = {server: until}
        if held is not None and held.until > now:
            if held.chaddr == chaddr:
                stored_until = held.stored_until | stored_until
                witnesses = held.witnesses | witnesses
            elif not held.witnesses:  # to the servers, the address looks like one that was never leased
                self.excused += 1
            else:
                self._breach("P2", f"{as_text(address)} is leased to two clients", address)
        self.leases[address] = Promise(chaddr, until, now, stored_until, witnesses)

    def dropped(self, address: int, chaddr: bytes) -> None:
        """Record that a client has stopped using an address."""
        if address in self.leases and self.leases[address].chaddr == chaddr:
            del self.leases[address]

    def synchronised(self, servers: set[int]) -> None:
        """Record that all servers say that they store each other's leases."""
        self.misled.clear()
        self._must_wait_until.clear()
        for lease in self.leases.values():
            if lease.stored_until and self._observer.engine.now > lease.granted_at + REPLICATED_S:
                lease.stored_until = dict.fromkeys(servers, lease.until)
                lease.witnesses = set(servers)

    def disk_lost(self, server: int, *, has_evidence: bool) -> None:
        """Record that a server no longer stores what it has acknowledged."""
        self.misled.add(server)
        self._must_wait_until.pop(server, None)
        self._unstarted.discard(server)
        if has_evidence:
            self._unstarted.add(server)
        for lease in self.leases.values():
            lease.stored_until.pop(server, None)
            lease.witnesses.discard(server)

    def unanswered(self, address: int, chaddr: bytes, servers: Iterable[int]) -> None:
        """Check a client whose request for its running lease has reached these servers in vain."""
        lease = self.leases.get(address)
        now = self._observer.engine.now
        if lease is None or lease.chaddr != chaddr:
            return
        if storing := [server for server in servers if lease.stored_until.get(server, now) > now]:
            self._breach("P1", f"{as_text(address)} is not renewed, although n{min(storing)} has stored it", address)

    def report_wait(self, text: str) -> None:
        """Report a wait that has outlasted its reason. Nothing excuses that."""
        self._observer.violation("P3", text)

    def _breach(self, promise: str, text: str, address: int) -> None:
        """Report a breach of P1 or P2, unless the run is blind."""
        if self.is_blind:
            self.excused += 1
        else:
            self._observer.violation(promise, text, address=address)
