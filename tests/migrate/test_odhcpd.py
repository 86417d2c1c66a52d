"""OpenWrt's DHCPv6 service moves to ddhcp."""

from __future__ import annotations

from ipaddress import IPv6Address
from pathlib import Path

import pytest
from imported6 import LAN, TOMORROW, Imported6

from ddhcp.dhcp6 import constants as c
from support.dhcp6 import NA, PD, ia

DUID, SERVER = "0003000102005e000001", "0004" + "ab" * 16
NETWORK = f"""config globals globals
option ula_prefix fd00:1::/48
option dhcp_default_duid {SERVER}
config interface lan
option device eth0
option proto static
option ipaddr 10.1.0.1/24
option ip6assign 60
option ip6hint 10
"""
DHCP = f"""config dnsmasq
option domain home.example
option rapidcommit 1
config dhcp lan
option dhcpv6 server
option ra server
list ntp fd00:1::123
config host
option name nas
option mac 02:00:5e:00:00:01
option ip 10.1.0.23
config host
option name printer
option duid {DUID}%1
option hostid 5a
option leasetime 10m
config boot6
option url tftp://a/any
config boot6
option url tftp://a/efi
option arch 7
"""
PROVIDER = "config interface wan6\noption proto dhcpv6\n"


def commands(result: Imported6) -> list[str]:
    return [line for lines in result.model.next_steps.values() for line in lines if "disabled" in line]


def test_clients_get_what_odhcpd_gave(tmp_path: Path) -> None:
    result = Imported6(tmp_path, {"dhcp": DHCP, "network": NETWORK, "hosts": ""}, LAN)
    result._own = ((int(IPv6Address("fd00:1:0:10::1")), 64),)
    assert result.notes == result.noted("router advertisements")
    got = result.gets({61: b"\0\7"}, kinds=(NA, PD))
    address, prefix = got.pop("held")
    assert IPv6Address("fd00:1:0:10::100") <= IPv6Address(address) <= IPv6Address("fd00:1:0:10::fff")
    assert prefix in [f"fd00:1:0:{each}::/62" for each in ("14", "18", "1c")]
    assert got.pop("times") == (1350, 2160, 2700, 5400)
    assert {key: str(value).strip('"') for key, value in got.items()} == {
        "dns-servers": "fd00:1:0:10::1", "domain-search": "home.example", "boot-url": "tftp://a/efi",
        "ntp-servers": "fd00:1::123", "sntp-servers": "fd00:1::123",
    }  # fmt: skip
    assert result.gets(mac="02:00:5e:00:00:01")["held"] == ["fd00:1:0:10::23"]
    printer = result.gets(duid=DUID)
    assert (printer["held"], printer["times"][3]) == (["fd00:1:0:10::5a"], 600)
    assert result.document["dhcp"]["route-prefixes"]
    assert commands(result) == ["uci set dhcp.lan.dhcpv4=disabled", "uci set dhcp.lan.dhcpv6=disabled"]


def test_a_client_renews_its_lease_with_the_duid_of_odhcpd(tmp_path: Path) -> None:
    leases = f"# eth0 0003000102005e000009 1 tv {TOMORROW} abc 128 fd00:1:0:10::abc/128\n"
    result = Imported6(tmp_path, {"dhcp": DHCP, "network": NETWORK, "odhcpd": leases}, LAN, "eth0 fd00:1:0:10::1/60")
    assert result.counts.running == 1
    client = result.client(duid="0003000102005e000009")
    client.server_id, client.ias = bytes.fromhex(SERVER), [ia(NA, "fd00:1:0:10::abc")]
    assert client.renew() == ["fd00:1:0:10::abc"]
    assert client.reply.options[c.OPT_SERVER_ID].hex() == SERVER


@pytest.mark.parametrize(
    ("network", "networks"),
    [
        (NETWORK + PROVIDER, ["::/64"]),
        (NETWORK.replace("ip6assign 60", "ip6assign 80") + PROVIDER, []),
        (NETWORK.replace("ip6assign 60", "ip6assign 64") + PROVIDER, ["::/64"]),
        (NETWORK + "list ip6class local\n" + PROVIDER, ["fd00:1:0:10::/64"]),
        (NETWORK.replace("ip6assign 60", "ip6addr 2001:db8::1/64") + PROVIDER, ["2001:db8::/64"]),
        (NETWORK + "config interface wan\nlist ip6prefix 2001:db8::/56", ["2001:db8:0:10::/64", "fd00:1:0:10::/64"]),
        (NETWORK.replace("option ip6hint 10", "config interface guest\noption ip6assign 64"), []),
    ],
)
def test_which_prefixes_move(tmp_path: Path, network: str, networks: list[str]) -> None:
    result = Imported6(tmp_path, {"dhcp": DHCP, "network": network}, LAN)
    assert [each["network"] for each in result.document["subnet"][1:]] == networks
    assert bool(result.noted("odhcpd keeps serving DHCPv6")) == (not networks) == (len(commands(result)) == 1)


@pytest.mark.parametrize("delegates", [0, 1])
def test_of_a_providers_60_the_first_64_is_served_and_the_loss_is_named(tmp_path: Path, delegates: int) -> None:
    dhcp = DHCP.replace("option ra server", f"option dhcpv6_pd {delegates}")
    result = Imported6(tmp_path, {"dhcp": dhcp, "network": NETWORK + PROVIDER}, LAN)
    result._own = ((int(IPv6Address("2001:db8:0:10::1")), 60),)
    got = result.gets(mac="02:00:5e:00:00:01")
    assert (got["held"], got["dns-servers"]) == (["2001:db8:0:10::23"], "2001:db8:0:10::1")
    assert len(result.noted('prefix-pools = [{ prefix = "::/60", length = 62 }]')) == delegates
