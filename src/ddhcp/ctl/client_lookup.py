"""Resolves the name, MAC address or IP address by which an operator refers to a client."""

from __future__ import annotations

import contextlib
import math
from functools import cached_property

from ..console.addresses import read_ipv4, read_mac
from ..control_protocol.ipv6_subjects import prefix_text, read_duid, read_prefix
from .connection import CtlError
from .daemon_client import Daemon, Object
from .lease_commands import ipv6_leases, query_all_nodes, warn_missing

_MAX_LISTED = 5


def _grant_age(row: Object) -> tuple[float, float]:
    """Order leases by their last ACK. Its time is unknown after a restart; then the later expiry comes first."""
    heard_ago_s = row.get("heard_ago_s")
    return math.inf if heard_ago_s is None else heard_ago_s, -row["expires_in_s"]


class ClientLookup:
    """Finds a client in the reservations and in the leases of all nodes.

    ``address``, ``address6``, ``mac`` or ``duid`` is set if the search text is an IPv4 address, an IPv6 address or
    prefix, a MAC address or a DUID. ``name`` is set once :meth:`macs` has found the device by a lease with a host name.
    """

    def __init__(self, daemon: Daemon, subject: str) -> None:
        self._daemon = daemon
        self._subject = subject
        self._nodes: Object = {}
        address, prefix, duid = read_ipv4(subject), read_prefix(subject), read_duid(subject)
        mac = None if address or prefix else read_mac(subject)  # 192.168.100.200 also has twelve hexadecimal digits
        self.address6 = None if prefix is None else prefix_text(prefix)
        self.duid = None if duid is None else duid.hex(":")
        self.name: str | None = None
        self.address = None if address is None else str(address)
        self.mac = None if mac is None else mac.hex(":").upper()

    def _matches(self, address: str | None, macs: list[str], *names: str | None) -> bool:
        if self.address or self.mac:
            return address == self.address if self.address else self.mac in macs
        return self._subject.strip().lower() in (name.lower() for name in names if name)

    @cached_property
    def reservations(self) -> list[Object]:
        """The client's host reservations, including those from the shared configuration that this node overrides."""
        found = self._daemon.reservations(self._subject)
        rows = found["hosts"] + [row | {"macs": [row["mac"]]} for row in found.get("shared", ()) if not row["in_force"]]
        if self.address6 or self.duid:
            given = self.address6 or self.duid
            return [row for row in rows if given in (row.get("address6"), row.get("prefix"), *row.get("duids", ()))]
        return [row for row in rows if self._matches(row["address"], row["macs"], row["name"], row.get("hostname"))]

    def _leases(self, subject: str) -> list[Object]:
        """Return at least the leases of all nodes that have the client's address, or else this MAC address or name."""
        self._nodes = self._nodes or query_all_nodes(self._daemon)
        if subject == self.address:
            return list(self._daemon.ask("leases", everywhere=True, after=subject, limit=1)["leases"])
        return list(self._daemon.clients_about(subject))

    def addresses_of(self, macs: list[str]) -> list[tuple[str, str]]:
        """Return address and MAC address of each active lease of these devices, the most recently granted first."""
        rows = (row for mac in macs for row in self._leases(mac) if row["mac"] == mac)
        return [(row["address"], row["mac"]) for row in sorted(rows, key=_grant_age) if row["state"] == "leased"]

    @cached_property
    def leases6(self) -> list[Object]:
        """The DHCPv6 leases of all nodes that the search text refers to, of any state."""
        return [] if self.address else ipv6_leases(self._daemon, self._subject)

    def macs(self, *, prefer_reservation: bool = False) -> list[str]:
        """Return the MAC addresses of the one matching device. Raises :class:`CtlError` for none or several.

        A reserved host name outranks one that a client sent; an address's current holder outranks its reservation.
        """
        devices = self._devices(prefer_reservation=prefer_reservation)
        if not devices:
            warn_missing(self._nodes)
            raise CtlError(f"no lease or reservation matches {self._subject!r}; give a MAC address (02:00:5e:10:00:01)")
        if len(devices) > 1:
            listed = ", ".join(f"{macs[0]} ({address})" for macs, address in list(devices.items())[:_MAX_LISTED])
            raise CtlError(f"{len(devices)} clients match {self._subject!r}: {listed}; give the MAC address of one")
        return list(next(iter(devices)))

    def devices(self, *, prefer_reservation: bool = False) -> list[str]:
        """Like :meth:`macs`, but return a DUID if that was given, or is all that identifies the device."""
        if self.duid:
            return [self.duid]
        is_reserved_by_duid = self.reservations and not any(row["macs"] for row in self.reservations)
        if is_reserved_by_duid or not self._devices(prefer_reservation=prefer_reservation):
            reserved = {duid for row in self.reservations for duid in row.get("duids", ())[:1]}
            duids = reserved if self.reservations else {row["duid"] for row in self.leases6 if row["duid"]}
            if len(duids) == 1:
                return list(duids)
        return self.macs(prefer_reservation=prefer_reservation)

    def known_macs(self) -> list[str]:
        """Return the MAC addresses of the matching device; none if there are none or several."""
        devices = self._devices(prefer_reservation=False)
        return list(next(iter(devices))) if len(devices) == 1 else []

    def _devices(self, *, prefer_reservation: bool) -> dict[tuple[str, ...], str | None]:
        if self.mac:
            return {(self.mac,): None}
        devices: dict[tuple[str, ...], str | None]
        devices = {tuple(row["macs"]): row["address"] for row in self.reservations if row["macs"]}
        if not devices or (self.address and not prefer_reservation):
            leases = self._leases(self.address or self._subject)
            rows = [row for row in leases if self._matches(row["address"], [], row["hostname"])]
            active: dict[tuple[str, ...], str | None]
            active = {(row["mac"],): row["address"] for row in rows if row["state"] == "leased"}
            devices = active or devices or {(row["mac"],): row["address"] for row in rows}
            self.name = next((row["hostname"] for row in rows if (row["mac"],) in devices), None)
        if not devices:
            devices = {(row["mac"],): None for row in self.leases6 if row["mac"]}
        if not devices and not self.address:
            with contextlib.suppress(CtlError):  # the daemon also knows the names of devices without an address
                mac = self._daemon.ask("explain", subject=self._subject.strip()).get("mac")
                return {(mac,): None} if mac else {}
        return devices
