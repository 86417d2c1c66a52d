"""What becomes of a claim that a server has begun shortly before it fails."""

import pytest

from ddhcp.core.pool import Pool
from support.newcomers import reserve
from support.virtual_lan import RANGE_SIZE, VirtualLan


def lan_with_begun_claims(claimant, seed=0):
    """Return a pair and its reserved hosts. Their leases have made one server begin to claim their blocks."""
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8), seed=seed)
    hosts = reserve(lan, range(0x0A000085, 0x0A0000F0, 8))
    lan.run_for(50)
    assert all(lan.boot(host, at=claimant) for host in hosts)
    return lan, hosts


@pytest.mark.parametrize("lost", [0, 1])
@pytest.mark.parametrize("seed", range(3))
def test_a_claim_that_ends_beyond_a_cut_is_not_forgotten_with_the_disk(lost, seed):
    lan, _ = lan_with_begun_claims(lost, seed)
    lan.partition()
    lan.run_for(5)
    assert len(lan.arrive(60, at=lost)) == 60
    lan.kill(lost)
    lan.partition(False)
    lan.restart_with_new_disk(lost)
    lan.run_for(30)
    lan.arrive(RANGE_SIZE)
    assert lan.duplicates == []


@pytest.mark.parametrize("lost", [0, 1])
def test_a_consent_ends_with_the_wait_for_a_retired_server(lost):
    lan, hosts = lan_with_begun_claims(lost)
    lan.kill(lost)
    lan.retire(lost, at=1 - lost)
    lan.run_for(700)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - len(hosts)
