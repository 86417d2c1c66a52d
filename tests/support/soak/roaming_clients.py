"""Built-in clients that join, renew, roam, reboot and leave at random."""

import random
import select
import time
from collections import Counter, defaultdict
from dataclasses import dataclass

from ddhcp.core.pool import dotted
from ddhcp.testbed import layout
from ddhcp.testbed.dhcpclient import ClientGroup, DhcpClient, LeaseChange
from support.testbed import audit
from support.testbed.mesh import GRANTED

from . import LEASE_TIMEOUT_S, REALMS
from .failures import FailureLog, LeaseTracker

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

    def __init__(self, count: int, rng: random.Random, tracker: LeaseTracker, failure_log: FailureLog) -> None:
        self._rng = rng
        self._tracker = tracker
        self._failure_log = failure_log
        self._crowds = [ClientGroup(layout.realm_bridge(realm), []) for realm in range(REALMS)]
        self.counts: Counter[str] = Counter()
        self._records: dict[str, list[audit.LeaseRecord]] = defaultdict(list)
        now = time.monotonic()
        self._roamers = [
            RoamingClient(DhcpClient(mac, rng, broadcast=rng.random() < 0.2), mac.hex(":"), now + self._pause())
            for mac in (bytes((2, 0, 0, 0, number >> 8, number & 255)) for number in range(count))
        ]

    def _pause(self) -> float:
        return self._rng.expovariate(1 / PAUSE_MEAN_S)

    def close(self) -> None:
        """Stop all clients without releasing their leases."""
        for crowd in self._crowds:
            crowd.close()

    def held(self) -> list[audit.LeasePeriod]:
        """Return the leases that the clients recorded, for the duplicate address audit."""
        return [holding for name, records in self._records.items() for holding in audit.holdings(name, records)]

    def run_until(self, until: float) -> None:
        """Run the clients until the monotonic time ``until``."""
        while (now := time.monotonic()) < until:
            for roamer in self._roamers:
                if now >= roamer.next_at:
                    self._act(roamer, now)
                    roamer.next_at = now + self._pause()
            for crowd in self._crowds:
                crowd.poll()
            for roamer in self._roamers:
                self._watch(roamer)
            wake_at = min(until, *(w.next_at for w in self._roamers), *self._deadlines())
            select.select(self._crowds, [], [], max(0.0, wake_at - time.monotonic()))

    def _deadlines(self) -> list[float]:
        on = (w.client.deadline() for w in self._roamers if w.realm is not None)
        return [deadline for deadline in on if deadline is not None]

    def _act(self, roamer: RoamingClient, now: float) -> None:
        if roamer.realm is None:
            self._switch_on(roamer, self._rng.randrange(REALMS), now)
        elif roamer.client.address:
            actions = (self._renew, self._roam, self._restart, self._release, self._vanish)
            self._rng.choices(actions, weights=(6, 6, 3, 3, 2))[0](roamer, now)

    def _switch_on(self, roamer: RoamingClient, realm: int, now: float) -> None:
        self.counts["start"] += 1
        roamer.realm, roamer.waiting_since = realm, now
        crowd = self._crowds[realm]
        crowd.clients[roamer.client.mac] = roamer.client
        roamer.client.start(now)
        crowd.flush(roamer.client)

    def _switch_off(self, roamer: RoamingClient) -> None:
        assert roamer.realm is not None
        del self._crowds[roamer.realm].clients[roamer.client.mac]
        roamer.realm = roamer.waiting_since = None

    def _renew(self, roamer: RoamingClient, now: float) -> None:
        assert roamer.realm is not None
        self.counts["renew"] += 1
        roamer.client.renew(now)
        self._crowds[roamer.realm].flush(roamer.client)

    def _elsewhere(self, realm: int | None) -> int:
        return self._rng.choice([other for other in range(REALMS) if other != realm])

    def _roam(self, roamer: RoamingClient, now: float) -> None:
        """Move the client to another realm (one node's client network) and renew there."""
        self.counts["roam"] += 1
        assert roamer.realm is not None
        del self._crowds[roamer.realm].clients[roamer.client.mac]
        roamer.realm = self._elsewhere(roamer.realm)
        self._crowds[roamer.realm].clients[roamer.client.mac] = roamer.client
        roamer.client.renew(now)
        self._crowds[roamer.realm].flush(roamer.client)

    def _restart(self, roamer: RoamingClient, now: float) -> None:
        """Reboot the client (INIT-REBOOT), possibly in another realm (one node's client network)."""
        self.counts["restart"] += 1
        realm = roamer.realm if self._rng.random() < 0.5 else self._elsewhere(roamer.realm)
        self._switch_off(roamer)
        assert realm is not None
        self._switch_on(roamer, realm, now)

    def _release(self, roamer: RoamingClient, now: float) -> None:
        assert roamer.realm is not None
        self.counts["release"] += 1
        roamer.client.release(now)
        self._crowds[roamer.realm].flush(roamer.client)
        self._watch(roamer)
        self._switch_off(roamer)

    def _vanish(self, roamer: RoamingClient, now: float) -> None:
        self.counts["vanish"] += 1
        self._switch_off(roamer)

    def _watch(self, roamer: RoamingClient) -> None:
        """Check the client's new lease events."""
        for change in roamer.client.changes:
            self._check_event(roamer, change)
        self._records[roamer.name].extend(audit.builtin_client_records(roamer.client.changes))
        roamer.client.changes.clear()
        now, since = time.monotonic(), roamer.waiting_since
        if since is not None and now - since > LEASE_TIMEOUT_S:
            self._failure_log.fail_unless_fault(
                f"{roamer.name} in realm {roamer.realm} has no address after {now - since:.0f} s"
            )
            roamer.waiting_since = now

    def _check_event(self, roamer: RoamingClient, change: LeaseChange) -> None:
        self.counts[change.reason] += 1
        if change.reason in GRANTED:
            self._tracker.grant(roamer.name, dotted(change.address), change.lease_s, change.at)
            roamer.waiting_since = None
        elif change.reason == "RELEASE":
            self._tracker.release(roamer.name)
        else:
            self._tracker.lose(roamer.name, change.reason, change.at)
            roamer.waiting_since = change.at
