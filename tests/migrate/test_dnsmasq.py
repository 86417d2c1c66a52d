"""Importing the configuration and leases of dnsmasq, OpenWrt and Pi-hole."""

import tomllib
from ipaddress import IPv4Interface
from pathlib import Path

import pytest
from imported import NOW, imported, read_model

from ddhcp.migrate.dnsmasq.syntax import fields_of
from ddhcp.migrate.host_network import HostNetwork
from ddhcp.migrate.model import ImportModel
from ddhcp.migrate.reader_dispatch import read_all
from ddhcp.migrate.writer import Overrides, write

LAN = "eth0 192.168.1.1/24"


@pytest.mark.parametrize(
    ("line", "key", "values"),
    [
        ("dhcp-range=192.168.1.50,192.168.1.150,12h", "dhcp-range", ["192.168.1.50", "192.168.1.150", "12h"]),
        (" dhcp-range = 192.168.1.50 , 192.168.1.150  # guests", "dhcp-range", ["192.168.1.50", "192.168.1.150"]),
        ("#dhcp-range=10.0.0.1,10.0.0.9", "", []),
        ("no-ping", "no-ping", []),
        ("--domain=lan", "domain", ["lan"]),
        ('dhcp-option=252,"\\n"', "dhcp-option", ["252", "\n"]),
        ('dhcp-option=66,"http://a/b,c #1"', "dhcp-option", ["66", "http://a/b,c #1"]),
        ("dhcp-option=15,lan#1", "dhcp-option", ["15", "lan#1"]),
        ("", "", []),
    ],
)
def test_a_line_is_read_as_dnsmasq_reads_it(line: str, key: str, values: list[str]) -> None:
    assert fields_of(line) == (key, values)


def test_dnsmasq_defaults_become_explicit(tmp_path: Path) -> None:
    text = "interface=eth0\ndhcp-range=192.168.1.50,192.168.1.150,12h\ndomain=home.example\ndhcp-option=42,0.0.0.0\n"
    found, notes = imported(tmp_path, {"dnsmasq.conf": text}, LAN)
    assert notes == []
    assert (found["server-interface"], found["client-interfaces"]) == ("eth0", ["eth0"])
    assert found["subnet"][0]["network"] == "192.168.1.0/24"
    assert found["dhcp"] == {"authoritative": False, "lease-time": "12h", "min-lease-time": "2m"}
    assert found["options"] == {
        "routers": ["192.168.1.1"], "dns-servers": ["192.168.1.1"], "ntp-servers": ["192.168.1.1"],
        "domain-name": "home.example",
    }  # fmt: skip
    assert found["subnet"] == [
        {"network": "192.168.1.0/24", "ranges": ["192.168.1.50-192.168.1.150"], "relays": ["192.168.1.0/24"]}
    ]


def test_configured_options_override_dnsmasq_defaults(tmp_path: Path) -> None:
    text = "dhcp-range=192.168.1.2,192.168.1.254\ndhcp-option=option:router,192.168.1.254\ndhcp-option=6\n"
    found, _ = imported(tmp_path, {"dnsmasq.conf": text}, LAN)
    assert found["options"] == {"routers": ["192.168.1.254"], "dns-servers": ""}, "ddhcp would give some by itself"
    assert found["dhcp"] == {"authoritative": False, "lease-time": "1h", "min-lease-time": "2m"}


