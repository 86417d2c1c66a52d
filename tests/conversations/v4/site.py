"""One site's configuration, and its spelling for each server."""

import json
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from pathlib import Path

INTERFACES = {"eth0": 1, "eth1": 2}  # and their networks; network N is 10.N.0.0/24
RELAYED = (3, 4)  # behind eth0
ROUTER = 254  # in each network, and its relay agent
PHONE, PHONE_RANGE = "phone", (210, 229)  # a vendor class
DNS, NTP, BOOT_SERVER, BOOT_FILE = "192.0.2.53", "192.0.2.123", "192.0.2.69", "boot.efi"


def address(network: int, host: int) -> int:
    return 10 << 24 | network << 16 | host


def network_of(number: int) -> int:
    return number >> 16 & 0xFF


def dotted(number: int) -> str:
    return str(IPv4Address(number))


def sentinel(network: int) -> str:
    """Return the MAC address of the host in an attached network that every server always answers."""
    return f"02:ff:00:00:00:{network:02x}"


@dataclass
class Subnet:
    """``hosts``: its dynamic range, if any. ``dns``: overrides the global option."""

    number: int
    hosts: tuple[int, int] | None = (100, 199)
    lease_s: int = 7200
    dns: str = ""
    has_phone_range: bool = False
    boots: bool = False

    def at(self, host: int) -> str:
        return dotted(address(self.number, host))

    def span(self, hosts: tuple[int, int], between: str) -> str:
        return between.join(map(self.at, hosts))


@dataclass
class Site:
    """``reserved``: an address by MAC address. Phones are told an NTP server."""

    subnets: dict[int, Subnet]
    is_authoritative: bool = True
    domain: str = "example.org"
    reserved: dict[str, int] = field(default_factory=dict)
    denied: set[str] = field(default_factory=set)
    client_ids: dict[str, str] = field(default_factory=dict)  # by which these MAC addresses' reservations match instead

    def matching(self, mac: str, by_mac: str, by_client_id: str) -> tuple[str, str]:
        """Return the keyword, of a server's two, and the value by which a host's reservation matches."""
        return (by_client_id, self.client_ids[mac]) if mac in self.client_ids else (by_mac, mac)

    def hosts(self) -> dict[str, int]:
        sentinels = {sentinel(network): address(network, 250) for network in INTERFACES.values()}
        return {
            mac: each
            for mac, each in (sentinels | self.reserved).items()
            if network_of(each) in self.subnets and mac not in self.denied
        }

    def kind_of(self, number: int, mac: str, network: int) -> str:
        """Say what an address is to the client ``mac`` in ``network``."""
        subnet, host = self.subnets.get(network), number & 0xFF
        if not number:
            return "none"
        if number - host != address(network, 0) or subnet is None:
            return "foreign"
        if number in self.hosts().values():
            return "reserved" if self.hosts().get(mac) == number else "reserved for another"
        if subnet.hosts and subnet.hosts[0] <= host <= subnet.hosts[1]:
            return "dynamic"
        return "for phones" if subnet.has_phone_range and PHONE_RANGE[0] <= host <= PHONE_RANGE[1] else "out of range"


def ddhcp(site: Site) -> str:
    lines = [
        f"client-interfaces = {json.dumps(list(INTERFACES))}",
        f"dhcp.authoritative = {json.dumps(site.is_authoritative)}",
        f"dhcp.deny = {json.dumps(sorted(site.denied))}",
        f'options.dns-servers = "{DNS}"\noptions.domain-name = "{site.domain}"',
        f'[[class]]\nname = "phones"\nvendor-class = "{PHONE}"\noptions.ntp-servers = "{NTP}"',
        f"ranges = {json.dumps([x.span(PHONE_RANGE, '-') for x in site.subnets.values() if x.has_phone_range])}",
    ]
    for each in site.subnets.values():
        lines += [f'[[subnet]]\nnetwork = "{each.at(0)}/24"\nlease-time = {each.lease_s}']
        lines += [f'routers = "{each.at(ROUTER)}"\nrelays = "{each.at(ROUTER)}"']
        lines += [f'ranges = "{each.span(each.hosts, "-")}"' if each.hosts else "reservations-only = true"]
        lines += [f'options.dns-servers = "{each.dns}"'] * bool(each.dns)
        lines += [f'next-server = "{BOOT_SERVER}"\nboot-file = "{BOOT_FILE}"'] * each.boots
    for mac, number in site.hosts().items():
        key, value = site.matching(mac, "mac", "client-id")
        lines += [f'[[reservation]]\n{key} = "{value}"\naddress = "{dotted(number)}"']
    return "\n".join(lines)


