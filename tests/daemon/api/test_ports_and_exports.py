"""Switch ports in every view, drift and dropped relays in a preview, and the leases for another server."""

import csv
import json
import time
from ipaddress import ip_network
from pathlib import Path

import pytest

from ddhcp.ctl.connection import CtlError
from ddhcp.ctl.kea_subnets import KeaSubnets
from ddhcp.daemon.rows import port_text
from ddhcp.dhcp6 import Relay
from ddhcp.dhcp6.constants import OPT_INTERFACE_ID
from ddhcp.migrate.dnsmasq import leases as dnsmasq_leases
from ddhcp.migrate.kea import leases as kea_leases
from ddhcp.migrate.model import ImportModel
from support.dhcp6 import address
from support.lived_in.network import ANNEX, RELAY, Device, shared_configuration
from support.lived_in.virtual import LivedInLan, lived_in

__all__ = ["lived_in"]

KEA4 = """{"Dhcp4": { // the site
  "subnet4": [{"id": 7, "subnet": "192.168.1.0/24", "t1-percent": .5,},],
  "shared-networks": [<?include "annex.json"?>] }}"""
KEA6 = {"id": 6, "subnet": "2001:db8:1::/64", "pd-pools": [{"prefix": "2001:db8:1000::", "prefix-len": 48}]}


class SwappedRouter(Device):
    mac = b"\2\0\0\0\0\x99"


@pytest.mark.parametrize(("value", "text"), [("Büro 3".encode(), "Büro 3"), (b"\0\4\xff", "00:04:ff"), (b"", None)])
def test_a_port_is_text_if_it_is_text(value: bytes, text: str | None) -> None:
    assert port_text(value) == text


@pytest.mark.slow
def test_ports_are_shown_and_found(lived_in: LivedInLan) -> None:
    for server in lived_in.servers:
        assert [(x["address"], x["circuit_id"]) for x in server.json("leases", "PORT22")["clients"]] == [
            (f"{ANNEX}5", "port22")
        ]
    assert sum("port22" in server.ctl("leases", "--here", "port22") for server in lived_in.servers) == 1
    assert "port22" in server.ctl("leases")
    assert "port port22" in server.ctl("reserve")
    assert "It is connected to port port22." in server.json("explain", f"{ANNEX}5")["because"]
    (device,) = json.loads(server.http("/api/v1/devices?search=port22"))["devices"]
    assert device["circuit_id"] == "port22"

    lived_in.client(relays=[Relay(0, address("2001:db8:1::fe"), 1, {OPT_INTERFACE_ID: b"Gi1/0/6"})]).boot()
    for each in lived_in.servers:
        assert [x["circuit_id"] for x in each.json("leases", "Gi1/0/6")["clients6"]] == ["Gi1/0/6"] * 2

    router = SwappedRouter("router", 22, ANNEX)
    assert lived_in.residents.boot(router) != f"{ANNEX}5"
    said = server.json("explain", router.mac.hex(":"))["reservation"]
    assert "02:00:5E:10:00:16" in said
    assert f"`ddhcpctl release {ANNEX}5`" in said


@pytest.mark.slow
def test_a_preview_tells_drift_and_a_dropped_relay(lived_in: LivedInLan, tmp_path: Path) -> None:
    server = lived_in.servers[0]
    file = tmp_path / "git.toml"
    text = shared_configuration("client0")
    file.write_text(text.replace('"7d"', "604800"))
    assert "No changes" in server.ctl("config", "apply", "-n", "--exit-code", str(file))
    file.write_text(text.replace(f'relays = "{RELAY}"', f'relays = ["{RELAY}", "{ANNEX}2"]'))
    server.ctl("config", "apply", "-n", "--exit-code", str(file), status=1)
    assert "no longer accepted" not in server.ctl("config", "apply", "-n", str(file))
    file.write_text(text.replace(f'relays = "{RELAY}"', f'relays = "{ANNEX}2"'))
    assert f"the relay {RELAY} is no longer accepted" in server.ctl("config", "apply", "-n", str(file))


@pytest.mark.slow
def test_exported_leases_read_back(lived_in: LivedInLan, tmp_path: Path) -> None:
    (tmp_path / "4.conf").write_text(KEA4)
    (tmp_path / "annex.json").write_text(json.dumps({"subnet4": [{"id": 8, "subnet": "192.168.2.0/23"}]}))
    (tmp_path / "6.conf").write_text(json.dumps({"Dhcp6": {"subnet6": [KEA6]}}))
    server = lived_in.servers[1]
    from_kea, from_dnsmasq = ImportModel(), ImportModel()
    for name, ids in (("4.conf", {"7", "8"}), ("6.conf", {"6"})):
        text = server.ctl("export", "--kea", str(tmp_path / name))
        assert {row["subnet_id"] for row in csv.DictReader(text.splitlines())} == ids
        kea_leases.read(text, name, from_kea, time.time())
    dnsmasq_leases.read(server.ctl("export", "--dnsmasq"), "leases", from_dnsmasq, time.time())
    assert not from_kea.notes
    assert not from_dnsmasq.notes
    residents = lived_in.residents
    leases = {str(address): lease for address, lease in from_dnsmasq.leases.items()}
    assert {name: leases[x].client_id for name, x in residents.addresses.items()} == {
        name: device.client_id for name, device in residents.devices.items()
    }
    assert leases[residents.addresses["nas"]].ends_at is None
    in_kea = {x: (each.hardware, each.client_id) for x, each in from_kea.leases.items()}
    in_subnets = {x: each for x, each in from_dnsmasq.leases.items() if x not in ip_network("192.168.4.0/24")}
    assert in_kea == {x: (each.hardware, each.client_id) for x, each in in_subnets.items()}
    assert sorted(each.prefixlen for each in from_kea.dhcp6.leases) == [56, 128]
    assert [each.prefixlen for each in from_dnsmasq.dhcp6.leases] == [128]


@pytest.mark.parametrize("text", ["", "[]", '{"Dhcp4": {"subnet4": [{"subnet": "10.0.0.0/8"}]}}', '<?include "k"?>'])
def test_an_unfit_configuration_of_kea_is_refused(tmp_path: Path, text: str) -> None:
    (tmp_path / "k").write_text(text)
    with pytest.raises(CtlError, match=str(tmp_path)):
        KeaSubnets(tmp_path / "k")
