"""A reload that removes a subnet while clients wait for an address or a peer."""

from dataclasses import replace

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.policy import Network, Policy, Subnet
from support.segment import discover
from support.virtual_swarm import VirtualSwarm

REMOVED, KEPT = Subnet(Network(0x0B000000, 24)), Subnet(Network(0x0C000000, 24))
RELAY = KEPT.network.prefix + 1
POLICY = Policy(subnets=(REMOVED, KEPT), relays=(Network(RELAY),))
CONFIG = NodeConfig(Pool(0x0A000000, 20, 32), tentative_timeout_s=3, learning_phase=False, policy=POLICY)


@pytest.mark.parametrize("waits_for", ["an address", "a peer"])
def test_the_client_of_another_subnet_is_served_from_its_own(waits_for):
    swarm = VirtualSwarm(1 if waits_for == "an address" else 4, CONFIG)
    swarm.run_for(10)
    swarm.loss = 1.0
    assert swarm.client_sends(0, discover(giaddr=RELAY), source=RELAY) == []
    swarm.feed(0, e.Reconfigure(replace(CONFIG, policy=replace(POLICY, subnets=(KEPT,)))))
    swarm.run_for(0.1)
    swarm.loss = 0.0
    if waits_for == "a peer":
        swarm.client_sends(0, discover(giaddr=RELAY), source=RELAY)
    swarm.run_for(5)
    assert swarm.answers[-1].message.yiaddr in KEPT.network
