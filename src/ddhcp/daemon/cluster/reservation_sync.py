"""The reservations of all nodes at this one: told to the others and heard from them, remembered, and put into force
beside those of the configuration, which go before them."""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Final

from ...core import ConfigError, Node, NodeConfig, dotted
from ...core import effects as f
from ...core import events as e
from ...core.policy import Reservation
from ...core.records import StoredHost
from .messages import HOSTS_PER_MEMO, ReservationsDigest, ReservationsUpdate
from .reservations import ReservationMap

COMPARE_EVERY_S: Final = 3600.0  # with one other node, chosen by chance,
LOOK_EVERY_S: Final = 30.0  # and so often for a while after a change, as news get lost
NEWS_FOR_S: Final = 600.0
COMPARE_SOON_S: Final = 1.0  # after the start; doubled each time until a node has answered
AWAY_SHARE: Final = 4  # whoever has one in so many others come back was itself away, and compares at once
TOLD_AT_ONCE: Final = 4  # other nodes that are told of a change; each tells it on if it was news
MAX_NEWS: Final = 8  # that are told on; whoever hears more at once was away, and the others know them
MAX_MEMOS: Final = 16  # told at a time where two nodes differ; the rest follows with the next comparison
IN_FORCE_AFTER_S: Final = 0.3  # of the first that was heard: several come together

Address = bytes  # of a node on the server link
Send = Callable[[Address, ReservationsDigest | ReservationsUpdate], None]


