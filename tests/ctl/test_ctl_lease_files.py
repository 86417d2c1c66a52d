"""An export gives another server no name that ddhcp withholds, and says what that server will refuse."""

import json
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from ddhcp.ctl.kea_subnets import KeaSubnets
from ddhcp.ctl.lease_files import dnsmasq_lines, kea_lines
from ddhcp.dhcp6.constants import OPT_CLIENT_FQDN
from support.lived_in.network import GUESTS, HOME, Device
from support.lived_in.virtual import LivedInLan, lived_in
from support.managed_lan6 import Server

__all__ = ["lived_in"]


def exported_names(server: Server) -> dict[str, str]:
    return {line.split()[2]: line.split()[3] for line in server.ctl("export", "--dnsmasq").splitlines()}


@pytest.mark.slow
def test_no_withheld_name_is_exported(lived_in: LivedInLan) -> None:
    hidden = f'[[subnet]]\nnetwork = "{GUESTS}0/24"\ndns-domain = "none"\n'
    hidden += '[[class]]\nname = "private"\nvendor-class = "private"\ndns-domain = "none"\n'
    gateway = '[[reservation]]\nmac = "02:00:5e:10:03:10"\nhostname = "gateway"'
    lived_in.servers[0].ask("config-merge", toml=hidden + gateway)
    lived_in.pass_time(10)
    withheld = [Device(name, 0x300 + number) for number, name in enumerate(("wpad", "Cellar", "Printer", "TV"))]
    withheld += [Device("visitor", 0x308, GUESTS), Device("spy", 0x309, vendor_class=b"private")]
    lived_in.residents.move_in([*withheld, Device("reserved", 0x310)])
    for name in (b"six", b"isatap"):
        lived_in.client(options={OPT_CLIENT_FQDN: bytes((1, len(name))) + name}).boot()
    lived_in.pass_time(10)
    addresses = lived_in.residents.addresses
    for server in lived_in.servers:
        names = exported_names(server)
        assert {names[addresses[device.name]] for device in withheld} == {"*"}
        assert [names[addresses[name]] for name in ("laptop", "reserved", "tv")] == ["laptop", "gateway", "*"]
        assert names[f"{HOME}110"] == "printer"
        assert {name for address, name in names.items() if ":" in address} == {"six", "*"}
    server.api.why_no_dns_name = {int(IPv4Address(addresses["TV"])): "it belongs to another"}.get
    names = exported_names(server)
    assert [names[addresses[name]] for name in ("tv", "TV")] == ["tv", "*"]


def lease(client_id: bytes = b"") -> dict[str, object]:
    hardware = {"hardware_type": 1, "hardware_address": "02:00:5E:10:00:01"}
    return {"address": "10.0.0.1", "expires_in_s": 60, "client_id": client_id.hex(), **hardware}


@pytest.mark.parametrize(("count", "warns"), [(1000, False), (1001, True)])
def test_the_limit_of_dnsmasq_is_named(count: int, warns: bool, capsys: pytest.CaptureFixture[str]) -> None:
    prefix = {"type": "prefix", "address": "2001:db8::/56"}
    assert len(list(dnsmasq_lines([lease()] * count + [prefix], 0))) == count
    assert ("dhcp-lease-max" in capsys.readouterr().err) == warns


@pytest.mark.parametrize(("size", "warns"), [(0, False), (1, True), (2, False), (128, False), (129, True)])
def test_identifiers_that_kea_refuses_are_named(
    size: int, warns: bool, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "kea").write_text(json.dumps({"Dhcp4": {"subnet4": [{"id": 1, "subnet": "10.0.0.0/24"}]}}))
    assert len(list(kea_lines([lease(bytes(size))], KeaSubnets(tmp_path / "kea"), 0))) == 2
    assert ("10.0.0.1" in capsys.readouterr().err) == warns
