"""Detect a file's format from its content, since files get copied and renamed."""

from __future__ import annotations

import enum
import re

from .dnsmasq import leases as dnsmasq_leases
from .dnsmasq import odhcpd_leases
from .kea import leases as kea_leases
from .model import ImportFailed


class Format(enum.Enum):
    """The supported configuration and lease file formats for import."""

    KEA = "Kea's configuration"
    KEA_LEASES = "Kea's leases"
    ISC = "ISC dhcpd's configuration"
    ISC_LEASES = "ISC dhcpd's leases"
    ISC_DEFAULTS = "ISC dhcpd's interfaces"
    DNSMASQ = "dnsmasq's configuration"
    DNSMASQ_DEFAULTS = "dnsmasq's start options"
    DNSMASQ_LEASES = "dnsmasq's leases"
    ODHCPD_LEASES = "odhcpd's leases"
    OPENWRT = "OpenWrt's configuration"
    PIHOLE = "Pi-hole's configuration"
    NOTHING = "an empty file"


_COMMENTS = re.compile(r"(?:\s+|//[^\n]*|\#[^\n]*|/\*.*?\*/)*", re.DOTALL)
_LINES = re.MULTILINE | re.ASCII
_SIGNATURES = (
    (
        Format.ISC_LEASES,
        re.compile(r"^(lease\s+[0-9.]+\s*\{|(authoring-byte-order|ia-na|ia-ta|ia-pd)\s|server-duid\s+\")", _LINES),
    ),
    (Format.OPENWRT, re.compile(r"^\s*config\s+['\"]?[\w-]+['\"]?(\s+['\"]?[\w-]+['\"]?)?\s*$", _LINES)),
    (Format.PIHOLE, re.compile(r"^\s*\[(dhcp|dns)\]\s*(#.*)?$", _LINES)),
    (Format.ISC_DEFAULTS, re.compile(r"^\s*INTERFACES(v4|v6)?=", _LINES)),
    (Format.DNSMASQ_DEFAULTS, re.compile(r"^\s*(CONFIG_DIR|DNSMASQ_(OPTS|EXCEPT|INTERFACE))=", _LINES)),
    (
        Format.ISC,
        re.compile(
            r"^(?:[^\n#=;]*;)*\s*(subnet6?|shared-network|group|host|class|pool|option|include|(default|max|min)-lease-time"
            r"|(not\s+)?authoritative|ddns-update-style|key|zone)\b(?!-)[^=;{]*[;{\"]",
            _LINES,
        ),
    ),
    (Format.DNSMASQ, re.compile(r"^\s*(--)?[a-z][a-z0-9-]*\s*(=.*|\#.*)?$", _LINES)),
)
_ANSWER = re.compile(r"\[\s*\{")  # a response of Kea's control agent
_SETUP_VARIABLES = re.compile(r"^(PIHOLE_INTERFACE|DHCP_START|DHCP_ACTIVE)=", _LINES)


def detect(text: str, name: str) -> Format:
    """Return a file's format. Raises :class:`ImportFailed` if it is unknown."""
    if kea_leases.is_lease_file(text):
        return Format.KEA_LEASES
    if odhcpd_leases.is_lease_file(text):
        return Format.ODHCPD_LEASES
    skipped = _COMMENTS.match(text)
    rest = text[skipped.end() if skipped else 0 :]
    if not rest:
        return Format.NOTHING
    if rest[0] == "{" or (rest.startswith("[") and _ANSWER.match(rest)) or rest.startswith("<?include"):
        return Format.KEA
    if dnsmasq_leases.is_lease(rest.partition("\n")[0]):
        return Format.DNSMASQ_LEASES
    if _SETUP_VARIABLES.search(text):
        raise ImportFailed(f"{name} is not Pi-hole's DHCP configuration; pass /etc/dnsmasq.d/02-pihole-dhcp.conf")
    for kind, sign in _SIGNATURES:
        if sign.search(text):
            return kind
    raise ImportFailed(f"{name} has an unknown format; expected a file of dnsmasq, Pi-hole, OpenWrt, Kea or ISC dhcpd")