def test_hosts_in_every_spelling(tmp_path: Path) -> None:
    text = """dhcp-range=192.168.1.50,192.168.1.150
dhcp-host=02:00:5E:00:00:01,192.168.1.9,printer
dhcp-host = 02-00-5e-00-00-02 , set:red , tv , 192.168.1.10 , 45m
dhcp-host=id:01:02:03,192.168.1.11
dhcp-host=id:kitchen,192.168.1.12
dhcp-host=judge,192.168.1.13,infinite
dhcp-host=02:00:5e:00:00:03,ignore
dhcp-host=02:00:5e:00:00:04,02:00:5e:00:00:05,192.168.1.14
dhcp-host=02:00:5e:00:00:*,192.168.1.15
dhcp-hostsfile=HOSTS
dhcp-option=tag:red,3,192.168.1.254
""".replace("HOSTS", str(tmp_path / "more" / "hosts"))
    files = {"dnsmasq.conf": text, "more/hosts": "# others\n02:00:5e:00:00:06,192.168.1.16\n"}
    found, notes = imported(tmp_path, files, LAN)
    assert found["reservation"] == [
        {"mac": "02:00:5e:00:00:01", "address": "192.168.1.9", "hostname": "printer"},
        {
            "mac": "02:00:5e:00:00:02",
            "address": "192.168.1.10",
            "hostname": "tv",
            "lease-time": "45m",
            "max-lease-time": "45m",
            "options": {"routers": ["192.168.1.254"]},
        },
        {"client-id": "01:02:03", "address": "192.168.1.11"},
        {"client-id": ["6b:69:74:63:68:65:6e", "00:6b:69:74:63:68:65:6e"], "address": "192.168.1.12"},
        {"called": "judge", "address": "192.168.1.13", "lease-time": "infinite"},
        {"mac": "02:00:5e:00:00:03", "deny": True},
        {"mac": ["02:00:5e:00:00:04", "02:00:5e:00:00:05"], "address": "192.168.1.14"},
        {"mac": "02:00:5e:00:00:06", "address": "192.168.1.16"},
    ]
    assert len(notes) == 1
    assert "wildcard" in notes[0]


def test_a_host_has_an_address_in_each_network(tmp_path: Path) -> None:
    text = """dhcp-range=192.168.1.50,192.168.1.150
dhcp-range=192.168.2.50,192.168.2.150
dhcp-host=02:00:5e:00:00:01,192.168.1.9,laptop
dhcp-host=02:00:5e:00:00:01,192.168.2.9,laptop
dhcp-host=02:00:5e:00:00:01,192.168.2.10,laptop
"""
    found, notes = imported(tmp_path, {"dnsmasq.conf": text}, LAN, "eth1 192.168.2.1/24")
    assert [host["address"] for host in found["reservation"]] == ["192.168.1.9", "192.168.2.10"]
    assert len(notes) == 1
    assert "another reservation has this identifier" in notes[0]


def test_booting_over_the_network(tmp_path: Path) -> None:
    text = """dhcp-range=192.168.1.50,192.168.1.150
dhcp-match=set:efi,option:client-arch,7
dhcp-match=set:ipxe,175
dhcp-boot=tag:!ipxe,undionly.kpxe,,192.168.1.5
dhcp-boot=tag:efi,tag:!ipxe,ipxe.efi
dhcp-boot=tag:ipxe,http://192.168.1.5/menu
"""
    found, notes = imported(tmp_path, {"dnsmasq.conf": text}, LAN)
    assert found["dhcp"] == {
        "authoritative": False,
        "lease-time": "1h",
        "min-lease-time": "2m",
        "next-server": "192.168.1.5",
        "boot-file": "undionly.kpxe",
    }
    assert found["class"] == [
        {"name": "efi", "sends": {"client-architecture": [7]}, "next-server": "192.168.1.1", "boot-file": "ipxe.efi"},
        {
            "name": "ipxe",
            "sends": {"etherboot": ["*"]},
            "next-server": "192.168.1.1",
            "boot-file": "http://192.168.1.5/menu",
        },
    ]
    assert notes == []


def test_pools_restricted_to_client_classes(tmp_path: Path) -> None:
    text = """dhcp-range=192.168.1.100,192.168.1.127
dhcp-range=tag:phones,192.168.1.160,192.168.1.191
dhcp-vendorclass=set:phones,Yealink
dhcp-option=tag:phones,tag:!known,option:ntp-server,192.168.1.4
dhcp-ignore=tag:!known,tag:!phones
"""
    found, notes = imported(tmp_path, {"dnsmasq.conf": text}, LAN)
    assert notes == []
    assert found["subnet"][0]["ranges"] == ["192.168.1.100-192.168.1.127"]
    assert found["class"] == [
        {
            "name": "phones and not known hosts",
            "sends": {"vendor-class": ["*Yealink*"]},
            "none-of": ["known"],
            "options": {"ntp-servers": ["192.168.1.4"]},
        },
        {"name": "phones", "sends": {"vendor-class": ["*Yealink*"]}},
        {"name": "not known hosts and not phones", "none-of": ["known", "phones"], "deny": True},
        {"name": "phones (2)", "all-of": ["phones"], "ranges": ["192.168.1.160-192.168.1.191"]},
    ]


