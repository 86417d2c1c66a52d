"""ISC dhcpd's configuration and leases."""

import gzip
from pathlib import Path

import pytest
from imported import NOW, Imported, imported, read_model

from ddhcp.migrate.model import ImportFailed

CONFIGURATION = """
# the school
option domain-name "school.example"; option domain-name-servers 10.2.0.2 , 10.2.0.3;
option arch code 93 = unsigned integer 16;
default-lease-time 600; max-lease-time 7200;
not authoritative;
subnet 10.2.0.0 netmask 255.255.255.0 {
  range 10.2.0.10 10.2.0.99;
  pool { range dynamic-bootp 10.2.0.120 10.2.0.130; failover peer "x"; }
  option routers 10.2.0.1;
  host inner { hardware ethernet 0:0:5e:0:0:1; fixed-address 10.2.0.5; }
}
subnet 10.9.0.0 netmask 255.255.0.0 { }
group {
  next-server 10.2.0.4;
  filename "pxelinux.0";
  use-host-decl-names on;
  host lab1 { hardware ethernet 02:00:5e:00:00:02; fixed-address 10.2.0.6; }
  host lab2 { option dhcp-client-identifier "lab\\0012"; deny booting; }
}
class "efi" { match if option arch = 00:07; filename "x.efi"; }
class "apc" { match if substring (option vendor-class-identifier, 0, 3) = "APC"; option log-servers 10.2.0.8; }
class "known" { match hardware; }
subclass "known" 1:02:00:5e:00:00:09;
if exists agent.circuit-id { log(info, "x"); }
include "more.conf";
"""


def test_a_configuration(tmp_path: Path) -> None:
    found, notes = imported(tmp_path, {"dhcpd.conf": CONFIGURATION, "isc-dhcp-server": 'INTERFACESv4="eth2"\n'})
    assert found["client-interfaces"] == ["eth2"]
    assert found["subnet"][0]["network"] == "10.2.0.0/24"
    assert found["dhcp"] == {
        "authoritative": False,
        "lease-time": "10m",
        "min-lease-time": "5m",
        "max-lease-time": "2h",
        "next-server": "0.0.0.0",
    }
    assert found["options"] == {
        "routers": ["10.2.0.1"], "dns-servers": ["10.2.0.2", "10.2.0.3"], "domain-name": "school.example",
    }  # fmt: skip
    assert found["subnet"][0]["ranges"] == ["10.2.0.10-10.2.0.99", "10.2.0.120-10.2.0.130"]
    boot = {"next-server": "10.2.0.4", "boot-file": "pxelinux.0"}
    assert found["reservation"] == [
        {"name": "inner", "mac": "00:00:5e:00:00:01", "address": "10.2.0.5"},
        {"mac": "02:00:5e:00:00:02", "address": "10.2.0.6", "hostname": "lab1", **boot},
        {"client-id": b"lab\x012".hex(":"), "hostname": "lab2", "deny": True, **boot},
    ]
    assert found["class"] == [
        {"name": "apc", "vendor-class": ["APC"], "options": {"log-servers": ["10.2.0.8"]}},
        {"name": "efi", "sends": {"client-architecture": [7]}, "boot-file": "x.efi"},
    ]
    assert [note for note in notes if "failover" in note]
    assert [note for note in notes if "more.conf" in note]
    assert [note for note in notes if "BOOTP" in note]
    assert len(notes) == 3


LAN = "subnet 10.2.0.0 netmask 255.255.255.0 { interface eth0; range 10.2.0.10 10.2.0.99; %s }"


