"""``check`` on a pair whose servers may route for their clients."""

from __future__ import annotations

from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.pool import dotted
from ddhcp.daemon.cluster import evidence
from ddhcp.dhcp import constants as c
from support.subnet_redundancy import compare, discover, lan
from support.virtual_lan import FIRST_SERVER as FIRST

__all__ = ["lan"]  # fixtures

VIRTUAL = 0x0A000009
ROUTER, DNS = "router-not-redundant", "dns-not-redundant"


@pytest.mark.parametrize(
    ("named", "gateways", "expected"),
    [(None, 2, set()), (FIRST, 2, {ROUTER, DNS}), (FIRST, 1, {DNS}), (VIRTUAL, 2, {DNS})],
    ids=["each names itself", "one of two", "the only one", "virtual"],
)
def test_check_warns_if_all_clients_depend_on_one_of_several_gateways(lan, named, gateways, expected):
    for number, server in enumerate(lan.servers):
        own = FIRST + number
        addresses = [own, VIRTUAL] if own == FIRST else [own]
        host = e.Surroundings(forwards=number < gateways, answers_at=(own,))
        link = replace(lan.client_link(number), more=tuple((each, 24) for each in addresses[1:]), surroundings=host)
        server.feed_event(e.ClientLinkUp(link))
        server.api.cluster.evidence.addresses = list(map(dotted, addresses)).copy
        if named:
            options = dict.fromkeys((c.OPT_ROUTER, c.OPT_DNS), named.to_bytes(4, "big"))
            server.feed_event(e.Reconfigure(replace(server.node.config, options=options)))
    found = {each["name"] for each in lan.servers[1].ask("check")["findings"]}
    assert found & {ROUTER, DNS, "no-router", "no-dns-server"} == expected
    warned = ["as their router" in server.ask("status")["stop"]["reason"] for server in lan.servers]
    assert warned == [named != VIRTUAL, named is None]


@pytest.mark.parametrize("is_on_batman", [False, True])
def test_clients_that_reach_one_gateway_alone_are_a_fault_only_on_a_lan(lan, monkeypatch, is_on_batman):
    monkeypatch.setattr(evidence, "steers_dhcp", lambda name: is_on_batman)
    compare(lan)
    discover(lan, [0], 5)
    compare(lan)
    assert lan.servers[1].ask("status")["health"] == ("ok" if is_on_batman else "warning")
