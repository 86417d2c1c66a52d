"""Nothing changes silently: unread statements, the report, interfaces and relays, and the steps after the import."""

import json
from pathlib import Path

import pytest
from imported import NOW, Imported, read_model

from ddhcp.migrate.model import ImportFailed

LAN, OTHER = "eth0 10.1.0.1/24", "eth1 192.168.7.1/24"
ISC = "subnet 10.1.0.0 netmask 255.255.255.0 { range 10.1.0.10 10.1.0.99;\n%s }"
KEA = '{"Dhcp4": {"subnet4": [{"subnet": "10.1.0.0/24", "pools": [{"pool": "10.1.0.64/26"}],\n%s}]}}'
DNSMASQ = "dhcp-range=10.1.0.10,10.1.0.99\n%s\n"
OPENWRT = "config dhcp lan\n%s\nconfig interface lan\noption ipaddr 10.1.0.1\n"
PIHOLE = '[dhcp]\n%s\nstart = "10.1.0.10"\nend = "10.1.0.99"\n'


@pytest.mark.parametrize(
    "text",
    [
        ISC % "invented 1;", ISC % "invented { }", ISC % "invented", ISC % 'filename "a" next-server 10.1.0.2;',
        ISC % 'filename = concat("a", option host-name);', ISC % "option ntp-servers nowhere.example;",
        ISC % 'if suffix(hardware, 1) = 01 { filename "a"; }', ISC % "deny bootp;", ISC % 'include "old.conf.d/x";',
        KEA % '"invented": 1', KEA % '"valid-lifetime": "long"', KEA % '"relay": {"invented": true}',
        KEA % '"option-data": [{"code": 6, "data": "10.1.0.2", "invented": 1}]', KEA % '"reservations": [7]',
        DNSMASQ % "invented", DNSMASQ % "dhcp-option=tag:unset,26,1400", DNSMASQ % "pxe-service=x86PC,menu",
        DNSMASQ % "dhcp-host=02:00:5e:00:00:01,10.1.0.2\ndhcp-option=3,10.1.0.2",
        OPENWRT % "option invented 1", PIHOLE % "invented = 1",
    ],
)  # fmt: skip
def test_unsupported_statements_are_reported_with_their_line(tmp_path: Path, text: str) -> None:
    result = Imported(tmp_path, {"old.conf": text}, LAN)
    assert [note.location.line for note in result.model.notes] == [2]
    assert f"{tmp_path}/old.conf:2: " in result.text


def test_notes_are_grouped_and_ordered_by_severity(tmp_path: Path) -> None:
    text = DNSMASQ % ("dhcp-script=/bin/true\n" + "pxe-prompt=x\n" * 318 + "conf-file=absent")
    written = Imported(tmp_path, {"old.conf": text}, LAN).text
    assert written.count("no PXE boot menu") == 1
    assert (
        written.index("absent") < written.index("and 315 more") < written.index(" 320") < written.index("hook.command")
    )


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (DNSMASQ % "port=0\nenable-tftp\ndhcp-range=::1,::9", "old.conf:1: dhcp-range=10.1.0.10,10.1.0.99\n\n"),
        (DNSMASQ % "domain=home.example", '/names/hosts"\n#   domain = "home.example"'),
        (DNSMASQ % "domain=home.example", "hostsdir=/run/ddhcp/names"),
        (PIHOLE % "", "misc.dnsmasq_lines:\n#   hostsdir="),
        (OPENWRT % "", "addnmount=/tmp/hosts"),
        (OPENWRT % "", "uci set dhcp.lan.dhcpv4=disabled"),
        (PIHOLE % "", "pihole-FTL --config dhcp.active false"),
        (ISC % 'failover peer "x" { primary; }', "second server"),
    ],
)
def test_next_steps(tmp_path: Path, text: str, line: str) -> None:
    assert line in Imported(tmp_path, {"old.conf": text}, LAN).text


@pytest.mark.slow
def test_an_uplink_serves_only_relayed_clients(tmp_path: Path) -> None:
    subnets = [{"subnet": f"172.16.{n}.0/24", "pools": [{"pool": f"172.16.{n}.64/26"}]} for n in range(190)]
    subnets[5]["relay"] = {"ip-addresses": ["172.16.4.2"]}
    text = json.dumps({"Dhcp4": {"interfaces-config": {"interfaces": ["*"]}, "subnet4": subnets}})
    result = Imported(tmp_path, {"old.conf": text}, LAN)
    assert result.notes == []
    for relay, network in (("189.1", "189."), ("4.1", "4."), ("4.2", "5.")):
        assert result.offered_options(relay=f"172.16.{relay}")["address"].startswith(f"172.16.{network}")
    assert not result.offered_options()


def test_a_shared_network_is_on_the_interface_of_any_member(tmp_path: Path) -> None:
    text = """class "phones" { match if option vendor-class-identifier = "snom"; }
shared-network office {
  subnet 192.168.7.0 netmask 255.255.255.0 { }
  subnet 10.5.0.0 netmask 255.255.255.0 { pool { allow members of "phones"; range 10.5.0.10 10.5.0.99; } }
  subnet 10.6.0.0 netmask 255.255.255.0 { range 10.6.0.10 10.6.0.99; }
}
host a { hardware ethernet 02:00:5e:00:00:01; fixed-address 10.6.0.5; option host-name "a"; }
"""
    result = Imported(tmp_path, {"old.conf": text}, LAN, OTHER)
    assert result.document["client-interfaces"] == ["eth1"]
    assert result.offered_options({60: b"snom"}, interface="eth1")["address"].startswith("10.5.0.")
    assert result.offered_options(interface="eth1")["address"].startswith("10.6.0.")
    assert result.offered_options(mac="02:00:5e:00:00:01", interface="eth1")["address"] == "10.6.0.5"


