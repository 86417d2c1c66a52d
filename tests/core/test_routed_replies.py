"""The routed port is open to anybody, and the daemon takes a reply on it as the sign of a routed peer."""

import random
from ipaddress import IPv6Address

import pytest

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.swarm import Key, KeyRing

FAR, NEAR = IPv6Address("::ffff:10.2.0.2").packed, IPv6Address("::ffff:10.1.0.2").packed


def started(material: bytes, host: int) -> Node:
    key = Key.derive(material)
    node = Node(
        NodeConfig(pool=Pool(0x0A000000, 24, 32), keys=KeyRing(key, (key,))), random.Random(material + bytes(1))
    )
    node.handle(e.Start(), 100.0)
    node.handle(e.ServerLinkUp(bytes([2, 0, 0, 0, 0, host]), IPv6Address(f"fe80::{host}").packed), 100.0)
    return node


def sent_to(address: bytes, effects: list[f.Effect]) -> list[bytes]:
    return [each.data for each in effects if isinstance(each, f.SendUnicast) and each.destination == address]


@pytest.mark.parametrize("host", [1, 2], ids=["same identity", "other identity"])
@pytest.mark.parametrize("has_key", [True, False])
def test_only_a_sender_with_the_key_is_answered(host: int, has_key: bool) -> None:
    node = started(b"the key of this swarm", 1)
    caller = started(b"the key of this swarm" if has_key else b"the key of another swarm", host)
    calls = sent_to(NEAR, caller.handle(e.PeersNamed((NEAR,)), 101.0) + caller.handle(e.Wake(), 102.0))
    assert calls
    replies = [sent_to(FAR, node.handle(e.SwarmReceived(data, FAR, False), 102.0)) for data in calls]
    assert any(replies) == has_key
