"""Fetch the rows that make up devices, and filter and sort the devices for the dashboard.

This runs in the HTTP thread, and reads from the main loop in small pages.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from ipaddress import ip_address
from itertools import islice
from typing import Final

from ...control_protocol import client_ids, commands
from ...control_protocol.client_search import address_order, folded, less_complete, matcher
from ...control_protocol.devices import Device, Devices, lease_identifiers, running
from ..api.commands import API_VERSION
from .queries import CLIENTS_TTL_S, ROWS_PER_STEP, Object, Queries, network_of

MAX_DEVICES: Final = 100_000  # about 100 MB while a list is built
MAX_NAMED: Final = 8  # addresses of a device whose DNS names are looked up
SEARCH_TTL_S: Final = 5.0  # each key press is a search


SHOWN: Final[dict[str, Callable[[Device], object]]] = {
    "current": lambda device: device.current or device.hosts or device.denial or device.refusal,
    "leased": lambda device: device.current,
    "reserved": lambda device: device.hosts,
    "denied": lambda device: device.is_denied,
    "refused": lambda device: device.refusal,
    "ended": lambda device: device.leases and not device.current,
    "all": lambda device: True,
}
# Devices without a value come last in both directions.
ORDERS: Final[dict[str, Callable[[Device], float | str | None]]] = {
    "address": lambda device: next(map(address_order, device.addresses), None),
    "name": lambda device: folded(str(device.first("label") or device.first("hostname") or "")) or None,
    "maker": lambda device: folded(str(device.first("maker") or "")) or None,
    "node": lambda device: folded(str(device.first("node") or "")) or None,
    "heard": lambda device: device.heard_ago_s,
}


async def _collect(queries: Queries, *, quick: bool = False, about: str | None = None) -> tuple[Devices, Object]:
    """Read all devices, and which nodes have replied; with ``quick`` only the first page of each source."""
    leases: list[Object] = []
    nodes = Object()
    for family in (4, 6):
        found, replied = await _leases(queries, family, quick=quick, about=about)
        leases += found
        nodes = less_complete(nodes, replied)
    reservations = await _reservations(queries, leases, quick=quick, about=about)
    refusals = (await queries.command(commands.REFUSED, about=about))["refused"]
    devices = Devices(leases, reservations, map(dict, refusals))
    if len(devices.by_id) > MAX_DEVICES:
        nodes = nodes | {"too_many_clients": True}
    return devices, nodes


async def _leases(queries: Queries, family: int, *, quick: bool, about: str | None) -> tuple[list[Object], Object]:
    leases: list[Object] = []
    replied = Object()
    async for answer in queries.swarm_leases(family, quick=quick, about=about):
        leases += answer["leases"]
        replied = answer["nodes"]
        if len(leases) > MAX_DEVICES:
            return leases, replied | {"too_many_clients": True}
        if quick and len(leases) >= ROWS_PER_STEP:
            break
    return leases, replied


async def _reservations(queries: Queries, leases: list[Object], *, quick: bool, about: str | None) -> Object:
    found: Object = {"hosts": [], "shared": [], "denied": []}
    subjects = [about]
    for lease in leases if about else ():
        subjects += filter(None, [*lease_identifiers(lease), lease["reserved"] and lease["address"]])
    for subject in dict.fromkeys(subjects):
        skip: int | None = 0
        while skip is not None:
            page = await queries.command(commands.RESERVATIONS, skip=skip, limit=ROWS_PER_STEP, about=subject)
            found["hosts"] += [row for row in page["hosts"] if not about or row not in found["hosts"]]
            for name in ("shared", "denied") if subject == about else ():  # the command does not filter these
                found[name] += [row for row in page[name] if about in (None, row["mac"])]
            skip = None if quick else page["next"]
    return found


async def list_devices(
    queries: Queries, *, search: str, show: str, subnet: str | None, sort: str, descending: bool, quick: bool,
    skip: int, limit: int,
) -> Object:  # fmt: skip
    """Return a filtered and sorted page of the devices of all nodes."""
    network = network_of(subnet) if subnet else None
    ttl_s = SEARCH_TTL_S if search else CLIENTS_TTL_S
    found, nodes = await queries.cached(("devices", quick), ttl_s, lambda: queries.scan(_collect(queries, quick=quick)))
    devices: Iterable[Device] = filter(SHOWN[show], islice(found.by_id.values(), MAX_DEVICES))
    if network is not None:
        devices = (
            each for each in devices if any(ip_address(place.partition("/")[0]) in network for place in each.places)
        )
    if search.strip():
        matches = matcher(search)
        devices = (each for each in devices if matches(*each.rows))
    keyed = [(ORDERS[sort](each), each) for each in devices]
    ordered = sorted((pair for pair in keyed if pair[0] is not None), key=_first, reverse=descending)
    ordered += (pair for pair in keyed if pair[0] is None)
    rows = [each.as_json() for _, each in ordered[skip : skip + limit]]
    return {"api": API_VERSION, "devices": rows, "total": len(ordered), "nodes": nodes}


def _first(pair: tuple[float | str | None, Device]) -> tuple[float | str]:
    return (math.inf if pair[0] is None else pair[0],)


async def get_device(queries: Queries, *, subject: str) -> Object:
    """Return the device that an address, MAC address, identifier or name stands for, and how it is served."""
    explained = await queries.explain(subject)
    leases = [each for each in (*explained["clients"], *explained["clients6"]) if not each.get("former_host")]
    holder = next(iter(running(leases)), None)
    about = explained.get("mac") or (holder and _hardware(holder)) or explained.get("duid") or subject
    devices, _ = await queries.scan(_collect(queries, about=about))
    held = None if holder is None or "mac" in explained else holder["address"]
    found = devices.find(subject) if subject.startswith(client_ids.PREFIX) else None
    found = found or devices.find(held or about) or next((x for x in devices.by_id.values() if x.hosts), None)
    if found is None and about in (explained.get("mac"), explained.get("duid")):
        found = Device(about, unseen={"mac": explained.get("mac"), "duid": explained.get("duid")})
    if found is None:
        return {**explained, "device": None}
    dns_names = await _dns_names(queries, found)
    return {**explained, "device": found.as_json(), "proposal": found.proposal(), "dns_names": dns_names}


def _hardware(lease: client_ids.Row) -> str:
    """Return the subject that finds a lease together with all others that may be of the same device."""
    return str(lease["mac"] or lease["duid"]) if "duid" in lease else client_ids.device_of(lease)


async def _dns_names(queries: Queries, device: Device) -> list[str]:
    addresses = dict.fromkeys(each["address"] for each in (*device.current, *device.hosts) if each["address"])
    answers = [await queries.command(commands.EXPLAIN, subject=each) for each in islice(addresses, MAX_NAMED)]
    return list(dict.fromkeys(each["dns_name"] for each in answers if "dns_name" in each))
