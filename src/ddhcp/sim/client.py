"""The simulator's DHCP clients: each speaks real messages and has a life of its own.

What it holds is what the checkers go by: an address is a client's from the DHCPACK until the lease ends, or until it
releases or declines it, is refused it, or is acknowledged another one.
"""

from __future__ import annotations

import math
import random
from typing import Protocol

from ..client import ClientState, LeaseClient
from ..dhcp import Message
from ..dhcp import constants as c
from .engine import Engine, Timer
from .habits import Habits
from .machine import Host
from .topology import client_chaddr
from .watch import Watch

CLIENT_DELAY_S = 0.001


class World(Protocol):
    """What a client knows of the world, and tells it. ``gone``: the nodes that will not come back, by number."""

    engine: Engine
    watch: Watch
    gone: set[int]

    def random_host(self, rng: random.Random, other_than: Host | None) -> Host:
        """A realm to move to."""

    def rename(self, client: Client, chaddr: bytes) -> None:
        """A client comes back under another hardware address."""

    def transmit(self, client: Client, message: Message, destination: int) -> None:
        """Deliver a client's message to the servers that it reaches."""

    def reaches(self, client: Client, host: Host) -> bool:
        """Return whether a client and a server can exchange packets."""

    def expired(self, client: Client) -> None:
        """Record that the lease of a running client expired."""

    def moved(self, client: Client) -> None:
        """A client with a lease comes to another realm."""

    def offered(self, client: Client) -> None:
        """A client got an OFFER."""

    def acknowledged(self, client: Client, host: Host, granter: int, why: str) -> None:
        """A client got what it asked for from ``host``, on the word of node ``granter``. ``why``: what it was doing."""

    def refused(self, client: Client, address: int, host: Host, is_valid: bool) -> None:
        """A client got a NAK; ``is_valid``: for a lease that has not ended."""

    def gave_up(self, client: Client) -> None:
        """A client does not hold its address any more."""

    def declined(self, client: Client) -> None:
        """A client says that somebody else uses its address."""


Answer = tuple[Host, int]  # the machine that answered, and the node on whose word


