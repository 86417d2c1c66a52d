"""Which of the old server's subnets ``ddhcp init --from`` misses in a configuration that the operator has edited."""

import argparse

import pytest

from ddhcp.setup import instance
from ddhcp.setup.old_files import OldFiles

pytestmark = pytest.mark.slow

DHCPD = """
subnet 10.91.0.0 netmask 255.255.255.0 { range 10.91.0.50 10.91.0.99; }
subnet 10.92.0.0 netmask 255.255.255.0 { range 10.92.0.50 10.92.0.99; }
subnet 10.93.0.0 netmask 255.255.255.0 { }
subnet 10.94.0.0 netmask 255.255.255.0 { }
host printer { hardware ethernet 02:00:5e:10:00:02; fixed-address 10.93.0.7; }
"""
DHCPD6 = "subnet6 2001:db8:9::/64 { range6 2001:db8:9::100 2001:db8:9::1ff; }"
# The second subnet is what ddhcp-import --network writes to keep ddhcp out of a network.
PARTIAL = 'subnet = [{ network = "10.91.0.0/24" }, { network = "10.92.0.0/24", reservations-only = true }]'
RESHAPED = """
subnet = [
    { network = "10.91.0.0/23" },
    { network = "10.92.0.0/24", reservations-only = true },
    { network = "10.93.0.0/25", reservations-only = true },
    { network = "2001:db8:9::/64" },
]
class = [{ name = "phones", vendor-class = "phone", ranges = ["10.92.0.50-10.92.0.99"] }]
reservation = [{ mac = "02:00:5e:10:00:02", address = "10.93.0.7" }]
"""


@pytest.mark.parametrize(
    ("edited", "left_out"),
    [(PARTIAL, ["10.92.0.0/24", "10.93.0.0/24", "2001:db8:9::/64"]), (RESHAPED, [])],
    ids=["partial", "reshaped"],
)
def test_a_subnet_is_left_out_if_only_the_old_server_leases_there(tmp_path, monkeypatch, edited, left_out):
    monkeypatch.setattr(instance, "SERVICE_CONFIGURATIONS", tmp_path)
    texts = {tmp_path / "dhcpd.conf": DHCPD, tmp_path / "dhcpd6.conf": DHCPD6, tmp_path / "edited.toml": edited}
    for path, text in texts.items():
        path.write_text(text)
    options = argparse.Namespace(old_files=list(texts), address=["10.91.0.1/24"], client_interface=["absent0"])
    files = OldFiles(options, instance.Instance("lan"))
    files.convert()
    assert files.left_out == left_out


def test_the_tsig_key_is_installed_beside_the_configuration(tmp_path, monkeypatch):
    (tmp_path / "etc").mkdir()
    monkeypatch.setattr(instance, "SERVICE_CONFIGURATIONS", tmp_path / "etc")
    edited = f'{PARTIAL}\n[ddns]\nservers = ["10.91.0.53"]\nkey-file = "{tmp_path}/edited.tsig"\n'
    texts = {tmp_path / "dhcpd.conf": DHCPD, tmp_path / "edited.toml": edited}
    for path, text in {**texts, tmp_path / "edited.tsig": "hmac-sha256:k:c2VjcmV0\n"}.items():
        path.write_text(text)
    lan = instance.Instance("lan")
    OldFiles(argparse.Namespace(old_files=list(texts), address=[], client_interface=["absent0"]), lan).convert()
    assert f'key-file = "{lan.file("tsig")}"' in lan.config.read_text()
    assert lan.file("tsig").read_text() == "hmac-sha256:k:c2VjcmV0\n"