def test_conditionals_become_classes(tmp_path: Path) -> None:
    """In dhcpd.conf the first matching branch wins; in ddhcp the last matching class does."""
    text = """
option arch code 93 = unsigned integer 16;
class "pxe" {
  if option arch = 00:07 { filename "grub.efi"; }
  match if substring (option vendor-class-identifier, 0, 9) = "PXEClient"; next-server 10.2.0.4;
}
"""
    choice = """if exists user-class and ( option user-class = "iPXE" ) { filename "menu.ipxe"; }
elsif option arch = encode-int ( 16, 16 ) { filename "http://10.2.0.4/x.efi"; }
else if (option arch = 00:07) or (option arch = 00:09) {
  if exists agent.circuit-id and option agent.circuit-id = "port1" { filename "one.efi"; } else { filename "x.efi"; }
} else { filename "undionly.kpxe"; }"""
    found, notes = imported(tmp_path, {"dhcpd.conf": text + LAN % choice})
    assert notes == []
    assert found["dhcp"]["boot-file"] == "undionly.kpxe"
    assert [{key: value for key, value in each.items() if key != "name"} for each in found["class"]] == [
        {"sends": {"client-architecture": [7, 9]}, "boot-file": "x.efi"},
        {"sends": {"client-architecture": [7, 9]}, "circuit-id": ["text:port1"], "boot-file": "one.efi"},
        {"sends": {"client-architecture": [16]}, "boot-file": "http://10.2.0.4/x.efi"},
        {"sends": {"user-class": ["text:iPXE"]}, "boot-file": "menu.ipxe"},
        {"vendor-class": ["PXEClient"], "sends": {"client-architecture": [7]}, "boot-file": "grub.efi"},
        {"vendor-class": ["PXEClient"], "next-server": "10.2.0.4"},
    ]


@pytest.mark.parametrize("statement", ["deny unknown-clients;", "boot-unknown-clients off;"])
def test_pools_restricted_to_client_classes(tmp_path: Path, statement: str) -> None:
    text = """
class "phones" { match if option vendor-class-identifier = "snom"; }
subnet 10.2.0.0 netmask 255.255.255.0 {
  interface eth0;
  pool { allow members of "phones"; range 10.2.0.64 10.2.0.95; }
  pool { deny unknown-clients; range 10.2.0.128 10.2.0.159; }
  range 10.2.0.10 10.2.0.31;
}
subnet 10.2.1.0 netmask 255.255.255.0 { allow unknown-clients; range 10.2.1.10 10.2.1.99; }
"""
    found, notes = imported(tmp_path, {"dhcpd.conf": statement + text})
    assert notes == []
    assert found["subnet"] == [
        {"network": "10.2.0.0/24", "reservations-only": True, "relays": ["10.2.0.0/24"], "interface": "eth0"},
        {"network": "10.2.1.0/24", "ranges": ["10.2.1.10-10.2.1.99"], "relays": ["10.2.1.0/24"]},
    ]
    assert found["class"] == [
        {
            "name": "phones and known hosts",
            "sends": {"vendor-class": ["snom"]},
            "all-of": ["known"],
            "ranges": ["10.2.0.64-10.2.0.95"],
        },
        {"name": "known hosts", "all-of": ["known"], "ranges": ["10.2.0.128-10.2.0.159", "10.2.0.10-10.2.0.31"]},
    ]


def test_pool_allow_and_deny_lists(tmp_path: Path) -> None:
    text = """
class "phones" { match if option vendor-class-identifier = "snom"; }
class "even" { match if (extract-int (suffix (hardware, 1), 8) % 2) = 0; }
subnet 10.2.0.0 netmask 255.255.255.0 {
  interface eth0;
  pool { allow known clients; deny unknown clients; range 10.2.0.64 10.2.0.95; }
  pool { deny members of "phones"; range 10.2.0.128 10.2.0.159; }
  pool { allow known-clients; allow unknown-clients; range 10.2.0.192 10.2.0.223; }
  pool { allow members of "even"; range 10.2.0.224 10.2.0.239; }
}
"""
    found, notes = imported(tmp_path, {"dhcpd.conf": text})
    assert found["subnet"][0]["ranges"] == ["10.2.0.192-10.2.0.223", "10.2.0.224-10.2.0.239"]
    assert found["class"] == [
        {"name": "known hosts", "all-of": ["known"], "ranges": ["10.2.0.64-10.2.0.95"]},
        {"name": "phones", "sends": {"vendor-class": ["snom"]}},
        {"name": "not phones", "none-of": ["phones"], "ranges": ["10.2.0.128-10.2.0.159"]},
    ]
    assert len(notes) == 2
    assert "10.2.0.224-10.2.0.239: the range is now open" in notes[1]


def test_the_first_matching_class_wins(tmp_path: Path) -> None:
    """ddhcp prefers the last matching class, so the import reverses their order."""
    text = """
class "ipxe" { match if option user-class = "iPXE"; filename "menu"; }
class "pxe" { match if substring (option vendor-class-identifier, 0, 9) = "PXEClient"; filename "ipxe.efi"; }
"""
    found, _ = imported(tmp_path, {"dhcpd.conf": text + LAN % ""})
    assert [each["name"] for each in found["class"]] == ["pxe", "ipxe"]


