"""What forms and differences call the settings. A setting that is not listed goes by its key."""

from __future__ import annotations

from typing import Final

_TITLES: Final = {
    "accepted-servers": "Other DHCP servers that are intended",
    "address": "Fixed address",
    "alerts.new-device-subnets": "Report new devices only in",
    "alerts.new-devices": "Report new devices",
    "all-of": "In all of these classes",
    "any-of": "In any of these classes",
    "boot-url": "Boot URL for IPv6",
    "broadcast": "Broadcast replies",
    "called": "Name that the device sends",
    "circuit-id": "Circuit ID (switch port)",
    "client-id": "Client identifier",
    "conflicts.max-declined-share": "Largest share of declined addresses",
    "conflicts.probation": "Time to withhold an address",
    "conflicts.probe": "Addresses to probe",
    "ddns.reverse": "Reverse records",
    "ddns.servers": "DNS servers to update",
    "ddns.ttl": "Time to live",
    "deny": "Deny service",
    "dns-servers": "DNS servers",
    "duid": "DUID",
    "echo-client-id": "Echo client identifiers",
    "failover.peer-down-after": "Declare a silent partner down after",
    "force-options": "Options always sent",
    "force-options6": "DHCPv6 options always sent",
    "hostname": "Host name",
    "ignore-client-id": "Ignore client identifiers",
    "interface-id": "Interface ID of the relay agent",
    "leasequery-sources": "Hosts that may query leases",
    "limits.discover-burst": "Burst of DISCOVERs per device",
    "limits.discover-per-second": "DISCOVERs per second and device",
    "limits.identities-per-mac": "Client identifiers per MAC address",
    "limits.nak-burst": "Burst of NAKs per device",
    "limits.nak-per-second": "NAKs per second and device",
    "limits.total-discover-burst": "Burst of DISCOVERs in total",
    "limits.total-discover-per-second": "DISCOVERs per second in total",
    "limits.total-nak-burst": "Burst of NAKs in total",
    "limits.total-nak-per-second": "NAKs per second in total",
    "mac": "MAC address",
    "mac-prefix": "Start of the MAC address",
    "max-lease-time": "Longest lease time",
    "min-lease-time": "Shortest lease time",
    "names.domain": "Domain of the devices' names",
    "names.format": "Format of the names file",
    "next-server": "Boot server address",
    "none-of": "In none of these classes",
    "ntp-servers": "NTP servers",
    "only": "Only for these classes",
    "options": "DHCP options",
    "options6": "DHCPv6 options",
    "prefix": "Delegated prefix",
    "prefix-pools": "Prefixes to delegate",
    "ranges": "Address ranges",
    "relays": "Relay agents",
    "remote-id": "Remote ID (switch)",
    "reservation name": "Label",
    "sends": "Options that the device sends",
    "server-name": "Boot server name",
    "single-server-subnets": "Subnets with one server",
    "store.history": "Keep the lease history for",
    "subnets": "Only in these subnets",
    "v6only-wait": "IPv6-only wait",
}


def title_of(form: str, key: str) -> str:
    """Return the title of a form's setting, or of an option such as ``options.routers``."""
    table, _, name = key.rpartition(".")
    plain = f"Option {name}" if name.isdecimal() else name.replace("-", " ").capitalize()
    title = _TITLES.get(f"{form} {key}") or _TITLES.get(key) or _TITLES.get(name, plain)
    return title + {"options6": " (DHCPv6)", "sends": " that the device sends"}.get(table, "")
