"""Control commands that reserve, deny and release clients across the swarm."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from ipaddress import IPv4Address
from typing import Final

from ...control_protocol.ipv6_subjects import MAX_SUBJECT, read_duid, read_prefix
from ...core import Node, dotted
from ...core.pool import FIRST_SLOT
from ...primitives.identifiers import Address, NodeIdentity
from ...settings import dhcp
from ...settings.addresses6 import is_ipv6
from ...swarm import MAX_NAME_BYTES
from ..cluster.dispatcher import ClusterDispatcher
from ..cluster.messages import Client
from ..runtime.deferred import Deferred, both, settled
from ..shared_config import edits, labels
from ..shared_config.entries import DENY
from ..shared_config.records import IPV6, MAX_ENTRIES, Changes, RecordMap, Values
from .arguments import (
    MAX_SEARCH,
    Answer,
    Arguments,
    RequestError,
    address_argument,
    bool_argument,
    int_argument,
    mac_argument,
    string_argument,
)
from .config_commands import CONFIRM_BULK_S, ConfigCommands
from .families import leasable_argument
from .reservation_list import MAX_SHOWN, ReservationList
from .rows import ETHERNET_SIZE, binding_fields, hostname_text, mac_text, node_text

_MAX_CLIENT_ID_DIGITS: Final = 510


class ClientCommands:
    """Implements ``reserve-host``, ``unreserve-host``, ``import-hosts``, ``deny``, ``allow`` and ``release``."""

    def __init__(
        self, node: Node, config: ConfigCommands, cluster: ClusterDispatcher, hosts: ReservationList,
        clock: Callable[[], float],
    ) -> None:  # fmt: skip
        self._node = node
        self._config = config
        self._cluster = cluster
        self._hosts = hosts
        self._clock = clock

    def reserve(self, arguments: Arguments) -> Deferred[Answer]:
        """Add or edit a host reservation, and report if another client still leases the reserved address."""
        shown = _rows_wanted(arguments)
        old_mac = mac_argument(arguments, "old_mac") if arguments.get("old_mac") else None
        host = replace(self._host(arguments), replaces=bool_argument(arguments, "replace"), old_mac=old_mac)
        device_name = "" if host.name or host.is_duid else self._device_name(host.mac, arguments)
        lease: Deferred[tuple[NodeIdentity, Client] | None] = settled(None)
        if isinstance(host.address, IPv4Address):
            address = Address(int(host.address))
            taken = self._node.config.policy.hosts.by_address.get(address)
            if taken is not None and {host.mac, old_mac}.isdisjoint(taken.hardware_addresses):
                raise RequestError(f"{host.address} is reserved for {taken.name} already", "conflict")
            lease = self._cluster.find_lease(address, self._clock())

        def make(shared: RecordMap) -> Changes:
            is_empty, values = host.address is None and not host.name, self._entries_of(shared, host.mac, old_mac)
            if is_empty and (host.replaces or not edits.unreserve(values, old_mac or host.mac, None)):
                raise RequestError('give an "address" or a "name" to reserve')
            return {**edits.reserve(values, [host])[0], **labels.remember(shared, host.mac, device_name)}

        def report(results: tuple[Answer, tuple[NodeIdentity, Client] | None]) -> Answer:
            answer, found = results
            blocker = _lease_row(found[1]) if found and found[1].mac != host.mac else None
            return answer | {"shared": self._hosts.rows(0, shown), "blocked_by": blocker}

        return both(self._config.change(make, arguments), lease).map(report)

    def _entries_of(self, shared: RecordMap, *devices: bytes | None) -> Values:
        return self._config.manager.hosts_of(shared).entries_of(filter(None, devices))

    def _device_name(self, mac: bytes, arguments: Arguments) -> str:
        """The name by which the operator knows a device: from a lease on another node, or as this node has heard it."""
        given = arguments.get("device_name")
        return given if given and isinstance(given, str) else self._hosts.name_of(mac) or ""

    def _host(self, arguments: Arguments) -> edits.HostEdit:
        device, name = _device(arguments), string_argument(arguments, "name", MAX_NAME_BYTES)
        if not name.isascii() or " " in name:
            raise RequestError(f"{name!r} is not a host name; use the letters a to z, digits and hyphens")
        address, inspect = _reserved(arguments), self._node.inspect
        if (
            isinstance(address, IPv4Address)
            and inspect.is_reserved(Address(int(address)))
            and not inspect.is_for_a_host(Address(int(address)))
        ):
            raise RequestError(f"{address} belongs to a server or router, or is held back", "conflict")
        return edits.HostEdit(device, address, name, is_duid=len(device) != ETHERNET_SIZE)

    def import_hosts(self, arguments: Arguments) -> Deferred[Answer]:
        """Add or update many reservations at once. An error names the ``label`` of its row and changes nothing."""
        rows = arguments.get("hosts")
        if not isinstance(rows, list) or len(rows) > MAX_ENTRIES or not all(isinstance(row, dict) for row in rows):
            raise RequestError(f'"hosts" must be a list of at most {MAX_ENTRIES} objects with mac, address and name')
        labels = [string_argument(row, "label", MAX_SEARCH) or f"row {number}" for number, row in enumerate(rows, 1)]
        hosts = []
        for label, row in zip(labels, rows, strict=True):
            try:
                hosts.append(self._host(row))
            except RequestError as error:
                raise RequestError(f"{label}: {error}", error.kind) from None
        label_of: dict[str, str] = {}

        def make(shared: RecordMap) -> Changes:
            changes, keys = edits.reserve(self._entries_of(shared, *(host.mac for host in hosts)), hosts)
            label_of.update(zip(keys, labels, strict=True))
            return changes

        def name_row(error: Exception) -> Exception:
            key, _, reason = str(error).removeprefix(IPV6).partition(": ")
            return RequestError(f"{label_of[key]}: {reason}") if key in label_of else error

        return self._config.change(make, arguments, CONFIRM_BULK_S).map_error(name_row)

    def unreserve(self, arguments: Arguments) -> Deferred[Answer]:
        """Remove a device's shared reservations, or only that of ``address``."""
        mac, address, shown = _device(arguments), _reserved(arguments), _rows_wanted(arguments)

        def make(shared: RecordMap) -> Changes:
            changes = edits.unreserve(self._entries_of(shared, mac), mac, address)
            if not changes:
                raise RequestError(f"{mac.hex(':').upper()} has no shared reservation", "not-found")
            return changes

        return self._config.change(make, arguments).map(lambda answer: answer | {"shared": self._hosts.rows(0, shown)})

    def deny(self, arguments: Arguments) -> Deferred[Answer]:
        """Add a device to the shared deny list."""
        mac = mac_argument(arguments, "mac")
        key, name = DENY + mac.hex(":"), self._device_name(mac, arguments)
        return self._config.change(lambda shared: {key: "true", **labels.remember(shared, mac, name)}, arguments)

    def allow(self, arguments: Arguments) -> Deferred[Answer]:
        """Remove a device from the shared deny list."""
        mac, current = mac_argument(arguments, "mac"), self._config.manager.effective
        key = DENY + mac.hex(":")
        if key in current.shared.values:
            return self._config.change(lambda shared: {key: None}, arguments)
        if mac in current.local[dhcp.DENY]:
            source = current.local.source(dhcp.DENY)
            raise RequestError(f"{mac_text(mac)} is denied by {source}; remove it there and reload", "conflict")
        raise RequestError(f"{mac_text(mac)} is not on the deny list", "not-found")

    def release(self, arguments: Arguments) -> Deferred[Answer]:
        """Release a lease on the node that holds it. Any ``mac``, ``client_id`` and ``duid`` must match the client."""
        address, text = leasable_argument(self._node, arguments)
        duid = string_argument(arguments, "duid", MAX_SUBJECT)
        mac = mac_argument(arguments, "mac") if string_argument(arguments, "mac", MAX_SEARCH) else None
        has_id = arguments.get("client_id") is not None
        client_id = string_argument(arguments, "client_id", _MAX_CLIENT_ID_DIGITS).lower() if has_id else None

        def end(found: tuple[NodeIdentity, Client] | None) -> Deferred[Answer]:
            if found is None or _released_fields(found[1])["released"] != text:  # two addresses may share a slot
                raise RequestError(f"{text} is not leased by any reachable node", "not-found")
            holder, client = found
            if address < FIRST_SLOT:
                who = mac_text(client.mac)
                is_meant = mac in (None, client.mac) and client_id in (None, client.client_id.hex())
            else:
                held, who = client.binding, client.binding.duid.hex(":")
                is_meant = mac in (None, held.mac) and (duid in ("", who) or read_duid(duid) == held.duid)
            if not is_meant:
                raise RequestError(f"{text} is leased to another client by now: {who}", "conflict")
            released = self._cluster.release_lease(holder, client, self._clock())
            return released.chain(lambda is_done: self._released(holder, client, is_done=is_done))

        return self._cluster.find_lease(address, self._clock()).chain(end)

    def _released(self, holder: NodeIdentity, client: Client, *, is_done: bool) -> Deferred[Answer]:
        name = self._node.inspect.name_of(holder)
        if not is_done:
            raise RequestError(f"{node_text(name, holder)} did not confirm; release the lease there", "conflict")
        return settled(_released_fields(client))