def test_hosts_with_the_same_address_are_merged(tmp_path: Path) -> None:
    text = """
host cable { hardware ethernet 02:00:5e:00:00:01; fixed-address 10.2.0.5; option ntp-servers 10.2.0.7; }
host wifi { hardware ethernet 02:00:5e:00:00:02; fixed-address 10.2.0.5; }
host dock { hardware ethernet 02:00:5e:00:00:03; fixed-address 10.2.0.5; option host-name "dock"; }
"""
    found, notes = imported(tmp_path, {"dhcpd.conf": text + LAN % ""})
    assert found["reservation"] == [
        {"name": "cable, wifi, dock", "mac": [f"02:00:5e:00:00:0{n}" for n in (1, 2, 3)], "address": "10.2.0.5",
         "options": {"ntp-servers": ["10.2.0.7"]}}
    ]  # fmt: skip
    assert notes == [
        "10.2.0.5: merged with the first host of this address, whose settings apply; two devices need two addresses",
        "10.2.0.5: merged with the first host of this address, whose settings apply; two devices need two addresses",
    ]


def test_subclasses(tmp_path: Path) -> None:
    text = """
class "phones" { match option vendor-class-identifier; option ntp-servers 10.2.0.5; }
subclass "phones" "Yealink";
subclass "phones" "Snom" { option ntp-servers 10.2.0.6; }
class "cards" { match pick-first-value(option dhcp-client-identifier, hardware); always-broadcast on; }
subclass "cards" 1:02:00:5e:0:0:9;
class "others" { match if option host-name != "x"; option ntp-servers 10.2.0.7; lease limit 4; }
"""
    found, notes = imported(tmp_path, {"dhcpd.conf": text + LAN % ""})
    assert notes == ["lease limit 4: ddhcp has no lease limit per class"]
    assert found["class"] == [
        {"name": "x", "sends": {"host-name": ["x"]}},
        {"name": "others", "none-of": ["x"], "options": {"ntp-servers": ["10.2.0.7"]}},
        {"name": "phones", "sends": {"vendor-class": ["Yealink", "Snom"]}, "options": {"ntp-servers": ["10.2.0.5"]}},
        {"name": "Snom", "sends": {"vendor-class": ["Snom"]}, "options": {"ntp-servers": ["10.2.0.6"]}},
        {"name": "client-identifier 01:02:00:5e:00:00:09", "sends": {"client-identifier": ["01:02:00:5e:00:00:09"]}},
        {"name": "client-identifier", "sends": {"client-identifier": ["*"]}},
        {
            "name": "not client-identifier and mac-prefix 02:00:5e:00",
            "none-of": ["client-identifier"],
            "mac-prefix": ["02:00:5e:00:00:09"],
        },
        {
            "name": "cards",
            "any-of": ["client-identifier 01:02:00:5e:00:00:09", "not client-identifier and mac-prefix 02:00:5e:00"],
            "broadcast": "always",
        },
    ]


def test_host_names_are_resolved(tmp_path: Path) -> None:
    text = """option domain-name-servers ns.school.example, 10.2.0.9; option ntp-servers time.school.example;
host printer { hardware ethernet 02:00:5e:00:00:01; fixed-address printer; }
"""
    found, notes = imported(tmp_path / "etc", {"dhcpd.conf": text + LAN % ""})
    assert found["options"] == {"routers": "", "dns-servers": ["10.2.0.5", "10.2.0.9"]}
    assert found["reservation"] == [{"name": "printer", "mac": "02:00:5e:00:00:01", "address": "10.2.0.6"}]
    assert ["resolved once" in note for note in notes] == [True, False, True]
    assert notes[1].startswith("time.school.example: the host name does not resolve")


def test_pfsense_configuration(tmp_path: Path) -> None:
    """Each pool repeats options of its subnet, and denies classes that are not there."""
    text = """
option domain-search-list code 119 = text;
subnet 10.2.0.0 netmask 255.255.255.0 {
  pool { option domain-name-servers 10.2.0.2; deny members of "s_opt1"; range 10.2.0.10 10.2.0.99; }
  option domain-name-servers 10.2.0.1; option domain-search-list "home.arpa"; interface eth0;
}
"""
    found, notes = imported(tmp_path, {"dhcpd.conf": text})
    assert notes == []
    assert found["options"] == {"routers": "", "dns-servers": ["10.2.0.2"], "domain-search": "text:home.arpa"}


