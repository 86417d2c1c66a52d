"""A file that a copied configuration implies is imported from the copy, or the report names it."""

from ipaddress import IPv4Interface
from pathlib import Path

import pytest
from imported import NOW

from ddhcp.migrate.host_network import HostNetwork
from ddhcp.migrate.model import ImportModel
from ddhcp.migrate.reader_dispatch import read_all
from ddhcp.migrate.report import Severity

MAC = "02:00:5e:10:00:01"
RANGE = "dhcp-range=10.0.0.100,10.0.0.199,12h\n"
OPENWRT = "config dnsmasq\noption readethers 1\nconfig dhcp lan\noption interface lan\n"
PIHOLE = f'[dhcp]\nactive = true\nstart = "10.0.0.100"\nend = "10.0.0.199"\nhosts = ["{MAC},nas"]\n'
DHCPD = 'omapi-port 7911;\nlease-file-name "/old/dhcpd.leases";\nsubnet 10.0.0.0 netmask 255.255.255.0 {}\n'
IMPLIED = {
    "ethers": f"{MAC} 10.0.0.20  # nas\n",
    "hosts": "10.0.0.20 nas\n",
    "dhcpd.leases": f"host nas {{\n dynamic;\n hardware ethernet {MAC};\n fixed-address 10.0.0.20;\n}}\n",
}


def read(*paths: Path) -> tuple[list[str], str]:
    """Return the reserved addresses, and what the report says about changed service."""
    model = ImportModel()
    read_all(paths, model, HostNetwork([("br-lan", IPv4Interface("10.0.0.1/24"))]), NOW)
    reserved = [str(host.address) for host in model.hosts if host.address]
    return reserved, "\n".join(note.text for note in model.notes if note.severity is Severity.SERVICE)


@pytest.mark.parametrize(
    ("name", "text", "implied"),
    [
        ("dnsmasq.conf", f"{RANGE}read-ethers", "ethers"),
        ("dnsmasq.d/lan.conf", f"{RANGE}read-ethers", "ethers"),
        ("dnsmasq.conf", f"{RANGE}dhcp-host={MAC},nas", "hosts"),
        ("config/dhcp", OPENWRT, "ethers"),
        ("dhcp", OPENWRT, "ethers"),
        ("pihole/pihole.toml", PIHOLE, "hosts"),
        ("dhcpd.conf", DHCPD, "dhcpd.leases"),
    ],
)
def test_a_reservation_is_imported_or_its_file_is_named(tmp_path, name, text, implied):
    path = tmp_path / name
    path.parent.mkdir(exist_ok=True)
    path.write_text(text)
    reserved, report = read(path)
    assert not reserved
    assert f"/{implied} " in report
    (tmp_path / implied).write_text(IMPLIED[implied])
    assert read(path) == read(path.parent) == read(tmp_path / implied, path) == (["10.0.0.20"], "")
