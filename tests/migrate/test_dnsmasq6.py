"""What DHCPv6 clients get after the import of dnsmasq's, Pi-hole's and OpenWrt's files."""

from pathlib import Path

import pytest
from imported6 import LAN, LAN6, TOMORROW, Imported6, strings

from support.dhcp6 import NA, address, ia

DUID, MAC = "00:03:00:01:02:00:5e:00:00:01", "02:00:5e:00:00:01"
RANGE4, RANGE = "dhcp-range=10.1.0.50,10.1.0.99\n", "dhcp-range=2001:db8:1::100,2001:db8:1::1ff\n"


def dnsmasq(directory: Path, text: str, *addresses: str) -> Imported6:
    return Imported6(directory, {"dnsmasq.conf": text}, LAN, LAN6, *addresses)


def radvd(result: Imported6) -> str:
    return " ".join(
        line.strip() for step, lines in result.model.next_steps.items() if "radvd" in step for line in lines
    )


@pytest.mark.parametrize(
    ("fields", "lease_s", "advertised"),
    [
        ("2001:db8:1::7,2001:db8:1::7", 86400, ""),
        ("tag:eth0,set:lan,2001:db8:1::7, 2001:db8:1::7, 64, 12h", 43200, ""),
        ("::7,::7,constructor:eth0,slaac,600", 600, "ManagedFlag on; AdvOtherConfigFlag on; prefix ::/64 {"),
        ("::7,::7,constructor:eth*,off-link,1m\nenable-ra", 120, "AdvOnLink off; AdvValidLifetime 1800;"),
        ("2001:db8:1::,ra-stateless", 0, "AdvSendAdvert on; AdvOtherConfigFlag on; prefix 2001:db8:1::/64 { };"),
        ("2001:db8:1::,static", 0, ""),
        ("::,static", 0, ""),
        ("2001:db8:1::7,2001:db8:1::7,deprecated", 0, ""),
    ],
)  # fmt: skip
def test_forms_of_a_range(tmp_path: Path, fields: str, lease_s: int, advertised: str) -> None:
    result = dnsmasq(tmp_path, f"dhcp-range={fields}")
    reply = result.gets()
    assert (reply["held"], reply["times"][2:]) == (["2001:db8:1::7"], (lease_s, lease_s)) if lease_s else reply == {}
    assert result.information()["dns-servers"] == "2001:db8:1::1"
    assert advertised in radvd(result) if advertised else not radvd(result)
    assert bool(result.noted("no router advertisements")) == bool(advertised)


def test_a_range_for_advertisements_alone_stays_with_dnsmasq(tmp_path: Path) -> None:
    result = dnsmasq(tmp_path, f"{RANGE4}dhcp-range=::,constructor:eth0,ra-names")
    assert [each["network"] for each in result.document["subnet"]] == ["10.1.0.0/24"]
    assert result.notes == result.noted("no router advertisements") != []
    assert not any("constructor" in line for lines in result.model.next_steps.values() for line in lines)


@pytest.mark.parametrize(
    ("line", "note"),
    [
        ("dhcp-range=::1,::9,constructor:wlan*", "no known IPv6 prefix; pass --address"),
        ("dhcp-range=::2,::9,constructor:eth0,slaac", "the prefix is now fixed"),
        ("dhcp-range=::2,::9,constructor:eth0,ra-names", "no names for SLAAC addresses"),
        ("dhcp-range=2001:db8:3::2,2001:db8:3::9", "only one global"),
        ("dhcp-range=2001:db8:2::2,2001:db8:2::9", "its IPv6 address is unknown"),
        ("dhcp-range=2001:db8:2::,48", "prefix length of at least 64"),
        (f"dhcp-host={MAC},[2001:db8:1::10/126]", "only the first address"),
        ("dhcp-match=set:a,option6:38,x", "cannot test this DHCPv6 option"),
        ("dhcp-option=tag:nobody,option6:dns-server,[::]", "nothing sets this tag"),
        ("enable-ra\nra-param=eth0,mtu:wan9,60", "set AdvLinkMTU in radvd.conf"),
        (RANGE4, "rapid-commit is now false"),
    ],
)
def test_differences_are_reported(tmp_path: Path, line: str, note: str) -> None:
    assert dnsmasq(tmp_path, RANGE + line, "eth0 2001:db8:3::1/64").noted(note)