class ReservationSync:
    """``feed(event)``: has the node handle an event. ``save(effect)``: has the store remember something.
    ``peers(now)``: the nodes that can be told. ``is_on``: whether this node takes part."""

    def __init__(
        self, node: Node, feed: Callable[[e.Event], None], save: Callable[[f.StoreEffect], None], send: Send,
        peers: Callable[[float], Sequence[Address]], rng: random.Random,
    ) -> None:  # fmt: skip
        self._node = node
        self._feed = feed
        self._save = save
        self._send = send
        self._peers = peers
        self._rng = rng
        self.is_on = True
        self.roster = ReservationMap()
        self.overruled: dict[bytes, str] = {}  # by hardware address: why a reservation is not in force here
        self._known = frozenset[Address]()  # the other nodes that were there at the last look
        self._look_at = 0.0
        self._pause_s = COMPARE_SOON_S  # to the next look
        self._compare_by = self._changed_at = -math.inf
        self._in_force_at = math.inf

    # --- what is in force -----------------------------------------------------------------------

    def restore(self, hosts: Iterable[StoredHost]) -> None:
        """What this node knew before it was started."""
        self.roster.restore(hosts)
        if self.roster.hosts():
            self._put_in_force()

    def added_to(self, config: NodeConfig) -> NodeConfig:
        """A configuration with the reservations of all nodes that it has nothing against."""
        policy = config.policy
        own = [host for host in policy.reservations if not host.is_shared]
        macs = {mac: host for host in own for mac in host.hardware_addresses}
        addresses = {host.address: host.name for host in own if host.address is not None}
        self.overruled = {}
        if not self.is_on:
            return replace(config, policy=replace(policy, reservations=tuple(own)))
        shared = []
        # Where two are for one address, the later one counts on all nodes.
        for host in sorted(self.roster.hosts(), key=lambda each: (each.version, each.author), reverse=True):
            reason = ""
            if host.mac in macs:
                if macs[host.mac].address == host.address:
                    continue  # it says the same
                reason = f"the configuration of this node has the device as {macs[host.mac].name}"
            elif host.address in addresses:
                reason = f"the address is reserved for {addresses[host.address]}"
            else:
                try:
                    shared.append(_reservation(host, config))
                except ConfigError as error:
                    reason = str(error)
            if reason:
                self.overruled[host.mac] = reason
            elif host.address is not None:
                addresses[host.address] = shared[-1].name
        reservations = (*own, *sorted(shared, key=lambda each: each.hardware_addresses))
        return replace(config, policy=replace(policy, reservations=reservations))

    def _put_in_force(self) -> None:
        self._in_force_at = math.inf
        before = self._node.config
        config = self.added_to(before)
        if config.policy.reservations != before.policy.reservations:
            self._feed(e.Reconfigure(config))

    # --- changes --------------------------------------------------------------------------------

    def change(self, mac: bytes, address: int | None, name: bytes, now: float, *, is_removed: bool = False) -> None:
        """An operator wants a device to get an address, or a reservation to be removed. Raises ValueError if that
        cannot be."""
        if not self.is_on:
            raise ValueError("this node keeps no list with the others (swarm.shared-reservations)")
        host = self.roster.change(mac, address, name, self._node.view().node_id, is_removed=is_removed)
        if not is_removed:
            _reservation(host, self._node.config)  # raises what is wrong with it
        self._learn([host])
        self._changed_at = now
        self._put_in_force()
        self._tell_some([host], now)

    def _learn(self, hosts: Iterable[StoredHost]) -> list[StoredHost]:
        """Take what is new, and remember it."""
        news = [host for host in hosts if self.roster.learn(host)]
        for host in news:
            self._save(f.SaveHost(host))
        if news:
            for mac in self.roster.forget_removed():
                self._save(f.ForgetHost(mac))
        return news

    def _tell_some(self, hosts: Sequence[StoredHost], now: float, but: Address = b"") -> None:
        peers = [address for address in self._peers(now) if address != but]
        for address in self._rng.sample(peers, min(TOLD_AT_ONCE, len(peers))):
            self._send(address, ReservationsUpdate(tuple(hosts)))

    # --- other nodes ----------------------------------------------------------------------------

    def deadline(self) -> float:
        """When :meth:`run` wants to be called next; infinity if never."""
        return min(self._in_force_at, self._look_at)

    def run(self, now: float) -> None:
        """Do what is due."""
        if now >= self._in_force_at:
            self._put_in_force()
        if now < self._look_at:
            return
        self._look_at = now + self._pause_s * self._rng.uniform(0.5, 1.5)
        peers = self._peers(now)
        back = [address for address in peers if address not in self._known]
        self._known = frozenset(peers)
        is_asking = self._pause_s < LOOK_EVERY_S
        self._pause_s = min(LOOK_EVERY_S, 2 * self._pause_s)
        if not self.is_on or not peers:
            return
        is_news = now < self._changed_at + NEWS_FOR_S
        if is_asking or is_news or AWAY_SHARE * len(back) >= len(peers) or now >= self._compare_by:
            self._compare_by = now + COMPARE_EVERY_S * self._rng.uniform(0.5, 1.5)
            self._send(self._rng.choice(back or peers), ReservationsDigest(self.roster.digests, wants_answer=True))

    def compared(self, source: Address, memo: ReservationsDigest) -> None:
        """Another node says what it knows: tell it what it does not."""
        if not self.is_on:
            return
        differing = self.roster.differing(memo.digests)[: MAX_MEMOS * HOSTS_PER_MEMO]
        for start in range(0, len(differing), HOSTS_PER_MEMO):
            self._send(source, ReservationsUpdate(tuple(differing[start : start + HOSTS_PER_MEMO])))
        if memo.wants_answer:
            self._send(source, ReservationsDigest(self.roster.digests, wants_answer=False))
        else:
            self._pause_s = LOOK_EVERY_S

    def told(self, source: Address, memo: ReservationsUpdate, now: float) -> None:
        """Another node tells reservations."""
        news = self._learn(memo.hosts) if self.is_on else []
        if news:
            self._changed_at = now
            self._in_force_at = min(self._in_force_at, now + IN_FORCE_AFTER_S)
            if len(news) <= MAX_NEWS:
                self._tell_some(news, now, but=source)


def _reservation(host: StoredHost, config: NodeConfig) -> Reservation:
    """An entry as the node takes it. Raises :class:`ConfigError` if it does not fit."""
    made = Reservation(
        hardware_addresses=(host.mac,), address=host.address, hostname=host.name,
        name=host.name.decode("ascii", "backslashreplace"), is_shared=True,
    )  # fmt: skip
    pool, address = config.pool, host.address
    if address is not None and (address not in pool or address in (pool.prefix, pool.broadcast)):
        raise ConfigError(f"{dotted(address)} is not an address of the pool {pool}")
    return made
