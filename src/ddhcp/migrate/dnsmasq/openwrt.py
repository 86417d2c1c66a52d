"""Translate OpenWrt's /etc/config/dhcp and network into the settings that its init script generates for dnsmasq."""

from __future__ import annotations

import shlex
from collections.abc import Callable
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Interface, IPv4Network

from ..model import NO_EQUIVALENT
from ..options import is_address
from ..report import Severity
from .config import Dnsmasq
from .uci import Section, parse

LEASE_FILE = "/tmp/dhcp.leases"
_DEFAULT_START, _DEFAULT_LIMIT, _DEFAULT_LEASE = "100", "150", "12h"
_DEFAULT_MASK = "255.255.255.0"
_BROADCAST_TAG = "needs-broadcast"
_VALUES = {
    "domain": "domain", "leasefile": "dhcp-leasefile", "port": "port", "dhcphostsfile": "dhcp-hostsfile",
    "dhcpscript": "dhcp-script", "dhcp_boot": "dhcp-boot", "addnhosts": "addn-hosts", "dhcpleasemax": "dhcp-lease-max",
}  # fmt: skip
_SWITCHES = {
    "readethers": "read-ethers", "authoritative": "dhcp-authoritative", "rapidcommit": "dhcp-rapid-commit",
    "enable_tftp": "enable-tftp", "nohosts": "no-hosts",
}  # fmt: skip

# DNS, TFTP, IPv6, logging and the process itself: no effect on the replies to DHCPv4 clients.
_NO_EFFECT_SECTIONS = frozenset(("cname", "srvhost", "mxhost", "ipset", "nftset", "dnsrr", "boot6"))
_NO_EFFECT_PREFIXES = (
    "ra_", "dhcpv6", "ndp", "dns", "rebind_", "filter", "log", "tftp_", "local", "add", "strip", "min", "max", "cache",
    "bogus", "server", "prefix_", "preferred_",
)  # fmt: skip
_NO_EFFECT = frozenset((
    "ra", "master", "domain", "ntp", "duid", "hostid", "domainneeded", "expandhosts", "nonegcache", "resolvfile",
    "noresolv", "nonwildcard", "ednspacket_max", "strictorder", "allservers", "queryport", "fqdn", "quietdhcp",
    "sequential_ip", "noping", "dbus", "ubus", "proxydnssec", "rev_server", "ipset", "leasetrigger", "piofolder",
    "piodir", "hostsdir", "hostsfile", "ignore_hosts_dir", "scriptarp", "force", "leasefile", "listen_address",
    "comment", "use_stale_cache",
))  # fmt: skip


