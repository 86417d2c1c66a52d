"""Check that failover partners keep their promises, from the events, the replies to clients and the status alone."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from ..addresses import as_text
from ..observer import Observer

REPLICATED_S = 20.0  # after a renewal
HOLDS_BACK_S = 105.0  # the wait for a partner, less a margin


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

    P1: a server that has stored a running lease renews it. P2: no address is leased to two clients at once. P3: no wait
    outlasts its reason.

    ``misled``: the servers that lack something which only a partner can tell them. They were declared down, have lost
    their disk, or counted as stopped when an address was reserved.
    ``is_blind``: a server has had to answer without such knowledge (:meth:`note_blind`). For the rest of the run,
    breaches of P1 and P2 are excused.
    ``excused``: the number of breaches that are not reported, because no protocol could have avoided them.

    A server has *evidence* of a data loss if its disk is damaged, or is empty although a partner is configured.
    """

    def __init__(self, observer: Observer) -> None:
        self._observer = observer
        self.leases: dict[int, Promise] = {}  # by address
        self.misled: set[int] = set()
        self.excused = 0
        self.is_blind = False
        # The servers with evidence that they have forgotten leases, and until when each has to expect a partner.
        self._warned_until: dict[int, float] = {}
        self._unstarted: set[int] = set()  # those that will find the evidence at their next start

    def note_blind(self, server: int) -> None:
        """Record that a misled server has answered a client without hearing a partner. Only this excuses a duplicate.

        Such a server cannot tell its situation from being the last server left, which has to answer. The leases that it
        grants then, and the leases that are running then, may be duplicated. A server that knows of its data loss is
        excused only after a wait during which it has seen no partner serve.
        """
        if self._observer.engine.now >= self._warned_until.get(server, 0.0):
            self.is_blind = True

    def started(self, server: int) -> None:
        """Record a start, at which a server finds any evidence of a loss."""
        if server in self._unstarted:
            self._unstarted.remove(server)
            self._warned_until[server] = self._observer.engine.now + HOLDS_BACK_S

    def partner_served(self, servers: set[int]) -> None:
        """Record that these servers could see a client choose another server."""
        for server in servers & self._warned_until.keys():
            self._warned_until[server] = self._observer.engine.now + HOLDS_BACK_S

    def overruled(self, server: int) -> None:
        """Record that the operator has told a server to expect no partner."""
        self._warned_until.pop(server, None)

    def acknowledged(self, address: int, chaddr: bytes, until: float, server: int, witnesses: set[int]) -> None:
        """Record an ACK, and check that no other client holds the address."""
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
                self._harm("P2", f"{as_text(address)} is leased to two clients", address)
        self.leases[address] = Promise(chaddr, until, now, stored_until, witnesses)

    def dropped(self, address: int, chaddr: bytes) -> None:
        """Record that a client has stopped using an address."""
        if address in self.leases and self.leases[address].chaddr == chaddr:
            del self.leases[address]

    def synchronised(self, servers: set[int]) -> None:
        """Record that all servers say that they store each other's leases."""
        self.misled.clear()
        self._warned_until.clear()
        for lease in self.leases.values():
            if lease.stored_until and self._observer.engine.now > lease.granted_at + REPLICATED_S:
                lease.stored_until = dict.fromkeys(servers, lease.until)
                lease.witnesses = set(servers)

    def disk_lost(self, server: int, *, has_evidence: bool) -> None:
        """Record that a server no longer stores what it has acknowledged."""
        self.misled.add(server)
        self._warned_until.pop(server, None)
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
            self._harm("P1", f"{as_text(address)} is not renewed, although n{min(storing)} has stored it", address)

    def waits(self, text: str) -> None:
        """Report a wait that has outlasted its reason. Nothing excuses that."""
        self._observer.violation("P3", text)

    def _harm(self, promise: str, text: str, address: int) -> None:
        if self.is_blind:
            self.excused += 1
        else:
            self._observer.violation(promise, text, address=address)
