"""What DHCPv6 clients get after the import of kea-dhcp6's configuration and leases."""

import json
from ipaddress import IPv6Address, IPv6Network
from pathlib import Path

import pytest
from imported6 import LAN6, NOW, TOMORROW, Imported6, relayed, strings

from support.dhcp6 import NA, PD, ia

DUID = "00:03:00:01:02:00:5e:00:00:01"
POOL = {"pools": [{"pool": "2001:db8:1::100 - 2001:db8:1::1ff"}]}
PREFIXES = {"prefix": "2001:db8:1000::", "prefix-len": 40, "delegated-len": 56}
FAR = {"subnet": "2001:db8:2::/64", "pools": [{"pool": "2001:db8:2::/112"}]}
HEADER = "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,hostname,hwaddr,state\n"


def kea(directory: Path, subnet: dict, server: dict | None = None, *more: dict, leases: str = "") -> Imported6:
    subnets = [{"subnet": "2001:db8:1::/64", "interface": "eth0"} | subnet, *more]
    files = {"kea.conf": json.dumps({"Dhcp6": {"subnet6": subnets} | (server or {})})}
    return Imported6(directory, files | ({"leases.csv": HEADER + leases} if leases else {}), LAN6)


def option(name: str, data: str, **more: object) -> dict:
    return {"option-data": [{"name": name, "data": data, **more}]}


def row(address: str, kind: int = 0, length: int = 128, *, iaid: int = 1, valid: int = 4000, state: int = 0) -> str:
    return f"{address},{DUID},{valid},{TOMORROW},1,3000,{kind},{iaid},{length},pc.example.org.,,{state}\n"


def test_addresses_prefixes_and_defaults(tmp_path: Path) -> None:
    result = kea(tmp_path, POOL | {"pd-pools": [PREFIXES]}, option("dns-servers", "2001:db8::53, 2001:db8::54"))
    reply = result.gets(kinds=(NA, PD))
    address, prefix = reply.pop("held")
    assert IPv6Address(address) in IPv6Network("2001:db8:1::100/120")
    assert IPv6Network(prefix).supernet(16) == IPv6Network("2001:db8:1000::/40")
    assert reply == {"dns-servers": "2001:db8::53, 2001:db8::54", "times": (2250, 3600, 4500, 7200)}
    assert result.document["ipv6-only-interfaces"] == result.document["client-interfaces"] == ["eth0"]
    assert result.notes == result.noted("DUID changes") != []


@pytest.mark.parametrize(
    ("server", "subnet", "times"),
    [
        ({"valid-lifetime": 4000, "renew-timer": 1000}, {"rebind-timer": 1500}, (1000, 1500, 2500, 4000)),
        ({"valid-lifetime": 4000, "t1-percent": 0.25}, {"preferred-lifetime": 4000}, (1000, 3200, 4000, 4000)),
        ({"preferred-lifetime": 9000}, {"valid-lifetime": 8000}, (2500, 4000, 5000, 8000)),
    ],
)  # fmt: skip
def test_lifetimes_are_inherited_separately(tmp_path: Path, server: dict, subnet: dict, times: tuple) -> None:
    assert kea(tmp_path, POOL | subnet, server).gets()["times"] == times


def test_a_subnet_beats_a_class_and_a_class_the_server(tmp_path: Path) -> None:
    phones = {"name": "phones", "test": "vendor-class[*].data == 'phone'", "valid-lifetime": 800}
    server = option("dns-servers", "2001:db8::1") | {"client-classes": [phones | option("dns-servers", "2001:db8::2")]}
    result = kea(tmp_path, POOL | option("dns-servers", "2001:db8::3"), server, FAR)
    phone, far = {16: bytes(4) + strings(b"phone")}, relayed("2001:db8:2::1")
    replies = [result.gets(relays=far), result.gets(phone, relays=far), result.gets(phone)]
    assert [each["dns-servers"] for each in replies] == ["2001:db8::1", "2001:db8::2", "2001:db8::3"]
    assert [each["times"][2:] for each in replies] == [(4500, 7200), (500, 800), (500, 800)]


@pytest.mark.parametrize(
    ("test", "options", "port"),
    [
        ("option[61].hex == 0x0007", {61: b"\0\7"}, {}),
        ("substring(option[15].hex, 2, 4) == 'iPXE'", {15: strings(b"iPXE")}, {}),
        ("substring(option[vendor-class].hex,6,10) == 'HTTPClient'", {16: bytes(4) + strings(b"HTTPClient:Arch")}, {}),
        ("relay6[0].option[18].hex == 'port 7'", {}, {18: b"port 7"}),
        ("substring(relay6[-1].option[37].hex, 4, all) == 'olt'", {}, {37: b"\0\0\0\x09olt"}),
    ],
)
def test_classes_choose_pools(tmp_path: Path, test: str, options: dict, port: dict) -> None:
    pools = {"pools": [{"pool": "2001:db8:1::7-2001:db8:1::7", "client-class": "x"}]}
    pools |= {"pd-pools": [PREFIXES | {"prefix-len": 56, "client-class": "x"}]}
    result = kea(tmp_path, pools, {"client-classes": [{"name": "x", "test": test}]})
    assert result.gets(kinds=(NA, PD), relays=relayed("2001:db8:1::fe")) == {}
    held = result.gets(options, kinds=(NA, PD), relays=relayed("2001:db8:1::fe", port))["held"]
    assert held == ["2001:db8:1::7", "2001:db8:1000::/56"]


