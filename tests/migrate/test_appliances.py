"""What clients get after an import from pfSense, OPNsense, Windows and RouterOS."""

import base64
import contextlib
import json
import re
import zlib
from ipaddress import IPv4Address
from pathlib import Path

import pytest
from imported import NOW, Imported, Probe, read_model

from ddhcp.migrate.appliances import config_xml, xml_syntax
from ddhcp.migrate.model import ImportFailed

SECRET = "not-for-the-report"
PRINTER, LAPTOP = "02:00:5e:10:00:21", "02:00:5e:10:00:22"
HERE = ("eth0 10.0.0.1/24", "eth1 10.0.1.1/24")


def tags(**children: object) -> str:
    """Write XML elements; a list repeats one."""
    pairs = ((tag, x) for tag, value in children.items() for x in (value if isinstance(value, list) else [value]))
    return "".join(f"<{tag}>{value}</{tag}>\n" for tag, value in pairs)


def b64(data: str | bytes) -> str:
    return base64.b64encode(data.encode() if isinstance(data, str) else data).decode()


def run(tmp_path: Path, text: str | bytes) -> Imported:
    result = Imported(tmp_path, {"old": text}, *HERE)
    assert SECRET not in result.text
    return result


def told(offer: dict[str, str], *names: str) -> list[str | None]:
    return [offer.get(name) for name in names]


def last_byte(offer: dict[str, str]) -> int:
    return IPv4Address(offer["address"]).packed[3]


# --- pfSense and OPNsense ---


def span(first: int, last: int, third: int = 0) -> str:
    return f"<range><from>10.0.{third}.{first}</from><to>10.0.{third}.{last}</to></range>"


def firewall(lan: str = "", rest: str = "", *, opt1: str = "", root: str = "pfsense", wan: str = "dhcp") -> str:
    inside = {name: tags(enable="", ipaddr=f"10.0.{n}.254", subnet=24) for n, name in enumerate(("lan", "opt1"))}
    body = tags(
        system=tags(domain="office.example", dnsserver=["192.0.2.53", "2001:db8::53"], password=SECRET),
        interfaces=tags(wan=tags(enable="", ipaddr=wan), **inside),
        dhcpd=tags(lan=f"<enable/>{span(100, 149)}{lan}", opt1=span(100, 149, 1) + opt1),
    )
    return f'<?xml version="1.0" encoding="utf-8"?>\n<{root}>\n{body}{rest}</{root}>\n'


def numbered(number: int, kind: str, value: str) -> str:
    return tags(numberoptions=tags(item=tags(number=number, type=kind, value=value)))


@pytest.mark.parametrize(
    ("text", "router", "resolver"),
    [
        (firewall(), "10.0.0.254", "192.0.2.53"),
        (firewall(rest="<unbound><enable/></unbound>"), "10.0.0.254", "10.0.0.254"),
        (firewall(wan=""), None, "192.0.2.53"),
        (firewall(tags(gateway="none", dnsserver="10.0.0.53")), None, "10.0.0.53"),
        (firewall(rest=tags(dnsmasq=tags(enable=1, port=53053)), root="opnsense", wan=""), "10.0.0.254", "192.0.2.53"),
    ],
    ids=["plain", "resolver", "no gateway", "given", "other port"],
)
def test_implied_servers_mean_the_firewall(tmp_path: Path, text: str, router: str | None, resolver: str) -> None:
    result = run(tmp_path, text)
    assert told(result.offered_options(), "routers", "dns-servers", "domain-name") == [
        router,
        resolver,
        "office.example",
    ]
    assert result.document["dhcp"]["lease-time"] == "2h"
    assert "DHCP on opt1: left out, as it is switched off" in result.notes
    assert not result.offered_options(interface="eth1")


