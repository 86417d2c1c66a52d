"""What ``ddhcp init`` and ``ddhcp join`` print on a server that has findings."""

from __future__ import annotations

from collections import defaultdict
from ipaddress import IPv4Interface
from unittest import mock

from ddhcp.daemon.health.entries import entries
from ddhcp.daemon.health.occurrences import finding
from ddhcp.setup import summary


def test_halfway_through_a_renumbering_the_subnet_of_the_further_address_is_shown():
    link = mock.Mock(network=IPv4Interface("192.168.1.2/24").network, **{"interface.more_ipv4": ((0x0A0A0002, 22),)})
    old, new, other = ({"network": each} for each in ("192.168.1.0/24", "10.10.0.0/22", "10.5.0.0/24"))
    assert [summary._subnet_of(link, each) for each in ([new, old], [other, new], [other])] == [old, new, None]


def test_a_cause_stands_for_its_consequences_and_the_verdict_comes_last():
    own = [finding("server-link-down", "The link is down."), finding("leases-unreplicated", "Copies are missing.")]
    of_check = [each.as_json() for each in (*own, finding("no-router", "There is no router."))]
    of_peer = finding("directory-writable", "On attic: a long explanation.").as_json() | {"server": "attic"}
    result = defaultdict(list, serving=True, check={"subnets": [], "findings": [*of_check, of_peer]})
    result |= summary.verdict({"devices": {"text": "New devices must wait."}, "attention": entries(own)})
    printed = summary.text(result, with_join_command=False)
    assert printed.count("The link is down.") == printed.count("There is no router.") == 1
    assert "Check      3 findings;" in printed
    assert "Copies" not in printed
    assert printed.endswith("Reported by attic: Directory open to others.\n\nNew devices must wait.")
