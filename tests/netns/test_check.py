"""``ddhcpctl check`` finds the faults that are planted in a pair made by ``ddhcp init`` and ``ddhcp join``."""

import contextlib
import json
import socket
import subprocess
import threading

import dns.flags
import dns.message
import dns.rcode
import pytest

from ddhcp.testbed.waiting import wait_until
from support.hosts import ROUTER, TIMEOUT_S, Switch
from support.testbed.lan import new_clients

pytestmark = [pytest.mark.netns, pytest.mark.slow]

FIRST, SECOND = "192.168.1.2", "192.168.1.3"
LAN, LAN6 = "192.168.1.0/24", "2001:db8:1::/64"


class Resolver:
    """A DNS server on the router that answers every query with ``rcode``."""

    def __init__(self):
        self.rcode = dns.rcode.NOERROR
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.bind((ROUTER, 53))
        self._thread = threading.Thread(target=self._serve)
        self._thread.start()

    def _serve(self):
        while (received := self._socket.recvfrom(512))[0]:
            reply = dns.message.make_response(dns.message.from_wire(received[0]), recursion_available=True)
            reply.set_rcode(self.rcode)
            self._socket.sendto(reply.to_wire(), received[1])

    def close(self):
        self._socket.sendto(b"", (ROUTER, 53))
        self._thread.join()
        self._socket.close()


@pytest.fixture
def site(isolated, tmp_path):
    with contextlib.closing(Switch(tmp_path)) as switch, contextlib.closing(Resolver()) as resolver:
        yield switch, resolver


def check(host):
    """Return the findings by name, and the state of each subnet."""
    result = subprocess.run(host.command("ddhcpctl check --json"), capture_output=True, text=True, timeout=TIMEOUT_S)
    found = json.loads(result.stdout)
    assert result.returncode == bool(found["findings"])
    findings = {}
    for each in found["findings"]:
        findings[each["name"]] = findings.get(each["name"], "") + each["text"]
    findings.pop("no-router-advertisement", None)  # the switch sends none
    return findings, {row["network"]: row["redundancy"]["state"] for row in found["subnets"]}


def drop(host, **rules):
    """Replace the host's firewall by one that drops what a rule for each hook matches."""
    chains = "".join(f"chain {x} {{ type filter hook {x} priority 0; {rule} drop; }}; " for x, rule in rules.items())
    host.run(f"nft 'flush ruleset; table inet filter {{ {chains}}}'")


def add_subnet(host, text):
    host.write("/run/subnet.toml", f"[[subnet]]\n{text}\n")
    host.run("ddhcpctl config merge /run/subnet.toml")


def test_check_finds_what_would_break_failover(site):
    switch, resolver = site
    first, second = switch.host("attic", FIRST), switch.host("cellar", SECOND)
    started = first.json(f"ddhcp init --dns {ROUTER}")
    assert not started["check"]["findings"]

    drop(second, input="ip saddr != 192.168.1.0/24 udp dport 67")  # as `ufw allow from` the LAN does
    assert "do not reach cellar: allow UDP port 67" in " ".join(second.run(started["join_command"]).stdout.split())
    wait_until(lambda: first.json("ddhcpctl status")["subnet_redundancy"]["single"], TIMEOUT_S, "the warning", 1)

    drop(second, output="udp sport 547")
    for number, host in enumerate((first, second), 2):
        host.run(f"ip address add 2001:db8:1::{number}/64 dev eth0 nodad")
    add_subnet(first, f'network = "{LAN6}"')
    findings, states = check(first)
    assert "The replies of cellar do not arrive" in findings.pop("subnet-not-redundant")
    assert (findings, states) == ({}, {LAN: "redundant", LAN6: "single"})

    drop(second)
    assert check(first) == ({}, {LAN: "redundant", LAN6: "redundant"})
    assert not first.json("ddhcpctl leases")["leases"]

    first.run("ip link add lab type veth peer name far; ip link set far up; ip link set lab up")
    first.run("ip address add 192.168.40.1/24 dev lab; echo 1 >/proc/sys/net/ipv4/conf/lab/forwarding")
    add_subnet(first, 'network = "192.168.40.0/24"\nrouters = "192.168.40.1"')

    def warned():
        return [x["name"] for host in (first, second) for x in host.json("ddhcpctl status")["problems"]]

    wait_until(lambda: warned().count("subnet-not-redundant") == 2, TIMEOUT_S, "the warnings", 0.5)
    second.run("ddhcpctl config set single-server-subnets=192.168.40.0/24")
    assert "subnet-not-redundant" not in warned()
    assert first.json("ddhcpctl status")["subnet_redundancy"]["single"] == 1

    # Several faults at once: each has a finding of its own.
    drop(first, input="udp dport 547")
    add_subnet(first, 'network = "192.168.20.0/24"')
    add_subnet(first, 'network = "192.168.30.0/24"\nrelays = "192.168.30.1"')
    resolver.rcode = dns.rcode.REFUSED
    second.run(f"ip address change {SECOND}/24 dev eth0 valid_lft 3600 preferred_lft 3600")
    switch.host("router", "192.168.1.4").run(
        "dnsmasq --conf-file=/dev/null --port=0 --user=root --dhcp-range=192.168.1.20,192.168.1.30 --leasefile-ro"
    )
    findings, states = check(first)
    assert f"{LAN6}. Clients' messages do not reach attic: allow UDP port 547" in findings.pop("subnet-not-redundant")
    assert "192.168.20.0/24" in findings.pop("subnet-unserved")
    assert "192.168.30.0/24" in findings.pop("no-router")
    assert f"{ROUTER} of the clients in {LAN}" in findings.pop("dns-failing")
    assert f"On cellar: This server's address {SECOND} on eth0 is leased" in findings.pop("own-address")
    assert "192.168.1.4" in findings.pop("other-dhcp-server")
    assert not findings
    assert (states[LAN], states["192.168.30.0/24"]) == ("redundant", "unproven")

    add_subnet(first, f'network = "{LAN}"\nrouters = ["{ROUTER}", "{SECOND}", "192.168.1.77"]')
    first.run(f"ddhcpctl config set dns-servers={FIRST}")
    second.run("ip address add 192.168.1.4/24 dev eth0")
    second.run(f"ip address change {SECOND}/24 dev eth0; ip address change 2001:db8:1::3/64 dev eth0 preferred_lft 0")
    first.run("ip address delete 2001:db8:1::2/64 dev eth0")
    findings, _ = check(second)
    assert f"address of a router: 192.168.1.77 for {LAN}." in findings["router-silent"]
    assert "cellar has the address 192.168.1.4 on eth0, and so has" in findings["address-conflict"]
    assert "are on attic" in findings["dns-not-redundant"]
    assert "does not answer" in findings["dns-failing"]
    assert "config set" not in findings["dns-failing"]  # that would leave a subnet's own resolver as it is
    assert "2001:db8:1::3 on eth0 is deprecated" in findings["own-address"]
    assert "2001:db8:1::2 on eth0 is gone" in findings["own-address"]
    assert "is leased" not in findings["own-address"]
    assert switch.lease(new_clients(2, 0))
