"""Resolves the name, identifier or address by which an operator refers to a client."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any, cast

from ..console.addresses import read_ipv4, read_mac
from ..control_protocol import client_ids, commands
from ..control_protocol.devices import device_id, host_identifiers, lease_identifiers, running
from ..control_protocol.ipv6_subjects import prefix_text, read_duid, read_prefix
from .connection import CtlError
from .daemon_client import Daemon, Object
from .lease_commands import ipv6_leases, query_all_nodes, warn_missing

if TYPE_CHECKING:
    from ..control_protocol import replies

_MAX_LISTED = 5

Device = tuple[str, ...]  # its MAC addresses, or else one client identifier or DUID, as the daemon's commands take them


def reserved_device(host: Mapping[str, Any]) -> Device:
    """Return the device of a reservation; nothing if that matches by name or switch port."""
    return tuple(host["macs"] or host_identifiers(host)[:1])


class ClientLookup:
    """Finds a client in the reservations and in the leases of all nodes.

    ``address``, ``address6``, ``mac`` or ``duid`` is set if the search text is an IPv4 address, an IPv6 address or
    prefix, a MAC address or a DUID, and ``identifier`` if it is a DUID or a client identifier. ``name`` is set once
    :meth:`device` has found the device by a lease with a host name.
    """

    def __init__(self, daemon: Daemon, subject: str) -> None:
        self._daemon = daemon
        self._subject = subject
        self._nodes: Object = {}
        address = read_ipv4(subject)
        prefix = read_prefix(subject)
        duid = read_duid(subject)
        mac = None if address or prefix else read_mac(subject)  # 192.168.100.200 also has twelve hexadecimal digits
        self.address6 = None if prefix is None else prefix_text(prefix)
        self.duid = None if duid is None else duid.hex(":")
        self.identifier = client_ids.read_identifier(subject)
        self.name: str | None = None
        self.address = None if address is None else str(address)
        self.mac = None if mac is None else mac.hex(":").upper()

    def _matches(self, address: str | None, macs: list[str], *names: str | None) -> bool:
        if self.address or self.mac:
            return address == self.address if self.address else self.mac in macs
        return self._subject.strip().lower() in (name.lower() for name in names if name)

    @cached_property
    def reservations(self) -> Sequence[Mapping[str, Any]]:
        """The client's host reservations, including those from the shared configuration that this node overrides."""
        if self.identifier:
            return self._reserved_for(self.identifier)
        found = self._daemon.reservations(self._subject)
        overruled = ({**row, "macs": [row["mac"]]} for row in found.get("shared", ()) if not row["in_force"])
        rows: list[Mapping[str, Any]] = [*found["hosts"], *overruled]
        if self.address6:
            return [row for row in rows if self.address6 in (row.get("address6"), row.get("prefix"))]
        return [row for row in rows if self._matches(row["address"], row["macs"], row["name"], row.get("hostname"))]

    def _reserved_for(self, identifier: bytes) -> list[replies.Host]:
        text = identifier.hex(":")
        hosts = self._daemon.reservations(text if read_duid(text) else client_ids.id_text(identifier))["hosts"]
        return [row for row in hosts if text in (*row.get("duids", ()), *row.get("client_ids", ()))]

    def _leases(self, subject: str) -> list[replies.Lease]:
        """Return at least the leases of all nodes that have the client's address, or else this identifier or name."""
        self._nodes = self._nodes or query_all_nodes(self._daemon)
        if subject == self.address:
            rows = self._daemon.ask(commands.LEASES, everywhere=True, after=subject, limit=1)["leases"]
        else:
            rows = list(self._daemon.clients_about(subject))
        return cast("list[replies.Lease]", rows)  # neither request asks for IPv6

    def leases_of(self, name: str) -> list[replies.Lease]:
        """Return the IPv4 leases of a MAC address, client identifier or DUID, of any state."""
        wanted = client_ids.read_identifier(name)
        rows = self._leases(name)
        return [x for x in rows if (wanted in client_ids.identifiers_of(x) if wanted else x["mac"] == name)]

    def active_leases(self, device: Device) -> list[client_ids.Row]:
        """Return the active IPv4 leases of a device, the most recently granted first."""
        return running(row for name in device for row in self.leases_of(name))

    @cached_property
    def leases6(self) -> list[Object]:
        """The DHCPv6 leases of all nodes that the search text refers to, of any state."""
        return [] if self.address else ipv6_leases(self._daemon, self._subject)

    def device(self, *, prefer_reservation: bool = False) -> Device:
        """Return the one matching device. Raises :class:`CtlError` for none or several.

        A reserved host name outranks one that a client sent; an address's current holder outranks its reservation.
        """
        devices = self._devices(prefer_reservation=prefer_reservation)
        if not devices:
            warn_missing(self._nodes)
            raise CtlError(f"no lease or reservation matches {self._subject!r}; give a MAC address (02:00:5e:10:00:01)")
        if len(devices) > 1:
            listed = ", ".join(f"{each[0]} ({address})" for each, address in list(devices.items())[:_MAX_LISTED])
            raise CtlError(f"{len(devices)} clients match {self._subject!r}: {listed}; give the MAC address of one")
        return next(iter(devices))

    def known_device(self) -> Device:
        """Return the matching device; nothing if there are none or several."""
        devices = self._devices(prefer_reservation=False)
        return next(iter(devices)) if len(devices) == 1 else ()

    def hardware(self) -> Device:
        """Like :meth:`device`, but return the MAC address if a lease reveals one that no other client uses."""
        device = self.device()
        if client_ids.read_identifier(device[0]) is None:
            return device
        macs = {self._own_mac(row) for row in self.leases_of(device[0])} or {row["mac"] for row in self.leases6}
        return tuple(filter(None, macs)) if len(macs) == 1 and all(macs) else device

    def _devices(self, *, prefer_reservation: bool) -> dict[Device, str | None]:
        if self.mac:
            return {(self.mac,): None}
        if self.identifier:
            return {(self._identified(self.identifier),): None}
        devices = {device: row["address"] for row in self.reservations if (device := reserved_device(row))}
        if not devices or (self.address and not prefer_reservation):
            leases = self._leases(self.address or self._subject)
            rows = [row for row in leases if self._matches(row["address"], [], row["hostname"])]
            rows = [row for row in rows if row["state"] == "leased"] or ([] if devices else rows)
            devices = self._holders(rows) or devices
            self.name = next((row["hostname"] for row in rows), None)
        if not devices:
            macs = [row["mac"] for row in self.leases6 if row["mac"]]
            devices = {(each,): None for each in macs or [row["duid"] for row in self.leases6 if row["duid"]]}
        if not devices and not self.address:
            with contextlib.suppress(CtlError):  # the daemon also knows the names of devices without an address
                mac = self._daemon.ask(commands.EXPLAIN, subject=self._subject.strip()).get("mac")
                return {(mac,): None} if mac else {}
        return devices

    def _identified(self, identifier: bytes) -> str:
        """Spell an identifier as a DUID or ``id:HEX``. Plain hexadecimal is a DUID, unless a lease shows otherwise."""
        for row in self.leases_of(self.duid) if self.duid else ():
            client_id, duid, _ = client_ids.identifiers_of(row)
            if identifier != duid:
                return client_ids.id_text(client_id)
        return self.duid or client_ids.id_text(identifier)

    def _holders(self, leases: list[replies.Lease]) -> dict[Device, str | None]:
        by_mac: dict[str, list[replies.Lease]] = {}
        for row in leases:
            by_mac.setdefault(row["mac"], []).append(row)
        devices: dict[Device, str | None] = {(device_id(x, by_mac[x["mac"]]),): x["address"] for x in leases}
        is_one_client = len(devices) == 1 and len(set(map(client_ids.client_id_of, leases))) == 1
        return {(self._holder(leases[0]),): leases[0]["address"]} if is_one_client else devices

    def _holder(self, lease: replies.Lease) -> str:
        """Name a lease's client as its reservation does, or else as the list of devices does."""
        if any(lease["mac"] in host["macs"] for host in self.reservations):
            return lease["mac"]
        reserved = (x for x in lease_identifiers(lease) if self._reserved_for(client_ids.read_identifier(x) or b""))
        return next(reserved, None) or device_id(lease, self.leases_of(lease["mac"]))

    def _own_mac(self, lease: replies.Lease) -> str | None:
        mac = lease["mac"]
        return mac if device_id(lease, self.leases_of(mac)) == mac else None