@pytest.mark.parametrize(
    "text",
    [
        firewall(numbered(66, "text", b64("tftp"))),
        firewall(numbered(66, "string", b64("74:66:74:70"))),
        firewall(numbered(66, "text", "tftp"), tags(version="11.9")),
        firewall(numbered(66, "string", '"tftp"'), root="opnsense"),
        firewall(
            tags(custom_kea_config=b64(json.dumps({"option-data": [{"code": 66, "data": "tftp"}]})))
            + numbered(66, "text", b64("unused")),
            tags(dhcpbackend="kea"),
        ),
    ],
    ids=["base64", "hexadecimal", "before base64", "opnsense", "kea"],
)
def test_custom_options(tmp_path: Path, text: str) -> None:
    assert run(tmp_path, text).offered_options()["tftp-server-name"] == "tftp"


PFSENSE = firewall(
    tags(netboot="", nextserver="10.0.0.5", filename="bios.0", filename64="x64.efi", mac_deny="02:00:99,02:00:98")
    + tags(pool=span(200, 209) + tags(mac_allow="02:00:99", dnsserver="10.0.0.99"), defaultleasetime=600)
    + tags(staticmap=tags(mac=PRINTER, ipaddr="10.0.0.21", hostname="printer", descr="<![CDATA[B&uuml;ro]]>"))
    + tags(ddnsupdate="", ddnsdomainkey=SECRET, omapi_key=SECRET, novelty=SECRET)
    + numbered(150, "ip-address", b64("10.0.0.5")),
    tags(dhcpdv6=tags(lan="<enable/>"), dhcpbackend="isc"),
)


@pytest.mark.parametrize("backend", ["isc", "kea"])
def test_pools_boot_files_and_static_mappings(tmp_path: Path, backend: str) -> None:
    result = run(tmp_path, PFSENSE.replace(">isc<", f">{backend}<"))
    assert told(result.offered_options(), "next-server", "boot-file-name") == ["10.0.0.5", "bios.0"]
    assert result.offered_options({93: b"\0\x09"})["boot-file-name"] == "x64.efi"
    special = result.offered_options(mac="02:00:99:00:00:01")
    assert (last_byte(special) >= 200, special["dns-servers"]) == (True, "10.0.0.99")
    assert not result.offered_options(mac="02:00:98:00:00:01")
    assert told(result.offered_options(mac=PRINTER), "address", "host-name") == ["10.0.0.21", "printer"]
    assert result.document["reservation"][0]["name"] == "Büro"
    assert {"ddnsupdate", "novelty", "IPv6 on lan"} <= {note.statement for note in result.model.notes}


@pytest.mark.parametrize("address", ["", "10.0.1.21"])
@pytest.mark.parametrize(("mode", "served"), [("disabled", 3), ("", 2), ("enabled", 2), ("class", 1)])
def test_unknown_clients(tmp_path: Path, mode: str, served: int, address: str) -> None:
    elsewhere = tags(enable="", staticmap=tags(mac=PRINTER, ipaddr=address))
    result = run(tmp_path, firewall(tags(denyunknown=mode, staticmap=tags(mac=LAPTOP)), opt1=elsewhere))
    clients = [LAPTOP, PRINTER, "02:00:5e:10:00:23"]
    assert [mac for mac in clients if result.offered_options(mac=mac)] == clients[:served]