def _rows_wanted(arguments: Arguments) -> int:
    """Read the argument ``limit``: how many of the shared reservations the answer to a change lists."""
    return int_argument(arguments, "limit", MAX_SHOWN, MAX_SHOWN)


def _device(arguments: Arguments) -> bytes:
    """Read the argument ``mac`` of a reservation, which may also be a DUID."""
    return read_duid(string_argument(arguments, "mac", MAX_SUBJECT)) or mac_argument(arguments, "mac")


def _reserved(arguments: Arguments) -> edits.Reserved | None:
    """Read the argument ``address`` of a reservation: an IPv4 or IPv6 address, or a prefix to delegate."""
    given = arguments.get("address")
    if given in (None, ""):
        return None
    if not is_ipv6(given):
        return IPv4Address(address_argument(arguments, "address"))
    found = read_prefix(string_argument(arguments, "address", MAX_SUBJECT))
    if found is None:
        raise RequestError('"address" must be an IP address such as 2001:db8:1::5, or a prefix such as 2001:db8::/56')
    return found if found.num_addresses > 1 else found.network_address


def _released_fields(client: Client) -> Answer:
    if client.address < FIRST_SLOT:
        return {"released": dotted(client.address), "mac": mac_text(client.mac)}
    fields = binding_fields(client.binding)
    return {"released": fields["address"], "mac": fields["mac"], "duid": fields["duid"]}


def _lease_row(client: Client) -> Answer:
    return {
        "address": dotted(client.address),
        "mac": mac_text(client.mac),
        "hostname": hostname_text(client.name),
        "expires_in_s": client.left_s,
    }
