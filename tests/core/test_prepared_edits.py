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
    if prepared is not None:
        node.prepare(prepared)
    effects = [node.handle(event, 1.0) for event in (*meanwhile, e.Reconfigure(EDITED))]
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
