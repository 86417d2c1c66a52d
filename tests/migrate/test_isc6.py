"""What DHCPv6 clients get after the import of dhcpd6.conf and dhcpd6.leases."""

from pathlib import Path

import pytest
from imported6 import LAN6, TOMORROW, Imported6, relayed, strings

from support.dhcp6 import NA, PD, ia

DUID = "00:03:00:01:02:00:5e:00:00:01"
RELAY = "2001:db8:1::fe"
RANGE = "range6 2001:db8:1::100 2001:db8:1::1ff;"


def isc(directory: Path, inside: str = RANGE, outside: str = "", leases: str = "") -> Imported6:
    files = {"dhcpd6.conf": f"{outside}\nsubnet6 2001:db8:1::/64 {{\n{inside}\n}}\n"}
    return Imported6(directory, files | ({"dhcpd6.leases": leases} if leases else {}), LAN6)


@pytest.mark.parametrize(
    ("settings", "times"),
    [
        ("max-lease-time 60;", (13500, 21600, 27000, 43200)),
        ("default-lease-time 900; preferred-lifetime 600; dhcpv6-set-tee-times true;", (300, 480, 600, 900)),
        ("default-lease-time 800; option dhcp-renewal-time 60; option dhcp-rebinding-time 90;", (60, 90, 500, 800)),
    ],
)
def test_lifetimes(tmp_path: Path, settings: str, times: tuple) -> None:
    assert isc(tmp_path, outside=settings).gets()["times"] == times


def test_options_and_vendor_spaces(tmp_path: Path) -> None:
    text = """
        option domain-name-servers 10.1.0.1; authoritative;
        option dhcp6.name-servers 2001:db8::53, 2001:db8::54; option dhcp6.domain-search "a.example", "b.example";
        option dhcp6.info-refresh-time 21600; option dhcp6.aftr-name aftr.example;
        option dhcp6.own code 900 = string; option dhcp6.own 01:02:  # continued
          03;
        option space cable code width 2 length width 2 hash size 3; option cable.file code 33 = text;
        option vsio.cable code 4491 = encapsulate cable; option cable.file "a";
        option space ntp code width 2 length width 2; option ntp.server code 1 = ip6-address;
        option dhcp6.ntp code 56 = encapsulate ntp; option ntp.server 2001:db8::123;"""
    result = isc(tmp_path, "", text)
    assert result.information() == {
        "dns-servers": "2001:db8::53, 2001:db8::54", "domain-search": "a.example, b.example",
        "information-refresh-time": "21600", "aftr-name": "aftr.example", "vendor-specific": "4491, 33=61",
        "ntp-servers": "2001:db8::123", "option-900": "01:02:03",
    }  # fmt: skip
    assert result.notes == []


def test_network_boot_by_user_class_and_architecture(tmp_path: Path) -> None:
    text = """
        option dhcp6.own-name code 15 = string; option dhcp6.vendor-class code 16 = { integer 32, integer 16, string };
        if exists dhcp6.own-name and substring(option dhcp6.own-name, 2, 4) = "iPXE" {
          option dhcp6.bootfile-url "http://a/script";
        } elsif option dhcp6.client-arch-type = 00:10 {
          option dhcp6.vendor-class 0 10 "HTTPClient"; option dhcp6.bootfile-url "http://a/efi";
        } else { option dhcp6.bootfile-url "tftp://a/efi"; }"""
    result = isc(tmp_path, outside=text)
    replies = [result.gets(each) for each in ({15: strings(b"iPXE"), 61: b"\0\x10"}, {61: b"\0\x10"}, {61: b"\0\7"})]
    assert [each["boot-url"] for each in replies] == ["http://a/script", "http://a/efi", "tftp://a/efi"]
    assert ["vendor-class" in each for each in replies] == [False, True, False]


def test_pools_for_known_and_unknown_clients(tmp_path: Path) -> None:
    pools = """
        pool6 { deny unknown-clients; range6 2001:db8:1::7/128; prefix6 2001:db8:7:100:: 2001:db8:7:100:: /56; }
        pool6 { allow unknown-clients; default-lease-time 800; range6 2001:db8:1::8 2001:db8:1::8; }"""
    result = isc(tmp_path, pools, f"host a {{ host-identifier option dhcp6.client-id {DUID}; }}")
    stranger, known = result.gets(kinds=(NA, PD)), result.gets(duid=DUID, kinds=(NA, PD))
    assert (stranger["held"], stranger["times"][3]) == (["2001:db8:1::8"], 800)
    assert (known["held"], known["times"][3]) == (["2001:db8:1::7", "2001:db8:7:100::/56"], 43200)


