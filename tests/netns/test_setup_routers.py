"""A router and its partners give devices what the set-up has printed, after a power cut and with old files."""

from collections.abc import Iterator, Sequence
from contextlib import closing
from itertools import permutations
from pathlib import Path

import pytest

from ddhcp.dhcp import constants as c
from support import releases
from support.hosts import Host, Switch
from support.setup_site import AWAIT_EXIT, FIRST, SECOND, clients, switch

__all__ = ["switch"]  # fixtures

pytestmark = [pytest.mark.netns, pytest.mark.slow]

UPLINK, OUTSIDE = "192.168.2.2", "192.168.2.7"
START = {
    "ddhcp": "ddhcp -d -F /etc/ddhcp/lan.toml",
    "resolver": f"dnsmasq -C /dev/null --pid-file=/run/resolver.pid --no-resolv --no-hosts --address=/#/{OUTSIDE}",
    "forwarding": "echo 1 >/proc/sys/net/ipv4/ip_forward",
}
POWER_CUT = """
for pid in $(cat /run/resolver.pid; find /run/ddhcp -name ddhcp.pid -exec cat {} +); do
    kill -9 $pid
    while kill -0 $pid; do sleep 0.1; done
done
echo 0 >/proc/sys/net/ipv4/ip_forward
"""
ON_LEASE = """#!/bin/sh
ip -4 address flush eth0
[ "$1" = bound ] || exit 0
ip address add $ip/$mask dev eth0
ip route add default via $router
echo nameserver $dns >/etc/resolv.conf
"""


@pytest.fixture
def router(switch: Switch, tmp_path: Path) -> Iterator[Host]:
    """A router with a resolver. It uses another DNS server itself, which does not answer."""
    with closing(Switch(tmp_path, "uplink", "192.168.2.1")) as uplink:
        host = switch.host("attic", FIRST)
        uplink.add_interface(host, "eth1", UPLINK)
        uplink.host("outside", OUTSIDE).run(f"ip route replace default via {UPLINK}")
        host.run(f"ip route replace default via {OUTSIDE}; echo nameserver {OUTSIDE} >/etc/resolv.conf")
        host.run(f"{START['forwarding']}; {START['resolver']}")
        yield host


@pytest.fixture
def phone(switch: Switch) -> Host:
    host = switch.host("phone", "192.168.1.9")
    host.write("/etc/on-lease", ON_LEASE)
    host.run("chmod +x /etc/on-lease")
    return host


def assert_online_after_power_cut(router: Host, phone: Host, order: Sequence[str]) -> None:
    """The phone takes its lease as soon as ddhcp runs, and does not ask again."""
    router.run(POWER_CUT)
    for service in order:
        router.run(START[service])
        if service == "ddhcp":
            phone.run("udhcpc -f -q -n -t 60 -T 1 -i eth0 -s /etc/on-lease")
    assert f"from {OUTSIDE}" in phone.run("busybox ping -4 -c 1 -W 20 outside.example").stdout, order


def test_a_device_is_online_in_whichever_order_the_services_start(router: Host, phone: Host) -> None:
    printed = router.json("ddhcp init -c eth0")
    assert printed["routers"] == printed["dns_servers"] == [FIRST]
    for order in permutations(START):
        assert_online_after_power_cut(router, phone, order)


def test_so_it_is_after_an_upgrade_from_a_set_up_that_stored_nothing(router: Host, phone: Host, tmp_path: Path) -> None:
    router.run(f"PYTHONPATH={releases.extract('0.9.0', tmp_path)} ddhcp init --yes -c eth0")
    assert "routers" not in router.run("ddhcpctl config show").stdout
    router.run(f"ddhcpctl drain; {AWAIT_EXIT}; {START['ddhcp']}; ddhcpctl options")
    assert_online_after_power_cut(router, phone, list(START))


@pytest.mark.repetition
def test_a_partner_that_gains_a_vpn_goes_on_naming_the_router(switch: Switch, router: Host) -> None:
    nas = switch.host("cellar", SECOND)
    nas.run(f"ip route replace default via {FIRST}; echo nameserver {FIRST} >/etc/resolv.conf; {START['forwarding']}")
    nas.run(router.json("ddhcp init -c eth0")["join_command"])
    assert "this-server" not in router.run("ddhcpctl config show").stdout
    nas.run("""
        echo nameserver 10.77.0.53 >/etc/resolv.conf; ip link add vpn0 up type bridge
        ip address add 10.77.0.7/24 dev vpn0; ip route replace default dev vpn0
    """)
    router.run(f"ddhcpctl drain; {AWAIT_EXIT}")
    (client,) = clients(1)
    assert switch.lease([client])
    assert (client.option(c.OPT_ROUTER), client.option(c.OPT_DNS)) == (FIRST, FIRST)
