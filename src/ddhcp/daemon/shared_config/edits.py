"""Translates operator commands into changes of the shared configuration. All functions raise ValueError."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from typing import Any

from ...dhcp import OPTIONS
from ...dhcp.constants import OPT_DNS, OPT_ROUTER
from ...settings import dhcp, schema
from ...settings.options import code_of, is_option
from ...settings.value_types import did_you_mean, excerpt
from .entries import DENY, OPTION, RESERVATION, SCALARS, option_key, try_parse, unused_key
from .records import Changes, RecordMap, Values, is_entry

# Subnet fields of the API: the key in [[subnet]], and the option that can say the same.
SUBNET_FIELDS: Mapping[str, tuple[str | None, int | None]] = {
    "ranges": (dhcp.SUBNET_RANGES.name, None),
    "routers": (dhcp.SUBNET_ROUTERS.name, OPT_ROUTER),
    "dns_servers": (None, OPT_DNS),
    "lease_time": (dhcp.LEASE_TIME.name, None),
    "relays": (dhcp.SUBNET_RELAYS.name, None),
}


@dataclass(frozen=True, slots=True)
class HostEdit:
    """A reservation to add or update. Empty fields keep their value, unless ``replaces`` is set."""

    mac: bytes
    address: IPv4Address | None
    name: str
    replaces: bool = False
    old_mac: bytes | None = None


def replace_all(current: Values, wanted: Values, *, prune: bool) -> Changes:
    """Replace the shared configuration with that of a file.

    Reservations and the deny list are often maintained by command, so a file that has none keeps them, unless
    ``prune`` is set. No file turns the lease history off by omission, as that deletes it.
    """
    kept = () if prune else tuple(p for p in (RESERVATION, DENY) if not any(key.startswith(p) for key in wanted))
    return {**{key: None for key in current if not key.startswith((*kept, schema.HISTORY.key))}, **wanted}


def restore(current: Values, past: Values) -> Changes:
    """Return to an earlier version, but keep the lease history's retention time: a shorter one would delete it."""
    return replace_all(current, {key: value for key, value in past.items() if key != schema.HISTORY.key}, prune=True)


def set_values(values: Mapping[str, object]) -> Changes:
    """Set or remove global settings and options. A name may leave out its table, as in ``lease-time``."""
    short = {setting.name: key for key, setting in SCALARS.items()}
    changes = {}
    for given, value in values.items():
        name = given.strip().lower().replace("_", "-")
        key, option = short.get(name, name), name.removeprefix(OPTION)
        if key not in SCALARS:
            if not is_option(option):
                hint = did_you_mean(name, [*short, *(info.name for info in OPTIONS.values())])
                raise ValueError(f"{excerpt(given)} is neither a shared setting nor a DHCP option{hint}")
            key = option_key(code_of(option))
        changes[key] = None if value is None else json.dumps(value)
    return changes


def rollback(shared: RecordMap) -> Changes:
    """Undo the most recent configuration edit, whichever node made it."""
    latest = shared.latest
    if latest is None or not latest.edited_at:
        raise ValueError("there is no previous version to restore; apply a backup with: ddhcpctl config apply FILE")
    return {
        key: record.previous
        for key, record in shared.records.items()
        if (record.version, record.author) == (latest.version, latest.author) and is_entry(key)
    }


def reservations_by_mac(values: Values) -> dict[bytes, list[str]]:
    """Index the configuration keys of the shared reservations by MAC address."""
    index: dict[bytes, list[str]] = {}
    for key in sorted(key for key in values if key.startswith(RESERVATION)):
        for mac in (try_parse(key, values[key]) or {}).get(dhcp.HOST_MAC.name, ()):
            index.setdefault(mac, []).append(key)
    return index


def unreserve(current: Values, mac: bytes, address: IPv4Address | None) -> Changes:
    """Remove a device's reservation of ``address``, or all of its reservations."""
    keys = reservations_by_mac(current).get(mac, ())
    return {key: None for key in keys if address in (None, try_parse(key, current[key]).get("address"))}


def reserve(current: Values, hosts: Sequence[HostEdit]) -> tuple[Changes, list[str]]:
    """Add or update reservations, keeping their options. Returns the changes and the configuration key of each host."""
    index, values = reservations_by_mac(current), dict(current)
    changes: dict[str, str | None] = {}
    keys = []
    for host in hosts:
        candidates = [key for key in index.get(host.old_mac or host.mac, ()) if key not in changes]
        key = _closest(current, candidates, host.address)
        fields: dict[str, Any] = json.loads(current[key]) if key else {"mac": host.mac.hex(":")}
        if key and host.old_mac not in (None, host.mac):
            macs = try_parse(key, current[key])["mac"]
            fields["mac"] = [(host.mac if mac == host.old_mac else mac).hex(":") for mac in macs]
            changes[key], key = None, None
        for name, value in (("address", host.address), ("hostname", host.name)):
            if value:
                fields[name] = str(value)
            elif host.replaces:
                fields.pop(name, None)
        key = key or unused_key(RESERVATION + host.mac.hex(":"), values)
        changes[key] = values[key] = json.dumps(fields)
        keys.append(key)
    return changes, keys


def _closest(values: Values, keys: Sequence[str], address: IPv4Address | None) -> str | None:
    """Of a host's reservations in several subnets, pick the one with the longest prefix in common with ``address``."""
    wanted = int(address or 0)
    return min(keys, key=lambda key: int(try_parse(key, values[key]).get("address", 0)) ^ wanted, default=None)


def set_subnet(current: Values, network: IPv4Network, given: Mapping[str, object]) -> Changes:
    """Change some :data:`SUBNET_FIELDS` of a subnet, creating it if necessary. An empty value restores the default."""
    key = f"{dhcp.SUBNET.name} {network}"
    fields: dict[str, Any] = json.loads(current[key]) if key in current else {"network": str(network)}
    options = fields.pop("options", {})
    for field, value in given.items():
        name, code = SUBNET_FIELDS[field]
        options = {option: each for option, each in options.items() if code_of(option) != code}
        target, name = (fields, name) if name else (options, field.replace("_", "-"))
        if value in ("", []):
            target.pop(name, None)
        else:
            target[name] = value
    return {key: json.dumps(fields | ({"options": options} if options else {}))}
