"""Keep a device at one reservation, unless its reservations are for different subnets.

Only one reservation applies to a request. A second one, such as an address beside a name, would hide the first. So an
edit that would give a device a second one changes the first instead. A file may still have both, and they are named.
All functions may be called outside the main thread.
"""

from collections.abc import Iterator, Mapping
from ipaddress import IPv6Network
from typing import Any, Final

from ...core import Node
from ...primitives.identifiers import Address
from ...settings import dhcp
from ..shared_config import dual_stack, edits
from ..shared_config.entries import RESERVATION
from ..shared_config.host_index import HostIndex, whole
from ..shared_config.records import IPV6, Changes
from .arguments import RequestError

type Fields = Mapping[str, Any]

_IDENTIFIERS: Final = (dhcp.HOST_MAC.name, dhcp.HOST_DUID.name, dhcp.HOST_CLIENT_ID.name)
_ADDRESSES: Final = (dhcp.HOST_ADDRESS.name, dhcp.HOST_ADDRESS6.name, dhcp.HOST_PREFIX.name)


def merged(node: Node, index: HostIndex, changes: Changes, *, takes_over: bool) -> Changes:
    """Join each changed reservation with the stored one that it would newly hide, or be hidden by.

    ``takes_over``: the reservation moves to a device on purpose, so the device's former address gives way.
    """
    stored = index.shared.values
    result = dict(changes)
    for key, fields, rivals in _changed(node, index, changes):
        before = whole(key, stored)
        new = [other for other in rivals if not (before and _are_rivals(node, before, whole(other, stored)))]
        if len(new) > 1:
            raise RequestError("the device has several reservations; edit those", "conflict", key=key, field="mac")
        # The validation refuses a second address in one subnet. An import may bring addresses for several.
        if new and new[0] not in result and (takes_over or _addresses_agree(fields, whole(new[0], stored))):
            joined = edits.joined(dual_stack.whole_text(new[0], stored), dual_stack.whole_text(key, changes))
            result |= dual_stack.split({key: None, new[0]: joined})
    return result


def warnings(node: Node, index: HostIndex, changes: Changes) -> Iterator[str]:
    """Name the reservations that compete with the changed ones. ``index`` is that after the edit."""
    for key in dict.fromkeys(key.removeprefix(IPV6) for key in changes):
        if why := why_hidden(node, index, key):
            yield f"{key}: {why}"


def why_hidden(node: Node, index: HostIndex, key: str) -> str | None:
    """Return what is wrong if a stored entry is one of two reservations for a device."""
    fields = whole(key, index.shared.values) if key.startswith(RESERVATION) else None
    other = next((each for each in _rivals(node, index, fields or {}) if each != key), None)
    return other and f"the device also has {other}, and gets only one of the two; move all settings into one"


def _changed(node: Node, index: HostIndex, changes: Changes) -> Iterator[tuple[str, Fields, list[str]]]:
    """Yield each valid reservation of an edit, with the keys of its rivals that the edit leaves alone."""
    values = {key: value for key, value in changes.items() if value is not None}
    keys = dict.fromkeys(key.removeprefix(IPV6) for key in changes)
    for key in keys:
        if key.startswith(RESERVATION) and (fields := whole(key, values)):
            yield key, fields, [other for other in _rivals(node, index, fields) if other not in keys]


def _rivals(node: Node, index: HostIndex, fields: Fields) -> list[str]:
    keys = {key for name in _IDENTIFIERS for device in fields.get(name, ()) for key in index.claimants.get(device, ())}
    return [key for key in sorted(keys) if _are_rivals(node, fields, whole(key, index.shared.values) or {})]


def _are_rivals(node: Node, one: Fields, other: Fields) -> bool:
    """Return whether two reservations are for one device, and not for different subnets."""
    if all(set(one.get(name, ())).isdisjoint(other.get(name, ())) for name in _IDENTIFIERS):
        return False
    if set(one.get(dhcp.IN_SUBNETS.name, ())) != set(other.get(dhcp.IN_SUBNETS.name, ())):
        return False
    places, other_places = _places(node, one), _places(node, other)
    return all(places[version] == other_places[version] for version in places.keys() & other_places.keys())


def _places(node: Node, fields: Fields) -> dict[int, object]:
    """Return the subnet of each reserved address, by IP version."""
    places: dict[int, object] = {}
    if address := fields.get(dhcp.HOST_ADDRESS.name):
        places[4] = node.subnets.network_at(Address(int(address))) or address
    if address6 := fields.get(dhcp.HOST_ADDRESS6.name):
        places[6] = IPv6Network((address6, 64), strict=False)
    return places


def _addresses_agree(one: Fields, other: Fields) -> bool:
    return all(one[name] == other[name] for name in one.keys() & other.keys() & set(_ADDRESSES))
