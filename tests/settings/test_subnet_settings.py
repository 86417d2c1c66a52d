"""From settings and interfaces to the subnets that are served, their status, and the default store."""

import os
import random
from collections import defaultdict
from ipaddress import IPv4Interface
from pathlib import Path

import pytest

from ddhcp.console.errors import StartError
from ddhcp.core import Node, Pool
from ddhcp.core import events as e
from ddhcp.daemon.core_config import node_config, pool_network
from ddhcp.daemon.health.subnets import subnet_findings, subnet_rows
from ddhcp.daemon.links.client_link import client_link
from ddhcp.daemon.links.interfaces import Interface
from ddhcp.settings.loader import parse
from ddhcp.store.database import SqliteStore
from ddhcp.store.location import find_store, link_legacy_store, stored_pool
from support.segment import address, discover

LAN, GUESTS = "192.168.1.2/24", "10.20.0.1/24"
HALL = '[[subnet]]\nnetwork = "172.16.0.0/24"\n'


def started(text: str, *links: str) -> Node:
    clients = []
    for number, link in enumerate(links):
        own = [(int(each.ip), each.network.prefixlen) for each in map(IPv4Interface, link.split())]
        clients.append(Interface(f"eth{number}", number, bytes(6), 1500, True, own[0], None, tuple(own[1:])))
    settings = parse(f"client-interfaces = {[each.name for each in clients]}\n{text}".encode(), "f.toml")
    node = Node(node_config(settings, pool_network(settings, clients), clients), random.Random(0))
    for interface in clients:
        node.handle(e.ClientLinkUp(client_link(interface)), 0.0)
    return node


def problems(node: Node) -> str:
    found = subnet_findings(node, node.inspect.redundancy(1.0), node.subnets.supply.counter(1.0), 1.0)
    return " ".join(problem.text for problem in found)


@pytest.mark.parametrize(
    ("text", "links", "sizes"),
    [
        ("", [LAN, GUESTS], {"192.168.1.0/24": 253, "10.20.0.0/24": 253}),
        ("", ["192.168.1.17/28", "10.0.0.1/30"], {"192.168.1.16/28": 13, "10.0.0.0/30": 1}),
        ("", [f"{LAN} {GUESTS}"], {"192.168.1.0/24": 253}),
        ('network = "192.168.1.128/25"', [LAN, GUESTS], {"192.168.1.128/25": 126}),
        ('dhcp.ranges = "192.168.1.100-199"', [LAN, GUESTS], {"192.168.1.0/24": 100}),
        ('dhcp.ranges = "10.20.0.5-9"', [f"{LAN} {GUESTS}"], {"10.20.0.0/24": 5}),
        ('[[subnet]]\nnetwork = "10.20.0.0/24"', [f"{LAN} {GUESTS}"], {"10.20.0.0/24": 253}),
        ('[[subnet]]\nnetwork = "192.168.0.0/23"', [LAN], {"192.168.0.0/23": 507}),
        (f'{HALL}relays = "172.16.0.1"', [LAN], {"192.168.1.0/24": 253, "172.16.0.0/24": 253}),
        (f'{HALL}interface = "eth0"', ["192.0.2.1/32"], {"172.16.0.0/24": 254}),
    ],
)
def test_the_dynamic_addresses(text: str, links: list[str], sizes: dict[str, int]) -> None:
    rows = subnet_rows(started(text, *links), defaultdict(dict), 1.0)
    assert {row["network"]: row["size"] for row in rows if row["size"] and row["servers"]} == sizes


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ('dhcp.ranges = "10.9.0.5-9"', "f.toml:2: dhcp.ranges: range 10.9.0.5-10.9.0.9 is in no subnet"),
        ('dhcp.ranges = "192.168.1.5-192.168.2.5"', "not inside one subnet"),
        ('dhcp.ranges = "192.168.1.9-5"', "lower address first"),
        ('[[reservation]]\ncalled = "a"\naddress = "10.9.0.5"', "is in no subnet"),
        ('[[reservation]]\ncalled = "a"\naddress = "192.168.1.255"', "broadcast address"),
    ],
)
def test_addresses_that_cannot_be_served_are_refused(text: str, words: str) -> None:
    with pytest.raises(StartError, match=words):
        started(text, LAN)


def test_status_names_an_interface_without_a_subnet() -> None:
    assert "Clients on eth1 get no address" in problems(started('network = "192.168.1.0/24"', LAN, GUESTS))


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        (HALL, 'add relays = ["172.16.0.1"] to the [[subnet]] 172.16.0.0/24'),
        (f'{HALL}relays = "172.16.0.1"', 'set dhcp.relay-interfaces = ["eth0"]'),
        (f'dhcp.relay-interfaces = "eth0"\n{HALL}relays = "172.16.0.1"', ""),
    ],
)
def test_status_names_the_setting_that_admits_a_relay(text: str, advice: str) -> None:
    node = started(text, LAN)
    event = e.DhcpReceived("eth0", discover(1, giaddr=address("172.16.0.1")).encode(), 0, 0)
    event.is_astray = True
    node.handle(event, 0.5)
    assert advice in problems(node)
    assert bool(problems(node)) == bool(advice)


def test_the_store_of_an_earlier_version_is_found_and_kept(tmp_path: Path) -> None:
    small, large = (Pool(address("10.0.0.0"), length, 32) for length in (25, 24))
    stale, latest = tmp_path / "eth0-10.0.0.0-25-32.sqlite", tmp_path / "eth0-10.0.0.0-24-32.sqlite"
    SqliteStore(latest, large).close()
    stale.touch()
    os.utime(stale, (0, 0))
    (tmp_path / "eth0-1-10.0.0.0-24-32.sqlite").touch()
    assert find_store(tmp_path, "eth0", small) == stale
    assert find_store(tmp_path, "eth0", None) == latest
    link_legacy_store(latest, "eth0")
    assert find_store(tmp_path, "eth0", small) == latest
    assert (stored_pool(latest), stored_pool(tmp_path / "none")) == (large, None)


@pytest.mark.parametrize(
    ("text", "links"),
    [
        ("", [LAN]),
        ('options.subnet-mask = "255.255.255.255"', [LAN, GUESTS]),
        (f'network = "192.168.1.0/24"\n{HALL}', [LAN]),
    ],
)
def test_a_router_outside_every_subnet_is_sent(text: str, links: list[str]) -> None:
    rows = subnet_rows(started(f'options.routers = "192.0.2.1"\n{text}', *links), defaultdict(dict), 1.0)
    assert {tuple(row["routers"]) for row in rows} == {("192.0.2.1",)}