def test_encapsulated_options(tmp_path: Path) -> None:
    text = """
option space ubnt; option ubnt.unifi-address code 1 = ip-address;
class "ubnt" { match if substring (option vendor-class-identifier, 0, 4) = "ubnt"; vendor-option-space ubnt; }
option space ipxe; option ipxe-encap code 175 = encapsulate ipxe; option ipxe.priority code 1 = integer 8;
option ipxe.priority -1;
"""
    found, notes = imported(tmp_path, {"dhcpd.conf": text + LAN % "option ubnt.unifi-address 10.2.0.7;"})
    assert notes == []
    assert found["options"] == {"routers": "", "dns-servers": "", "etherboot": ["1=ff"]}
    assert found["class"] == [
        {"name": "ubnt", "vendor-class": ["ubnt"], "options": {"vendor-specific": ["1=0a020007"]}}
    ]


def test_encapsulated_options_per_class(tmp_path: Path) -> None:
    text = """
option space SUNW; option SUNW.path code 1 = text; option SUNW.server code 2 = ip-address;
class "a" { match if option vendor-class-identifier = "a"; vendor-option-space SUNW; option SUNW.path "/a"; }
class "b" { match if option vendor-class-identifier = "b"; vendor-option-space SUNW; option SUNW.path "/b"; }
option SUNW.server 10.2.0.7;
option space lost; option lost.x code 1 = text; option lost.x "y";
"""
    found, notes = imported(tmp_path, {"dhcpd.conf": text + LAN % ""})
    assert [each["options"]["vendor-specific"] for each in found["class"]] == [
        ["1=2f62", "2=0a020007"], ["1=2f61", "2=0a020007"]
    ]  # fmt: skip
    assert notes == ["lost: no option encapsulates this space, so it is not sent"]


def test_pxelinux_site_option_space(tmp_path: Path) -> None:
    text = """
option space pxelinux;
option pxelinux.magic code 208 = string;
option pxelinux.reboottime code 211 = unsigned integer 32;
site-option-space "pxelinux";
option pxelinux.magic f1:00:74:7e;
if exists dhcp-parameter-request-list {
  option dhcp-parameter-request-list = concat(option dhcp-parameter-request-list,d0,d1,d2,d3);
}
option pxelinux.reboottime 30;
default-lease-time -1;
"""
    found, notes = imported(tmp_path, {"dhcpd.conf": text + LAN % ""})
    assert found["options"] == {
        "routers": "",
        "dns-servers": "",
        "pxelinux-magic": "f1:00:74:7e",
        "pxelinux-reboot-time": 30,
    }
    assert found["dhcp"]["force-options"] == ["pxelinux-magic", "pxelinux-reboot-time"]
    assert found["dhcp"]["lease-time"] == "1d", "dhcpd caps it at the default of max-lease-time"
    assert notes == []


def test_an_unclosed_brace_is_reported(tmp_path: Path) -> None:
    with pytest.raises(ImportFailed, match=r"dhcpd\.conf:2: the \{ of subnet"):
        imported(tmp_path, {"dhcpd.conf": "\nsubnet 10.2.0.0 netmask 255.255.255.0 {\n range 10.2.0.1 10.2.0.9;\n"})


