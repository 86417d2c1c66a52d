"""A server that has lost its disk does not give its partner a block that it had claimed and leased unheard."""

import pytest
from test_newcomers import reserve

from ddhcp.core.pool import Pool
from support.virtual_lan import RANGE_SIZE, VirtualLan


@pytest.mark.parametrize("lost", [0, 1])
@pytest.mark.parametrize("seed", range(3))
def test_a_claim_that_ends_beyond_a_cut_is_not_forgotten_with_the_disk(lost, seed):
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8), seed=seed)
    hosts = reserve(lan, range(0x0A000085, 0x0A0000F0, 8))
    lan.run_for(50)
    assert all(lan.boot(host, at=lost) for host in hosts)  # each begins the claim of its block
    lan.partition()
    lan.run_for(5)
    assert len(lan.arrive(60, at=lost)) == 60
    lan.kill(lost)
    lan.partition(False)
    lan.restart(lost, type(lan.disks[lost])())
    lan.run_for(30)
    lan.arrive(RANGE_SIZE)
    assert lan.duplicates == []
