"""Kea's configuration and leases."""

import json
from pathlib import Path

import pytest
from imported import NOW, imported, read_model

from ddhcp.migrate.model import ImportFailed

LAN = "eth0 10.1.0.1/24"
HEADER = "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context\n"


def configuration(**settings: object) -> str:
    subnet = {"subnet": "10.1.0.0/24", "pools": [{"pool": "10.1.0.10-10.1.0.99"}]}
    return json.dumps({"Dhcp4": {"subnet4": [subnet], "valid-lifetime": 3600, "reservations-global": True, **settings}})


def test_comments_includes_and_trailing_commas(tmp_path: Path) -> None:
    text = """// the office
{ /* everything
     is here */
"Dhcp4": {
  # as in a shell
  "valid-lifetime": 4000,
  "option-data": [ { "name": "domain-name", "data": "a//b.example" }, ],
  "interfaces-config": { "interfaces": ["eth1/10.1.0.1"] },
  "subnet4": <?include "more/subnets.json"?>,
} }
"""
    subnets = '[ { "subnet": "10.1.0.0/24", "pools": [ { "pool": "10.1.0.64/26" }, ], }, ]'
    found, notes = imported(tmp_path, {"kea-dhcp4.conf": text, "more/subnets.json": subnets})
    assert notes == []
    assert found["client-interfaces"] == ["eth1"]
    assert found["dhcp"] == {"authoritative": False, "lease-time": "1h6m40s", "min-lease-time": "1h6m40s"}
    assert found["options"] == {"routers": "", "dns-servers": "", "domain-name": "a//b.example"}
    assert found["subnet"] == [
        {"network": "10.1.0.0/24", "ranges": ["10.1.0.64-10.1.0.127"], "relays": ["10.1.0.0/24"]}
    ]


def test_options_and_their_spellings(tmp_path: Path) -> None:
    data = [
        {"name": "routers", "data": "10.1.0.1, 10.1.0.2", "always-send": True},
        {"code": 43, "csv-format": False, "data": "0104C0A80001"},
        {"name": "default-ip-ttl", "data": "0xf0"},
        {"name": "domain-search", "data": "a.example, b.example"},
        {"name": "tcode", "data": "Europe/Berlin"},
        {"name": "pac", "data": "http://a/b\\,c"},
        {"name": "boot-file-name", "data": "EST5EDT4\\,M3.2.0"},
        {"name": "nonsense", "data": "1"},
    ]
    definitions = [{"name": "pac", "code": 252, "type": "string"}]
    text = configuration(**{"option-data": data, "option-def": definitions})
    found, notes = imported(tmp_path, {"kea.conf": text}, LAN)
    assert found["options"] == {
        "dns-servers": "",
        "default-ip-ttl": 240,
        "vendor-specific": ["1=c0a80001"],
        "boot-file-name": "EST5EDT4,M3.2.0",
        "timezone-name": "Europe/Berlin",
        "domain-search": ["a.example", "b.example"],
        "proxy-auto-discovery": "http://a/b,c",
    }
    assert found["subnet"][0]["routers"] == ["10.1.0.1", "10.1.0.2"]
    assert found["dhcp"]["force-options"] == ["routers"]
    assert len(notes) == 1
    assert "nonsense" in notes[0]


def test_encapsulated_options(tmp_path: Path) -> None:
    definitions = [{"space": "vendor-339", "name": "vlan", "code": 2, "type": "uint16"}]
    data = [
        {"name": "vendor-encapsulated-options"},
        {"space": "vendor-encapsulated-options-space", "code": 1, "data": "0a010002"},
        {"name": "vivso-suboptions", "data": "339"},
        {"space": "vendor-339", "name": "vlan", "data": "7"},
    ]
    found, notes = imported(
        tmp_path, {"kea.conf": configuration(**{"option-data": data, "option-def": definitions})}, LAN
    )
    assert notes == []
    assert found["options"] == {
        "routers": "",
        "dns-servers": "",
        "vendor-specific": ["1=0a010002"],
        "vendor-identifying-data": ["339=02020007"],
    }


