"""Real foreign DHCP servers are noticed: those that ignore a DHCPINFORM, and those on the server's own machine."""

import json
from contextlib import closing

import pytest

from ddhcp.testbed.waiting import wait_until
from support.hosts import TIMEOUT_S, Switch

pytestmark = [pytest.mark.netns, pytest.mark.slow]

DHCPD = (
    "echo 'not authoritative; subnet 192.168.1.0 netmask 255.255.255.0 { range 192.168.1.20 192.168.1.29; }'"
    " >/run/conf; touch /run/leases; dhcpd -cf /run/conf -lf /run/leases -pf /run/foreign.pid eth0"
)
DNSMASQ = "dnsmasq -C /dev/null -p 0 -u root --leasefile-ro -F 192.168.1.20,192.168.1.29 -x /run/foreign.pid"
STOP = "pid=$(cat /run/foreign.pid); kill $pid; while kill -0 $pid; do sleep 0.1; done; rm -f /run/foreign.pid"


def texts(problems, name):
    return " ".join(each["text"] for each in problems if each["name"] == name)


def test_foreign_servers_are_named(isolated, tmp_path):
    with closing(Switch(tmp_path)) as switch:
        host, other = switch.host("attic", "192.168.1.2"), switch.host("old", "192.168.1.9")

        def link_fault():
            return texts(host.json("ddhcpctl status")["problems"], "client-link-down")

        def checked():
            return texts(json.loads(host.run("ddhcpctl check --json || true").stdout)["findings"], "other-dhcp-server")

        host.run(f"ip -4 address flush dev eth0; {DNSMASQ}; ddhcp -d -L -c eth0 -i eth0 -N 192.168.1.0/24")
        host.run("ip address add 192.168.1.2/24 dev eth0")
        wait_until(lambda: "port 67 is taken" in link_fault(), TIMEOUT_S, "the cause", 0.2)
        host.run(STOP)
        wait_until(lambda: not link_fault(), TIMEOUT_S, "the service", 0.2)

        other.run(DHCPD)
        found = checked()
        assert "192.168.1.9" in found
        assert "itself" not in found
        for command in (f"{DNSMASQ} --bind-dynamic", DHCPD):
            host.run(command)
            assert "a program on attic itself" in checked(), command
            host.run(STOP)
        assert not host.json("ddhcpctl status")["statistics"]["dhcp.recv_discover"]