def test_matches_for_the_same_tag_are_alternatives(tmp_path: Path) -> None:
    """The criteria of one ddhcp class must all hold, so alternatives need helper classes."""
    text = """dhcp-range=192.168.1.50,192.168.1.150
dhcp-match=set:ipxe,175
dhcp-userclass=set:ipxe,iPXE
dhcp-match=set:efi,option:client-arch,7
dhcp-host=02:00:5e:*:*:*,set:efi
dhcp-host=02:00:66:*:*:*,ignore
dhcp-boot=tag:efi,ipxe.efi
dhcp-boot=tag:ipxe,menu.ipxe
"""
    found, notes = imported(tmp_path, {"dnsmasq.conf": text}, LAN)
    assert found["dhcp"]["next-server"] == "192.168.1.1"
    assert notes == []
    assert found["class"] == [
        {"name": "client-architecture 00:07", "sends": {"client-architecture": [7]}},
        {"name": "mac-prefix 02:00:5e and not known hosts", "mac-prefix": ["02:00:5e"], "none-of": ["known"]},
        {
            "name": "efi",
            "any-of": ["client-architecture 00:07", "mac-prefix 02:00:5e and not known hosts"],
            "boot-file": "ipxe.efi",
        },
        {"name": "etherboot", "sends": {"etherboot": ["*"]}},
        {"name": "iPXE", "sends": {"user-class": ["*iPXE*"]}},
        {"name": "ipxe", "any-of": ["etherboot", "iPXE"], "boot-file": "menu.ipxe"},
        {
            "name": "mac-prefix 02:00:66 and not known hosts",
            "mac-prefix": ["02:00:66"],
            "none-of": ["known"],
            "deny": True,
        },
    ]


def test_next_server_defaults_to_the_dnsmasq_host(tmp_path: Path) -> None:
    text = "dhcp-range=192.168.1.50,192.168.1.150\ndhcp-boot=pxelinux.0\n"
    found, notes = imported(tmp_path, {"dnsmasq.conf": text}, LAN)
    assert found["dhcp"] == {
        "authoritative": False,
        "lease-time": "1h",
        "min-lease-time": "2m",
        "next-server": "192.168.1.1",
        "boot-file": "pxelinux.0",
    }
    assert notes == []
    found, notes = imported(tmp_path, {"dnsmasq.conf": text})
    assert "next-server" not in found["dhcp"]
    assert any("boot server" in note and "--address" in note for note in notes)


def test_legacy_tag_syntax(tmp_path: Path) -> None:
    """Covers tags without a prefix, interface tags and a range with reversed bounds."""
    text = """dhcp-range=lan,192.168.1.150,192.168.1.50,255.255.255.0,12h
dhcp-option=lan,3,192.168.1.254
dhcp-option=tag:eth0,option:ntp-server,192.168.1.7
dhcp-range=interface:eth1,192.168.2.50,192.168.2.150,12h
dhcp-option=interface:eth1,3,192.168.2.254
dhcp-range=tag:eth1,interface:eth1,192.168.2.160,192.168.2.170,12h
"""
    found, notes = imported(tmp_path, {"dnsmasq.conf": text}, LAN, "eth1 192.168.2.1/24")
    assert notes == []
    lan, other = found["subnet"]
    assert (lan["ranges"], lan["routers"]) == (["192.168.1.50-192.168.1.150"], ["192.168.1.254"])
    assert lan["options"]["ntp-servers"] == ["192.168.1.7"]
    assert (other["ranges"][0], other["routers"]) == ("192.168.2.160-192.168.2.170", ["192.168.2.254"])
    assert "ntp-servers" not in other["options"]


def test_the_last_matching_option_wins(tmp_path: Path) -> None:
    text = """dhcp-range=192.168.1.50,192.168.1.150
dhcp-userclass=set:a,one
dhcp-vendorclass=set:b,two
dhcp-option=tag:b,26,1300
dhcp-option=tag:a,26,1400
"""
    found, _ = imported(tmp_path, {"dnsmasq.conf": text}, LAN)
    assert found["class"] == [
        {"name": "b", "sends": {"vendor-class": ["*two*"]}, "options": {"interface-mtu": 1300}},
        {"name": "a", "sends": {"user-class": ["*one*"]}, "options": {"interface-mtu": 1400}},
    ]