def test_option_spaces_and_definitions(tmp_path: Path) -> None:
    definitions = [{"name": "own", "code": 900, "type": "record", "record-types": "uint8, tuple"}]
    data = [
        {"name": "own", "data": "7, ab"}, {"name": "ntp-server"}, {"name": "vendor-opts", "data": "4491"},
        {"name": "ntp-server-address", "space": "v6-ntp-server-suboptions", "data": "2001:db8::123"},
        {"name": "config-file", "space": "vendor-4491", "data": "a"}, {"name": "bootfile-param", "data": "a, b"},
        {"code": 42, "data": "UTC", "always-send": True}, {"name": "domain-search", "data": "a.example, b.example"},
    ]  # fmt: skip
    result = kea(tmp_path, {}, {"option-def": definitions, "option-data": data})
    assert result.information() == {
        "option-900": "07:00:02:61:62", "ntp-servers": "2001:db8::123", "vendor-specific": "4491, 33=61",
        "boot-parameters": "a, b", "timezone-name": "UTC", "domain-search": "a.example, b.example",
    }  # fmt: skip
    assert (result.notes, result.gets()) == ([], {})


def test_reservations(tmp_path: Path) -> None:
    hosts = [
        {"duid": DUID, "ip-addresses": ["2001:db8:1::5", "2001:db8:1::6"], "prefixes": ["2001:db8:7::/48"]},
        {"hw-address": "02:00:5e:00:00:02", "ip-addresses": ["2001:db8:1::8"]} | option("bootfile-url", "tftp://a/b"),
        {"duid": "00:03:00:09", "prefixes": ["2001:db8:8::/48"]},
    ]
    result = kea(tmp_path, POOL | {"reservations": hosts}, None, FAR)
    assert result.gets(duid=DUID, kinds=(NA, PD))["held"] == ["2001:db8:1::5", "2001:db8:7::/48"]
    assert result.gets(mac="02:00:5e:00:00:02")["boot-url"] == "tftp://a/b"
    assert "boot-url" not in result.gets(relays=relayed("2001:db8:2::1", {79: bytes.fromhex("000102005e000002")}))
    assert result.gets(duid="00:03:00:09", kinds=(PD,), relays=relayed("2001:db8:2::1")) == {}
    assert result.gets(duid="00:03:00:09", kinds=(PD,))["held"] == ["2001:db8:8::/48"]
    assert result.noted("2001:db8:1::6: dropped; ddhcp reserves one IPv6 address")


def test_a_router_has_a_prefix_on_each_link(tmp_path: Path) -> None:
    near, far = ({"reservations": [{"duid": DUID, "prefixes": [f"2001:db8:{number}::/48"]}]} for number in (7, 8))
    result = kea(tmp_path, near, None, FAR | far)
    held = [result.gets(duid=DUID, kinds=(PD,), relays=each)["held"] for each in ([], relayed("2001:db8:2::1"))]
    assert held == [["2001:db8:7::/48"], ["2001:db8:8::/48"]]


def test_a_subnet_around_its_prefix_pool_is_divided(tmp_path: Path) -> None:
    inside = {"prefix": "2001:db8:1:8000::", "prefix-len": 56, "delegated-len": 64}
    host = {"duid": DUID, "ip-addresses": ["2001:db8:1:cafe::1"]}
    result = kea(tmp_path, POOL | {"subnet": "2001:db8:1::/48", "pd-pools": [inside], "reservations": [host]})
    for relays in ([], relayed("2001:db8:1:77::1")):
        assert result.gets(duid=DUID, relays=relays)["held"] == ["2001:db8:1:cafe::1"]
        address, prefix = result.gets(kinds=(NA, PD), relays=relays)["held"]
        assert (address[:13], prefix[:13]) == ("2001:db8:1::1", "2001:db8:1:80")


def test_a_relay_outside_the_subnet_selects_it(tmp_path: Path) -> None:
    result = kea(tmp_path, POOL, None, FAR | {"relay": {"ip-addresses": ["2001:db8:9::1"]}})
    for link_address in ("2001:db8:9::1", "2001:db8:2::ffff:1"):
        assert result.gets(relays=relayed(link_address))["held"][0].startswith("2001:db8:2::")