def test_leases_in_a_backup(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    leases = f"lease 10.0.0.120 {{ ends never; binding state active; hardware ethernet {LAPTOP}; }}".encode()
    file = tags(filename="dhcpd.leases", data=b64(zlib.compress(leases, wbits=-15)))
    text = firewall().replace("</dhcpd>", tags(dhcpddata=tags(xmldatafile=file)) + "</dhcpd>")
    assert list(run(tmp_path, text).model.leases) == [IPv4Address("10.0.0.120")]
    monkeypatch.setattr(config_xml, "MAX_LEASE_BYTES", 20)
    assert any("larger than" in note for note in run(tmp_path, text).notes)


def test_a_backup_of_one_area_says_what_it_lacks(tmp_path: Path) -> None:
    result = run(tmp_path, tags(dhcpd=tags(lan="<enable/>" + span(100, 149))))
    assert "routers" not in result.offered_options()
    assert "lacks the interface's address" in result.notes[0]


def linked(tag: str, uuid: str, /, **children: object) -> str:
    return f'<{tag} uuid="{uuid}">{tags(**children)}</{tag}>'


KEA = tags(
    general=tags(enabled=1, interfaces="opt1", valid_lifetime=3600),
    subnets=linked(
        "subnet4", "s", subnet="10.0.1.0/24", pools="10.0.1.64/28", option="o", option_data=tags(routers="10.0.1.254")
    ),
    reservations=linked("reservation", "r", subnet="s", ip_address="10.0.1.21", hw_address=PRINTER),
    options=linked(
        "option", "o", code=66, encoding="string", data="tftp", match_code=93, match_encoding="uint16", match_data=7
    ),
)
DNSMASQ = linked("dhcp_tags", "t", tag="efi") + tags(
    enable=1,
    port=53053,
    dhcp_ranges=tags(interface="opt1", start_addr="10.0.1.64", end_addr="10.0.1.79", lease_time=3600),
    hosts=[tags(ip="10.0.1.21", hwaddr=f"{LAPTOP},{PRINTER}"), tags(ip="10.0.0.9", hwaddr=PRINTER), tags(host="dns")],
    dhcp_options=[tags(type="match", set_tag="t", option=93, value=7), tags(tag="t", option=66, value="tftp")],
)
OPNSENSE = {
    "kea": firewall(rest=tags(OPNsense=tags(Kea=tags(dhcp4=KEA))), root="opnsense"),
    "dnsmasq": firewall(rest=tags(dnsmasq=DNSMASQ), root="opnsense"),
}


@pytest.mark.parametrize("backend", OPNSENSE)
def test_each_interface_keeps_the_settings_of_its_backend(tmp_path: Path, backend: str) -> None:
    result = run(tmp_path, OPNSENSE[backend])
    assert [each["lease-time"] for each in result.document["subnet"]] == ["2h", "1h"]
    offer = result.offered_options(interface="eth1")
    assert 64 <= last_byte(offer) < 80
    assert told(offer, "routers", "domain-name", "tftp-server-name") == ["10.0.1.254", "office.example", None]
    assert result.offered_options({93: b"\0\7"}, interface="eth1")["tftp-server-name"] == "tftp"
    assert last_byte(result.offered_options(mac=PRINTER)) >= 100
    assert last_byte(result.offered_options(mac=PRINTER, interface="eth1")) == 21
    switched_off = re.sub("(<enabled?>)1", r"\g<1>0", OPNSENSE[backend])
    assert not run(tmp_path, switched_off).offered_options(interface="eth1")


# --- Windows ---

IAID_AND_DUID = bytes.fromhex("5e100022000100012a00000102005e100099")


def values(options: dict[int, object], vendor: str = "") -> str:
    return tags(OptionValue=[tags(OptionId=code, Value=value, VendorClass=vendor) for code, value in options.items()])


def ends(first: int, last: int) -> str:
    return tags(StartRange=f"10.0.0.{first}", EndRange=f"10.0.0.{last}")


def policy(order: int, **rest: object) -> str:
    return tags(Name=f"policy {order}", ProcessingOrder=order, Enabled="true", Condition="OR", **rest)


def lease(last: int, state: str, client: str = LAPTOP) -> str:
    return tags(IPAddress=f"10.0.0.{last}", ClientId=client, AddressState=state, LeaseExpiryTime="2036-01-01 00:00:00Z")


POLICIES = [
    policy(2, MacAddress=["EQ", "020077*"], OptionValues=values({15: "second.example", 42: "10.0.0.123"})),
    policy(1, VendorClass=["EQ", "Phones*"], IPRanges=tags(IPRange=ends(200, 209)), OptionValues=values({15: "voice"})),
    policy(3, Fqdn=["EQ", "*.example"], OptionValues=values({15: "never.example"})),
]
SCOPE = ends(1, 209) + tags(
    ScopeId="10.0.0.0",
    SubnetMask="255.255.255.0",
    LeaseDuration="1.02:00:00",
    ExclusionRanges=tags(IPRange=ends(1, 179)),
    Policies=tags(Policy=POLICIES),
    OptionValues=values({15: "office.example", 66: "10.0.0.5", 67: "boot\\x64.efi", 81: 23}),
    Reservations=tags(Reservation=tags(Name="vm", IPAddress="10.0.0.22", ClientId=IAID_AND_DUID.hex("-"))),
    Leases=tags(Lease=[lease(180, "Active"), lease(181, "Declined", "b5-00-00-0a"), lease(22, "InactiveReservation")]),
)
DEFINITIONS = [tags(OptionId=2, Type="Word", VendorClass="Phones"), tags(OptionId=119, Type="BinaryData")]
SERVER = tags(
    Classes=tags(Class=tags(Name="Phones", Data="0x" + b"phone".hex())),
    OptionDefinitions=tags(OptionDefinition=DEFINITIONS),
    OptionValues=values({6: ["10.0.0.53", "10.0.0.54"], 15: "corp", 119: ["0x01", "97", "0"]})
    + values({2: 7}, "Phones"),
    Filters=tags(Allow="false", Deny="true", Filter=tags(List="Deny", MacAddress="02-00-99-*-*-*")),
    Scopes=tags(Scope=[SCOPE, tags(ScopeId="10.0.1.0", State="InActive")]),
)
WINDOWS = tags(DHCPServer=tags(IPv4=SERVER, IPv6=tags(Scopes=tags(Scope=tags(Prefix="2001:db8::")))))


def test_windows_scopes(tmp_path: Path) -> None:
    result = run(tmp_path, WINDOWS)
    offer = result.offered_options()
    assert 180 <= last_byte(offer) < 200
    assert told(offer, "routers", "dns-servers", "domain-name") == [None, "10.0.0.53, 10.0.0.54", "office.example"]
    assert told(offer, "next-server", "domain-search") == ["10.0.0.5", "a"]
    assert told(result.document["dhcp"], "lease-time", "boot-file") == ["1d2h", "boot\\x64.efi"]
    assert last_byte(result.offered_options({61: b"\xff" + IAID_AND_DUID})) == 22
    assert last_byte(result.offered_options({61: b"\xff\0" + IAID_AND_DUID[1:]})) != 22, "a clone has the same DUID"
    leases = [(x.address.packed[3], x.ends_at, x.is_declined) for x in result.model.leases.values()]
    assert leases == [(180, 2082758400, False), (181, 2082758400, True)]
    named = {note.statement for note in result.model.notes}
    assert {"scope 10.0.1.0", "2001:db8::", "policy condition Fqdn *.example"} <= named


def test_windows_stays_off_after_a_reboot(tmp_path: Path) -> None:
    (commands,) = (x for x in run(tmp_path, WINDOWS).model.next_steps.values() if "Stop-Service DHCPServer" in x)
    assert "Set-Service DHCPServer -StartupType Disabled" in commands


def test_windows_policies_and_filters(tmp_path: Path) -> None:
    result = run(tmp_path, WINDOWS)
    phone = result.offered_options({60: b"phone 7"}, mac="02:00:77:00:00:01")
    assert (last_byte(phone) >= 200, phone["domain-name"], phone["ntp-servers"]) == (True, "voice", "10.0.0.123")
    vendor = result.offer(Probe(PRINTER, {60: b"phone"}))
    assert vendor is not None
    assert vendor.options[43] == b"\2\2\0\7"
    assert not result.offered_options(mac="02:00:99:00:00:01")
    allowing = run(tmp_path, WINDOWS.replace("<Allow>false", "<Allow>true").replace("<List>Deny", "<List>Allow"))
    assert allowing.offered_options(mac="02:00:99:00:00:01")
    assert not allowing.offered_options()


# --- RouterOS ---

ROUTEROS = rf"""# 2025-03-01 12:00:00 by RouterOS 7.16.2
/ip dhcp-server option
add code=66 name=tftp value="s'10.0.0.5'"
add code=43 name=vendor value="0x0104'10.0.0.9'0x020x01'10'0x0304\$(NETWORK_GATE\
    WAY)"
/ip dhcp-server option sets
add name=phones options=tftp
/ip pool
add name=more ranges=10.0.0.130-10.0.0.139
add name=office next-pool=more ranges=10.0.0.100-10.0.0.119
add name=voice ranges=10.0.0.200/29
/ip dhcp-server
add address-pool=office interface="a bridge" name=lan lease-script=":put \"{SECRET}\";"
add interface=ether2 name=static lease-time=1d2h
/ip dhcp-server matcher
add address-pool=voice code=60 name=phones option-set=phones server=lan value=phone
/ip address
add address=10.0.0.254/24 interface="a bridge"
/ip dhcp-server lease
add address=10.0.0.21 client-id=1:2:0:5e:10:0:21 comment="B\FCro" mac-address=\
    {PRINTER} server=lan
add address=10.0.0.22 disabled=yes mac-address={LAPTOP}
add address=10.0.1.22 mac-address={LAPTOP} server=static
add block-access=yes mac-address=02:00:5E:10:00:23 server=lan
add address=voice mac-address=02:00:5E:10:00:24 server=lan
/ip dhcp-server network
add address=10.0.0.0/24 dhcp-option=vendor domain=office.example gateway=10.0.0.254
add address=10.0.0.21/32 dns-none=yes gateway=10.0.0.253 netmask=24
/ip/dhcp-server/network/add address=10.0.1.0/24 dns-server=10.0.0.53
/ip dns
set allow-remote-requests=yes
/ppp secret
add name=remote password={SECRET}
"""


def test_routeros_servers(tmp_path: Path) -> None:
    result = run(tmp_path, ROUTEROS)
    offer = result.offer(Probe(LAPTOP))
    assert offer is not None
    assert 100 <= offer.yiaddr & 255 < 140
    assert offer.options[43] == bytes((1, 4, 10, 0, 0, 9, 2, 1, 10, 3, 4, 10, 0, 0, 254))
    assert offer.options[6] == offer.options[3] == bytes((10, 0, 0, 254))
    assert any("the export lacks those that it has learned" in note for note in result.notes)
    assert "10.0.0.130-10.0.0.139" in result.text
    phone = result.offered_options({60: b"phone"})
    assert (last_byte(phone) >= 200, phone["tftp-server-name"]) == (True, "10.0.0.5")
    assert not result.offered_options(interface="eth1")
    assert [each["lease-time"] for each in result.document["subnet"]] == ["30m", "1d2h"]


def test_routeros_static_leases(tmp_path: Path) -> None:
    result = run(tmp_path, ROUTEROS)
    printer = told(result.offered_options(mac=PRINTER), "address", "routers", "subnet-mask", "domain-name")
    assert printer == ["10.0.0.21", "10.0.0.253", "255.255.255.0", None]
    assert result.document["reservation"][0]["name"] == "Büro"
    assert result.offered_options(mac=LAPTOP, interface="eth1")["address"] == "10.0.1.22"
    assert not result.offered_options(mac="02:00:5e:10:00:23")
    assert last_byte(result.offered_options(mac="02:00:5e:10:00:24")) >= 200


@pytest.mark.parametrize(
    ("identifiers", "matched"), [(["work"], [30, 30]), (["77:6f:72:6b"], [30]), (["work", "0:77:6f:72:6b"], [30, 31])]
)
def test_routeros_text_identifier(tmp_path: Path, identifiers: list[str], matched: list[int]) -> None:
    leases = "".join(f"add address=10.0.0.{n} client-id={each}\n" for n, each in enumerate(identifiers, 30))
    result = run(tmp_path, f"{ROUTEROS}/ip dhcp-server lease\n{leases}")
    offered = [last_byte(result.offered_options({61: each})) for each in (b"work", b"\0work")]
    assert [each for each in offered if each < 100] == matched


@pytest.mark.parametrize(("disabled", "resolver"), [("no", "10.0.0.254"), ("yes", None)])
def test_routeros_address_on_a_bridge_port(tmp_path: Path, disabled: str, resolver: str | None) -> None:
    text = ROUTEROS.replace('254/24 interface="a bridge"', "254/24 interface=ether3")
    text += f'/interface bridge port\nadd bridge="a bridge" disabled={disabled} interface=ether3 comment={SECRET}\n'
    result = run(tmp_path, text)
    assert told(result.offered_options(), "routers", "dns-servers") == ["10.0.0.254", resolver]
    assert "bridge port" not in result.text


def test_routeros_host_mask_makes_no_client_the_broadcast_address(tmp_path: Path) -> None:
    offer = run(tmp_path, ROUTEROS.replace("domain=office.example", "netmask=32")).offered_options()
    assert told(offer, "subnet-mask", "broadcast-address") == ["255.255.255.255", "10.0.0.255"]


def test_routeros_6_has_other_defaults(tmp_path: Path) -> None:
    result = run(tmp_path, ROUTEROS.replace("7.16.2", "6.49.7").replace("name=lan", "name=lan disabled=no"))
    assert (len(result.document["subnet"]), result.document["dhcp"]["lease-time"]) == (1, "10m")


@pytest.mark.parametrize("wrap", [" ", "\n     "])
def test_routeros_lease_list(tmp_path: Path, wrap: str) -> None:
    text = (
        f"# 2025-03-01 12:00:00 by RouterOS 7.16.2\n 0   address=10.0.0.21 mac-address={PRINTER} status=waiting\n"
        f' 1 D address=10.0.0.101 mac-address={LAPTOP}{wrap}status=bound expires-after=8m5s host-name="laptop"\n'
    )
    model, _, has_settings = read_model(tmp_path, {"leases.txt": text})
    (found,) = model.leases.values()
    assert (has_settings, found.hardware.hex(":"), found.ends_at, found.hostname) == (
        False,
        LAPTOP,
        NOW + 485,
        b"laptop",
    )


# --- all formats ---

SAMPLES = {"pfsense": PFSENSE, "windows": WINDOWS, "routeros": ROUTEROS, **OPNSENSE}


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-be"])
@pytest.mark.parametrize("name", ["pfsense", "windows", "routeros"])
def test_encodings(tmp_path: Path, name: str, encoding: str) -> None:
    text = SAMPLES[name]
    assert run(tmp_path, text.replace("\n", "\r\n").encode(encoding)).text == run(tmp_path, text).text


FIREWALL_LAN = tags(interfaces=tags(lan=tags(enable=1, ipaddr="10.0.0.254", subnet=24)))
KEA_OFF = tags(
    general=tags(enabled=0, interfaces="lan"),
    subnets=tags(subnet4=tags(subnet="10.0.0.0/24", pools="10.0.0.70-10.0.0.70")),
)
DNSMASQ_OFF = tags(enable=0, dhcp_ranges=tags(interface="lan", start_addr="10.0.0.70", end_addr="10.0.0.70"))
SCOPE_OFF = ends(70, 70) + tags(ScopeId="10.0.0.0", SubnetMask="255.255.255.0", State="Inactive")
SWITCHED_OFF = {
    "dhcpd": tags(pfsense=FIREWALL_LAN + tags(dhcpd=tags(lan=span(70, 70)))),
    "kea": tags(opnsense=FIREWALL_LAN + tags(OPNsense=tags(Kea=tags(dhcp4=KEA_OFF)))),
    "dnsmasq": tags(opnsense=FIREWALL_LAN + tags(dnsmasq=DNSMASQ_OFF)),
    "windows": tags(DHCPServer=tags(IPv4=tags(Scopes=tags(Scope=SCOPE_OFF)))),
    "routeros": "/ip pool add name=p ranges=10.0.0.70\n/ip dhcp-server network add address=10.0.0.0/24\n"
    "/ip dhcp-server add address-pool=p disabled=yes interface=ether2 name=s\n",
}


@pytest.mark.parametrize("name", SWITCHED_OFF)
def test_an_export_from_after_the_switch_off_is_imported_with_a_warning(tmp_path: Path, name: str) -> None:
    result = run(tmp_path, SWITCHED_OFF[name])
    assert last_byte(result.offered_options()) == 70
    assert "or with which address:\n#   switched off, but imported" in result.text
    assert "left out" not in result.text


def test_a_routeros_script_may_join_constants(tmp_path: Path) -> None:
    script = SWITCHED_OFF["routeros"].replace("10.0.0.70", '($first . "-" . $net."71")')
    assert (
        last_byte(run(tmp_path, f':local net "10.0.0."\n:local first ($net . "71")\n{script}').offered_options()) == 71
    )


@pytest.mark.repetition
@pytest.mark.parametrize("name", SAMPLES)
def test_a_bad_value_anywhere_gives_a_valid_configuration_or_a_message(tmp_path: Path, name: str) -> None:
    text = SAMPLES[name]
    for found in re.finditer(r"(?<==)[^\s\"]+" if name == "routeros" else r"(?<=>)[^<\n]+", text):
        for bad in ("", "9" * 30, "ä?"):
            with contextlib.suppress(ImportFailed):
                run(tmp_path, text[: found.start()] + bad + text[found.end() :])


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('<!DOCTYPE pfsense [<!ENTITY a "b">]><pfsense>&a;</pfsense>', "entity"),
        ("<pfsense>" * 65, "64 levels"),
        (f"<pfsense>\n<password>{SECRET}</pfsense>", "old:2: the XML is damaged"),
        ("Our notes\non the\nhost and its\nname; to be\ncontinued\n", "unknown format"),
        ("<network/>", "root <network>"),
        ("<opnsense/>", "OPNsense has no DHCPv4 server"),
        (b"\xef\xa8\x91\x73\x08\0\0\0", "on RouterOS run /export"),
        ("---- BEGIN config.xml ----\nabcd\n", "encrypted"),
        (f'/ip pool\nadd name="{SECRET}\n', "old:2: a quote is not closed"),
        (f"Columns: ADDRESS, MAC-ADDRESS\n0 10.0.0.1 {LAPTOP}\n", "print terse"),
        ("ip dhcp pool LAN\n network 10.0.0.0 255.255.255.0\nend\n", "Cisco IOS"),
        ("set service dhcp-server shared-network-name LAN authoritative\ncommit\n", "VyOS"),
        ('service {\n group a {\n }\n}\n/* === vyatta-config-version: "ubnt-util@1" === */\n', "of EdgeOS"),
        ("dhcp:\n  dhcpv4:\n    gateway_ip: 10.0.0.1\n", "AdGuard Home"),
        ('{"version":1,"leases":[{"expires":"","ip":"10.0.0.9"}]}', "copy the hosts into a CSV file"),
        (f"config user local\n set passwd {SECRET}\nend\n", "unknown format"),
    ],
)
def test_refusals_name_the_cause(tmp_path: Path, text: str | bytes, message: str) -> None:
    with pytest.raises(ImportFailed, match=message) as refusal:
        run(tmp_path, text)
    assert SECRET not in str(refusal.value)


def test_too_many_elements_are_refused() -> None:
    with pytest.raises(ImportFailed, match="past the limit"):
        xml_syntax.parse("<a/>" * (xml_syntax.MAX_ELEMENTS + 1), "old", print)


@pytest.mark.parametrize("other", [WINDOWS, ROUTEROS, "dhcp-range=10.0.0.5,10.0.0.9"], ids=["xml", "export", "dnsmasq"])
def test_one_server_at_a_time(tmp_path: Path, other: str) -> None:
    with pytest.raises(ImportFailed, match="one server at a time"):
        read_model(tmp_path, {"one": PFSENSE, "other": other})