@dataclass
class OpenWrt:
    """Reads an OpenWrt configuration. Call :meth:`finish` after the last file, before ``dnsmasq.finish()``."""

    dnsmasq: Dnsmasq
    _sections: list[Section] = field(default_factory=list)
    _interfaces: dict[str, Section] = field(default_factory=dict)

    def read(self, text: str, name: str) -> None:
        """Read an OpenWrt UCI configuration file."""
        sections = parse(text, name, self.dnsmasq.model)
        interfaces = {each.name: each for each in sections if each.kind == "interface"}
        self._interfaces |= interfaces
        self._sections += [each for each in sections if each.kind in _SECTIONS or not interfaces]

    def finish(self) -> None:
        """Translate all UCI sections to dnsmasq settings, and report the options that were not used."""
        model = self.dnsmasq.model
        servers = [each for each in self._sections if each.kind == "dnsmasq"]
        disabled = {each.name for each in servers if each.is_on("disabled")} - {""}
        for extra in [each for each in servers if not each.is_on("disabled")][1:]:
            model.note(extra.location, "config dnsmasq", "the settings of several instances are merged")
        order = {kind: at for at, kind in enumerate(_SECTIONS)}
        for section in sorted(self._sections, key=lambda each: order.get(each.kind, 0)):
            is_off = section.is_on("disabled") or section.is_on("ignore") or not section.is_on("enable", "1")
            if not (is_off or section.get("instance") in disabled or section.kind in _NO_EFFECT_SECTIONS):
                self._translate(section)
        model.lease_file = model.lease_file or LEASE_FILE
        self.dnsmasq.disabling += ["uci commit dhcp", "reload_config"]

    def _translate(self, section: Section) -> None:
        note, title = self.dnsmasq.model.note, f"config {section.kind} {section.name}".strip()
        if section.kind not in _SECTIONS:
            note(section.location, title, NO_EQUIVALENT)
            return
        try:
            _SECTIONS[section.kind](self, section)
        except ValueError as error:
            note(section.location, title, error, Severity.SERVICE)
            return
        for key, location in section.locations.items():
            if key not in section.read and key not in _NO_EFFECT and not key.startswith(_NO_EFFECT_PREFIXES):
                note(location, f"option {key}", NO_EQUIVALENT)

    def _emit(self, section: Section, key: str, *values: str, option: str = "") -> None:
        self.dnsmasq.read_line(section.locations.get(option, section.location), f"{key}={','.join(values)}")

    def _server(self, section: Section) -> None:
        for option, key in _VALUES.items():
            for value in section.items(option):
                self._emit(section, key, value, option=option)
        for option, key in _SWITCHES.items():
            if section.is_on(option):
                self._emit(section, key, option=option)
        if section.get("confdir") and not section.get("confdir").startswith("/tmp/"):  # else generated block lists
            self._emit(section, "conf-dir", section.get("confdir"), option="confdir")
        section.read |= {"interface", "notinterface"}  # applied per pool
        self._options(section, "")

    def _odhcpd(self, section: Section) -> None:
        if section.is_on("maindhcp"):  # it then serves DHCPv4 from the same sections
            self.dnsmasq.model.lease_file = section.get("leasefile")
            cause = "read as settings of dnsmasq; odhcpd's dns, domain and ntp lists are not imported"
            self.dnsmasq.model.note(section.location, "option maindhcp", cause)

    def _is_served(self, name: str) -> bool:
        servers = [each for each in self._sections if each.kind == "dnsmasq"]
        listens = [name in (x.words("interface") or [name]) and name not in x.words("notinterface") for x in servers]
        is_static = name not in self._interfaces or self._interfaces[name].get("proto", "static") == "static"
        return is_static and (any(listens) or not servers)

    def _interface(self, name: str) -> tuple[str, IPv4Interface]:
        """Return the device and address of an OpenWrt logical interface."""
        section = self._interfaces.get(name)
        if section is None or not section.words("ipaddr"):
            found = self.dnsmasq.host_network.of_interface(f"br-{name}")
            if found is None and name == "lan":
                found = self.dnsmasq.host_network.of_interface("")  # from --address
            if found is None:
                raise ValueError("the interface has no known address; pass /etc/config/network too")
            return f"br-{name}", found
        address = section.words("ipaddr")[0]
        device = f"br-{name}" if section.get("type") == "bridge" else section.get("device") or section.get("ifname")
        return device, IPv4Interface(
            address if "/" in address else f"{address}/{section.get('netmask', _DEFAULT_MASK)}"
        )

    def _pool(self, section: Section) -> None:
        name = section.get("interface", section.name)
        if not section.is_on("dhcpv4", "server") or not self._is_served(name):
            section.read.update(section.options)
            return
        device, address = self._interface(name)
        self.dnsmasq.host_network.add(device, address)
        self.dnsmasq.model.interfaces += [device] if device else []
        network = IPv4Network(f"{address.ip}/{section.get('netmask', str(address.netmask))}", strict=False)
        high = network.num_addresses - 2
        first = min(max(1, _offset(section.get("start", _DEFAULT_START)) % network.num_addresses), high)
        last = min(first + max(1, _offset(section.get("limit", _DEFAULT_LIMIT))) - 1, high)
        if section.get("end"):  # vendor firmware
            last = max(first, min(_offset(section.get("end")) % network.num_addresses, high))
        tag, end = section.get("networkid", name), network[last] if section.is_on("dynamicdhcp", "1") else "static"
        fields = f"set:{tag},{network[first]},{end},{network.netmask},{section.get('leasetime', _DEFAULT_LEASE)}"
        self._emit(section, "dhcp-range", *(f"tag:{each}" for each in section.words("tag")), fields)
        self._options(section, tag)
        at = [each for each in self._sections if each.kind == "dhcp"].index(section)
        self.dnsmasq.disabling.append(
            "uci set " + shlex.quote(f"dhcp.{section.name or f'@dhcp[{at}]'}.dhcpv4=disabled")
        )

    def _options(self, section: Section, tag: str) -> None:
        is_forced = section.kind != "dhcp" and section.is_on("force")  # in a pool, it means "ignore other servers"
        for option in ("dhcp_option", "dhcp_option_force"):
            key = "dhcp-option-force" if is_forced else option.replace("_", "-")
            for value in section.items(option):
                self._emit(section, key, *([f"tag:{tag}"] if tag else []), value, option=option)

    def _host(self, section: Section) -> None:
        if section.get("networkid"):
            self._options(section, section.get("networkid"))
        added = [*section.words("networkid"), *section.words("tag")]
        if section.is_on("broadcast"):
            added.append(_BROADCAST_TAG)
            self._emit(section, "dhcp-broadcast", f"tag:{_BROADCAST_TAG}")
        fields = [f"tag:{tag}" for tag in section.words("match_tag")] + [f"set:{tag}" for tag in added]
        fields += [*section.words("mac"), *map(section.get, ("ip", "name", "leasetime"))]
        if section.get("mac") or section.get("name") or section.get("ip"):  # else a DHCPv6 host
            self._emit(section, "dhcp-host", *fields)

    def _domain(self, section: Section) -> None:
        self.dnsmasq.names.learn(section.get("ip"), section.words("name"))

    def _relay(self, section: Section) -> None:
        self._emit(section, "dhcp-relay", *map(section.get, ("local_addr", "server_addr", "interface")))

    def _boot(self, section: Section) -> None:
        tag = section.get("networkid")
        values = map(section.get, ("filename", "servername", "serveraddress"))
        self._emit(section, "dhcp-boot", *([f"tag:{tag}"] if tag else []), *values)
        self._options(section, tag)

    def _tag(self, section: Section) -> None:
        self._options(section, section.name)

    def _class(self, section: Section) -> None:
        tag = section.get("networkid") or section.name
        value = section.get("subscriberid" if section.kind == "subscrid" else section.kind)
        self._emit(section, f"dhcp-{section.kind}", f"set:{tag}", value)
        self._options(section, tag)


def _offset(text: str) -> int:
    """Parse an OpenWrt pool offset, given as a number or as an IPv4 address."""
    if not (text.isdecimal() or is_address(text)):
        raise ValueError("start and limit must be numbers")
    return int(text) if text.isdecimal() else int(IPv4Address(text))


# In the order of the init script, which decides between conflicting options.
_SECTIONS: dict[str, Callable[[OpenWrt, Section], None]] = {
    "dnsmasq": OpenWrt._server, "odhcpd": OpenWrt._odhcpd, "host": OpenWrt._host, "boot": OpenWrt._boot,
    "mac": OpenWrt._class, "tag": OpenWrt._tag, "vendorclass": OpenWrt._class, "userclass": OpenWrt._class,
    "circuitid": OpenWrt._class, "remoteid": OpenWrt._class, "subscrid": OpenWrt._class, "match": OpenWrt._class,
    "domain": OpenWrt._domain, "hostrecord": OpenWrt._domain, "relay": OpenWrt._relay, "dhcp": OpenWrt._pool,
}  # fmt: skip
