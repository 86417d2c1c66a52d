"""Distinguish machines that look like one client.

Cloned disks send the same client identifier, and containers may share the MAC address of their host.
"""

from __future__ import annotations

import logging

from ...formatting import mac_text
from ...pool import dotted
from ...state.component import Component, State
from ...state.lease import HELD, Lease, canonical_identity, duplicate_identity, has_duplicate_id
from ..exchange import Exchange
from .arp_probe import NOBODY, ArpProbes, Callback


class DuplicateClientIds(Component):
    """Detects cloned machines by probing the leased address, which a client that sends DISCOVER is not using."""

    def __init__(self, state: State, arp_probes: ArpProbes) -> None:
        super().__init__(state)
        self._arp_probes = arp_probes

    def _is_certain(self, exchange: Exchange, lease: Lease) -> bool:
        """Return whether the lease matches the client in both identifier and hardware address."""
        is_same = canonical_identity(lease.identity) == canonical_identity(exchange.key)
        if lease.state not in HELD or (lease.chaddr == exchange.chaddr and (is_same or has_duplicate_id(lease))):
            return True
        return self._leases.is_reservation_holder(lease, exchange.chaddr)

    def is_another(self, exchange: Exchange, lease: Lease, now: float) -> bool:
        """Return whether a probe has shown that ``lease`` belongs to another machine."""
        if self._is_certain(exchange, lease):
            return False
        responder_mac = self._arp_probes.responder(lease.address, now)
        if lease.chaddr != exchange.chaddr and responder_mac == exchange.mac:
            return False
        return responder_mac is not None and responder_mac != NOBODY

    def probe_holder(self, exchange: Exchange, lease: Lease, now: float, then: Callback) -> bool:
        """Probe a lease that may be a cloned machine's, then call ``then``. Returns whether to wait for that."""
        if (
            self._is_certain(exchange, lease)
            or exchange.relay
            or self._arp_probes.responder(lease.address, now) is not None
        ):
            return False
        if not self._arp_probes.can_probe_scope(exchange.policy.scope):
            return False
        self._arp_probes.probe(lease.address, exchange.policy.scope, now, then, exchange.key)
        return True

    def assign_own_identity(self, exchange: Exchange, lease: Lease) -> None:
        """Give the client an identity of its own, because ``lease`` belongs to another machine."""
        if lease.identity != exchange.key:
            return
        exchange.key = duplicate_identity(exchange.key, exchange.chaddr)
        self._context.log(
            logging.WARNING, "client-id-shared", mac=mac_text(exchange.chaddr), other=mac_text(lease.chaddr),
            address=dotted(lease.address), client_id=lease.identity[1:].hex(),
        )  # fmt: skip
