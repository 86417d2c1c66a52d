"""Decide whether a client interface is meant for DHCPv6 alone."""

from __future__ import annotations

from ...settings import Settings, schema
from .interfaces import Interface


def is_ipv6_only(settings: Settings, name: str, has_ipv4: bool) -> bool:
    """Return whether DHCPv4 is neither served nor missed on an interface."""
    return name in settings[schema.IPV6_ONLY_INTERFACES] or not (has_ipv4 or schema.expects_ipv4(settings))


def awaits_ipv6_subnet(settings: Settings, interface: Interface | None) -> bool:
    """Return whether an interface has only IPv6 addresses, and the shared configuration may bring its subnet."""
    has_only_ipv6 = interface is not None and interface.ipv4 is None and bool(interface.ipv6)
    return has_only_ipv6 and settings[schema.KEY_FILE] is not None and not schema.has_ipv4_pool(settings)