def test_tag_if_derives_tags(tmp_path: Path) -> None:
    text = """dhcp-range=192.168.1.50,192.168.1.150
tag-if=set:old,tag:bios,tag:!ipxe
dhcp-match=set:bios,option:client-arch,0
dhcp-userclass=set:ipxe,iPXE
dhcp-name-match=set:pi,raspberry*
dhcp-option=tag:old,26,1400
dhcp-option=tag:pi,42,192.168.1.3
dhcp-broadcast=tag:pi
"""
    found, notes = imported(tmp_path, {"dnsmasq.conf": text}, LAN)
    assert notes == []
    assert found["class"] == [
        {"name": "ipxe", "sends": {"user-class": ["*iPXE*"]}},
        {"name": "old", "sends": {"client-architecture": [0]}, "none-of": ["ipxe"], "options": {"interface-mtu": 1400}},
        {
            "name": "pi",
            "sends": {"host-name": ["raspberry*", "RASPBERRY*", "Raspberry*"]},
            "broadcast": "always",
            "options": {"ntp-servers": ["192.168.1.3"]},
        },
    ]


def test_reserved_addresses_come_from_hosts_files(tmp_path: Path) -> None:
    hosts = "192.168.1.9 printer.lan printer # upstairs\nfd00::9 tv\n192.168.1.10 TV\n10.9.9.9 elsewhere\n"
    text = f"""dhcp-range=192.168.1.50,192.168.1.150
no-hosts
no-hosts
addn-hosts={tmp_path}/more/hosts
host-record=judge,192.168.1.11
dhcp-host=02:00:5e:00:00:01,printer
dhcp-host=02:00:5e:00:00:02,tv
dhcp-host=judge
dhcp-host=02:00:5e:00:00:03,elsewhere
"""
    found, _ = imported(tmp_path, {"dnsmasq.conf": text, "more/hosts": hosts}, LAN)
    assert found["reservation"] == [
        {"mac": "02:00:5e:00:00:01", "address": "192.168.1.9", "hostname": "printer"},
        {"mac": "02:00:5e:00:00:02", "address": "192.168.1.10", "hostname": "tv"},
        {"called": "judge", "address": "192.168.1.11"},
        {"mac": "02:00:5e:00:00:03", "hostname": "elsewhere"},
    ]


def test_an_unclosed_quote_is_reported(tmp_path: Path) -> None:
    text = 'dhcp-range=192.168.1.50,192.168.1.150\ndhcp-option=15,"lan\n"\ndhcp-option=209,one,two\n'
    found, notes = imported(tmp_path, {"dnsmasq.conf": text}, LAN)
    assert [note.endswith("a quote is not closed") for note in notes] == [True, True]
    assert found["options"]["pxelinux-config-file"] == "one,two"


def test_a_static_range_becomes_reservations_only(tmp_path: Path) -> None:
    text = "dhcp-range=192.168.1.0,static\ndhcp-host=02:00:5e:00:00:01,192.168.1.9\n"
    found, _ = imported(tmp_path, {"dnsmasq.conf": text}, LAN)
    assert found["subnet"] == [{"network": "192.168.1.0/24", "reservations-only": True, "relays": ["192.168.1.0/24"]}]


def test_included_files_and_directories(tmp_path: Path) -> None:
    files = {
        "dnsmasq.conf": f"conf-dir={tmp_path}/more,*.conf\nconf-file={tmp_path}/absent\n",
        "more/range.conf": "dhcp-range=192.168.1.50,192.168.1.60\n",
        "more/range.conf~": "dhcp-range=192.168.1.70,192.168.1.80\n",
        "more/notes.txt": "dhcp-range=192.168.1.90,192.168.1.99\n",
    }
    found, notes = imported(tmp_path, files, LAN)
    assert found["subnet"][0]["ranges"] == ["192.168.1.50-192.168.1.60"]
    assert len(notes) == 1
    assert "absent" in notes[0]


def test_dnsmasq_d_is_included(tmp_path: Path) -> None:
    files = {"dnsmasq.conf": "# Configuration file\n", "dnsmasq.d/lan.conf": "dhcp-range=192.168.1.50,192.168.1.60\n"}
    assert imported(tmp_path, files, LAN)[0]["subnet"][0]["ranges"] == ["192.168.1.50-192.168.1.60"]


