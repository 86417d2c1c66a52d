"""Configuration files with IPv6 subnets."""

from ddhcp.core.policy import Policy
from ddhcp.daemon.links.interfaces import Interface
from ddhcp.settings import Settings, combine, parse
from ddhcp.settings.policy import make_policy

LAN = Interface("client0", 2, b"\2" * 6, 1500, True, (0x0A000002, 24), None)
SUBNET = '[[subnet]]\nnetwork = "2001:db8:1::/64"\n'
POOLS = 'prefix-pools = [{ prefix = "2001:db8:1000::/40", length = 56 }]\n'
HOST, OTHER = (f'[[reservation]]\nmac = "02:00:00:00:00:0{number}"\n' for number in (1, 2))
DUAL_STACK = f"""
[dhcp]
preferred-lifetime = 100
boot-url = "tftp://[2001:db8:1::9]/boot.efi"
force-options6 = ["sol-max-rt"]
relays = ["10.0.5.1", "2001:db8:5::1"]
ranges = ["10.0.0.100-10.0.0.199", "2001:db8:1::100-2001:db8:1::1ff"]
[options]
dns-servers = ["10.0.0.1", "2001:db8:1::53"]
ntp-servers = "2001:db8:1::123"
domain-search = ["a.example.org", "b.example.org"]
[options6]
sol-max-rt = 3600
65001 = "hex:01:02"
[[class]]
name = "routers"
vendor-class = "x"
ranges = ["10.0.0.10-10.0.0.19", "2001:db8:1::10-2001:db8:1::19"]
options = {{ dns-servers = "2001:db8:1::54" }}
options6 = {{ aftr-name = "aftr" }}
[[class]]
name = "unwanted"
vendor-class = "y"
subnets = ["2001:db8:1::/64"]
deny = true
[[subnet]]
network = "10.0.0.0/24"
{SUBNET}prefix-pools = [{{ prefix = "2001:db8:1000::/40", length = 56, only = ["routers"] }}]
options = {{ 31 = "2001:db8:1::31", domain-name = "hall.example.org" }}
force-options = [31]
{HOST}address = ["10.0.0.7", "2001:db8:1::7"]
prefix = "2001:db8:1000:100::/56"
[[reservation]]
duid = "00:03:00:01:02:00:00:00:00:09"
address = "2001:db8:1::9"
"""


def settings_of(text: str) -> Settings:
    return combine(parse(text.encode(), "f"), Settings())


def policy_of(text: str) -> Policy:
    return make_policy(settings_of(text))