def test_high_availability_configuration(tmp_path: Path) -> None:
    """The pools of both HA servers are imported, and only the hook library is reported."""
    pools = [{"pool": f"10.1.0.{n}0-10.1.0.{n}9", "client-class": f"HA_server{n}"} for n in (1, 2)]
    subnet = {"subnet": "10.1.0.0/24", "pools": pools}
    text = configuration(**{"subnet4": [subnet], "hooks-libraries": [{"library": "libdhcp_ha.so"}], "t1-percent": 0.5})
    found, notes = imported(tmp_path, {"kea.conf": text.replace("0.5", ".5")}, LAN)
    assert found["subnet"][0]["ranges"] == ["10.1.0.10-10.1.0.19", "10.1.0.20-10.1.0.29"]
    assert notes == ["libdhcp_ha.so: replaced by ddhcp's own failover"]


def test_a_reservation_inherits_from_its_classes(tmp_path: Path) -> None:
    classes = [{"name": "lab", "next-server": "10.1.0.2", "boot-file-name": "lab"}]
    hosts = [{"hw-address": "02:00:5e:00:00:01", "client-classes": ["lab"], "boot-file-name": "own"}]
    found, notes = imported(
        tmp_path, {"kea.conf": configuration(**{"client-classes": classes, "reservations": hosts})}, LAN
    )
    assert notes == []
    assert found["reservation"] == [{"mac": "02:00:5e:00:00:01", "next-server": "10.1.0.2", "boot-file": "own"}]


def test_conditions_of_any_shape(tmp_path: Path) -> None:
    """An expression that one ddhcp class cannot hold is split into several."""
    classes = [
        {"name": "phones", "test": "substring(option[60].hex,0,6) == 'Aastra' or option[93].hex == 0x0007"},
        {"name": "rest", "test": "not member('phones') and member('UNKNOWN')", "boot-file-name": "x"},
        {"name": "named", "test": "option[12].exists and not (option[12].text == 'tv')", "boot-file-name": "y"},
        {"name": "late", "test": "member('absent')", "boot-file-name": "z"},
    ]
    pools = [{"pool": "10.1.0.10-10.1.0.99", "client-class": "rest"}, {"pool": "10.1.0.100-10.1.0.200"}]
    subnets = [{"subnet": "10.1.0.0/24", "pools": pools}]
    subnets.append({"subnet": "10.1.1.0/24", "pools": [{"pool": "10.1.1.0/25"}], "client-class": "KNOWN"})  # type: ignore[dict-item]
    text = configuration(**{"client-classes": classes, "subnet4": subnets})
    found, notes = imported(tmp_path, {"kea.conf": text}, LAN)
    assert notes == ["member('absent'): no class of this name is defined before; it is treated as false"]
    assert found["class"] == [
        {"name": "Aastra", "vendor-class": ["Aastra"]},
        {"name": "client-architecture 00:07", "sends": {"client-architecture": [7]}},
        {"name": "phones", "any-of": ["Aastra", "client-architecture 00:07"]},
        {"name": "rest", "none-of": ["phones", "known"], "boot-file": "x"},
        {"name": "tv", "sends": {"host-name": ["tv"]}},
        {"name": "named", "sends": {"host-name": ["*"]}, "none-of": ["tv"], "boot-file": "y"},
        {"name": "rest (2)", "all-of": ["rest"], "ranges": ["10.1.0.10-10.1.0.99"]},
    ]
    assert [subnet.get("only") for subnet in found["subnet"]] == [None, ["known"]]


def test_the_first_matching_class_wins(tmp_path: Path) -> None:
    """iPXE loaded by UEFI matches both classes. ddhcp prefers the last match, so the order is reversed."""
    classes = [
        {"name": "ipxe", "test": "substring(option[77].hex,0,4) == 'iPXE'", "boot-file-name": "http://10.1.0.2/menu"},
        {"name": "uefi", "test": "option[93].hex == 0x0007", "boot-file-name": "ipxe.efi", "next-server": "10.1.0.2"},
        {"name": "lab", "test": "member('ipxe') and member('KNOWN')", "boot-file-name": "lab"},
    ]
    found, notes = imported(tmp_path, {"kea.conf": configuration(**{"client-classes": classes})}, LAN)
    assert notes == []
    assert found["class"] == [
        {"name": "uefi", "sends": {"client-architecture": [7]}, "next-server": "10.1.0.2", "boot-file": "ipxe.efi"},
        {"name": "ipxe", "sends": {"user-class": ["iPXE*"]}, "boot-file": "http://10.1.0.2/menu"},
    ]