@pytest.mark.parametrize("line", ["interface=eth0", "except-interface=eth1", "listen-address=10.1.0.1"])
def test_excluded_interfaces_stay_excluded(tmp_path: Path, line: str) -> None:
    result = Imported(tmp_path, {"old.conf": DNSMASQ % f"dhcp-range=192.168.7.9,192.168.7.99\n{line}"}, LAN, OTHER)
    assert result.document["client-interfaces"] == ["eth0"]


def test_an_include_applies_in_each_scope_that_names_it(tmp_path: Path) -> None:
    subnet = ISC % 'include "/etc/nowhere/more/ntp";'
    files = {
        "old.conf": subnet + subnet.replace("10.1.0", "192.168.7"),
        "more/ntp": "option ntp-servers pool.ntp.example;",
    }
    result = Imported(tmp_path, files, LAN, OTHER)
    assert (
        result.offered_options()["ntp-servers"]
        == result.offered_options(interface="eth1")["ntp-servers"]
        == "192.0.2.1, 192.0.2.2"
    )


def test_an_include_loop_is_reported(tmp_path: Path) -> None:
    assert (
        "include loop"
        in Imported(tmp_path, {"old.conf": ISC % 'include "more/a";', "more/a": 'include "a";'}, LAN).notes[0]
    )


def test_ddns_of_kea(tmp_path: Path) -> None:
    zone = {"name": "lan.", "key-name": "k", "dns-servers": [{"ip-address": "10.1.0.53", "port": 5353}]}
    keys = [{"name": "k", "algorithm": "HMAC-SHA256", "secret": "c2VjcmV0"}]
    (tmp_path / "kea-dhcp-ddns.conf").write_text(
        json.dumps({"DhcpDdns": {"tsig-keys": keys, "forward-ddns": {"ddns-domains": [zone]}}})
    )
    text = (KEA % '"ddns-qualifying-suffix": "lan"').replace(
        '"subnet4"', '"dhcp-ddns": {"enable-updates": true}, "subnet4"'
    )
    result = Imported(tmp_path, {"old.conf": text}, LAN)
    assert result.document["ddns"] == {
        "servers": ["10.1.0.53:5353"],
        "reverse": False,
        "key-file": "/etc/ddhcp/ddhcp.tsig",
    }
    assert result.document["dhcp"]["dns-domain"] == "lan"
    assert ["a name of another domain" in note for note in result.notes] == [True]


@pytest.mark.parametrize("delimiter", [",", ";", "\t"])
def test_kea_leases_saved_by_a_spreadsheet(tmp_path: Path, delimiter: str) -> None:
    text = '\ufeffLeases|||\r\n"HWaddr"|"address"|client_id|valid_lifetime|expire\r\n'
    text += "02:00:5e:00:00:01|10.1.0.10||3600|%s\r\n||||\r\n"
    text = text.replace("|", delimiter)
    (tmp_path / "leases.csv.2").touch()
    model, _, _ = read_model(tmp_path, {"leases.csv": text % '"1,800,000,600"'})
    assert [lease.ends_at for lease in model.leases.values()] == [NOW + 600]
    assert not model.notes
    with pytest.raises(ImportFailed, match="csv:3: a spreadsheet has rounded expire"):
        read_model(tmp_path, {"leases.csv": text % "1.8E+09"})


def test_every_name_that_changes_is_reported(tmp_path: Path) -> None:
    hosts = "dhcp-host=02:00:5e:00:00:01,my_pc\ndhcp-host=02:00:5e:00:00:02,router\ndhcp-host=02:00:5e:00:00:03,NAS"
    names = ("gateway", "tv_2", "Ann", "*")
    leases = "".join(f"0 02:00:5e:00:01:0{n} 10.1.0.2{n} {name} *\n" for n, name in enumerate(names))
    notes = Imported(tmp_path, {"old.conf": DNSMASQ % hosts, "leases": leases, "hosts": ""}, LAN).notes
    assert [note.partition(":")[0] for note in notes] == ["gateway", "tv_2 becomes tv-2", "my_pc becomes my-pc"]


def test_a_subnet_whose_names_move_to_another_domain_is_reported(tmp_path: Path) -> None:
    text = "domain=home.example\ndhcp-range=set:b,10.2.0.10,10.2.0.99\ndhcp-option=tag:b,15,guests.example"
    (note,) = Imported(tmp_path, {"old.conf": DNSMASQ % text}, LAN, "eth1 10.2.0.1/24").notes
    assert note.startswith("10.2.0.0/24: the hosts of this subnet are now NAME.guests.example")


@pytest.mark.parametrize(("given", "written"), [("'Gi1/0/7'", "text:Gi1/0/7"), ("00:04:01", "00:04:01")])
def test_ports_keep_their_readable_names(tmp_path: Path, given: str, written: str) -> None:
    host = f'"reservations": [{{"circuit-id": "{given}", "ip-address": "10.1.0.9"}}]'
    assert Imported(tmp_path, {"old.conf": KEA % host}, LAN).document["reservation"][0]["circuit-id"] == written


def test_an_ipv6_subnet_on_no_link_lists_its_relays(tmp_path: Path) -> None:
    text = "".join(f"subnet6 2001:db8:{x}::/64 {{ range6 2001:db8:{x}::10 2001:db8:{x}::99; }}" for x in (1, 2))
    subnets = Imported(tmp_path, {"dhcpd6.conf": text}, "eth0 2001:db8:1::1/64").document["subnet"]
    assert [each.get("relays") for each in subnets] == [None, ["2001:db8:2::/64"]]
