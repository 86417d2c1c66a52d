"""A stopping node hands its leases over to peers, even with replication disabled."""

from collections import Counter

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.virtual_swarm import VirtualSwarm

POOL = Pool(0x0A000000, 20, 4)
CONFIG = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False, replicas=0)
SERVER_ID = 0x0A000001


def chaddr(number: int) -> bytes:
    return (b"\x02\0\0\0" + number.to_bytes(2, "big")).ljust(16, b"\0")


def message(kind: int, client: int = 1, xid: int = 7, **options: int) -> Message:
    encoded = {int(name[1:]): value.to_bytes(4, "big") for name, value in options.items()}
    return Message(xid=xid, chaddr=chaddr(client), options={c.OPT_MESSAGE_TYPE: bytes((kind,))} | encoded)


def with_leases(nodes: int, clients: int, *, seed: int = 0) -> tuple[VirtualSwarm, dict[int, int]]:
    """Return a swarm whose node 0 has leases in many small blocks, and the addresses by client."""
    swarm = VirtualSwarm(nodes, CONFIG, seed=seed)
    swarm.run_for(4)
    held = {}
    for client in range(1, clients + 1):
        before = len(swarm.answers)
        swarm.client_sends(0, message(c.DISCOVER, client, client))
        while not any(a.message.chaddr == chaddr(client) for a in swarm.answers[before:]):
            swarm.run_for(0.5)
        offer = next(a.message for a in swarm.answers[before:] if a.message.chaddr == chaddr(client))
        swarm.client_sends(0, message(c.REQUEST, client, client, o50=offer.yiaddr, o54=SERVER_ID))
        assert swarm.answers[-1].message.message_type == c.ACK
        held[client] = offer.yiaddr
    return swarm, held


def owners(swarm: VirtualSwarm, addresses: list[int]) -> Counter[int]:
    """Count the leases of ``addresses`` that each running node owns."""
    return Counter(
        number
        for number, node in enumerate(swarm.nodes)
        if number not in swarm.stopped
        for stored in node.leases()
        if stored.address in addresses and stored.state == "leased"
    )


@pytest.mark.slow
@pytest.mark.parametrize("loss", [0.0, 0.2])
def test_many_blocks_are_handed_over_and_spread(loss: float) -> None:
    swarm, held = with_leases(4, 100, seed=4)
    swarm.loss = loss
    swarm.feed(0, e.Stop())
    swarm.run_for(5)
    assert 0 in swarm.stopped
    swarm.loss = 0.0
    swarm.run_for(270 if loss else 0)  # peers that missed the last HELLO detect the stop by probing
    took = owners(swarm, list(held.values()))
    assert len(took) >= (1 if loss else 3)  # a peer whose HELLO was lost is given nothing
    assert max(took.values()) < 70
    if not loss:
        assert sum(took.values()) == 100
    else:
        assert sum(took.values()) > 50  # the rest is announced a last time instead
    swarm.loss = 0.0
    for client, address in held.items():
        swarm.client_sends(1 + client % 3, message(c.REQUEST, client, 1000 + client, o50=address))
    swarm.run_for(5)
    acks = {a.message.yiaddr for a in swarm.answers if a.message.xid >= 1000 and a.message.message_type == c.ACK}
    assert len(acks) >= sum(took.values())  # replicas may renew as well
    assert not any(a.message.message_type == c.NAK for a in swarm.answers)


@pytest.mark.slow
def test_blocks_go_to_another_peer_if_the_first_is_silent() -> None:
    swarm, held = with_leases(3, 100)
    swarm.stopped.add(2)
    swarm.feed(0, e.Stop())
    swarm.run_for(15)
    assert 0 in swarm.stopped
    assert owners(swarm, list(held.values())) == {1: 100}


def test_a_declined_address_stays_declined_after_handover() -> None:
    swarm, held = with_leases(2, 4)
    swarm.client_sends(0, message(c.DECLINE, 1, 9, o50=held[1], o54=SERVER_ID))
    swarm.feed(0, e.Stop())
    swarm.run_for(1)
    (declined,) = [stored for stored in swarm.nodes[1].leases() if stored.address == held[1]]
    assert (declined.state, declined.chaddr) == ("declined", chaddr(1))
    assert owners(swarm, list(held.values())) == {1: 3}


def test_a_node_stops_in_time_without_reachable_peers() -> None:
    swarm, _ = with_leases(3, 40)
    swarm.stopped |= {1, 2}
    swarm.feed(0, e.Stop())
    swarm.run_for(5)
    assert 0 in swarm.stopped