def test_raw_and_encapsulated_options(tmp_path: Path) -> None:
    """0.0.0.0 is the server's own address, also beside others."""
    text = """dhcp-range=192.168.1.50,192.168.1.150
dhcp-option=43,01:04:c0:a8:01:0a
dhcp-option=option:dns-server,0.0.0.0,9.9.9.9
dhcp-option=vendor:MSFT,2,1i
dhcp-option=vendor:MSFT,1,7b
dhcp-option=encap:175,177,"x"
dhcp-option=vi-encap:339,1,0a:0b
dhcp-vendorclass=set:phones,Yealink
dhcp-option=tag:phones,option:ntp-server,0.0.0.0
"""
    found, notes = imported(tmp_path, {"dnsmasq.conf": text}, LAN)
    assert notes == []
    assert found["options"] == {
        "routers": ["192.168.1.1"],
        "dns-servers": ["192.168.1.1", "9.9.9.9"],
        "vendor-specific": ["1=c0a8010a"],
        "vendor-identifying-data": ["339=01020a0b"],
        "etherboot": "hex:b1:01:78:ff",
    }
    assert found["class"] == [
        {
            "name": "MSFT",
            "sends": {"vendor-class": ["*MSFT*"]},
            "options": {"vendor-specific": "hex:01:04:c0:a8:01:0a:01:01:07:02:04:00:00:00:01:ff"},
        },
        {"name": "phones", "sends": {"vendor-class": ["*Yealink*"]}, "options": {"ntp-servers": ["192.168.1.1"]}},
    ]


def test_an_import_on_another_host_reports_unknown_addresses(tmp_path: Path) -> None:
    found, notes = imported(tmp_path, {"dnsmasq.conf": "dhcp-range=192.168.1.50,192.168.1.150\n"})
    assert found["subnet"][0]["network"] == "192.168.1.0/24"
    assert "options" not in found
    assert len([note for note in notes if "--address" in note]) == 2
    assert any("-c IFACE" in note for note in notes)


def test_a_host_that_does_not_route_is_not_advertised_as_router(tmp_path: Path) -> None:
    """The files of a router, read on another machine of its network."""
    text = "dhcp-range=192.168.1.50,192.168.1.150\ndhcp-option=42,0.0.0.0\n"
    (tmp_path / "dnsmasq.conf").write_text(text)
    address = IPv4Interface("192.168.1.2/24")
    for named, router in (((), None), ((IPv4Interface("192.168.1.1/24"),), ["192.168.1.1"])):
        host_network, model = HostNetwork([("eth0", address)], {address.ip: {3, 6}}), ImportModel()
        for each in named:
            host_network.add("", each)
        read_all([tmp_path / "dnsmasq.conf"], model, host_network, NOW)
        options = tomllib.loads(write(model, host_network, Overrides()).configuration)["options"]
        assert options.get("routers") == options.get("dns-servers") == router
        assert len([note for note in model.notes if "--address" in note.text]) == (0 if router else 1)


def test_openwrt(tmp_path: Path) -> None:
    dhcp = """
config dnsmasq
\toption readethers '1'
\toption domain 'lan'
\toption local '/lan/'

config dhcp 'lan'
\toption interface 'lan'
\toption start '100'
\toption limit '150'
\toption leasetime '12h'
\tlist dhcp_option '6,192.168.1.2,192.168.1.3'

config dhcp 'wan'
\toption ignore '1'

config host
\toption name 'printer'
\toption mac '02:00:5E:00:00:01 02:00:5E:00:00:02'
\toption ip '192.168.1.9'
"""
    network = "config interface 'lan'\n\toption device 'br-lan'\n\tlist ipaddr '192.168.1.1/24'\n"
    found, notes = imported(tmp_path, {"dhcp": dhcp, "network": network, "ethers": ""})
    assert notes == []
    assert found["client-interfaces"] == ["br-lan"]
    elsewhere, _ = imported(tmp_path, {"dhcp": dhcp, "network": network}, "eth0 192.168.1.2/24")
    assert elsewhere["client-interfaces"] == ["eth0"], "on another machine"
    assert elsewhere["options"] == found["options"]
    assert found["options"] == {
        "routers": ["192.168.1.1"], "dns-servers": ["192.168.1.2", "192.168.1.3"], "domain-name": "lan",
    }  # fmt: skip
    assert found["subnet"][0]["ranges"] == ["192.168.1.100-192.168.1.249"]
    assert found["reservation"] == [
        {"mac": ["02:00:5e:00:00:01", "02:00:5e:00:00:02"], "address": "192.168.1.9", "hostname": "printer"}
    ]


