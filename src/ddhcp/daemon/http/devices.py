"""List devices: the leases of both families, the reservations, denial and refusal of a client make one row.

This runs in the HTTP thread, and reads from the main loop in small pages.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from ipaddress import ip_address
from typing import Final

from ...control_protocol import client_ids, commands
from ...control_protocol.client_search import address_order, folded, less_complete, matcher
from ...control_protocol.vendors import vendor_of
from ..api.commands import API_VERSION
from .queries import CLIENTS_TTL_S, ENDED_STATES, ROWS_PER_STEP, Object, Queries, network_of

MAX_DEVICES: Final = 100_000  # about 100 MB while a list is built
SEARCH_TTL_S: Final = 5.0  # each key press is a search


@dataclass(slots=True)
class _Device:
    """What is known about one client. ``hosts`` has a row for each reserved address, with the fields of a lease."""

    id: str
    leases: list[Object] = field(default_factory=list)
    hosts: list[Object] = field(default_factory=list)
    denial: Object | None = None
    refusal: Object | None = None

    @property
    def current(self) -> list[Object]:
        return [each for each in self.leases if each["state"] not in ENDED_STATES]

    @property
    def addresses(self) -> list[Object]:
        """The current leases and reserved addresses, or else the ended leases."""
        current = self.current
        leased = {each["address"] for each in current}
        return [*current, *(x for x in self.hosts if x["address"] and x["address"] not in leased)] or self.leases

    @property
    def rows(self) -> list[Object]:
        return [*self.current, *self.hosts, *self.leases, *filter(None, [self.denial, self._refused_row])]

    @property
    def _refused_row(self) -> Object | None:
        if self.refusal is None:
            return None
        mac = self.refusal["mac"]
        return {"mac": mac, "maker": mac and vendor_of(mac), "hostname": self.refusal["hostname"]}

    @property
    def places(self) -> list[str]:
        """Its addresses, and the subnet in which it was refused."""
        refused_in = [self.refusal["network"]] if self.refusal and self.refusal["network"] else []
        return [*(row["address"] for row in self.addresses), *refused_in]

    def add_refusal(self, refusal: Object) -> None:
        """Note a request in vain, unless a lease is newer. DHCPv6 counts only for a device without anything else."""
        if refusal["duid"]:
            is_outweighed = bool(self.current or self.refusal)
        else:
            heard = [x["heard_ago_s"] for x in self.current if "duid" not in x and x["heard_ago_s"] is not None]
            is_outweighed = min(heard, default=math.inf) <= refusal["heard_ago_s"]
        if not is_outweighed:
            self.refusal = refusal

    @property
    def is_denied(self) -> bool:
        return self.denial is not None or any(each["deny"] for each in self.hosts)

    @property
    def mac(self) -> object:
        return None if self.id.startswith(client_ids.PREFIX) else self.first("mac")

    def first(self, name: str) -> object:
        return next((row[name] for row in self.rows if row.get(name)), None)

    @property
    def heard_ago_s(self) -> int | None:
        heard = [*self.leases, *filter(None, [self.refusal])]
        return min((each["heard_ago_s"] for each in heard if each["heard_ago_s"] is not None), default=None)

    def as_json(self) -> Object:
        current, mac = self.current, self.mac
        state = current[0]["state"] if current else "reserved" if self.hosts else "ended" if self.leases else "unknown"
        return {
            "id": self.id,
            **{name: self.first(name) for name in ("label", "hostname", "node", "why_not")},
            "duid": self.first("duid") or (self.refusal and self.refusal["duid"]),
            "mac": mac,
            "maker": vendor_of(str(mac)) if mac else None,
            "state": "denied" if self.is_denied else "refused" if self.refusal else state,
            "refusal": self.refusal,
            "addresses": [each["address"] for each in self.addresses],
            "reserved": [each["address"] for each in self.hosts if each["address"]],
            "has_reservation": bool(self.hosts),
            "on_deny_list": self.denial is not None,
            "is_local": any(row.get("shared") is False for row in self.rows),
            "heard_ago_s": self.heard_ago_s,
            "leases": self.leases,
        }


SHOWN: Final[dict[str, Callable[[_Device], object]]] = {
    "current": lambda device: device.current or device.hosts or device.denial or device.refusal,
    "leased": lambda device: device.current,
    "reserved": lambda device: device.hosts,
    "denied": lambda device: device.is_denied,
    "refused": lambda device: device.refusal,
    "ended": lambda device: device.leases and not device.current,
    "all": lambda device: True,
}
# Devices without a value come last in both directions.
ORDERS: Final[dict[str, Callable[[_Device], float | str | None]]] = {
    "address": lambda device: next(map(address_order, device.addresses), None),
    "name": lambda device: folded(str(device.first("label") or device.first("hostname") or "")) or None,
    "maker": lambda device: folded(str(device.first("maker") or "")) or None,
    "node": lambda device: folded(str(device.first("node") or "")) or None,
    "heard": lambda device: device.heard_ago_s,
}


class _Devices(dict[str, _Device]):
    """Devices by MAC address, or else by DUID or client identifier, up to :data:`MAX_DEVICES`."""

    is_truncated = False

    def of(self, key: str) -> _Device:
        if key not in self and len(self) >= MAX_DEVICES:
            self.is_truncated = True
            return _Device(key)
        return self.get(key) or self.setdefault(key, _Device(key))

    def add_reservations(self, page: Object) -> None:
        has_identifiers = any(host["duids"] or host["client_ids"] for host in page["hosts"])
        leases = ((row, each.id) for each in self.values() for row in each.leases) if has_identifiers else ()
        by_identifier = {name: device for row, device in leases for name in _identifiers(row)}
        for host in page["hosts"]:
            keys = {*host["macs"], *(by_identifier.get(duid, duid) for duid in host["duids"])}
            keys.update(filter(None, (by_identifier.get(client_ids.PREFIX + each) for each in host["client_ids"])))
            # A host that is matched otherwise, such as by its switch port, is known by its address.
            for key in keys or [host["address"] or host["address6"] or host["prefix"] or host["name"]]:
                mac, duid = key if key in host["macs"] else None, next(iter(host["duids"]), None)
                self.of(key).hosts += _host_rows(host, mac, duid)
        for host in (each for each in page["shared"] if each["why_not"]):
            self.of(host["mac"]).hosts += _host_rows(host | {"hostname": host["name"]}, host["mac"], None)
        for denial in page["denied"]:
            self.of(denial["mac"]).denial = denial | {"hostname": denial["name"]}


def _key(lease: Object) -> str:
    if lease.get("former_host"):
        return str(lease["address"])
    return lease["mac"] or lease["duid"] if "duid" in lease else client_ids.device_of(lease)


def _identifiers(lease: Object) -> list[str]:
    """Return the DUID and the client identifier of a lease, as reservations list them."""
    if "duid" in lease:
        return [lease["duid"]]
    client_id, duid, _ = client_ids.identifiers_of(lease)
    return [client_ids.id_text(client_id), *([duid.hex(":")] if duid else [])]


def _host_rows(host: Object, mac: str | None, duid: str | None) -> list[Object]:
    common = {name: host.get(name) for name in ("label", "hostname", "deny", "shared", "why_not")}
    common |= {"mac": mac, "maker": mac and vendor_of(mac)}
    rows = [common | {"address": host["address"]}] if host["address"] else []
    rows += [common | {"address": host[name], "duid": duid} for name in ("address6", "prefix") if host[name]]
    return rows or [common | {"address": None}]


async def _collect(queries: Queries, *, quick: bool = False, about: str | None = None) -> Object:
    """Read all devices; with ``quick`` only the first page of each source."""
    devices, nodes = _Devices(), Object()
    for family in (4, 6):
        replied, count = Object(), 0
        async for answer in queries.swarm_leases(family, quick=quick, about=about):
            replied, count = answer["nodes"], count + len(answer["leases"])
            for row in answer["leases"]:
                devices.of(_key(row)).leases.append(row)
            if quick and count >= ROWS_PER_STEP:
                break
        nodes = less_complete(nodes, replied)
    found: Object = {"hosts": [], "shared": [], "denied": []}
    subjects = (
        {about, *(x for each in devices.values() for row in each.leases for x in _identifiers(row))}
        if about
        else {None}
    )
    for subject in subjects:
        skip: int | None = 0
        while skip is not None:
            page = await queries.command(commands.RESERVATIONS, skip=skip, limit=ROWS_PER_STEP, about=subject)
            found["hosts"] += [row for row in page["hosts"] if not about or row not in found["hosts"]]
            for name in ("shared", "denied") if subject == about else ():  # the command does not filter these
                found[name] += [row for row in page[name] if about in (None, row["mac"])]
            skip = None if quick else page["next"]
    devices.add_reservations(found)
    for refusal in (await queries.command(commands.REFUSED, about=about))["refused"]:
        devices.of(refusal["mac"] or str(refusal["duid"])).add_refusal(dict(refusal))
    return {"devices": devices, "nodes": nodes | ({"too_many_clients": True} if devices.is_truncated else {})}


async def list_devices(
    queries: Queries, *, search: str, show: str, subnet: str | None, sort: str, descending: bool, quick: bool,
    skip: int, limit: int,
) -> Object:  # fmt: skip
    """Return a filtered and sorted page of the devices of all nodes."""
    network = network_of(subnet) if subnet else None
    ttl_s = SEARCH_TTL_S if search else CLIENTS_TTL_S
    found = await queries.cached(("devices", quick), ttl_s, lambda: queries.scan(_collect(queries, quick=quick)))
    devices: Iterable[_Device] = filter(SHOWN[show], found["devices"].values())
    if network is not None:
        devices = (
            each for each in devices if any(ip_address(place.partition("/")[0]) in network for place in each.places)
        )
    if search.strip():
        devices = filter(_searcher(search), devices)
    keyed = [(ORDERS[sort](each), each) for each in devices]
    ordered = sorted((pair for pair in keyed if pair[0] is not None), key=_first, reverse=descending)
    ordered += (pair for pair in keyed if pair[0] is None)
    rows = [each.as_json() for _, each in ordered[skip : skip + limit]]
    return {"api": API_VERSION, "devices": rows, "total": len(ordered), "nodes": found["nodes"]}


def _first(pair: tuple[float | str | None, _Device]) -> tuple[float | str]:
    return (math.inf if pair[0] is None else pair[0],)


def _searcher(text: str) -> Callable[[_Device], bool]:
    """Build a filter for the devices that have all words of ``text``."""
    words = [matcher(word) for word in text.split()]
    return lambda device: all(any(map(matches, device.rows)) for matches in words)


async def get_device(queries: Queries, *, subject: str) -> Object:
    """Return the device that an address, MAC address, DUID or name stands for, and how it is served."""
    explained = await queries.explain(subject)
    leases = [*explained["clients"], *explained["clients6"]]
    holder: Object = next((dict(row) for row in leases if row["state"] == "leased"), {})
    key = explained.get("mac") or (_key(holder) if holder else explained.get("duid")) or subject
    devices = (await queries.scan(_collect(queries, about=key)))["devices"]
    found = devices.get(key) or next((each for each in devices.values() if each.hosts), None)
    if found is None and key in (explained.get("mac"), explained.get("duid")):
        found = _Device(key)
    device = found and found.as_json() | {"mac": found.mac or explained.get("mac")}
    return {**explained, "device": device}