@pytest.mark.parametrize(
    ("value", "name", "text"),
    [
        ("option6:dns-server,[::],[fd00::],[fe80::]", "dns-servers", "2001:db8:1::1, fd00:1::1, fe80::1"),
        ("option6:23", "dns-servers", None),
        ("option6:domain-search,a.example,b.example", "domain-search", "a.example, b.example"),
        ("option6:ntp-server,[2001:db8::123]", "ntp-servers", "2001:db8::123"),
        ("option6:ntp-server,time.example", "ntp-servers", "time.example"),
        ("option6:information-refresh-time,1h", "information-refresh-time", "3600"),
        ("option6:59,tftp://[2001:db8::9]/a", "boot-url", "tftp://[2001:db8::9]/a"),
        ("option6:bootfile-param,a,b", "boot-parameters", "a, b"),
        ("option6:900,01:02:03", "option-900", "01:02:03"),
        ("vi-encap:4491,option6:33,xyz", "vendor-specific", "4491, 33=78797a"),
    ],
)  # fmt: skip
def test_options(tmp_path: Path, value: str, name: str, text: str | None) -> None:
    result = dnsmasq(tmp_path, f"{RANGE}dhcp-option={value}", "eth0 fd00:1::1/64", "eth0 fe80::1/64")
    assert result.information().get(name) == text


def test_tags_choose_options(tmp_path: Path) -> None:
    text = """dhcp-match=set:efi,option6:61,0007
        dhcp-userclass=set:ipxe,iPXE
        dhcp-vendorclass=set:http,enterprise:343,HTTPClient
        dhcp-option=tag:efi,tag:!ipxe,option6:bootfile-url,tftp://a/efi
        dhcp-option=tag:ipxe,tag:dhcpv6,option6:bootfile-url,http://a/script
        dhcp-option=tag:http,option6:bootfile-url,http://a/efi"""
    result = dnsmasq(tmp_path, RANGE + text)
    sent = [{}, {61: b"\0\7"}, {61: b"\0\7", 15: strings(b"iPXE")}, {16: b"\0\0\1\x57" + strings(b"HTTPClient:Arch")}]
    assert [result.gets(x).get("boot-url") for x in sent] == [None, "tftp://a/efi", "http://a/script", "http://a/efi"]


def test_one_line_makes_one_host_for_both_families(tmp_path: Path) -> None:
    result = dnsmasq(tmp_path, f"{RANGE4}{RANGE}dhcp-host={MAC},id:{DUID},10.1.0.5,[::5],printer,2h")
    (host,) = result.document["reservation"]
    assert (host["address"], host["hostname"]) == (["10.1.0.5", "2001:db8:1::5"], "printer")
    reply, offer = result.gets(duid=DUID), result.offered_options(mac=MAC)
    assert (reply["held"], reply["times"][3]) == (["2001:db8:1::5"], 7200)
    assert (offer["address"], offer["lease-time"]) == ("10.1.0.5", "7200")


@pytest.mark.parametrize("identifier", ["work", "77:6f:72:6b"])
def test_a_text_identifier_matches_after_a_zero_byte_in_dhcpv4_only(tmp_path: Path, identifier: str) -> None:
    result = dnsmasq(tmp_path, f"{RANGE4}{RANGE}dhcp-host=id:{identifier},10.1.0.5,[::5]")
    offers = [result.offered_options({61: each}) for each in (b"work", b"\0work", b"\1work")]
    assert [each["address"] == "10.1.0.5" for each in offers] == [True, True, False]
    assert result.document["reservation"][0]["duid"] == "77:6f:72:6b"