@pytest.mark.parametrize(
    ("subnet", "note"),
    [
        ({"pd-pools": [PREFIXES | {"excluded-prefix": "2001:db8:1000::", "excluded-prefix-len": 64}]}, "RFC 6603"),
        ({"pd-pools": [PREFIXES | {"delegated-len": 64}]}, "first 1,048,576 prefixes"),
        ({"pd-pools": [PREFIXES, PREFIXES]}, "it overlaps the pool"),
        ({"pd-pools": [PREFIXES | {"delegated-len": 32}]}, "the prefix pool is left out"),
        ({"pools": [{"pool": "2001:db8:1::/64"}], "allocator": "random"}, "most clients get a new address"),
        ({"pools": [{"pool": "2001:db8:9::/112"}]}, "not inside its subnet"),
        ({"valid-lifetime": 600, "max-valid-lifetime": 900}, "ignores the lifetimes that a DHCPv6 client asks for"),
        ({"reservations": [{"flex-id": "'x'", "ip-addresses": ["2001:db8:1::5"]}]}, "cannot identify a host"),
        (option("preference", "255"), "ddhcp decides itself"),
        (option("s46-br", "2001:db8::1", space="s46-cont-mape-options"), "this option space is not imported"),
    ],
)
def test_differences_are_reported(tmp_path: Path, subnet: dict, note: str) -> None:
    assert kea(tmp_path, POOL | subnet).noted(note)


def test_clients_keep_their_leases_in_a_whole_64(tmp_path: Path) -> None:
    leases = row("2001:db8:1::9", iaid=4294967295) + row("2001:db8:1000:700::", 2, 56)
    result = kea(tmp_path, {"pools": [{"pool": "2001:db8:1::/64"}], "pd-pools": [PREFIXES]}, leases=leases)
    stranger = result.client()
    stranger.ias = [ia(NA, "2001:db8:1::9"), ia(PD, "2001:db8:1000:700::/56")]
    assert not {"2001:db8:1::9", "2001:db8:1000:700::/56"} & set(stranger.rebind())
    client = result.client(duid=DUID)
    client.ias = [ia(NA, "2001:db8:1::9", iaid=4294967295), ia(PD, "2001:db8:1000:700::/56")]
    assert client.boot() == client.rebind() == ["2001:db8:1::9", "2001:db8:1000:700::/56"]


def test_the_last_row_decides_and_lost_leases_are_reported(tmp_path: Path) -> None:
    rows = [
        row("2001:db8:1::101"), row("2001:db8:1::101", valid=0), row("2001:db8:1::102", iaid=2),
        row("2001:db8:1::102", iaid=2, state=3), row("2001:db8:1::103", 1), row("2001:db8:1::999", iaid=3),
        row("2001:db8:1::104", iaid=4), row("2001:db8:1::105", iaid=4), "2001:db8:1::106,00\n",
        row("2001:db8:1000::", 2, 48),
    ]  # fmt: skip
    result = kea(tmp_path, POOL | {"pd-pools": [PREFIXES]}, leases="".join(rows))
    assert str(IPv6Network("2001:db8:1::101")) not in map(str, result.model.dhcp6.leases)
    assert result.model.dhcp6.leases[IPv6Network("2001:db8:1::102")].ends_at == NOW
    assert result.counts.elsewhere == 1
    assert result.noted("2001:db8:1000::/48: the prefix has another length")
    for note in ("103: ddhcp assigns no temporary", "999: the lease is outside", "105: ddhcp keeps one", "malformed"):
        assert result.noted(note)
    client = result.client(duid=DUID)
    client.ias = [ia(NA, "2001:db8:1::999", iaid=3)]
    (address,) = client.rebind()
    assert IPv6Address(address) in IPv6Network("2001:db8:1::100/120")
    stranger = result.client()
    stranger.ias = [ia(PD, "2001:db8:1000:700::/56")]
    assert not any(IPv6Network(x).overlaps(IPv6Network("2001:db8:1000::/48")) for x in stranger.rebind())


def test_a_relayed_host_is_found_by_interface_id_and_the_mac_address_in_its_duid(tmp_path: Path) -> None:
    host = {"hw-address": "02:00:5e:00:00:01", "ip-addresses": ["2001:db8:2::5"]}
    subnet = {"subnet": "2001:db8:2::/64", "interface-id": "vlan10", "reservations": [host]}
    text = json.dumps({"Dhcp6": {"interfaces-config": {"interfaces": ["eth0"]}, "subnet6": [subnet]}})
    result = Imported6(tmp_path, {"old.conf": text}, LAN6)
    relays = relayed("2001:db8:77::1", {18: b"vlan10"})
    assert result.gets(duid="00:03:00:01:02:00:5e:00:00:01", relays=relays)["held"] == ["2001:db8:2::5"]
