"""A machine that was saved and goes on later, as virtual ones do: its monotonic clock stood still, while the promises
of its blocks ended for all others."""

from __future__ import annotations

import math
from dataclasses import replace

import pytest
from test_ended_leases import CONFIG, LEASE_S, serve
from test_roaming import asks, claimed, lease, message

from ddhcp.core import Node
from ddhcp.core import events as e
from ddhcp.core.safeguards import Safeguard
from ddhcp.dhcp import constants as c
from ddhcp.swarm import SwarmCodec
from support.virtual_swarm import VirtualSwarm

PROMISE_S = 2 * LEASE_S + 100


class Behind:
    """A node whose clock is so many seconds behind that of the swarm."""

    def __init__(self, node: Node, behind_s: float) -> None:
        self._node, self._behind_s = node, behind_s

    def handle(self, event, now):
        return self._node.handle(event, now - self._behind_s + 1e-6)  # never a hair before what is due

    def deadline(self):
        at = self._node.deadline()
        return None if at is None else at + self._behind_s

    def __getattr__(self, name):
        return getattr(self._node, name)


def saved_and_resumed(
    swarm: VirtualSwarm, seconds: float, *, meanwhile=lambda: None, is_told: bool = True, numbers=(0,)
) -> None:
    """Some nodes stand still for so long, and for what happens meanwhile."""
    since = swarm.now
    swarm.stopped.update(numbers)
    swarm.run_for(seconds)
    meanwhile()
    swarm.stopped.difference_update(numbers)
    for number in numbers:
        swarm.nodes[number] = Behind(swarm.nodes[number], swarm.now - since)
        if is_told:
            swarm.feed(number, e.ClockStoodStill(swarm.now - since))


@pytest.mark.parametrize("is_told", [True, False])
def test_it_does_not_lease_what_others_have_taken_meanwhile(is_told: bool) -> None:
    swarm = VirtualSwarm(3, CONFIG)
    swarm.run_for(30)
    serve(swarm, range(0, 12, 3))  # at node 0

    def others_take_all() -> None:
        for _ in range(8):
            serve(swarm, [client for client in range(100, 200) if client % 3])

    saved_and_resumed(swarm, 2 * PROMISE_S, meanwhile=others_take_all, is_told=is_told)
    swarm.cut = lambda sender, receiver: True  # before it hears from anybody
    serve(swarm, range(300, 360, 3))
    assert bool(swarm.duplicates) is not is_told


@pytest.mark.parametrize("saved", [(0,), (0, 1, 2)], ids=["one", "three together"])
def test_cut_off_from_the_others_they_take_no_block_that_may_be_theirs(saved: tuple[int, ...]) -> None:
    """Nor have the others asked those who stood still for consent."""
    swarm = VirtualSwarm(5, CONFIG)
    swarm.run_for(30)

    def others_take_all_and_the_link_parts() -> None:
        for _ in range(8):
            serve(swarm, [client for client in range(100, 200) if client % 5 not in saved])
        swarm.cut = lambda sender, receiver: (sender in saved) is not (receiver in saved)

    saved_and_resumed(swarm, 2 * PROMISE_S, meanwhile=others_take_all_and_the_link_parts, numbers=saved)
    for _ in range(5):
        serve(swarm, [client for client in range(300, 400) if client % 5 in saved])
    assert swarm.duplicates == []


def test_after_a_moment_it_serves_at_once() -> None:
    swarm = claimed(2, CONFIG)
    address = lease(swarm, 0)
    saved_and_resumed(swarm, 20)
    assert [kind for kind, *_ in asks(swarm, 0, message(c.REQUEST, ciaddr=address), 0.1)] == [c.ACK]


def test_when_nobody_has_taken_its_blocks_it_serves_soon() -> None:
    """All machines were saved, or the others need nothing."""
    swarm = claimed(2, CONFIG)
    address = lease(swarm, 0)
    swarm.stopped.add(1)
    saved_and_resumed(swarm, PROMISE_S + 10)
    swarm.stopped.discard(1)
    assert asks(swarm, 0, message(c.REQUEST, ciaddr=address), 0.1) == [], "others may have taken it"
    swarm.run_for(10)
    assert [kind for kind, *_ in asks(swarm, 0, message(c.REQUEST, ciaddr=address), 1)] == [c.ACK]