def test_subnet_options_override_class_options(tmp_path: Path) -> None:
    """As with Kea: see Dhcpv4Srv::buildCfgOptionList."""
    time, dns = {"name": "ntp-servers", "data": "10.1.0.7"}, {"name": "domain-name-servers", "data": "10.1.0.8"}
    classes = [{"name": "phones", "test": "option[60].text == 'snom'", "option-data": [time, dns]}]
    host = {"hw-address": "02:00:5e:00:00:01", "client-classes": ["phones"]}
    own = [{"name": "ntp-servers", "data": "10.1.0.1"}]
    subnets = [
        {"subnet": "10.1.0.0/24", "pools": [{"pool": "10.1.0.10-10.1.0.99", "option-data": own}]},
        {"subnet": "10.1.1.0/24", "pools": [{"pool": "10.1.1.10-10.1.1.99"}], "option-data": [*own, dns]},
    ]
    text = configuration(**{"client-classes": classes, "subnet4": subnets, "reservations": [host]})
    found, notes = imported(tmp_path, {"kea.conf": text}, LAN)
    assert notes == []
    assert found["class"][0]["options"] == found["reservation"][0]["options"] == {"dns-servers": ["10.1.0.8"]}
    assert found["options"]["ntp-servers"] == ["10.1.0.1"]
    assert found["class"][0]["subnets"] == ["10.1.0.0/24"]


def test_suboption_zero_and_built_in_vendor_spaces(tmp_path: Path) -> None:
    space = "vendor-encapsulated-options-space"
    definition = {"name": "image-file-name", "code": 0, "space": space, "type": "string"}
    data = [{"name": "vendor-encapsulated-options", "always-send": True},
            {"name": "image-file-name", "space": space, "data": "/a"},
            {"name": "tftp-servers", "space": "vendor-4491", "data": "10.1.0.2"}]  # fmt: skip
    found, notes = imported(
        tmp_path, {"kea.conf": configuration(**{"option-def": [definition], "option-data": data})}, LAN
    )
    assert notes == []
    assert found["options"] == {
        "routers": "",
        "dns-servers": "",
        "vendor-specific": ["0=2f61"],
        "vendor-identifying-data": ["4491=02040a010002"],
    }
    assert found["dhcp"]["force-options"] == ["vendor-specific"]


def test_hosts_and_classes(tmp_path: Path) -> None:
    hosts = [
        {"hw-address": "02:00:5E:00:00:01", "ip-address": "10.1.0.5", "hostname": "printer.office.example"},
        {"client-id": "'kitchen'", "ip-address": "10.1.0.6"},
        {"duid": "0x00010203", "ip-address": "10.1.0.7", "boot-file-name": "x"},
        {"flex-id": "'a'", "ip-address": "10.1.0.8"},
        {"hw-address": "02:00:5e:00:00:01", "ip-address": "10.1.0.9"},
    ]
    classes = [
        {"name": "phones", "next-server": "10.1.0.2",
         "test": "substring(option[60].hex,0,6) == 'Aastra' or option[vendor-class-identifier].text == 'snom'"},
        {"name": "efi", "test": "(option[93].hex == 0x0007)", "boot-file-name": "x.efi"},
        {"name": "DROP", "test": "substring(pkt4.mac, 0, 3) == 0x0a0b0c"},
        {"name": "odd", "test": "pkt4.len == 9", "boot-file-name": "y"},
    ]  # fmt: skip
    text = configuration(**{"reservations": hosts, "client-classes": classes})
    found, notes = imported(tmp_path, {"kea.conf": text}, LAN)
    assert found["reservation"] == [
        {"mac": "02:00:5e:00:00:01", "address": "10.1.0.5", "hostname": "printer.office.example"},
        {"client-id": "6b:69:74:63:68:65:6e", "address": "10.1.0.6"},
        {"duid": "00:01:02:03", "address": "10.1.0.7", "boot-file": "x"},
    ]
    assert found["class"] == [
        {"name": "efi", "sends": {"client-architecture": [7]}, "boot-file": "x.efi"},
        {"name": "phones", "sends": {"vendor-class": ["Aastra*", "snom"]}, "next-server": "10.1.0.2"},
        {"name": "DROP", "mac-prefix": ["0a:0b:0c"], "deny": True},
    ]
    assert [note.partition(": ")[0] for note in notes] == [
        "pkt4.len == 9",
        "flex-id",
        "10.1.0.8",
        "02:00:5e:00:00:01",
        "10.1.0.6",
        "10.1.0.7",
    ]