def test_a_host_is_known_only_in_the_families_of_its_addresses(tmp_path: Path) -> None:
    hosts = f"dhcp-host={MAC},10.1.0.5\ndhcp-host=02:00:5e:00:00:02,[2001:db8:1::6]\ndhcp-host=02:00:5e:00:00:03\n"
    result = dnsmasq(tmp_path, f"{RANGE4}{RANGE}{hosts}dhcp-ignore=tag:!known")
    macs = [f"02:00:5e:00:00:0{number}" for number in (1, 2, 3, 4)]
    assert [bool(result.offered_options(mac=mac)) for mac in macs] == [True, False, True, False]
    assert [bool(result.gets(mac=mac)) for mac in macs] == [False, True, True, False]


def test_an_address_from_a_hosts_file(tmp_path: Path) -> None:
    result = dnsmasq(tmp_path, f"{RANGE}host-record=printer,2001:db8:1::5\ndhcp-host=id:{DUID},printer")
    assert result.gets(duid=DUID)["held"] == ["2001:db8:1::5"]


def test_clients_keep_their_leases(tmp_path: Path) -> None:
    end = TOMORROW
    leases = f"{end} {MAC} 10.1.0.77 pc *\nduid 00:01:00:01\n{end} 4026531841 2001:db8:1::177 pc {DUID}\n"
    leases += f"{end} T1 2001:db8:1::178 * {DUID}\n"
    result = Imported6(tmp_path, {"dnsmasq.conf": RANGE4 + RANGE, "dnsmasq.leases": leases}, LAN, LAN6)
    client = result.client(duid=DUID)
    client.ias = [ia(NA, iaid=4026531841)]
    assert client.boot() == ["2001:db8:1::177"]
    assert result.offered_options(mac=MAC)["address"] == "10.1.0.77"
    assert result.noted("IA_TA")


def test_pihole_names_itself_as_dns_server(tmp_path: Path) -> None:
    text = '[dhcp]\nactive = true\nstart = "10.1.0.50"\nend = "10.1.0.99"\nipv6 = true\n'
    result = Imported6(tmp_path, {"pihole.toml": text}, LAN, LAN6)
    assert (result.information(), result.gets()) == ({"dns-servers": "2001:db8:1::1"}, {})
    assert "RDNSS 2001:db8:1::1" in radvd(result)


@pytest.mark.parametrize("options", ["option ra server", "option dhcpv6 relay"])
def test_openwrt_keeps_ipv6_with_odhcpd(tmp_path: Path, options: str) -> None:
    text = f"config dhcp lan\noption interface lan\n{options}\n"
    result = Imported6(tmp_path, {"dhcp": text}, "br-lan 10.1.0.1/24", "br-lan 2001:db8:1::1/64")
    assert result.notes == result.noted("odhcpd keeps serving") != []
    assert not result.config.policy.subnets6


@pytest.mark.parametrize("today", [["eth0 2001:db8:9::1/64", "eth0 fd00:9::1/64"], []])
def test_a_constructed_range_follows_a_new_prefix(tmp_path: Path, today: list[str]) -> None:
    ranges = "".join(f"dhcp-range=::7,::7,constructor:eth{n}\n" for n in (0, 1))
    result = Imported6(tmp_path, {"old.conf": f"{ranges}dhcp-host={MAC},[::5],nas,1h"}, *today)
    assert result.notes == result.noted("DUID changes")
    result._own = ((address("2001:db8:2::53"), 64),)
    for client, held in ((result.gets(), "2001:db8:2::7"), (result.gets(mac=MAC), "2001:db8:2::5")):
        assert (client["held"], client["dns-servers"]) == ([held], "2001:db8:2::53")


def test_a_class_for_one_of_two_followed_links_is_reported(tmp_path: Path) -> None:
    ranges = "".join(f"dhcp-range=set:n{n},::7,::7,constructor:eth{n}\n" for n in (0, 1))
    text = f"{ranges}dhcp-userclass=set:a,a\ndhcp-option=tag:a,tag:n1,option6:bootfile-url,x"
    assert Imported6(tmp_path, {"old.conf": text}).noted("now applies on every interface")
