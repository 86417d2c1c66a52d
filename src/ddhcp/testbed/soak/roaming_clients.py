"""Built-in clients that join, renew, roam, reboot and leave at random."""

from __future__ import annotations

import random
import select
import time
from collections import Counter, defaultdict
from dataclasses import dataclass

from ddhcp.core.pool import dotted

from .. import audit, layout
from ..dhcpclient import Change, Crowd, DhcpClient
from ..mesh import GRANTED
from . import LEASE_PATIENCE_S, REALMS
from .failures import Holders, Verdict

PAUSE_MEAN_S = 5.0  # between a client's actions


@dataclass(slots=True)
class RoamingClient:
    """The state of a simulated roaming client in the soak test.

    ``realm``: its client network, or None while powered off. ``next_at``: the time of its next action.
    ``waiting_since``: when it began to wait for an address.
    """

    client: DhcpClient
    name: str
    next_at: float
    realm: int | None = None
    waiting_since: float | None = None


class RoamingClients:
    """Drives ``count`` simulated roaming clients and checks their leases."""

    def __init__(self, count: int, rng: random.Random, holders: Holders, verdict: Verdict) -> None:
        self._rng = rng
        self._holders = holders
        self._verdict = verdict
        self._crowds = [Crowd(layout.realm_bridge(realm), []) for realm in range(REALMS)]
        self.done: Counter[str] = Counter()
        self._records: dict[str, list[audit.Noted]] = defaultdict(list)
        now = time.monotonic()
        self._wanderers = [
            RoamingClient(DhcpClient(mac, rng, broadcast=rng.random() < 0.2), mac.hex(":"), now + self._pause())
            for mac in (bytes((2, 0, 0, 0, number >> 8, number & 255)) for number in range(count))
        ]

    def _pause(self) -> float:
        return self._rng.expovariate(1 / PAUSE_MEAN_S)

    def close(self) -> None:
        """Stop all clients without releasing their leases."""
        for crowd in self._crowds:
            crowd.close()

    def held(self) -> list[audit.Holding]:
        """Return the leases that the clients recorded, for the duplicate address audit."""
        return [holding for name, records in self._records.items() for holding in audit.holdings(name, records)]

    def live(self, until: float) -> None:
        """Run the clients until the monotonic time ``until``."""
        while (now := time.monotonic()) < until:
            for wanderer in self._wanderers:
                if now >= wanderer.next_at:
                    self._act(wanderer, now)
                    wanderer.next_at = now + self._pause()
            for crowd in self._crowds:
                crowd.poll()
            for wanderer in self._wanderers:
                self._watch(wanderer)
            wake_at = min(until, *(w.next_at for w in self._wanderers), *self._deadlines())
            select.select(self._crowds, [], [], max(0.0, wake_at - time.monotonic()))

    def _deadlines(self) -> list[float]:
        on = (w.client.deadline() for w in self._wanderers if w.realm is not None)
        return [deadline for deadline in on if deadline is not None]

    def _act(self, wanderer: RoamingClient, now: float) -> None:
        if wanderer.realm is None:
            self._switch_on(wanderer, self._rng.randrange(REALMS), now)
        elif wanderer.client.address:
            deeds = (self._renew, self._roam, self._restart, self._release, self._vanish)
            self._rng.choices(deeds, weights=(6, 6, 3, 3, 2))[0](wanderer, now)

    def _switch_on(self, wanderer: RoamingClient, realm: int, now: float) -> None:
        self.done["start"] += 1
        wanderer.realm, wanderer.waiting_since = realm, now
        crowd = self._crowds[realm]
        crowd.clients[wanderer.client.mac] = wanderer.client
        wanderer.client.start(now)
        crowd.flush(wanderer.client)

    def _switch_off(self, wanderer: RoamingClient) -> None:
        assert wanderer.realm is not None
        del self._crowds[wanderer.realm].clients[wanderer.client.mac]
        wanderer.realm = wanderer.waiting_since = None

    def _renew(self, wanderer: RoamingClient, now: float) -> None:
        assert wanderer.realm is not None
        self.done["renew"] += 1
        wanderer.client.renew(now)
        self._crowds[wanderer.realm].flush(wanderer.client)

    def _elsewhere(self, realm: int | None) -> int:
        return self._rng.choice([other for other in range(REALMS) if other != realm])

    def _roam(self, wanderer: RoamingClient, now: float) -> None:
        """Move the client to another realm (one node's client network) and renew there."""
        self.done["roam"] += 1
        assert wanderer.realm is not None
        del self._crowds[wanderer.realm].clients[wanderer.client.mac]
        wanderer.realm = self._elsewhere(wanderer.realm)
        self._crowds[wanderer.realm].clients[wanderer.client.mac] = wanderer.client
        wanderer.client.renew(now)
        self._crowds[wanderer.realm].flush(wanderer.client)

    def _restart(self, wanderer: RoamingClient, now: float) -> None:
        """Reboot the client (INIT-REBOOT), possibly in another realm (one node's client network)."""
        self.done["restart"] += 1
        realm = wanderer.realm if self._rng.random() < 0.5 else self._elsewhere(wanderer.realm)
        self._switch_off(wanderer)
        assert realm is not None
        self._switch_on(wanderer, realm, now)

    def _release(self, wanderer: RoamingClient, now: float) -> None:
        assert wanderer.realm is not None
        self.done["release"] += 1
        wanderer.client.release(now)
        self._crowds[wanderer.realm].flush(wanderer.client)
        self._watch(wanderer)
        self._switch_off(wanderer)

    def _vanish(self, wanderer: RoamingClient, now: float) -> None:
        self.done["vanish"] += 1
        self._switch_off(wanderer)

    def _watch(self, wanderer: RoamingClient) -> None:
        """Check the client's new lease events."""
        for change in wanderer.client.changes:
            self._judge(wanderer, change)
        self._records[wanderer.name].extend(audit.crowd_records(wanderer.client.changes))
        wanderer.client.changes.clear()
        now, since = time.monotonic(), wanderer.waiting_since
        if since is not None and now - since > LEASE_PATIENCE_S:
            self._verdict.fail_if_calm(
                f"{wanderer.name} in realm {wanderer.realm} has no address after {now - since:.0f} s"
            )
            wanderer.waiting_since = now

    def _judge(self, wanderer: RoamingClient, change: Change) -> None:
        self.done[change.reason] += 1
        if change.reason in GRANTED:
            self._holders.grant(wanderer.name, dotted(change.address), change.lease_s, change.at)
            wanderer.waiting_since = None
        elif change.reason == "RELEASE":
            self._holders.give_back(wanderer.name)
        else:
            self._holders.lose(wanderer.name, change.reason, change.at)
            wanderer.waiting_since = change.at