def test_a_prefix_range_need_not_be_one_prefix(tmp_path: Path) -> None:
    result = isc(tmp_path, "prefix6 2001:db8:7:100:: 2001:db8:7:300::/56;")
    held = [prefix for _ in range(4) for prefix in result.gets(kinds=(PD,)).get("held", ())]
    assert sorted(held) == [f"2001:db8:7:{number}00::/56" for number in (1, 2, 3)]


@pytest.mark.parametrize(
    ("identifier", "client"),
    [
        (f"host-identifier option dhcp6.client-id {DUID}", {"duid": DUID}),
        ("hardware ethernet 2:0:5e:0:0:1", {"mac": "02:00:5e:00:00:01"}),
        ("host-identifier v6relopt 1 dhcp6.client-linklayer-addr 0:1:2:0:5e:0:0:1", {"mac": "02:00:5e:00:00:01"}),
        ('host-identifier v6relopt 1 dhcp6.interface-id "p7"', {"relays": relayed(RELAY, {18: b"p7"})}),
        ("host-identifier v6relopt 1 dhcp6.remote-id 0:0:0:9:7", {"relays": relayed(RELAY, {37: b"\0\0\0\x09\7"})}),
    ],
)  # fmt: skip
def test_hosts(tmp_path: Path, identifier: str, client: dict) -> None:
    host = f"host a {{ {identifier}; fixed-address6 2001:db8:1::5; fixed-prefix6 2001:db8:7::/48; }}"
    result = isc(tmp_path, outside=f"group {{ option dhcp6.name-servers 2001:db8::53; {host} }}")
    reply = result.gets(kinds=(NA, PD), **client)
    assert (reply["held"], reply["dns-servers"]) == (["2001:db8:1::5", "2001:db8:7::/48"], "2001:db8::53")
    assert "dns-servers" not in result.gets()


@pytest.mark.parametrize(
    ("statement", "note"),
    [
        ("range6 2001:db8:1:: temporary;", "IA_TA"),
        ("range6 2001:db8:1::1:0:0/96;", "most clients get a new address"),
        ("deny unknown-clients;", "dhcpd -6 ignores this"),
        ("use-eui-64 true;", "does not derive addresses"),
        ('if option dhcp6.subscriber-id = "a" { preferred-lifetime 9; }', "cannot evaluate this part of a DHCPv6"),
        ('host a { host-identifier v6relopt 1 dhcp6.subscriber-id "a"; }', "cannot identify"),
        ("host a { hardware ethernet 2:0:0:0:0:1; fixed-address6 2001:db8:9::5; }", "in no served subnet"),
        ("} subnet6 fe80::/10 {", "not a prefix for unicast addresses"),
    ],
)  # fmt: skip
def test_differences_are_reported(tmp_path: Path, statement: str, note: str) -> None:
    assert isc(tmp_path, RANGE + statement).noted(note)


@pytest.mark.parametrize(
    ("order", "key"),
    [
        ("little", r'"\004\003\002\001\000\003\000\001\002\000^\000\000\001"'),
        ("big", f"01:02:03:04:{DUID}"),
    ],
)
def test_clients_keep_their_leases_whichever_machine_wrote_them(tmp_path: Path, order: str, key: str) -> None:
    life = f"binding state active; preferred-life 375; max-life 600; ends epoch {TOMORROW};"
    leases = f"""authoring-byte-order {order}-endian;
        server-duid "\\000\\001";
        ia-na {key} {{ cltt 4 2027/01/15 08:00:00; iaaddr 2001:db8:1::177 {{ {life} }} }}
        ia-pd {key} {{ iaprefix 2001:db8:7:4200::/56 {{ {life} }} }}
        ia-na {key} {{ iaaddr 2001:db8:1::178 {{ binding"""
    result = isc(tmp_path, RANGE + "prefix6 2001:db8:7:: 2001:db8:7:ff00:: /56;", leases=leases)
    client = result.client(duid=DUID)
    client.ias = [ia(NA, iaid=0x01020304), ia(PD, iaid=0x01020304)]
    assert client.boot() == ["2001:db8:1::177", "2001:db8:7:4200::/56"]