def test_omapi_hosts_are_imported_from_the_lease_file(tmp_path: Path) -> None:
    """Foreman adds its hosts this way."""
    hosts = """
host a { dynamic; hardware ethernet 02:00:5e:00:00:01; fixed-address 10.2.0.5; supersede host-name = "old"; }
host b { dynamic; hardware ethernet 02:00:5e:00:00:02; fixed-address 10.2.0.6; }
host b { dynamic; deleted; }
host a {
  dynamic;
  hardware ethernet 02:00:5e:00:00:01;
  fixed-address 10.2.0.7;
  supersede server.filename = "pxelinux.0";
  supersede server.next-server = 0a:02:00:04;
  supersede host-name = "a.lab.example";
}
"""
    (tmp_path / "leases").write_text(hosts)
    text = f'omapi-port 7911; lease-file-name "{tmp_path}/leases";\n' + LAN % ""
    reserved = {"name": "a", "mac": "02:00:5e:00:00:01", "address": "10.2.0.7", "hostname": "a.lab.example"}
    boot = {"next-server": "10.2.0.4", "boot-file": "pxelinux.0"}
    for files in ({"dhcpd.conf": text}, {"dhcpd.conf": LAN % "", "dhcpd.leases": f"lease 10.2.0.9 {{ }}\n{hosts}"}):
        found, notes = imported(tmp_path / str(len(files)), files)
        assert [note for note in notes if "no OMAPI" not in note] == []
        assert found["reservation"] == [{**reserved, **boot}]
    alone, _, _ = read_model(tmp_path / "alone", {"dhcpd.leases": f"lease 10.2.0.9 {{ }}\n{hosts}"})
    assert "pass dhcpd.conf too" in next(iter(alone.notes)).text


def test_leases(tmp_path: Path) -> None:
    text = """# The format of this file is documented in the dhcpd.leases(5) manual page.
authoring-byte-order little-endian;
server-duid "\\000\\001\\000\\001";
lease 10.2.0.10 { starts 5 2027/01/15 08:00:00; ends 5 2027/01/15 08:10:00; binding state active;
  hardware ethernet 02:00:5e:00:00:01; uid "\\001\\002\\000^\\000\\000\\001"; client-hostname "old"; }
lease 10.2.0.10 {
  starts 5 2027/01/15 08:00:00;
  ends 5 2027/01/15 09:00:00;
  binding state active;
  next binding state free;
  hardware ethernet 02:00:5e:00:00:01;
  uid "\\001\\002\\000^\\000\\000\\001";
  set vendor-class-identifier = "a } b";
  client-hostname "new";
}
lease 10.2.0.11 { ends never; binding state active; hardware ethernet 02:00:5e:00:00:02; }
lease 10.2.0.12 { ends epoch 1800000900; # Fri Jan 15 08:15:00 2027
  binding state free; hardware ethernet 02:00:5e:00:00:03; }
lease 10.2.0.13 { ends 5 2027/01/15 09:00:00; binding state abandoned; }
lease 10.2.0.14 { ends 5 2027/01/
"""
    model, _, _ = read_model(tmp_path, {"dhcpd.leases": text})
    found = {str(address): lease for address, lease in model.leases.items()}
    assert list(found) == [f"10.2.0.{n}" for n in range(10, 14)]
    latest = found["10.2.0.10"]
    assert (latest.ends_at, latest.hostname, latest.client_id) == (NOW + 3600, b"new", b"\1\2\0^\0\0\1")
    assert found["10.2.0.11"].ends_at is None
    assert found["10.2.0.12"].ends_at == NOW
    assert found["10.2.0.13"].is_declined


@pytest.mark.parametrize(
    ("line", "sent"), [("", "10.0.255.255"), ("option broadcast-address 10.0.0.255;", "10.0.0.255")]
)
def test_the_broadcast_address_beside_another_mask(tmp_path: Path, line: str, sent: str) -> None:
    body = f"range 10.0.0.9 10.0.0.99; option subnet-mask 255.255.0.0; {line}"
    result = Imported(
        tmp_path, {"dhcpd.conf": f"subnet 10.0.0.0 netmask 255.255.255.0 {{ {body} }}"}, "eth0 10.0.0.1/24"
    )
    assert result.offered_options()["broadcast-address"] == sent


@pytest.mark.parametrize(("line", "noted"), [("# Büro", []), ('option domain-name "büro";', ["dhcpd.conf:2"])])
def test_an_old_accent_refuses_nothing_and_is_noted_outside_comments(
    tmp_path: Path, line: str, noted: list[str]
) -> None:
    text = f"authoritative;\n{line}\nsubnet 10.2.0.0 netmask 255.255.255.0 {{ range 10.2.0.10 10.2.0.99; }}"
    model, _, _ = read_model(tmp_path, {"dhcpd.conf": text.encode("latin-1")})
    assert len(model.subnets) == 1
    assert [Path(str(note.location)).name for note in model.notes if "save the file as UTF-8" in note.cause] == noted


def test_a_binary_file_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ImportFailed, match="not a text file; unpack it"):
        read_model(tmp_path, {"dhcpd.conf": gzip.compress(CONFIGURATION.encode())})
