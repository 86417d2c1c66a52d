"""Datagrams that waited in the socket while the process was paused are judged by their arrival time."""

from dataclasses import replace

import pytest

from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.dhcp import constants as c
from ddhcp.swarm import RENEWLEASE, Extension, SwarmCodec, decode
from support.swarm_helpers import PEER, POOL, claimed, lease, message, own_block
from support.virtual_mesh import MESH, VirtualMesh
from support.virtual_swarm import VirtualSwarm

CODEC = SwarmCodec(b"\x01" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size)


def left_s(swarm: VirtualSwarm, index: int) -> int | None:
    """Return the remaining lifetime of a peer's claim at node 0."""
    views = [v.timeout_s for v in swarm.nodes[0].block_views(swarm.now) if (v.index, v.state) == (index, 2)]
    return views[0] if views else None


@pytest.mark.parametrize(("waited_s", "left"), [(0.0, 700), (0.9, 700), (300.5, 400), (699.0, 1), (700.0, None)])
def test_queue_time_is_subtracted_from_a_claim(waited_s: float, left: int | None) -> None:
    swarm = claimed(1)
    swarm.feed(0, e.SwarmReceived(CODEC.update_claim([(77, 700)]), PEER, True, waited_s))
    assert left_s(swarm, 77) == left


def test_a_stale_block_release_is_applied() -> None:
    swarm = claimed(1)
    for timeout_s in (700, 0):
        swarm.feed(0, e.SwarmReceived(CODEC.update_claim([(77, timeout_s)]), PEER, True, 300.0))
    assert left_s(swarm, 77) is None


def test_a_stale_claim_does_not_prove_the_peer_alive() -> None:
    swarm = claimed(1)
    swarm.feed(0, e.SwarmReceived(CODEC.update_claim([(77, 700)]), PEER, True, 300.0))
    peer = swarm.nodes[0]._peers.get(PEER)
    assert peer is not None
    assert swarm.nodes[0]._peers.is_missing(peer, swarm.now)


def test_a_stale_forwarded_renewal_is_dropped() -> None:
    swarm = claimed(1)
    address = lease(swarm, 0)
    data = CODEC.lease_message(RENEWLEASE, address.to_bytes(4, "big"), 9, 300, message(c.REQUEST).chaddr)
    assert swarm.feed(0, e.SwarmReceived(data, PEER, False, 30.0)) == []
    assert any(isinstance(x, f.SendUnicast) for x in swarm.feed(0, e.SwarmReceived(data, PEER, False, 0.5)))


@pytest.mark.parametrize(("waited_s", "is_answered"), [(100.0, False), (10.0, True)])
def test_a_stale_client_request_is_dropped(waited_s: float, is_answered: bool) -> None:
    """The client may have obtained another address from a peer since."""
    swarm = claimed(1)
    address = lease(swarm, 0)
    before = len(swarm.answers)
    data = message(c.REQUEST, ciaddr=address).encode()
    swarm.feed(0, e.DhcpReceived("client0", data, address, 0xFFFFFFFF, waited_s))
    assert (len(swarm.answers) > before) is is_answered


@pytest.mark.parametrize("kind", [c.RELEASE, c.DECLINE])
@pytest.mark.parametrize(("waited_s", "is_applied"), [(100.0, False), (1.0, True)])
def test_a_stale_release_or_decline_is_dropped(kind: int, waited_s: float, is_applied: bool) -> None:
    """A replica may have granted the address again during the pause."""
    swarm = claimed(1)
    address = lease(swarm, 0)
    options = {"ciaddr": address} if kind == c.RELEASE else {"o50": address}
    data = message(kind, **options).encode()
    swarm.feed(0, e.DhcpReceived("client0", data, address, 0xFFFFFFFF, waited_s))
    (known,) = swarm.nodes[0].leases()
    assert (known.state != "leased") is is_applied


@pytest.mark.parametrize(("waited_s", "is_free"), [(1.5, False), (0.05, True)])
def test_a_slightly_delayed_release_keeps_an_address_renewed_at_a_replica(waited_s: float, is_free: bool) -> None:
    swarm = claimed(3)
    address = lease(swarm, 0)
    swarm.run_for(60)
    data = message(c.RELEASE, ciaddr=address).encode()
    swarm.client_sends(1, message(c.REQUEST, ciaddr=address))
    swarm.run_for(1)
    swarm.feed(0, e.DhcpReceived("client0", data, address, 0xFFFFFFFF, waited_s))
    swarm.run_for(2)
    (known,) = swarm.nodes[0].leases()
    assert known.state == ("released" if is_free else "kept")


def test_stale_replication_is_dropped_and_retransmitted() -> None:
    """The records' remaining times are out of date."""
    swarm = claimed(2)
    held: list[e.SwarmReceived] = []
    (offer,) = swarm.client_sends(0, message(c.DISCOVER))
    swarm.cut = lambda sender, receiver: True
    swarm._last_xid[message(c.REQUEST).chaddr] = 7
    request = message(c.REQUEST, o50=offer.yiaddr, o54=0x0A000001).encode()
    for effect in swarm.feed(0, e.DhcpReceived("client0", request, 0, 0xFFFFFFFF)) + swarm.feed(0, e.Wake()):
        if isinstance(effect, f.SendUnicast):
            held.append(e.SwarmReceived(effect.data, swarm.addresses[0], False, 60.0))
    swarm.cut = lambda sender, receiver: False
    assert any(isinstance(decode(event.data)[1], Extension) for event in held)
    for event in held:
        assert swarm.feed(1, event) == []
    swarm.run_for(5)
    assert swarm.storing(offer.yiaddr) == [0, 1]
    assert POOL.index_of(offer.yiaddr) == own_block(swarm, 0)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("waited_s", "silent_s", "is_unreachable"),
    [(0.0, 70, True), (5.0, 70, False), (5.0, 1100, True)],
    ids=["keeps up", "behind", "behind, and the claims are missed too"],
)
def test_a_node_that_is_behind_does_not_blame_a_replica_for_lost_answers(waited_s, silent_s, is_unreachable) -> None:
    mesh = VirtualMesh(3, replace(MESH, lease_time_s=1800, is_mesh_node=True))
    mesh.arrive(0, 1, 2)
    mesh.live(30)
    mesh.cut = lambda sender, receiver: receiver == 0
    mesh.arrive(0)
    for _ in range(silent_s):
        mesh.feed(0, e.SwarmReceived(b"", PEER, False, waited_s))
        mesh.live(1)
    assert mesh.nodes[0]._components.peers.get(mesh.addresses[1]).is_unreachable == is_unreachable
