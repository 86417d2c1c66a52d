"""Configurations that provision devices: the real servers and ddhcp make the same offers, and nothing is reported."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from imported import Imported, Probe, readable
from old_servers import Lab, differences

from ddhcp.dhcp import suboptions, vendor_identifying

ADDRESSES = ("eth0 10.1.0.1/24", "eth1 10.2.0.1/24")
HOST, SWITCH, OTHER = "02:00:5e:00:00:01", "02:00:5e:00:00:02", "02:00:5e:00:00:03"
SUBNET = "ping-check off; subnet 10.1.0.0 netmask 255.255.255.0 { range 10.1.0.100 10.1.0.199; }\n"
ONIE = 42623


def tlv(code: int, data: bytes, width: int = 1) -> bytes:
    return code.to_bytes(width) + bytes((len(data),)) + data


DHCPD_SPACES = """
option space onie code width 1 length width 1;
option onie.installer code 1 = text; option onie.arch code 4 = text;
option space makers code width 4 length width 1;
option makers.onie code 42623 = encapsulate onie; option makers.filler code 0 = string;
option by-maker code 125 = encapsulate makers;
option space wide code width 2 length width 2; option wide.url code 300 = text;
option wide-all code 224 = encapsulate wide;
option space bare code width 2; option bare.flag code 7 = boolean; option bare-all code 225 = encapsulate bare;
option space ipxe; option ipxe-all code 175 = encapsulate ipxe; option ipxe.http code 19 = unsigned integer 8;
option wide.url "http://wide"; option bare.flag true;
class "onie" {
  match if substring(option vendor-class-identifier, 0, 4) = "onie";
  option makers.filler 01:01:01;
  if option onie.arch = "powerpc" { option onie.installer "http://a/ppc"; }
  else { option onie.installer "http://a/any"; }
}
if exists ipxe.http { filename "http://a/script"; }
"""
DHCPD_TESTS = """
if suffix(option host-name, 4) = "-cam" { option root-path "camera"; }
elsif option host-name ~= "east$" { option root-path "east"; }
elsif substring(option host-name, 2, 2) = "xy" { option root-path "third"; }
elsif extract-int(option user-class, 16) = 258 { option root-path "number"; }
if binary-to-ascii(10, 16, "", substring(option agent.circuit-id, 2, 2)) = "10" { option nis-domain "vlan"; }
elsif binary-to-ascii(10, 8, "/", suffix(option agent.circuit-id, 2)) = "1/7" { option nis-domain "port"; }
elsif substring(option agent.circuit-id, 0, 4) = "Gi1/" { option nis-domain "stack"; }
elsif exists agent.remote-id { option nis-domain "remote"; }
if binary-to-ascii(16, 8, ":", suffix(hardware, 6)) = "2:0:5e:0:0:1" { option merit-dump "host"; }
"""
DHCPD_CONSTANTS = f"""
option base code 230 = text; option base "http://a/";
option url code 231 = text; set folder = "cfg/";
option url = concat(config-option base, folder, config-option host-name, ".cfg");
group {{
  filename = concat(host-decl-name, ".img");
  host leaf {{ hardware ethernet {HOST}; fixed-address 10.1.0.5; option host-name "leaf1"; }}
  host spine {{ hardware ethernet {SWITCH}; fixed-address 10.1.0.6; option base "tftp://b/"; use-host-decl-names on; }}
}}
"""
DNSMASQ = """
dhcp-range=10.1.0.100,10.1.0.199
dhcp-match=set:http,175,19
dhcp-subscrid=set:ann,ann
dhcp-option=tag:http,17,script
dhcp-option=tag:ann,40,ann
"""


def kea() -> str:
    def gives(name: str, test: str, option: str) -> dict:
        return {"name": name, "test": test, "option-data": [{"name": option, "data": name}]}

    def container(name: str, code: int, space: str) -> dict:
        return {"name": name, "code": code, "space": space, "type": "empty", "encapsulate": name}

    host = {"hw-address": HOST, "ip-address": "10.1.0.10", "hostname": "hall-ap"}
    server = {
        "interfaces-config": {"interfaces": ["eth0", "eth1"]}, "lease-database": {"type": "memfile", "persist": False},
        "option-def": [
            container("outer", 224, "dhcp4"), container("inner", 1, "outer"),
            {"name": "url", "code": 2, "space": "inner", "type": "string"},
        ],
        "option-data": [
            {"name": "outer"}, {"name": "inner", "space": "outer"}, {"name": "url", "space": "inner", "data": "a"},
        ],
        "client-classes": [
            gives("camera", "substring(option[12].hex, -4, all) == '-cam'", "root-path"),
            gives("ppc", f"vendor[{ONIE}].option[4].hex == 'powerpc'", "merit-dump"),
            gives("stack", "substring(relay4[1].hex, 0, 4) == 'Gi1/'", "nis-domain"),
            gives("ann", "option[82].option[6].hex == 'ann'", "nis-domain"),
        ],
        "reservations-global": True,
        "reservations": [host | {"option-data": [{"name": "tftp-server-name", "data": "10.1.0.9"}]}],
        "subnet4": [{"id": n, "subnet": f"10.{n}.0.0/24", "pools": [{"pool": f"10.{n}.0.128/26"}]} for n in (1, 2)],
    }  # fmt: skip
    return json.dumps({"Dhcp4": server})


SENT = [
    {}, {12: b"hall-cam"}, {12: b"cam"}, {12: b"northeast"}, {12: b"abxyz"}, {77: b"\1\2\3"}, {175: tlv(19, b"\1")},
    {175: tlv(18, b"\1")}, {60: b"onie_vendor"}, {60: b"onie_vendor", 125: tlv(ONIE, tlv(4, b"powerpc"), 4)},
    {82: tlv(1, b"\0\4\0\x0a\1\2")}, {82: tlv(1, b"\0\4\0\x0b\1\7")}, {82: tlv(1, b"Gi1/0/3")}, {82: tlv(2, b"sw")},
    {82: tlv(1, b"Gi2/0/3") + tlv(6, b"ann")},
]  # fmt: skip
PROBES = [Probe(f"02:99:00:00:00:{at:02x}", options) for at, options in enumerate(SENT)] + [Probe(HOST), Probe(SWITCH)]


@pytest.fixture(scope="module")
def lab(isolated: None) -> Iterator[Lab]:
    made = Lab(*ADDRESSES)
    yield made
    made.close()


@pytest.mark.netns
@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(
    ("server", "text", "variants"),
    [
        ("dhcpd", SUBNET + DHCPD_SPACES, 4),
        ("dhcpd", SUBNET + DHCPD_TESTS, 10),
        ("dhcpd", SUBNET + DHCPD_CONSTANTS, 3),
        ("dnsmasq", DNSMASQ, 3),
        ("kea", kea(), 7),
    ],
    ids=["spaces", "tests", "constants", "dnsmasq", "kea"],
)
def test_the_offers_are_the_same(lab: Lab, tmp_path: Path, server: str, text: str, variants: int) -> None:
    result = Imported(tmp_path, {"old.conf": text}, *ADDRESSES)
    assert not result.notes
    probes = PROBES + [Probe(HOST, interface="eth1")] * (server == "kea")
    with lab.running(server, tmp_path / "old.conf"):
        theirs = lab.offers(probes, [True] * len(probes))
    ours = list(map(result.offer, probes))
    for probe, old, new in zip(probes, theirs, ours, strict=True):
        assert old is not None
        # Kea 2.2 offers a globally reserved address even in another subnet, where it cannot work.
        excused = "address" if probe.interface == "eth1" else ""
        assert not {key: each for key, each in differences(probe, old, new, result).items() if key != excused}, probe
    varying = ("address", "renewal-time", "rebinding-time")
    assert len({str(readable(offer) | dict.fromkeys(varying)) for offer in ours}) == variants


def test_option_125_of_onie_is_well_formed(tmp_path: Path) -> None:
    offer = Imported(tmp_path, {"old.conf": SUBNET + DHCPD_SPACES}, *ADDRESSES).offer(Probe(OTHER, {60: b"onie"}))
    assert offer.options[125] == tlv(0, b"\1\1\1", 4) + tlv(ONIE, tlv(1, b"http://a/any"), 4)
    assert suboptions(vendor_identifying(offer.options[125])[ONIE]) == {1: b"http://a/any"}


def test_a_global_reservation_of_kea_is_one_reservation_for_all_subnets(tmp_path: Path) -> None:
    result = Imported(tmp_path, {"old.conf": kea()}, *ADDRESSES)
    home, away = (result.offered_options(mac=HOST, interface=name) for name in ("eth0", "eth1"))
    assert (home["address"], away["address"][:5]) == ("10.1.0.10", "10.2.")
    assert (away["host-name"], away["tftp-server-name"]) == ("hall-ap", "10.1.0.9")
    assert len(result.document["reservation"]) == 1


@pytest.mark.parametrize(
    ("statements", "cause"),
    [
        ('set a = option host-name; filename = concat(a, ".cfg");', "cannot compute a value from the request"),
        ('set x = "1"; if leased-address = 1:2:3:4 { set x = "2"; } filename = x;', "cannot compute a value"),
        ('if suffix(hardware, 3) = 0:0:1 { filename "a"; }', "only the beginning of a MAC address"),
        ('if binary-to-ascii(16, 8, "", option agent.remote-id) = "111" { filename "a"; }', "cannot evaluate"),
        ('option space a; option a.b code 1 = text; if exists a.b { filename "a"; }', "cannot test this sub-option"),
        ("option space a; option a.b code 1 = encapsulate a;", "cannot contain itself"),
        ("option space a code width 3;", "a code has 1, 2 or 4 bytes"),
        ("option space a; option a.b code 256 = text;", "option codes range from 0 to 255"),
    ],
)
def test_what_cannot_be_expressed_is_reported(tmp_path: Path, statements: str, cause: str) -> None:
    (note,) = Imported(tmp_path, {"old.conf": SUBNET + statements}, *ADDRESSES).notes
    assert cause in note


def test_a_placeholder_for_a_name_server_is_reported(tmp_path: Path) -> None:
    text = f"{SUBNET} ddns-update-style standard; zone a.example. {{ primary YOUR_SERVER; }}"
    assert "dynamic DNS is off" in Imported(tmp_path, {"old.conf": text}, *ADDRESSES).notes[-1]
