"""Track which of this node's edits of ranges and reservations a peer may have missed.

Example: partner B is cut off while the operator reserves an address on A. B may still lease that address to any client.

A partner *acknowledges* all edits so far by telling that it runs on the same configuration. Its subnet list covers the
ranges and the reservations in its own file, and the digest in its ledger row covers the shared reservations. The time
of the latest acknowledgement is stored in that row. A mesh node sends no ledger, and gets some seconds instead.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from ...primitives.identifiers import Address, NodeIdentity
from ..address_set import AddressSet
from ..host_table import identifier_keys
from ..identity.peer import Peer
from ..instants import LONG_AGO
from ..policy import Policy, Reservation
from ..state.component import Component, State

MESH_PROPAGATION_S: Final = 5.0  # within which a reachable mesh node learns of an edit
_JUST_BEFORE_S: Final = 1e-6  # what a partner has acknowledged at the instant of an edit does not include that edit


def _taken_from_hosts(
    addresses: Iterable[Address], before: Mapping[Address, Reservation], after: Mapping[Address, Reservation]
) -> list[Address]:
    """Return those addresses that are still reserved, but no longer for all of their former identifiers."""
    taken = []
    for address in addresses:
        old = before.get(address)
        new = after.get(address)
        if old is None or new is None or old is new or old == new:
            continue
        if not set(identifier_keys(old)).issubset(identifier_keys(new)):
            taken.append(address)
    return taken


def _reassigned(old: Policy, new: Policy) -> list[Address]:
    """Return the addresses and slots that an edit gives to another host."""
    addresses = []
    if old.hosts.digest != new.hosts.digest or old.hosts.local.fingerprints != new.hosts.local.fingerprints:
        addresses += _taken_from_hosts(
            new.hosts.edited_addresses(old.hosts), old.hosts.by_address, new.hosts.by_address
        )
    if old.slots is not None and new.slots is not None:
        addresses += _taken_from_hosts(new.slots.reserved, old.slots.reserved, new.slots.reserved)
    return sorted(addresses)


class Edits(Component):
    """The one answer to whether a peer has missed an edit."""

    def __init__(self, state: State) -> None:
        super().__init__(state)
        # The peers that had this node's configuration until the latest edit here, each with its ``heard_at`` then.
        self._same_configuration_at: dict[NodeIdentity, float] = {}
        self._former_ranges = AddressSet()  # from before the edits that a partner may have missed

    def has_missed(self, peer: Peer, edited_at: float) -> bool:
        """Return whether a peer may lack an edit that was made here at that instant."""
        row = self._ledger.present(peer.address)
        known_at = LONG_AGO if row is None else row.hosts_known_at
        if not peer.partner_address:
            known_at = max(known_at, peer.heard_at - MESH_PROPAGATION_S)
        return known_at < edited_at

    def knows_reservation(self, peer: Peer, address: Address) -> bool:
        """Return whether a peer has this node's reservation of an address."""
        reserved_at = self._ledger.reserved_at.get(address, LONG_AGO)
        return self._had_same_configuration(peer) and not self.has_missed(peer, reserved_at)

    def _had_same_configuration(self, peer: Peer) -> bool:
        """Return whether a peer had this node's configuration when it was last heard."""
        # Example: a partner dies, and the operator then adds a host. The configurations now differ, but the hosts that
        # the partner knows must keep their addresses.
        return not peer.differences or self._same_configuration_at.get(peer.address) == peer.heard_at

    def may_be_in_ranges(self, address: Address) -> bool:
        """Return whether an address is in a range here, or may still be at a partner that has missed an edit."""
        if self._leases.plan.is_in_ranges(address):
            return True
        return address in self._former_ranges and self._is_latest_missed()

    def _is_latest_missed(self) -> bool:
        return any(self.has_missed(peer, self._ledger.hosts_edited_at) for peer in self._peers.partners.values())

    def note_edit(self, old: Policy, new: Policy, now: float) -> dict[Address, float]:
        """Record an edit before the address plan follows it. It counts as missed until :meth:`review` finds otherwise.

        Returns each address whose reservation was removed or now names another host, with the time at which the former
        reservation was made.
        """
        ledger = self._ledger
        ended = {address: ledger.reserved_at.get(address, LONG_AGO) for address in _reassigned(old, new)}
        ledger.reserved_at.update(dict.fromkeys(ended, now))
        changed = sorted(new.changed_reservations(old))
        if changed and old.reservations == new.reservations:  # the slots of hosts come and go with a link's prefix
            latest_at = max(ledger.reserved_at.values(), default=LONG_AGO)
            kept = {address: at for address, at in ledger.reserved_at.items() if new.reserves(address)}
            ledger.reserved_at = kept | dict.fromkeys(filter(new.reserves, changed), latest_at)
            changed = []
        for address in changed:
            if new.reserves(address):
                ledger.reserved_at[address] = now
            else:
                ended[address] = ledger.reserved_at.pop(address, LONG_AGO)
        former_spans = self._former_ranges.spans if self._is_latest_missed() else ()
        self._former_ranges = AddressSet([*former_spans, *self._leases.plan.ranges.spans])
        self._same_configuration_at = {
            peer.address: peer.heard_at for peer in self._peers if self._had_same_configuration(peer)
        }
        ledger.hosts_edited_at = now
        for row in ledger.rows.values():
            row.hosts_known_at = min(row.hosts_known_at, now - _JUST_BEFORE_S)
        self.tell_hosts()  # also if the digest stays: the ledger follows the new subnet list, and has that compared
        return ended

    def tell_hosts(self) -> None:
        """Put the digest of the shared reservations into this node's ledger row, which the partners receive."""
        self._ledger.own.hosts_digest = self._context.config.policy.hosts.digest
        self._ledger.note_changed()

    def review(self, peer: Peer, now: float) -> None:
        """Record an acknowledgement, if a peer has told the same subnets and reservations as this node has."""
        ledger = self._ledger
        row = ledger.present(peer.address)
        if row is None or row.hosts_known_at >= ledger.hosts_edited_at:
            return
        has_told = peer.pool is not None and ledger.is_witness(row)
        if has_told and not peer.differences and row.hosts_digest == ledger.own.hosts_digest:
            row.hosts_known_at = now
            ledger.is_unsaved = True
