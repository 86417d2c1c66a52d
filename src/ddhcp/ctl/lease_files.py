"""``ddhcpctl export``: print the leases of all servers as the lease file of Kea or dnsmasq."""

import argparse
import sys
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from ipaddress import ip_network
from typing import Final

from ..console.durations import is_endless
from ..console.phrases import counted, listed
from ..control_protocol.client_search import less_complete
from ..dhcp.constants import HTYPE_ETHERNET, INFINITE_LEASE_S
from .daemon_client import Daemon, Object
from .kea_subnets import KeaSubnets
from .lease_commands import query_all_nodes, warn_missing

_KEA_COLUMNS: Final = {
    4: "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context,pool_id",
    6: "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,"
    "hostname,hwaddr,state,user_context,hwtype,hwaddr_source,pool_id",
}
_KEA_ADDRESS, _KEA_PREFIX = 0, 2  # values of lease_type
_KEA_ID_SIZES: Final = range(2, 129)  # bytes of a client identifier or DUID that Kea 2.2 loads
_DNSMASQ_LEASES: Final = 1000  # its default of dhcp-lease-max


def export(daemon: Daemon, options: argparse.Namespace) -> None:
    """Print the lease file. All leases are fetched first, so that a failure prints nothing."""
    subnets = KeaSubnets(options.kea) if options.kea else None
    leases = _leases_in_use(daemon, (4, 6) if subnets is None else (subnets.family,))
    now = int(time.time())
    lines = dnsmasq_lines(leases, now) if subnets is None else kea_lines(leases, subnets, now)
    sys.stdout.writelines(f"{line}\n" for line in lines)


def _leases_in_use(daemon: Daemon, families: Sequence[int]) -> list[Object]:
    """Return the leases whose address a device may still be using."""
    nodes: Object = {}
    rows: list[Object] = []
    for family in families:
        nodes = less_complete(nodes, query_all_nodes(daemon, family))
        rows += map(dict, daemon.leases(everywhere=True, family=family, dns_labels=True))
    warn_missing(nodes)
    held = (row for row in rows if row["state"] in ("leased", "kept") and not row.get("former_host"))
    return _without_contested_names([row for row in held if _left_s(row) > 0])


def _without_contested_names(leases: list[Object]) -> list[Object]:
    """Give a name that several hosts want to none of them. Only a server that publishes names knows its owner."""
    hosts: dict[tuple[str, str], set[str]] = defaultdict(set)
    for lease in leases:
        for kind in ("mac", "duid"):
            if lease.get(kind):
                hosts[_name(lease), kind].add(lease[kind])
    contested = {name for (name, _), identifiers in hosts.items() if len(identifiers) > 1}
    return [lease | {"dns_label": None} if _name(lease) in contested else lease for lease in leases]


def _left_s(lease: Object) -> int:
    left_s: int = lease["held_s" if "held_s" in lease else "expires_in_s"]
    return INFINITE_LEASE_S if is_endless(left_s) else left_s


def _name(lease: Object) -> str:
    """Return the host name if ddhcp would publish it. The other server publishes whatever its file has."""
    return lease.get("dns_label") or ""


def _client_id(lease: Object) -> str:
    return bytes.fromhex(lease["client_id"] or "").hex(":")


def kea_lines(leases: Sequence[Object], subnets: KeaSubnets, now: int) -> Iterator[str]:
    """Format leases of one family as Kea's memfile. ``now`` is Unix time."""
    yield _KEA_COLUMNS[subnets.family]
    outside = []
    unfit = []
    for lease in leases:
        leased = ip_network(lease["address"])
        subnet_id = subnets.id_of(leased)
        if subnet_id is None:
            outside.append(lease["address"])
            continue
        identifier = bytes.fromhex((lease.get("duid") or lease["client_id"] or "").replace(":", ""))
        if identifier and len(identifier) not in _KEA_ID_SIZES:
            unfit.append(lease["address"])
        left_s = _left_s(lease)
        cells: Object = {
            "address": leased[0], "valid_lifetime": left_s, "expire": now + left_s, "subnet_id": subnet_id,
            "hostname": _name(lease), "fqdn_fwd": 0, "fqdn_rev": 0, "state": 0, "pool_id": 0,
        }  # fmt: skip
        if subnets.family == 4:
            cells |= {"hwaddr": (lease["hardware_address"] or "").lower(), "client_id": _client_id(lease)}
        else:
            kind = _KEA_PREFIX if lease["type"] == "prefix" else _KEA_ADDRESS
            cells |= {"duid": lease["duid"], "iaid": lease["iaid"], "pref_lifetime": left_s}
            cells |= {"lease_type": kind, "prefix_len": leased.prefixlen}
        yield ",".join(str(cells.get(column, "")) for column in _KEA_COLUMNS[subnets.family].split(","))
    _warn_left_out(outside, "in no subnet or prefix pool of Kea's configuration")
    if unfit:
        _warn(
            f"Kea may discard {counted(len(unfit), 'lease')}, whose identifier has one byte or more than "
            f"{_KEA_ID_SIZES[-1]}; reserve these addresses there: {listed(unfit)}"
        )


def dnsmasq_lines(leases: Sequence[Object], now: int) -> Iterator[str]:
    """Format leases as dnsmasq's lease file, in which "*" stands for an absent value, and 0 for no expiry."""
    prefixes = []
    for lease in leases:
        if lease.get("type") == "prefix":
            prefixes.append(lease["address"])
            continue
        ends_at = 0 if _left_s(lease) == INFINITE_LEASE_S else now + _left_s(lease)
        if "duid" in lease:
            holder, identifier = lease["iaid"], lease["duid"]
        else:
            holder, identifier = (lease["hardware_address"] or "").lower(), _client_id(lease)
            if lease["hardware_type"] != HTYPE_ETHERNET or not holder:
                holder = f"{lease['hardware_type']:02x}-{holder}"
        yield f"{ends_at} {holder} {lease['address']} {_name(lease) or '*'} {identifier or '*'}"
    _warn_left_out(prefixes, "as dnsmasq delegates no prefixes")
    if (count := len(leases) - len(prefixes)) > _DNSMASQ_LEASES:
        _warn(f"dnsmasq does not start with these {count} leases unless its dhcp-lease-max is at least that; raise it")


def _warn_left_out(addresses: Sequence[str], reason: str) -> None:
    if addresses:
        _warn(f"left out {counted(len(addresses), 'lease')}, {reason}: {listed(addresses)}")


def _warn(text: str) -> None:
    print(f"ddhcpctl: {text}", file=sys.stderr)
