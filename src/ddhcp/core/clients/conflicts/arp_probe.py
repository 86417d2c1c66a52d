"""Detect address conflicts without blocking: by ARP on client links (RFC 5227), by ICMP echo behind relays."""

from __future__ import annotations

import math
from collections import OrderedDict
from collections.abc import Callable, Mapping
from typing import Final

from ...effects import ProbeAddress
from ...events import AddressProbed
from ...policy import Probe
from ...safeguards import Safeguard
from ...state.component import Component, State
from ...state.limits import remember
from ..exchange import Exchange
from .proxy_arp import ProxyArpDetector

MAX_PROBES: Final = 8192  # concurrent probes; beyond that, addresses are offered unprobed
FRESH_S: Final = 10.0  # how long a result is valid
NOBODY: Final = b""
ROUTED: Final = ""  # in place of a link name: probe by ICMP echo

Callback = Callable[[float], None]  # called with the instant at which the probe ends


class _Probe:
    __slots__ = ("then", "until")

    def __init__(self, until: float) -> None:
        self.until = until
        self.then: dict[bytes, Callback] = {}  # by client identity, b"" if none waits


class ArpProbes(Component):
    """Runs conflict probes and caches their results. ``links``: the client links to probe, by scope."""

    def __init__(self, state: State, proxy_arp: ProxyArpDetector) -> None:
        super().__init__(state)
        self._proxy_arp = proxy_arp
        self._in_progress: OrderedDict[int, _Probe] = OrderedDict()
        self._results: OrderedDict[int, tuple[float, bytes]] = OrderedDict()  # by address: time and responder
        self.links: Mapping[int, tuple[str, ...]] = {}
        self.configure()

    def configure(self) -> None:
        """Apply the configured conflict probe mode and timeout."""
        conflicts = self._context.config.policy.conflicts
        self._is_enabled = conflicts.probe is not Probe.NEVER and self._context.has(Safeguard.PROBING)
        self._timeout_s = conflicts.probe_timeout_s

    def __len__(self) -> int:
        return len(self._in_progress)

    def can_probe_scope(self, scope: int) -> bool:
        """Return whether the addresses of a scope can be probed by ARP now."""
        return self._is_enabled and bool(self.links.get(scope)) and len(self._in_progress) < MAX_PROBES

    def can_probe_offer(self, exchange: Exchange, address: int) -> bool:
        """Return whether ``address`` can be probed for conflicts before it is offered to a client."""
        giaddr, policy = exchange.request.giaddr, exchange.policy
        if not giaddr:
            return self.can_probe_scope(policy.scope)
        if not self._is_enabled or len(self._in_progress) >= MAX_PROBES or self.links.get(policy.scope):
            return False
        # An echo reply does not identify its sender, which could be the client itself.
        lease = self._leases.at(address)
        return address != policy.reserved and (lease is None or lease.chaddr != exchange.chaddr)

    def responder(self, address: int, now: float) -> bytes | None:
        """Return the MAC address that answered a recent probe, ``NOBODY`` if none did, or None without a probe."""
        found = self._results.get(address)
        return found[1] if found is not None and now - found[0] <= FRESH_S else None

    def is_awaited(self, address: int) -> bool:
        """Return whether a client waits for the conflict probe of ``address``."""
        pending = self._in_progress.get(address)
        return pending is not None and any(pending.then)

    def probe(self, address: int, scope: int, now: float, then: Callback, client: bytes = b"") -> None:
        """Probe ``address`` for a conflict, then call ``then``. Of several calls for one ``client`` the last counts."""
        pending = self._in_progress.get(address)
        if pending is None:
            pending = self._in_progress[address] = _Probe(now + self._timeout_s)
            self._results.pop(address, None)
            self._context.count("dhcp.probes")
            for link in self.links.get(scope) or (ROUTED,):
                self._context.effects.append(ProbeAddress(link, address, self._timeout_s))
        pending.then[client] = then

    def note(self, address: int, responder: bytes, now: float) -> None:
        """Cache which device uses ``address``, as the result of a conflict probe."""
        remember(self._results, address, (now, responder), MAX_PROBES)

    def forget(self, address: int) -> None:
        """Discard the cached conflict probe result of an address that is about to be used."""
        self._results.pop(address, None)

    def probed(self, event: AddressProbed, now: float) -> None:
        """Handle the result of an address conflict probe."""
        if event.in_use and event.link != ROUTED and self._proxy_arp.is_answer_void(event, now):
            return
        if event.address in self._in_progress:
            self._finish(event.address, event.mac if event.in_use else NOBODY, now)

    def _finish(self, address: int, responder: bytes, now: float) -> None:
        pending = self._in_progress.pop(address)
        self.note(address, responder, now)
        for then in list(pending.then.values()):
            then(now)

    def deadline(self) -> float:
        """Return when the next conflict probe or proxy ARP test times out, infinity if never."""
        # All probes have the same timeout, so the oldest expires first.
        at = next(iter(self._in_progress.values())).until if self._in_progress else math.inf
        return min(at, self._proxy_arp.deadline())

    def run(self, now: float) -> None:
        """Finish the conflict probes that have timed out."""
        self._proxy_arp.run(now)
        while self._in_progress:
            address, pending = next(iter(self._in_progress.items()))
            if pending.until > now:
                return
            self._finish(address, NOBODY, now)
