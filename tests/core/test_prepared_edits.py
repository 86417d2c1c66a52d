"""A node that has prepared for an edit behaves as one that has not."""

import random

import pytest

from ddhcp.core import Node
from ddhcp.core import events as e
from ddhcp.daemon.core_config import node_config, pool_network
from ddhcp.settings.loader import parse

MAC = bytes.fromhex("020000000001")


def config_with(*networks):
    text = 'network = "10.0.0.0/24"\ndhcp.ranges = "10.9.0.10-10.9.0.99"\n'
    text += "".join(f'[[subnet]]\nnetwork = "{each}"\n' for each in networks)
    settings = parse(text.encode(), "ddhcp.toml")
    return node_config(settings, pool_network(settings, []))


EDITED, OTHER = config_with("10.1.0.0/24", "2001:db8::/64"), config_with("10.2.0.0/24")


def after_edit(prepared, meanwhile):
    node = Node(config_with(), random.Random(1))
    for event in (e.Start(), e.ServerLinkUp(MAC, b"\xfe\x80" + bytes(13) + b"\1")):
        node.handle(event, 0.0)
    expected = None if prepared is None else node.prepare(prepared)
    edit = e.Reconfigure(expected if prepared is EDITED else EDITED)
    effects = [node.handle(event, 1.0) for event in (*meanwhile, edit)]
    node.check_invariants()
    return effects, node.subnets.pool, [str(each) for each in node.subnets.networks()]


@pytest.mark.parametrize(
    ("prepared", "meanwhile"),
    [
        (EDITED, []),
        (OTHER, []),
        (EDITED, [e.Reconfigure(OTHER)]),
        (EDITED, [e.ClientLinkUp(e.ClientLink("eth1", 0x0A090001, 24, MAC))]),
    ],
    ids=["as expected", "another edit", "a reload first", "a new link first"],
)
def test_preparation_changes_no_outcome(prepared, meanwhile):
    outcome = after_edit(prepared, meanwhile)
    assert outcome == after_edit(None, meanwhile)
    assert "10.1.0.0/24" in outcome[2]


def with_subnets(numbers, relayed, *, follows=False):
    """Return a configuration with a subnet of each family for each number."""
    text = 'network = "10.0.0.0/24"\n' + ('[[subnet]]\nnetwork = "::/64"\n' if follows else "")
    for number in numbers:
        for network, relay in ((f"10.{number}.0.0/24", f"10.{number}.0.1"), (f"fd0{number}::/64", f"fd0{number}::1")):
            text += f'[[subnet]]\nnetwork = "{network}"\n' + (f'relays = "{relay}"\n' if number in relayed else "")
    settings = parse(text.encode(), "ddhcp.toml")
    return node_config(settings, pool_network(settings, []))


def link_in(prefix):
    return e.ClientLink6Up(e.ClientLink6("eth0", MAC, 0xFE80 << 112 | 1, ((prefix << 64 | 1, 64),)))


def serving_node(*, follows=False):
    node = Node(with_subnets([2, 3], [3], follows=follows), random.Random(1))
    for event in (
        e.Start(),
        e.ServerLinkUp(MAC, b"\xfe\x80" + bytes(13) + b"\1"),
        e.ClientLinkUp(e.ClientLink("eth0", 0x0A000001, 24, MAC)),
        link_in(0x20010DB8_00010000),
    ):
        node.handle(event, 0.0)
    return node


@pytest.mark.parametrize("relayed", [[1, 3], [3], [1, 2]], ids=["as guessed", "an idle subnet", "a moved relay"])
def test_peers_are_told_the_subnets_that_are_served_and_not_the_guess(relayed):
    prepared, unprepared, edit = serving_node(), serving_node(), e.Reconfigure(with_subnets([1, 2, 3], relayed))
    effects = prepared.handle(e.Reconfigure(prepared.prepare(edit.config)), 1.0)
    assert effects
    assert effects == unprepared.handle(edit, 1.0)


def test_a_prefix_that_changes_during_an_edit_is_followed():
    prepared, unprepared = serving_node(follows=True), serving_node(follows=True)
    config = with_subnets([1, 2, 3], [1, 3], follows=True)
    for node, expected in ((prepared, prepared.prepare(config)), (unprepared, config)):
        node.handle(link_in(0x20010DB8_00020000), 1.0)
        node.handle(e.Reconfigure(expected), 1.0)
    assert prepared.config == unprepared.config
    assert "2001:db8:2::/64" in [str(each.network) for each in prepared.config.policy.subnets6]


@pytest.mark.interpreted
@pytest.mark.parametrize("follows", [False, True])
def test_the_subnets_of_a_prepared_edit_are_not_listed_again(follows, monkeypatch):
    node = serving_node(follows=follows)
    config = node.prepare(with_subnets([1, 2, 3], [1, 3], follows=follows))
    monkeypatch.delattr("ddhcp.core.membership.subnet_exchange.summarise")
    node.handle(e.Reconfigure(config), 1.0)
    assert "10.1.0.0/24" in map(str, node.subnets.networks())