def test_openwrt_as_its_start_script_reads_it(tmp_path: Path) -> None:
    """Switched off sections, tags with options of their own, names with addresses, an address as the start."""
    dhcp = """
config dnsmasq
\toption dhcp_boot 'pxelinux.0,,192.168.1.5'
\tlist dhcp_option '42,192.168.1.7'
config dnsmasq 'guest'
\toption disabled '1'
\toption domain 'guest'
config dhcp 'lan'
\toption interface 'lan'
\toption networkid 'home'
\toption start '192.168.1.100'
\toption end '192.168.1.149'
\tlist dhcp_option '6, 192.168.1.2, 192.168.1.3'
\tlist dhcp_option '43,two words'
config host
\toption mac '02:00:5E:00:00:07'
\toption ip '192.168.1.19'
\toption enable '0'
config host
\toption mac '02:00:5E:00:00:01'
\toption ip '192.168.1.9'
\toption networkid 'blue'
\toption broadcast '1'
\tlist dhcp_option '3,192.168.1.254'
config host
\toption name 'nas'
\toption mac '02:00:5E:00:00:03'
config domain
\toption name 'nas'
\toption ip '192.168.1.12'
config match
\toption networkid 'bios'
\toption match '60,PXEClient:Arch:00000'
\tlist dhcp_option '26,1300'
config subscrid
\toption networkid 'x'
\toption subscriberid 'y'
"""
    network = "config interface 'lan'\n\toption device 'br-lan'\n\tlist ipaddr '192.168.1.1/24'\n"
    found, notes = imported(tmp_path, {"dhcp": dhcp, "network": network})
    assert notes == []
    assert found["subnet"][0]["ranges"] == ["192.168.1.100-192.168.1.149"]
    assert found["dhcp"] == {
        "authoritative": False,
        "lease-time": "12h",
        "min-lease-time": "2m",
        "next-server": "192.168.1.5",
        "boot-file": "pxelinux.0",
    }
    assert found["options"] == {
        "routers": ["192.168.1.1"],
        "dns-servers": ["192.168.1.2", "192.168.1.3"],
        "ntp-servers": ["192.168.1.7"],
        "vendor-specific": "text:two words",
    }
    assert found["class"] == [
        {"name": "bios", "vendor-class": ["PXEClient:Arch:00000"], "options": {"interface-mtu": 1300}}
    ]
    assert found["reservation"] == [
        {"mac": "02:00:5e:00:00:01", "address": "192.168.1.9", "broadcast": "always",
         "options": {"routers": ["192.168.1.254"]}},
        {"mac": "02:00:5e:00:00:03", "address": "192.168.1.12", "hostname": "nas"},
    ]  # fmt: skip


def test_pihole(tmp_path: Path) -> None:
    text = """
[dns]
  domain = "home.example" ### CHANGED, default = "lan"
[dhcp]
  active = true
  start = "192.168.1.201"
  end = "192.168.1.251"
  router = "192.168.1.254"
  netmask = ""
  leaseTime = ""
  multiDNS = true
  ignoreUnknownClients = true
  hosts = ["02:00:5e:00:00:01,192.168.1.9,printer"]
[misc]
  dnsmasq_lines = ["dhcp-option=option:ntp-server,0.0.0.0"]
"""
    found, notes = imported(tmp_path, {"pihole.toml": text}, LAN)
    assert found["options"]["routers"] == ["192.168.1.254"]
    assert found["options"]["dns-servers"] == ["192.168.1.1"] * 3
    assert found["options"]["ntp-servers"] == ["192.168.1.1"]
    assert found["dhcp"]["lease-time"] == "1h"
    assert found["reservation"][0]["hostname"] == "printer"
    assert found["subnet"][0]["only"] == ["known"]
    assert notes == []


