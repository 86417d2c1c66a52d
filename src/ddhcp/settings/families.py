"""Separate the IPv4 and IPv6 parts of the keys that take both."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from ipaddress import IPv4Network, IPv6Network
from typing import Any

from . import dhcp
from .addresses6 import is_ipv6
from .setting import Setting, Settings
from .value_types import BadValue

Read = Callable[[Setting[object], object, str], Any]
"""Converts a TOML value to a setting's type. The last argument is the key under which the value was written."""


def networks4(settings: Settings) -> list[IPv4Network]:
    """Return the networks of the IPv4 subnets."""
    return [x for each in settings.all_of(dhcp.SUBNET) if isinstance(x := each.get(dhcp.SUBNET_NETWORK), IPv4Network)]


def networks6(settings: Settings) -> list[IPv6Network]:
    """Return the networks of the IPv6 subnets."""
    return [x for each in settings.all_of(dhcp.SUBNET) if isinstance(x := each.get(dhcp.SUBNET_NETWORK), IPv6Network)]


def by_family(value: object) -> tuple[list[object], list[object]]:
    """Split a TOML list, or text with commas or spaces, into its IPv6 items (second) and all others."""
    items = value if isinstance(value, list) else value.replace(",", " ").split() if is_ipv6(value) else [value]  # type: ignore[attr-defined]
    return [item for item in items if not is_ipv6(item)], [item for item in items if is_ipv6(item)]


def read_fields(fields: Mapping[str, Setting[object]], table: Mapping[str, object], read: Read) -> dict[str, Any]:
    """Convert the TOML table of a reservation, class or subnet, whose keys are all in ``fields``."""
    values: dict[str, Any] = {}
    for name, value in table.items():
        if name == dhcp.HOST_ADDRESS.name and (isinstance(value, list) or is_ipv6(value)):
            for setting, items in zip((dhcp.HOST_ADDRESS, dhcp.HOST_ADDRESS6), by_family(value), strict=True):
                if items:
                    values[setting.name] = read(setting if len(items) == 1 else _SECOND_ADDRESS, items[-1], name)
        else:
            values[name] = read(fields[name], value, name)
    return values


class _SecondAddress:
    """Refuses the second address of one family."""

    metavar = ""

    def read(self, value: object) -> None:
        raise BadValue("takes one address of each family; write one [[reservation]] for each subnet")

    parse = read

    def describe(self) -> str:
        return ""


_SECOND_ADDRESS = Setting(dhcp.HOST_ADDRESS.key, _SecondAddress(), None, "")
