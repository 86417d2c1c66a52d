"""``ddhcpctl check`` names a home router among a mesh node's devices, and an address that two nodes have."""

import json
from contextlib import closing
from pathlib import Path

import pytest

from support.hosts import Host, Switch
from support.setup_site import FIRST, SECOND, switch

__all__ = ["switch"]  # fixtures

pytestmark = [pytest.mark.netns, pytest.mark.slow]

COMMON, HOME_ROUTER = "10.0.0.1", "192.168.0.1"


def findings(node: Host) -> dict[str, str]:
    found = json.loads(node.run("ddhcpctl check --json", status=1).stdout)["findings"]
    return {each["name"]: each["text"] for each in found}


def test_the_first_check_names_both_causes(switch: Switch, tmp_path: Path) -> None:
    with closing(Switch(tmp_path, "devices", "10.0.0.9")) as devices:
        node, neighbour = switch.host("mill", FIRST), switch.host("barn", SECOND)
        devices.add_interface(node, "anygw", COMMON)
        neighbour.run(f"ip address add {COMMON}/24 dev eth0")
        node.run("echo 1 >/proc/sys/net/ipv4/ip_forward; ddhcp init --yes --mesh -c anygw -i eth0 --dns this-server")
        assert list(findings(node)) == ["dns-failing"]

        neighbour.run(f"ip address add {FIRST}/24 dev eth0")
        router = devices.host("router", "10.0.0.8")
        router.run(f"ip address flush eth0; ip address add {HOME_ROUTER}/24 dev eth0")
        # By default, dnsmasq pings an address for three seconds before it offers it.
        router.run("dnsmasq -C /dev/null --port=0 --leasefile-ro --dhcp-range=192.168.0.100,192.168.0.200")
        found = findings(node)
    assert f"mill has the address {FIRST} on eth0" in found.pop("address-conflict")
    assert HOME_ROUTER in found.pop("other-dhcp-server")
    assert not found
