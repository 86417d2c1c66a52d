"""Requests for all claims do not multiply with the size of the swarm."""

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core.membership.claim_sync import MANY_REQUESTERS, REQUESTS_PER_ROUND
from support.virtual_swarm import VirtualSwarm


@pytest.mark.slow
def test_nodes_that_ask_together_share_one_round_of_requests():
    swarm = VirtualSwarm(60, NodeConfig(Pool(0x0A000000, 16, 32), serves_clients=False))
    swarm.run_for(10)
    requests = sum(node.statistics().get("mcast.send_sync", 0) for node in swarm.nodes)
    assert REQUESTS_PER_ROUND <= requests <= MANY_REQUESTERS + REQUESTS_PER_ROUND