def test_unrelated_networks_are_imported_together_or_one_by_one(tmp_path: Path) -> None:
    subnets = [{"subnet": f"{net}.0/24", "pools": [{"pool": f"{net}.9-{net}.99"}]} for net in ("10.1.0", "192.168.1")]
    files = {"kea.conf": configuration(subnet4=subnets)}
    assert [each["network"] for each in imported(tmp_path, files)[0]["subnet"]] == ["10.1.0.0/24", "192.168.1.0/24"]
    found, _ = imported(tmp_path, files, network="192.168.1.0/24")
    assert [each["network"] for each in found["subnet"] if "ranges" in each] == ["192.168.1.0/24"]


@pytest.mark.parametrize(
    "text", ['{"Control-agent": {}}', '{"Dhcp4": {', "{" * 100_000, '{"Dhcp4": []}', '{ "a": 1 } x']
)
def test_other_files_are_refused_with_a_reason(tmp_path: Path, text: str) -> None:
    with pytest.raises(ImportFailed, match=r"kea\.conf"):
        read_model(tmp_path, {"kea.conf": text})


def test_leases_include_files_from_lease_file_cleanup(tmp_path: Path) -> None:
    """The last row for an address wins, and older rows are in the cleanup files."""
    end = int(NOW) + 600
    old = f"10.1.0.10,02:00:5e:00:00:01,,3600,{end},1,0,0,,0,\n10.1.0.11,02:00:5e:00:00:02,,3600,{end},1,0,0,,0,\n"
    new = (
        f"10.1.0.11,02:00:5e:00:00:02,,0,{end},1,0,0,,0,\n"
        f"10.1.0.12,02:00:5e:00:00:03,01:02,3600,{end},1,0,0,a&#x2cb.example.,0,\n"
        f"10.1.0.13,,,3600,{end},1,0,0,,1,\n"
        f"10.1.0.14,02:00:5e:00:00:04,,4294967295,{end},1,0,0,,0,\n"
        f"10.1.0.15,02:00:5e:00:00:05,,3600,{end},1,0,0,,2,\n"
        "10.1.0.16,02:00:5e"
    )
    (tmp_path / "leases.csv.2").write_text(HEADER + old)
    model, _, _ = read_model(tmp_path, {"leases.csv": HEADER + new})
    found = {str(address): lease for address, lease in model.leases.items()}
    assert sorted(found) == ["10.1.0.10", "10.1.0.12", "10.1.0.13", "10.1.0.14", "10.1.0.15"]
    assert (found["10.1.0.12"].hostname, found["10.1.0.12"].client_id) == (b"a,b", b"\1\2")
    assert found["10.1.0.13"].is_declined
    assert found["10.1.0.14"].ends_at is None
    assert found["10.1.0.15"].ends_at == NOW
    assert len(model.notes) == 1


def test_leases_dumped_from_a_database_by_older_versions(tmp_path: Path) -> None:
    """With the time of day, the name of the state, and bytes without colons (lease4DumpData before Kea 2.1)."""
    rows = """10.1.0.10,02005E000001,0102005E000001,3600,2027-01-15 08:10:00+00,1,0,0,laptop,default
10.1.0.11,02005E000002,,3600,2027-01-15 08:10:00+00,1,0,0,,declined
"""
    header = "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state\n"
    model, _, _ = read_model(tmp_path, {"dump.csv": header + rows})
    first, second = model.leases.values()
    assert (first.hardware, first.ends_at, first.is_declined) == (bytes.fromhex("02005e000001"), NOW + 600, False)
    assert second.is_declined


def test_the_answer_to_config_get(tmp_path: Path) -> None:
    """The response includes the settings from a configuration backend."""
    text = configuration()
    plain, _ = imported(tmp_path, {"kea.conf": text}, LAN)
    answer = '[ { "arguments": ' + text + ', "result": 0 } ]'
    assert imported(tmp_path, {"kea.conf": answer}, LAN)[0] == plain
