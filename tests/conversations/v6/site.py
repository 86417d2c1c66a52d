"""The configuration of a DHCPv6 conversation, and how each server spells it.

Link N is 2001:db8:N::/64, and delegates from 2001:db8:N000::/36. Link 1 is the servers' own.
"""

import json
from dataclasses import dataclass, field
from ipaddress import IPv6Address
from pathlib import Path

INTERFACE, LOCAL, RELAYED, UNKNOWN = "eth0", 1, (2, 3), 9
ROUTER = 0xFE  # the host number of relay agents
DNS, SEARCH, BOOT_URL = "2001:db8:ffff::53", "example.org", "tftp://[2001:db8:ffff::69]/boot.efi"
_POOL_LENGTH = 44

Lease = tuple[int, int]
"""An address with 128, or a prefix with its length."""


def address(link: int, host: int) -> int:
    return 0x20010DB8 << 96 | link << 80 | host


def prefix(link: int, pool: int, length: int = _POOL_LENGTH, number: int = 0) -> int:
    return address(link << 12 | pool << 8, 0) | number << 128 - length


def text(number: int, length: int = 128) -> str:
    return str(IPv6Address(number)) + f"/{length}" * (length < 128)


@dataclass
class Subnet:
    """``hosts``: the first and last of its range. ``pools``: the delegated length by pool number."""

    link: int
    hosts: tuple[int, int] | None
    pools: dict[int, int]
    lease_s: int
    dns: str = ""

    @property
    def span(self) -> str:
        return "-".join(text(address(self.link, host)) for host in self.hosts)

    def is_dynamic(self, lease: Lease) -> bool:
        number, length = lease
        if length == 128:
            return bool(self.hosts) and self.hosts[0] <= number - address(self.link, 0) <= self.hosts[1]
        pool = number >> 128 - _POOL_LENGTH << 128 - _POOL_LENGTH
        return any((pool, length) == (prefix(self.link, at), each) for at, each in self.pools.items())


@dataclass(frozen=True)
class Reservation:
    link: int
    address: Lease
    prefix: Lease


@dataclass
class Site:
    subnets: dict[int, Subnet]
    reservations: dict[str, Reservation] = field(default_factory=dict)  # by DUID
    rapid_commit: bool = False

    def kind_of(self, lease: Lease | None, duid: str, link: int) -> str:
        """Describe what an address or prefix is to a client on ``link``."""
        if lease is None:
            return "none"
        for owner, each in self.reservations.items():
            if each.link == link and lease in (each.address, each.prefix):
                return "reserved" if owner == duid else "reserved for another"
        if link in self.subnets and self.subnets[link].is_dynamic(lease):
            return "dynamic" if lease[1] == 128 else f"dynamic /{lease[1]}"
        return "out of range" if lease[0] >> 64 == address(link, 0) >> 64 else "foreign"


def _timers(lease_s: int) -> tuple[int, int, int]:
    """Return T1, T2 and the preferred lifetime."""
    return lease_s // 4, lease_s // 2, lease_s * 3 // 4


def ddhcp(site: Site) -> str:
    lines = [
        f'client-interfaces = ["{INTERFACE}"]\ndhcp.rapid-commit = {json.dumps(site.rapid_commit)}',
        f'[options6]\ndns-servers = "{DNS}"\ndomain-search = "{SEARCH}"\nboot-url = "{BOOT_URL}"\nsol-max-rt = 600',
    ]
    for each in site.subnets.values():
        lines += [f'[[subnet]]\nnetwork = "{text(address(each.link, 0), 64)}"\nlease-time = {each.lease_s}']
        lines += ["renewal-time = {}\nrebinding-time = {}\npreferred-lifetime = {}".format(*_timers(each.lease_s))]
        lines += [f'ranges = "{each.span}"' if each.hosts else "reservations-only = true"]
        pools = [
            f'{{ prefix = "{text(prefix(each.link, at), _POOL_LENGTH)}", length = {length} }}'
            for at, length in each.pools.items()
        ]
        lines += [f"prefix-pools = [{', '.join(pools)}]"] * bool(pools)
        lines += [f'options.dns-servers = "{each.dns}"'] * bool(each.dns)
    for duid, host in site.reservations.items():
        lines += [f'[[reservation]]\nduid = "{duid}"\naddress = "{text(*host.address)}"']
        lines += [f'prefix = "{text(*host.prefix)}"']
    return "\n".join(lines)


def kea(site: Site, directory: Path) -> str:
    def options(**values: str) -> list[dict[str, str]]:
        return [{"name": name.replace("_", "-"), "data": data} for name, data in values.items() if data]

    def subnet(each: Subnet) -> dict[str, object]:
        return {
            "id": each.link,
            "subnet": text(address(each.link, 0), 64),
            "pools": [{"pool": each.span}] if each.hosts else [],
            "pd-pools": [
                {"prefix": text(prefix(each.link, at)), "prefix-len": _POOL_LENGTH, "delegated-len": length}
                for at, length in each.pools.items()
            ],
            "valid-lifetime": each.lease_s,
            **dict(zip(("renew-timer", "rebind-timer", "preferred-lifetime"), _timers(each.lease_s), strict=True)),
            "rapid-commit": site.rapid_commit,
            "option-data": options(dns_servers=each.dns),
            "reservations": [
                {"duid": duid, "ip-addresses": [text(*host.address)], "prefixes": [text(*host.prefix)]}
                for duid, host in site.reservations.items()
                if host.link == each.link
            ],
        } | ({"interface": INTERFACE} if each.link == LOCAL else {})

    server = {
        "interfaces-config": {"interfaces": [INTERFACE]},
        "server-id": {"type": "LL", "persist": False},
        "multi-threading": {"enable-multi-threading": False},
        "lease-database": {"type": "memfile", "name": str(directory / "leases"), "lfc-interval": 0},
        "option-data": options(dns_servers=DNS, domain_search=SEARCH, bootfile_url=BOOT_URL, solmax_rt="600"),
        "subnet6": [subnet(each) for each in site.subnets.values()],
    }
    return json.dumps({"Dhcp6": server})
