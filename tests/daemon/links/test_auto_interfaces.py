"""When a found interface is served, while a switch port hides a foreign server at first."""

import logging
from ipaddress import IPv4Address, IPv4Interface
from types import SimpleNamespace

import pytest

from ddhcp.core.policy import Network, Policy, Subnet
from ddhcp.daemon.links import auto_interfaces
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.daemon.runtime.deferred import settled
from support.virtual_lan import VirtualLan


class Port:
    """An interface on which the ``servers`` answer."""

    def __init__(self, monkeypatch):
        self.now, self.servers = 0.0, []
        self.interface = SimpleNamespace(name="eth1", mac=b"\2" * 6, is_up=True, parent=0, index=2)
        addresses = [("lo", IPv4Interface("127.0.0.1/8")), ("eth1", IPv4Interface("10.0.0.1/24"))]
        monkeypatch.setattr(auto_interfaces, "host_addresses", lambda: addresses)
        monkeypatch.setattr(auto_interfaces, "get_interface", lambda name: self.interface)
        monkeypatch.setattr(auto_interfaces, "boot_time", lambda: self.now)
        monkeypatch.setattr(
            auto_interfaces, "find_dhcp_servers", lambda *_: {"eth1": [*map(IPv4Address, self.servers)]}
        )
        self.lan = VirtualLan(1, policy=Policy(subnets=(Subnet(Network(0x0A000000, 24)),)))
        self.lost_requests = 0
        log = EventLog(logging.NullHandler(), logging.INFO)
        self.auto = auto_interfaces.AutoInterfaces(
            self.lan.nodes[0], log, self, lambda work: settled(work()), lambda name: False
        )

    def ask_for_addresses(self, now):
        self.lost_requests -= 1
        return True

    def peer_addresses(self):
        return [IPv4Address("10.0.0.2")] if self.lost_requests < 0 else []

    def is_served_after(self, seconds):
        until, found = self.now + seconds, self.auto.follow((), self.now)
        while (at := self.auto.deadline()) <= until:
            self.now = at
            found = self.auto.follow((), at)
        self.now = until
        return "eth1" in found


@pytest.fixture
def port(monkeypatch):
    made = Port(monkeypatch)
    assert made.is_served_after(1)
    return made


@pytest.mark.parametrize(("server", "named"), [("10.0.0.9", "10.0.0.9"), ("127.0.0.1", "a program on this machine")])
def test_a_server_behind_a_slow_port_is_left_its_clients_until_it_is_off(port, server, named):
    port.servers = ["10.0.0.2"]
    assert port.is_served_after(50)
    port.servers.append(server)
    assert not port.is_served_after(10)
    assert not port.is_served_after(300)
    assert port.auto.held_back() == {"eth1": (named,)}
    port.servers.pop()
    assert port.is_served_after(25)


def test_a_partner_whose_reply_is_late_is_no_foreign_server(port):
    port.servers = ["10.0.0.2"]
    port.lost_requests = 4
    for _ in range(11):
        port.is_served_after(1)
        assert not port.auto.held_back()
    assert port.is_served_after(0)


def test_a_later_server_counts_only_after_the_cable_was_moved(port):
    assert port.is_served_after(100)
    port.servers = ["10.0.0.9"]
    assert port.is_served_after(100)
    port.interface.is_up = False
    port.is_served_after(100)
    port.interface.is_up = True
    assert not port.is_served_after(10)


def test_a_server_stops_nothing_once_clients_have_leases(port):
    port.lan.arrive(1)
    port.servers = ["10.0.0.9"]
    assert port.is_served_after(100)
