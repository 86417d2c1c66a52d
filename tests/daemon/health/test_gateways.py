"""The status and ``check`` on a pair whose servers may route for their clients."""

from dataclasses import replace
from ipaddress import IPv6Address

import pytest

from ddhcp.core import events as e
from ddhcp.core.pool import dotted
from ddhcp.daemon.cluster import evidence
from ddhcp.dhcp import constants as c
from support.subnet_redundancy import compare, discover, lan
from support.virtual_lan import FIRST_SERVER as FIRST

__all__ = ["lan"]  # fixtures

VIRTUAL = 0x0A000009
DNS = "dns-not-redundant"


def set_up(lan, named, gateways):
    """Let the first ``gateways`` servers route, and all servers give ``named`` as router and DNS server."""
    for number, server in enumerate(lan.servers):
        own = FIRST + number
        addresses = [own, VIRTUAL] if own == FIRST else [own]
        host = e.Surroundings(forwards=number < gateways, answers_at=(own,))
        link = replace(lan.client_link(number), more=tuple((each, 24) for each in addresses[1:]), surroundings=host)
        server.feed_event(e.ClientLinkUp(link))
        link6 = lan.client_link6(number)
        ((own6, _),) = link6.addresses
        if not named:
            server.feed_event(e.ClientLink6Up(replace(link6, answers_at=(own6,))))
        server.api.cluster.evidence.addresses = [*map(dotted, addresses), str(IPv6Address(own6))].copy
        if named:
            options = dict.fromkeys((c.OPT_ROUTER, c.OPT_DNS), named.to_bytes(4, "big"))
            server.feed_event(e.Reconfigure(replace(server.node.config, options=options)))


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("named", "gateways", "expected"),
    [(None, 2, set()), (FIRST, 2, {DNS}), (FIRST, 1, {DNS}), (VIRTUAL, 2, {DNS})],
    ids=["each names itself", "one of two", "the only one", "virtual"],
)
def test_a_common_router_is_no_fault_although_another_server_forwards(lan, named, gateways, expected):
    set_up(lan, named, gateways)
    compare(lan)
    found = {each["name"] for each in lan.servers[1].ask("check")["findings"]}
    assert found & {DNS, "no-router", "no-dns-server"} == expected
    warned = ["as their router" in server.ask("status")["stop"]["reason"] for server in lan.servers]
    assert warned == [named != VIRTUAL, named is None]


def test_a_server_that_routes_through_its_partner_is_no_second_gateway(lan):
    set_up(lan, FIRST, 2)
    for number, server in enumerate(lan.servers):
        host = e.Surroundings(forwards=True, gateway=FIRST if number else 0)
        link = replace(lan.client_link(number), name="uplink", address=0x0A090001 + number, surroundings=host)
        server.feed_event(e.ClientLinkUp(link))
    compare(lan)
    reported = [server.ask("partner-setup")["servers"][0]["gateways"] for server in lan.servers]
    assert list(map(bool, reported)) == [False, True]


@pytest.mark.parametrize("is_on_batman", [False, True])
def test_clients_that_reach_one_gateway_alone_are_a_fault_only_on_a_lan(lan, monkeypatch, is_on_batman):
    monkeypatch.setattr(evidence, "steers_dhcp", lambda name: is_on_batman)
    compare(lan)
    discover(lan, [0], 5)
    compare(lan)
    assert lan.servers[1].ask("status")["health"] == ("ok" if is_on_batman else "warning")