def test_leases(tmp_path: Path) -> None:
    text = f"""{int(NOW) + 60} 02:00:5e:00:00:01 192.168.1.51 laptop 01:02:00:5e:00:00:01
{int(NOW) + 60} 02:00:5e:00:00:02 192.168.1.52 * *
0 02:00:5e:00:00:03 192.168.1.53 tv *
43200 02:00:5e:00:00:04 192.168.1.54 no-clock *
nonsense
duid 00:01:00:01
{int(NOW) + 60} 1 fd00::1 laptop 00:01
"""
    model, _, has_settings = read_model(tmp_path, {"dnsmasq.leases": text})
    assert not has_settings
    found = {str(address): lease for address, lease in model.leases.items()}
    assert list(found) == [f"192.168.1.{n}" for n in range(51, 55)]
    assert found["192.168.1.51"].client_id == bytes.fromhex("0102005e000001")
    assert (found["192.168.1.52"].hostname, found["192.168.1.52"].client_id) == (b"", b"")
    assert [lease.ends_at for lease in found.values()] == [NOW + 60, NOW + 60, None, NOW + 43200]
    assert [str(note.location).rpartition(":")[2] for note in model.notes] == ["5"]


def test_leases_of_odhcpd(tmp_path: Path) -> None:
    text = f"""# br-lan 0001000124 0 laptop {int(NOW) + 60} 5e1 128 fd00::5e1/128
fd00::5e1\tlaptop.lan\tlaptop
# br-lan 2:0:5e:0:0:1 ipv4 laptop {int(NOW) + 60} c0a80133 32 192.168.1.51/32
192.168.1.51\tlaptop.lan\tlaptop
# br-lan 02005e000002 ipv4 - -1 c0a80134 32 192.168.1.52/32
# br-lan 2:0:5e:0:0:3 ipv4 broken\\x20a\\x0ab 0 c0a80135 32 192.168.1.53/32
"""
    model, _, has_settings = read_model(tmp_path, {"odhcpd": text})
    assert not has_settings
    assert [
        (str(lease.address), lease.hardware[5], lease.hostname, lease.ends_at) for lease in model.leases.values()
    ] == [
        ("192.168.1.51", 1, b"laptop", NOW + 60),
        ("192.168.1.52", 2, b"", None),
        ("192.168.1.53", 3, b"", 0),
    ]


@pytest.mark.parametrize(
    "save", [lambda text: text.encode("utf-16"), lambda text: b"\xef\xbb\xbf" + text.replace("\n", "\r\n").encode(),
             lambda text: text.encode("utf-16-le")],
    ids=["utf-16", "windows", "utf-16 without mark"],
)  # fmt: skip
def test_windows_encodings_and_line_endings(tmp_path: Path, save) -> None:  # type: ignore[no-untyped-def]
    text = "dhcp-range=192.168.1.50,192.168.1.150,12h\ndhcp-host=02:00:5e:00:00:01,192.168.1.9\n"
    plain, _ = imported(tmp_path, {"dnsmasq.conf": text}, LAN)
    assert imported(tmp_path, {"dnsmasq.conf": save(text)}, LAN)[0] == plain


@pytest.mark.parametrize("machine", ["vlan01 10.0.1.1/24", "eth0 10.0.1.2/24", "vlan01 10.0.2.2/24"])
def test_the_domain_of_an_interface_is_found_on_any_machine(tmp_path: Path, machine: str) -> None:
    text = """\
        interface=igb1,vlan01
        domain=lab.example,vlan01
        domain=lost.example,vlan09
        domain=office.example
        dhcp-range=tag:vlan01,10.0.1.64,10.0.1.127,255.255.255.0
        dhcp-range=tag:igb1,10.0.3.64,10.0.3.127,255.255.255.0
    """
    document, notes = imported(tmp_path, {"dnsmasq.conf": text}, machine)
    options = [document.get("options", {}) | each.get("options", {}) for each in document["subnet"][:2]]
    assert [each["domain-name"] for each in options] == ["lab.example", "office.example"]
    assert any("no range is known to be on vlan09" in each for each in notes)


def test_an_interface_that_dnsmasq_left_out_is_not_served_automatically(tmp_path: Path) -> None:
    text = "dhcp-range=192.168.1.50,192.168.1.99\ndhcp-range=10.0.1.50,10.0.1.99\n"
    for more, expected in (("", None), ("except-interface=eth1\n", False)):
        document, _ = imported(tmp_path, {"dnsmasq.conf": text + more}, LAN, "eth1 10.0.1.1/24")
        assert document.get("auto-interfaces") is expected