def dnsmasq(site: Site, directory: Path) -> str:
    lines = ["port=0", "quiet-dhcp", *["dhcp-authoritative"] * site.is_authoritative]
    lines += [f"dhcp-option=6,{DNS}", f"dhcp-option=15,{site.domain}"]
    lines += [f"dhcp-vendorclass=set:phones,{PHONE}", f"dhcp-option=tag:phones,42,{NTP}"]
    for each in site.subnets.values():
        tag, rest = f"net{each.number}", f"255.255.255.0,{each.lease_s}"
        others = "tag:!phones," * each.has_phone_range
        lines += [f"dhcp-range=set:{tag},{each.at(0)},static,{rest}"]
        lines += [f"dhcp-range={others}set:{tag},{each.span(each.hosts, ',')},{rest}"] if each.hosts else []
        lines += [f"dhcp-range=tag:phones,set:{tag},{each.span(PHONE_RANGE, ',')},{rest}"] * each.has_phone_range
        lines += [f"dhcp-option=tag:{tag},3,{each.at(ROUTER)}"]
        lines += [f"dhcp-option=tag:{tag},6,{each.dns}"] * bool(each.dns)
        lines += [f"dhcp-boot=tag:{tag},{BOOT_FILE},,{BOOT_SERVER}"] * each.boots
    lines += [f"dhcp-host={''.join(site.matching(mac, '', 'id:'))},{dotted(x)}" for mac, x in site.hosts().items()]
    return "\n".join([*lines, *(f"dhcp-host={mac},ignore" for mac in site.denied), ""])


def dhcpd(site: Site, directory: Path) -> str:
    lines = ["ping-check false; dont-use-fsync true; dhcp-cache-threshold 0; min-lease-time 60;"]
    lines += ["authoritative;" if site.is_authoritative else "not authoritative;"]
    lines += [f'option domain-name-servers {DNS}; option domain-name "{site.domain}";']
    lines += [f'class "phones" {{ match if option vendor-class-identifier = "{PHONE}"; option ntp-servers {NTP}; }}']
    for each in site.subnets.values():
        lines += [f"subnet {each.at(0)} netmask 255.255.255.0 {{ option routers {each.at(ROUTER)};"]
        lines += [f"default-lease-time {each.lease_s}; max-lease-time {each.lease_s};"]
        lines += [f"option domain-name-servers {each.dns};"] * bool(each.dns)
        lines += [f'next-server {BOOT_SERVER}; filename "{BOOT_FILE}";'] * each.boots
        others = 'deny members of "phones";' * each.has_phone_range
        lines += [f"pool {{ {others} range {each.span(each.hosts, ' ')}; }}"] if each.hosts else []
        lines += [f'pool {{ allow members of "phones"; range {each.span(PHONE_RANGE, " ")}; }}'] * each.has_phone_range
        lines += ["}"]
    hosts = {mac: f"fixed-address {dotted(each)}" for mac, each in site.hosts().items()}
    for mac, statement in (hosts | dict.fromkeys(site.denied, "deny booting")).items():
        key, value = site.matching(mac, "hardware ethernet", "option dhcp-client-identifier")
        lines += [f"host h{mac.replace(':', '')} {{ {key} {value}; {statement}; }}"]
    return "\n".join(lines)


def kea(site: Site, directory: Path) -> str:
    def options(**values: str) -> list[dict[str, str]]:
        return [{"name": name.replace("_", "-"), "data": data} for name, data in values.items() if data]

    def reservation(mac: str, number: int) -> dict[str, str]:
        key, value = site.matching(mac, "hw-address", "client-id")
        return {key: value, "ip-address": dotted(number)}

    def subnet(each: Subnet) -> dict[str, object]:
        others = {"client-class": "others"} if each.has_phone_range else {}
        pools = [{"pool": each.span(each.hosts, "-")} | others] if each.hosts else []
        pools += [{"pool": each.span(PHONE_RANGE, "-"), "client-class": "phones"}] * each.has_phone_range
        hosts = {mac: number for mac, number in site.hosts().items() if network_of(number) == each.number}
        return {
            "id": each.number,
            "subnet": f"{each.at(0)}/24",
            "pools": pools,
            "valid-lifetime": each.lease_s,
            "min-valid-lifetime": 60,
            "max-valid-lifetime": each.lease_s,
            "option-data": options(routers=each.at(ROUTER), domain_name_servers=each.dns),
            "reservations": [reservation(mac, number) for mac, number in hosts.items()],
        } | ({"next-server": BOOT_SERVER, "boot-file-name": BOOT_FILE} if each.boots else {})

    denied = " or ".join(f"pkt4.mac == 0x{mac.replace(':', '')}" for mac in site.denied)
    classes = [
        {"name": "phones", "test": f"option[60].text == '{PHONE}'", "option-data": options(ntp_servers=NTP)},
        {"name": "others", "test": "not member('phones')"},
        *[{"name": "DROP", "test": denied}] * bool(denied),
    ]
    server = {
        "interfaces-config": {"interfaces": list(INTERFACES)},
        "multi-threading": {"enable-multi-threading": False},
        "lease-database": {"type": "memfile", "name": str(directory / "leases"), "lfc-interval": 0},
        "authoritative": site.is_authoritative,
        "option-data": options(domain_name_servers=DNS, domain_name=site.domain),
        "client-classes": classes,
        "subnet4": [subnet(each) for each in site.subnets.values()],
    }
    return json.dumps({"Dhcp4": server})
