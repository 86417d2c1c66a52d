"""Decide whether a client interface is meant for DHCPv6 alone."""

from __future__ import annotations

from ...settings import Settings, schema


def is_ipv6_only(settings: Settings, name: str, has_ipv4: bool) -> bool:
    """Return whether DHCPv4 is neither served nor missed on an interface."""
    return name in settings[schema.IPV6_ONLY_INTERFACES] or not (has_ipv4 or schema.expects_ipv4(settings))
