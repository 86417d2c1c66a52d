"""The guide's steps that merge two Pi-holes, each of which leases half of a range."""

import re
import time
import tomllib
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from ddhcp.migrate import main as importer
from ddhcp.migrate.host_network import HostNetwork
from support.stores import load_store

GUIDE = (Path(__file__).parents[2] / "docs/how-to/change-over.md").read_text().partition("## Merge two Pi-holes")[2]
PIHOLE = """\
[dns]
  interface = "eth0"
[dhcp]
  active = true
  start = "192.168.1.{first}"
  end = "192.168.1.{last}"
  router = "192.168.1.1"
  hosts = ["02:00:5e:10:00:09,192.168.1.9,printer", "02:00:5e:10:00:{host},192.168.1.{host}"]
"""


def in_guide(pattern: str) -> str:
    return str(re.findall(pattern, GUIDE)[0])


def test_both_halves_keep_their_ranges_reservations_and_leases(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(importer, "local_host_network", HostNetwork)
    monkeypatch.chdir(tmp_path)
    for name, first, host in (("one", 100, 11), ("two", 150, 12)):
        Path(name).mkdir()
        Path(name, "pihole.toml").write_text(PIHOLE.format(first=first, last=first + 49, host=host))
        Path(name, "dhcp.leases").write_text(f"{int(time.time()) + 600} 02:00:5e:20:00:{host} 192.168.1.{first} * *\n")

    assert importer.main(in_guide("ddhcp-import (-c .*)").split()) == 0
    converted, *lease_files = in_guide("ddhcp init --from (pair.*)").split()
    text, edits = re.subn("dns-servers = .*", in_guide("`(dns-servers = .*?)`"), Path(converted).read_text())
    assert edits == 1
    Path(converted).write_text(text)
    # As ddhcp init calls the importer.
    assert importer.main(["--keep-config", "--output", converted, "--store", "store", *lease_files]) == 0

    document = tomllib.loads(text)
    (subnet,) = document["subnet"]
    assert sorted(subnet["ranges"]) == ["192.168.1.100-192.168.1.149", "192.168.1.150-192.168.1.199"]
    reserved = sorted(each["address"] for each in document["reservation"])
    assert reserved == ["192.168.1.11", "192.168.1.12", "192.168.1.9"]
    assert document["options"] == {"routers": ["192.168.1.1"], "dns-servers": ["192.168.1.2", "192.168.1.3"]}
    leases = [row for row in load_store(tmp_path / "store").leases if row.state == "leased"]
    holders = {str(IPv4Address(row.address)): row.chaddr[:6].hex(":") for row in leases}
    assert holders == {"192.168.1.100": "02:00:5e:20:00:11", "192.168.1.150": "02:00:5e:20:00:12"}
