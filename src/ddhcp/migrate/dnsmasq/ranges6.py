"""Parse dnsmasq's IPv6 dhcp-range (option.c), and describe the router advertisements that it causes (radv.c)."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from ipaddress import IPv6Address, IPv6Network

from ..model import ADDRESS_BITS
from ..report import Location
from .syntax import duration_s

DEFAULT_LEASE_S = 86400
LINK_BITS = 64
_STATIC, _STATELESS, _OFF_LINK = "static", "ra-stateless", "off-link"
_ADVERTISING = frozenset(("ra-only", "slaac", "ra-names", "ra-advrouter", _STATELESS))


@dataclass
class Range6:
    """An IPv6 dhcp-range. ``last`` is None if it has no end address.

    ``constructor``: the interfaces, with wildcards, whose addresses supply the prefix.
    """

    location: Location
    text: str
    sets: list[str]
    requires: list[str]
    first: IPv6Address
    last: IPv6Address | None = None
    length: int = LINK_BITS
    constructor: str = ""
    modes: set[str] = field(default_factory=set)
    lease_s: int = DEFAULT_LEASE_S
    is_deprecated: bool = False

    @property
    def serves_dhcp(self) -> bool:
        """Whether the range is for DHCPv6, and not only for router advertisements."""
        return self.last is not None or bool(self.modes & {_STATIC, _STATELESS})

    @property
    def is_dynamic(self) -> bool:
        """Whether new clients get addresses from the range."""
        return self.last is not None and not self.modes & {_STATIC, _STATELESS} and not self.is_deprecated

    @property
    def has_slaac(self) -> bool:
        """Whether dnsmasq advertises the prefix for SLAAC, even without enable-ra."""
        return bool(self.modes & _ADVERTISING)


def parse_range(location: Location, text: str, sets: list[str], requires: list[str], values: list[str]) -> Range6:
    """Parse the fields of a dhcp-range that follow its tags. Raises ValueError."""
    found, rest = Range6(location, text, sets, requires, IPv6Address(values[0])), list(filter(None, values[1:]))
    if rest and ":" in rest[0] and not rest[0].startswith("constructor:"):
        found.first, found.last = sorted((found.first, IPv6Address(rest.pop(0))))
    while rest and (rest[0] in (*_ADVERTISING, _STATIC, _OFF_LINK) or rest[0].startswith("constructor:")):
        mode, _, interface = rest.pop(0).partition(":")
        found.modes.add(mode)
        found.constructor = interface or found.constructor
    if rest and rest[0].isascii() and rest[0].isdecimal() and int(rest[0]) <= ADDRESS_BITS:
        found.length = int(rest.pop(0))
    if rest == ["deprecated"]:
        found.is_deprecated = True
    elif rest:
        if rest[1:] or (lease_s := duration_s(rest[0])) is None:
            raise ValueError("the mode or lease time is invalid")
        found.lease_s = lease_s
    if found.length < LINK_BITS or (found.constructor and int(found.last or found.first) >> LINK_BITS):
        raise ValueError("dnsmasq needs a prefix length of at least 64, and with constructor: an empty prefix")
    if found.first.is_unspecified and not found.constructor:
        found.constructor = "*"  # dnsmasq's spelling of "any interface"
    return found


def radvd_lines(interface: str, networks: dict[IPv6Network, list[Range6]], servers: list[IPv6Address]) -> Iterator[str]:
    """Yield a section of radvd.conf(5) that advertises what dnsmasq does. ``servers``: the DNS servers."""
    serving = [each for ranges in networks.values() for each in ranges if each.serves_dhcp]
    yield f"interface {interface} {{"
    yield "  AdvSendAdvert on;"
    if any(_STATELESS not in each.modes for each in serving):
        yield "  AdvManagedFlag on;"
    if serving:
        yield "  AdvOtherConfigFlag on;"
    for network, ranges in networks.items():
        flags = [] if any(each.has_slaac for each in ranges) else ["AdvAutonomous off;"]
        flags += ["AdvOnLink off;"] if any(_OFF_LINK in each.modes for each in ranges) else []
        yield " ".join((f"  prefix {network} {{", *flags, "};"))
    if servers:
        yield f"  RDNSS {' '.join(map(str, servers[:3]))} {{ }};"  # older versions of radvd take three
    yield "};"