class Client(LeaseClient[Answer]):
    """One client. ``number``: in the simulation; ``host``: the node in whose realm it is. ``waiting_since``: when it
    began to want an address that it has not got; ``discovered_at``: when it began to ask for an offer."""

    def __init__(self, world: World, number: int, rng: random.Random, habits: Habits) -> None:
        self.number = number
        super().__init__(client_chaddr(number), rng)
        self.world = world
        self.engine = world.engine
        self.habits = habits
        self.counts_from_request = habits.counts_from_request
        self.host: Host | None = None
        self.is_lively = True
        self.waiting_since: float | None = None
        self.discovered_at: float | None = None
        self._macs = 0
        self._other_xid = 0
        self._timer = Timer(self.engine, lambda: self.wake(self.engine.now))
        self._whim = Timer(self.engine, self._on_whim)

    @property
    def holds_address(self) -> bool:
        """Whether an acknowledged lease of its runs."""
        return self.address != 0 and self.lease_ends_at > self.engine.now

    # --- coming and going -----------------------------------------------------------------------

    def join(self, host: Host) -> None:
        """Appear in the realm of ``host``: with a remembered lease ask to keep it, else for any."""
        now = self.engine.now
        if self.host is not None and self.host is not host and self.holds_address:
            self.world.moved(self)
        self.host = host
        self.waiting_since = now
        if self.is_lively:
            self._whim.set(self._next_whim())
        if self.address and not self.holds_address:
            self.drop()
        if (self.address or self.old_address) and self.rng.random() >= self.habits.restart_share:
            self.begin(ClientState.REBOOTING, now)
        else:
            self.discover(now)

    def go_off(self) -> None:
        self.waiting_since = self.discovered_at = None
        super().go_off()

    def forget(self) -> None:
        """Lose all memory, as after a reinstallation, and start over. What was leased stays leased."""
        self.world.watch.trace.log(f"c{self.number} forgets")
        self.old_address = 0
        if self.habits.new_mac:
            self._come_as_another()
        if self.host is not None:
            self.waiting_since = self.engine.now
            self.discover(self.engine.now)

    def give_way(self, host: Host) -> None:
        """A machine that nobody knows comes in its stead, to the realm of ``host``. What was leased stays leased."""
        self._come_as_another()
        self.old_address = 0
        self.join(host)

    def _come_as_another(self) -> None:
        self.drop()
        self._macs += 1
        self.world.rename(self, client_chaddr(self.number, self._macs))

    def drop(self) -> None:
        if self.address:
            self.world.gave_up(self)
        super().drop()

    # --- asking ---------------------------------------------------------------------------------

    def discover(self, now: float) -> None:
        self.discovered_at = now
        super().discover(now)

    def ask(self, now: float) -> None:
        if self.state is ClientState.SELECTING and self.discovered_at is None:
            self.discovered_at = now
        super().ask(now)
        if self.habits.asks_twice and self.state is ClientState.SELECTING and self.attempts == 1:
            self._other_xid = self.rng.getrandbits(32)
            self.send(self.message(c.DISCOVER, now, xid=self._other_xid), is_unicast=False)

    def wished_address(self) -> int:
        return super().wished_address() if self.habits.asks_for_old else 0

    def waited_s(self, now: float) -> int:
        return int(now - self.waiting_since) & 0xFFFF if self.waiting_since is not None else 0

    def wake_at(self, instant: float) -> None:
        self._timer.set(instant)

    def send(self, message: Message, *, is_unicast: bool) -> None:
        self.world.transmit(self, message, self.server_id if is_unicast else c.BROADCAST_ADDRESS)

    # --- answers --------------------------------------------------------------------------------

    def is_awaited(self, xid: int) -> bool:
        return xid in (self.xid, self._other_xid)

    def answer(self, host: Host, message: Message, granter: int) -> None:
        """A reply in the realm of ``host``, on the word of node ``granter``."""
        if self.world.reaches(self, host):
            self.receive(message, self.engine.now, (host, granter))

    def offered(self, source: Answer) -> None:
        self.world.offered(self)
        self.discovered_at = None

    def bound(self, was: ClientState, now: float, source: Answer) -> None:
        self.world.acknowledged(self, *source, was.lower())
        self.waiting_since = None
        share = self.habits.decline_share
        if share and self.is_lively and self.rng.random() < share:
            self.world.declined(self)
            self.waiting_since = now
            self.decline(now)

    def refused(self, now: float, source: Answer) -> None:
        is_valid = self.state is not ClientState.REQUESTING and self.holds_address
        self.world.refused(self, self.address or self.old_address, source[0], is_valid)
        self.waiting_since = now

    def expired(self, now: float) -> None:
        self.world.expired(self)
        if self.is_served:
            self.waiting_since = now

    # --- a life of its own ----------------------------------------------------------------------

    def _next_whim(self) -> float:
        habits = self.habits
        rates = [
            1 / mean
            for mean in (habits.roam_s, habits.sleep_s, habits.leave_s, habits.release_s, habits.forget_s)
            if mean < math.inf
        ]
        return self.engine.now + self.rng.expovariate(sum(rates)) if rates else math.inf

    def _on_whim(self) -> None:
        """Do one of the things this client does now and then."""
        if not self.is_lively:
            return
        habits, rng = self.habits, self.rng
        choices = {
            "roam": habits.roam_s, "sleep": habits.sleep_s, "leave": habits.leave_s, "release": habits.release_s,
            "forget": habits.forget_s,
        }  # fmt: skip
        names = [name for name, mean in choices.items() if mean < math.inf]
        (what,) = rng.choices(names, [1 / choices[name] for name in names])
        self.world.watch.trace.log(f"c{self.number} . {what}")
        if what == "roam":
            self.join(self.world.random_host(rng, self.host))
            return
        if what == "forget":
            self.forget()
            self._whim.set(self._next_whim())
            return
        away_s = rng.expovariate(1 / (habits.asleep_s if what == "sleep" else habits.away_s))
        if what == "release":
            self.release(self.engine.now)
        else:
            self.go_off()
        self._whim.set(math.inf)
        self.engine.after(away_s, self._come_back, what == "sleep")

    def sleep(self, seconds: float) -> None:
        """Go offline and return to the same place later."""
        self.go_off()
        self._whim.set(math.inf)
        self.engine.after(seconds, self._come_back, True)

    def _come_back(self, is_same_place: bool) -> None:
        if self.state is not ClientState.OFF:
            return
        host = self.host
        if host is None or not is_same_place or host.number in self.world.gone:
            host = self.world.random_host(self.rng, host)
        self.join(host)

    def calm_down(self) -> None:
        """Act no more, but renew: the network is to come to rest."""
        self.is_lively = False
        self._whim.set(math.inf)
