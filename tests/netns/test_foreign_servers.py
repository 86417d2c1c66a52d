"""Real foreign DHCP servers are noticed: those that ignore a DHCPINFORM, and those on the server's own machine."""

import json
import random
import re
from contextlib import closing

import pytest

from ddhcp.testbed.dhcpclient import DhcpClient
from ddhcp.testbed.waiting import wait_until
from support.hosts import ROUTER, TIMEOUT_S, Switch
from support.receivers import WebServer

pytestmark = [pytest.mark.netns, pytest.mark.slow]

DHCPD = (
    "echo 'not authoritative; subnet 192.168.1.0 netmask 255.255.255.0 { range 192.168.1.20 192.168.1.29; }'"
    " >/run/conf; touch /run/leases; dhcpd -cf /run/conf -lf /run/leases -pf /run/foreign.pid eth0"
)
DNSMASQ = "dnsmasq -C /dev/null -p 0 -u root --leasefile-ro -F 192.168.1.20,192.168.1.29 -x /run/foreign.pid"
ALERTS = 'alerts.delay = 0\nhook.command = "/etc/ddhcp/hook"\nhook.events = ["new-device"]\n'
NO_PHONE = '[[reservation]]\nmac = "02:00:5e:10:00:02"\ndeny = true\n'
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


@pytest.mark.repetition
def test_a_router_that_wins_a_device_and_a_new_device_are_reported_unasked(isolated, tmp_path):
    with closing(Switch(tmp_path)) as switch, closing(WebServer(ROUTER)) as web:
        host, router = switch.host("attic", "192.168.1.2"), switch.host("old", "192.168.1.9")

        def message_about(title):
            wait_until(lambda: any(title in each["message"] for each in web.received), 2 * TIMEOUT_S, title, 0.2)
            return next(each["message"] for each in web.received if title in each["message"])

        host.run(f"ddhcp init --notify http://{web.address}/alerts")
        host.write("/etc/ddhcp/hook", 'echo "$1 $DDHCP_NAME, $DDHCP_VENDOR, $DDHCP_SUBNET" >>/run/calls')
        host.run("cat >>/etc/ddhcp/lan.toml; ddhcpctl reload; ddhcpctl config set new-devices=true", given=ALERTS)
        assert switch.lease([DhcpClient(bytes.fromhex("b827eb000001"), random.Random(1), hostname=b"doorbell")])

        host.run(
            "cat >/run/deny.toml; ddhcpctl config merge /run/deny.toml", given=NO_PHONE
        )  # so that the router's offer is the first
        router.run(f"{DNSMASQ} --no-ping")
        assert switch.lease([DhcpClient(bytes.fromhex("02005e100002"), random.Random(2), hostname=b"phone")])
        assert re.search(r'Server 192\.168\.1\.9 .*"phone"', message_about("Foreign DHCP server"))
        assert host.run("ddhcpctl check --json || true").stdout.count("other-dhcp-server") == 1
        host.run("ddhcpctl config set accepted-servers=192.168.1.9")
        assert "other-dhcp-server" not in host.run("ddhcpctl check --json || true").stdout

        assert '"doorbell" (B8:27:EB:00:00:01), Raspberry Pi, 192.168.1.' in message_about("New device")
        call = "new-device doorbell, Raspberry Pi, 192.168.1.0/24\n"
        wait_until(lambda: call in host.run("cat /run/calls || true").stdout, TIMEOUT_S, "the hook", 0.2)