def test_alone_it_serves_at_once_however_long_it_was() -> None:
    swarm = claimed(1, CONFIG)
    address = lease(swarm, 0)
    saved_and_resumed(swarm, 10 * PROMISE_S)
    assert [kind for kind, *_ in asks(swarm, 0, message(c.REQUEST, ciaddr=address), 0.1)] == [c.ACK]


def test_while_another_is_silent_it_asks_for_its_block_without_disturbing_all() -> None:
    """The silent one may have taken the block: that is known for certain when its promises have ended."""
    swarm = claimed(2, CONFIG)
    address = lease(swarm, 0)
    saved_and_resumed(swarm, PROMISE_S + 10, meanwhile=lambda: swarm.stopped.add(1))
    before = swarm.nodes[0].statistics()["mcast.send_inquire"]
    swarm.run_for(PROMISE_S / 2)
    assert asks(swarm, 0, message(c.REQUEST, ciaddr=address), 0.1) == []
    assert swarm.nodes[0].statistics()["mcast.send_inquire"] - before <= 3


def test_it_does_not_wait_for_one_that_has_stopped() -> None:
    """Nobody took the blocks of that one, so it announced them a last time."""
    swarm = claimed(2, replace(CONFIG, without=frozenset((Safeguard.HANDOVER,))))
    address = lease(swarm, 0)
    lease(swarm, 1, client=2)
    swarm.feed(1, e.Stop())
    swarm.run_for(1)
    saved_and_resumed(swarm, 10)
    swarm.feed(0, e.ClockStoodStill(2 * PROMISE_S))
    swarm.run_for(10)
    assert [kind for kind, *_ in asks(swarm, 0, message(c.REQUEST, ciaddr=address), 1)] == [c.ACK]


def test_while_another_is_silent_a_new_client_gets_an_address_of_a_block_that_the_others_agree_to() -> None:
    """Its own block, which nobody wanted, may be the silent one's until that one's promises have ended."""
    swarm = claimed(4, CONFIG)
    saved_and_resumed(swarm, PROMISE_S + 10, meanwhile=lambda: swarm.stopped.add(1))
    swarm.run_for(5)
    swarm.client_sends(0, message(c.DISCOVER))
    swarm.run_for(5)
    assert [kind for kind, *_ in asks(swarm, 0, message(c.DISCOVER), 1)] == [c.OFFER]


def test_while_another_is_silent_a_client_that_starts_over_gets_another_address() -> None:
    swarm = claimed(4, CONFIG)
    address = lease(swarm, 0)
    swarm.run_for(LEASE_S + 40)  # its lease has ended: nobody else wants the block
    saved_and_resumed(swarm, PROMISE_S + 10, meanwhile=lambda: swarm.stopped.add(1))
    swarm.run_for(5)
    swarm.client_sends(0, message(c.DISCOVER))
    swarm.run_for(5)
    ((kind, offered, _),) = asks(swarm, 0, message(c.DISCOVER), 1)
    assert kind == c.OFFER
    assert offered != address


def test_leases_that_ended_meanwhile_keep_no_block_closed_when_another_wants_it() -> None:
    swarm = claimed(4, CONFIG)
    address = lease(swarm, 0)
    swarm.run_for(LEASE_S + 40)
    saved_and_resumed(swarm, PROMISE_S + 10, meanwhile=lambda: swarm.stopped.add(1))
    pool, index = CONFIG.pool, CONFIG.pool.index_of(address)
    stronger = SwarmCodec(b"\xff" * 8, pool.prefix, pool.prefix_len, pool.block_size)
    swarm.feed(0, e.SwarmReceived(stronger.inquire((index,)), b"\xfe\x80" + b"\xff" * 14, True))
    swarm.run_for(8)
    is_free = swarm.nodes[0].inspect.block(index, swarm.now) is None
    assert is_free or any(index in swarm.nodes[number].own_blocks(-math.inf) for number in (0, 2, 3))
