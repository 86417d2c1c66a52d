"""The reverse path check of relay addresses against the kernel's routes."""

import socket
from collections.abc import Iterator
from ipaddress import IPv4Address

import pytest
from pyroute2 import IPRoute

from ddhcp.daemon.links.routes import CACHE_TTL_S, MAX_CACHED, ReversePathCheck, Route, route_to


def number(text: str) -> int:
    return int(IPv4Address(text))


@pytest.fixture
def links(isolated: None) -> Iterator[tuple[IPRoute, int, int]]:
    """Two interfaces with one network each, and a third network routed through the second."""
    with IPRoute() as route:
        route.link("add", kind="veth", ifname="ways0", peer={"ifname": "ways1"})
        indices = [socket.if_nametoindex(name) for name in ("ways0", "ways1")]
        for index, address in zip(indices, ("10.77.0.1", "10.78.0.1"), strict=True):
            route.addr("add", index=index, address=address, prefixlen=24)
            route.link("set", index=index, state="up")
        route.route("add", dst="10.79.0.0/16", gateway="10.78.0.9")
        yield route, *indices
        route.link("del", index=indices[0])


def test_a_relay_is_accepted_on_the_interface_that_routes_to_it(links: tuple[IPRoute, int, int]) -> None:
    route, first, second = links
    assert route_to(number("10.79.1.1")) == Route(second, number("10.78.0.9"), 16)
    check = ReversePathCheck()
    for relay, its_own in (("10.77.0.5", first), ("10.78.0.5", second), ("10.79.1.1", second)):
        found = [index for index in (first, second) if not check.leads_elsewhere(number(relay), index, 1.0)]
        assert found == [its_own], relay
    unknown = number("10.80.0.1")
    assert not check.leads_elsewhere(unknown, first, 1.0), "no route"
    route.route("add", dst="default", gateway="10.78.0.254")
    assert not check.leads_elsewhere(unknown, first, 2.0 + CACHE_TTL_S), "it leads anywhere"
    route.route("add", dst="10.80.0.0/24", gateway="10.78.0.9")
    assert check.leads_elsewhere(unknown, first, 3.0 + 2 * CACHE_TTL_S)


def test_the_route_cache_is_bounded(links: tuple[IPRoute, int, int]) -> None:
    check = ReversePathCheck()
    for relay in range(MAX_CACHED + 10):
        check.leads_elsewhere(number("10.77.0.0") + relay, links[1], 1.0)
    assert len(check._cache) == MAX_CACHED


def test_multipath_and_backup_routes_count(links: tuple[IPRoute, int, int]) -> None:
    route, first, second = links
    route.route("add", dst="10.81.0.0/24", multipath=[{"gateway": "10.77.0.8"}, {"gateway": "10.77.0.9"}])
    route.route("add", dst="10.82.0.0/24", multipath=[{"gateway": "10.77.0.8"}, {"gateway": "10.78.0.9"}])
    route.route("add", dst="10.79.0.0/16", gateway="10.77.0.9", priority=50)
    route.route("add", dst="default", gateway="10.78.0.254")
    for relay, accepted in (("10.81.0.1", [first]), ("10.82.0.1", [first, second]), ("10.79.0.1", [first, second])):
        assert [x for x in (first, second) if not ReversePathCheck().leads_elsewhere(number(relay), x, 1.0)] == accepted
