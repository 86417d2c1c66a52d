"""A node that has yet to get a new reservation forwards requests for its address."""

from dataclasses import replace

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.policy import Policy, Reservation
from ddhcp.dhcp import constants as c
from support.roaming_helpers import lease, message, replies_to
from support.virtual_swarm import VirtualSwarm

FORMER, HOST = 1, 2
HOST_MAC = message(c.DISCOVER, HOST, 1).chaddr[:6]


@pytest.mark.parametrize(
    ("host", "is_announced"),
    [
        (Reservation((HOST_MAC,)), True),
        (Reservation((HOST_MAC,)), False),
        (Reservation((HOST_MAC,), client_ids=(b"\0other",)), True),
    ],
)
def test_the_former_client_of_a_reserved_address_does_not_take_it_from_its_host(host, is_announced):
    config = NodeConfig(Pool(0x0A000000, 24, 32), lease_time_s=60, replicas=0)
    swarm = VirtualSwarm(2, config)
    swarm.run_for(30)
    address = lease(swarm, 0, FORMER)
    swarm.run_for(70)
    swarm.cut = lambda sender, receiver: not is_announced
    swarm.feed(0, e.Reconfigure(replace(config, policy=Policy(reservations=(replace(host, address=address),)))))
    swarm.run_for(2)
    assert lease(swarm, 0, HOST) == address
    swarm.cut = lambda sender, receiver: False
    replies = replies_to(swarm, 1, message(c.REQUEST, FORMER, 3, o50=address), 0.1)
    assert [kind for kind, _, _ in replies] == [c.NAK]
