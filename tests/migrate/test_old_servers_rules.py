"""The import reads the files and serves the interfaces that the old server did, and reports what stays with it."""

import os
from pathlib import Path

import pytest
from imported import Imported

LAN, GUEST = "eth0 10.1.0.1/24", "eth1 10.2.0.1/24"
RANGES = "dhcp-range=10.1.0.10,10.1.0.99\ndhcp-range=10.2.0.10,10.2.0.99\n"
PIHOLE = '[dhcp]\nstart = "10.1.0.10"\nend = "10.1.0.99"\n'
NETWORK = """config interface lan
option device eth0
option ipaddr 10.1.0.1/24
config interface guest
option ipaddr 10.2.0.1/24
"""
POOLS = "config dhcp lan\nconfig dhcp guest\n"
SUBNET = "subnet 10.1.0.0 netmask 255.255.255.0 { range 10.1.0.10 10.1.0.99; }\n"


def host_files(*names: str) -> dict[str, str | bytes]:
    """Make files in dnsmasq.d that each reserve an address, under a host name that tells the file."""
    return {
        f"dnsmasq.d/{name}": f"dhcp-host=02:00:5e:00:00:0{n},10.1.0.20{n},{name.strip('#~').replace('.', '-')}"
        for n, name in enumerate(names)
    }


@pytest.mark.parametrize(
    ("files", "names"),
    [
        ({"pihole.toml": f"{PIHOLE}[misc]\netc_dnsmasq_d = true"}, "a-conf"),
        ({"pihole.toml": PIHOLE}, ""),
        ({"dnsmasq.conf": RANGES}, "a-conf b-bak"),
        ({"dnsmasq.conf": f"{RANGES}conf-dir=dnsmasq.d"}, "a-conf b-bak c-dpkg-old"),
        ({"dnsmasq.conf": f"{RANGES}conf-dir=dnsmasq.d,*.conf"}, "a-conf"),
        ({"dnsmasq.conf": f"{RANGES}conf-dir=dnsmasq.d,*.conf\ndhcp-hostsfile=dnsmasq.d/b.bak"}, "a-conf b-bak"),
        ({"dnsmasq.conf": RANGES, "default/dnsmasq": "#CONFIG_DIR=/absent/dnsmasq.d"}, ""),
        ({"dnsmasq.conf": RANGES, "default/dnsmasq": "CONFIG_DIR=/absent/dnsmasq.d,.bak"}, "a-conf c-dpkg-old"),
        ({"dnsmasq.conf": "bad", "default/dnsmasq": 'DNSMASQ_OPTS="-C dnsmasq.d/b.bak -F10.1.0.7,10.1.0.9"'}, "b-bak"),
    ],
)
def test_included_files(
    tmp_path: Path, files: dict[str, str | bytes], names: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    exists = os.path.exists
    monkeypatch.setattr("os.path.exists", lambda path: Path(path).is_relative_to(tmp_path) and exists(path))
    result = Imported(tmp_path, files | host_files("a.conf", "b.bak", "c.dpkg-old", "d.conf~", "#e#"), LAN, GUEST)
    assert sorted(each["hostname"] for each in result.document.get("reservation", ())) == names.split()
    assert ["another file instead" in note for note in result.notes] == [True] * (files.get("dnsmasq.conf") == "bad")


def served(result: Imported) -> list[str]:
    return [name for name in ("eth0", "eth1") if result.offered_options(interface=name)]


@pytest.mark.parametrize(
    ("server", "guest", "interfaces"),
    [
        ("list interface eth0\nlist interface eth1", "option device eth1", "eth0 eth1"),
        ("list interface lan\nlist interface eth1", "", "eth0 eth1"),
        ("list interface eth*\nlist notinterface lan", "option device eth1", "eth1"),
        ("list notinterface eth1", "option device eth1", "eth0"),
        ("list listen_address 10.2.0.1", "option device eth1", "eth1"),
        ("", "option device eth1\noption disabled 1", "eth0"),
        ("", "", "eth0 eth1"),
    ],
)
def test_openwrt_interfaces(tmp_path: Path, server: str, guest: str, interfaces: str) -> None:
    files: dict[str, str | bytes] = {"dhcp": f"config dnsmasq\n{server}\n{POOLS}", "network": NETWORK + guest}
    assert served(Imported(tmp_path, files, LAN, GUEST)) == interfaces.split()


def test_a_wireless_network_without_a_known_device_is_reported(tmp_path: Path) -> None:
    (note,) = Imported(tmp_path, {"dhcp": POOLS, "network": NETWORK}).notes
    assert note.startswith("guest (10.2.0.0/24): the network has no device")


def test_debians_start_options_exclude_an_interface(tmp_path: Path) -> None:
    defaults = 'DNSMASQ_EXCEPT="eth0"\nDNSMASQ_EXCEPT=lo\nDNSMASQ_EXCEPT="$DNSMASQ_EXCEPT eth1"  # guests'
    assert served(Imported(tmp_path, {"dnsmasq.conf": RANGES, "default/dnsmasq": defaults}, LAN, GUEST)) == ["eth0"]


def test_the_last_interface_list_of_dhcpd_counts(tmp_path: Path) -> None:
    defaults = 'INTERFACESv4="eth1"\nINTERFACESv4="eth0"\nINTERFACES="eth1"'
    files: dict[str, str | bytes] = {"old.conf": SUBNET + SUBNET.replace("10.1.", "10.2."), "defaults": defaults}
    assert served(Imported(tmp_path, files, LAN, GUEST)) == ["eth0"]


def test_a_host_keeps_its_address_beside_a_foreign_hardware_address(tmp_path: Path) -> None:
    text = f"{RANGES}dhcp-host=02:00:5e:00:00:01,10.1.0.5,desk,01:02:00:5e:00:00:01"
    result = Imported(tmp_path, {"old.conf": text}, LAN, GUEST)
    assert result.offered_options(mac="02:00:5e:00:00:01")["address"] == "10.1.0.5"
    assert "not an Ethernet address" in result.notes[0]
