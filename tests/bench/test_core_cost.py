"""The benchmark of the core."""

import pytest
from bench.core_cost import LEASE_TIME_S, Costs, TimedNode, compare, stored

from ddhcp.core import Pool

POOL = Pool(0x0A000000, 24, 32)


def test_the_timed_node_avoids_the_blocks_of_its_peers() -> None:
    timed_node = TimedNode(POOL, 500, 60)
    timed_node.settle(60)
    assert {block.index for block in timed_node.node.block_views(timed_node.now) if block.state == 4} <= {0, 1, 2, 3}


def test_every_new_client_and_every_renewal_is_answered() -> None:
    costs = Costs(POOL, 3, 10)
    for _ in range(2):
        costs.measure()
    found = costs.found()
    assert set(found) == {"new_us", "new_p99_us", "new_mean_us", "claim_us", "renew_us", "renew_p99_us"}
    assert all(value > 0 for value in found.values())


@pytest.mark.slow
def test_all_combinations_of_pool_block_size_and_peers_are_measured() -> None:
    found = compare(["10.0.0.0/24", "10.0.0.0/8"], [3, 5], [1, 3], 1)
    assert [(case["block_size"], case["network"], case["peers"]) for case in found] == [
        (size, network, peers) for size in (8, 32) for network in ("10.0.0.0/24", "10.0.0.0/8") for peers in (1, 3)
    ]


@pytest.mark.slow
def test_an_exhausted_pool_raises() -> None:
    timed_node = TimedNode(POOL, 0, 1000)
    with pytest.raises(RuntimeError, match="claims no blocks"):
        timed_node.settle(1000)


def test_the_store_of_many_leases_has_each_address_once() -> None:
    blocks, leases = stored(Pool(0x0A000000, 8, 32), 100, 0.0)
    assert len({lease.address for lease in leases}) == 100
    assert {lease.expires_at for lease in leases} == {LEASE_TIME_S}
    assert [block.index for block in blocks] == [8, 9, 10, 11]
