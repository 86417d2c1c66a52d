"""What becomes of a claim that a server has begun shortly before it fails."""

from dataclasses import replace

import pytest

from ddhcp.core.pool import Pool
from ddhcp.swarm.constants import SYNC
from support.newcomers import reserve
from support.virtual_lan import RANGE_SIZE, VirtualLan


def lan_with_begun_claims(claimant, seed=0):
    """Return a pair and its reserved hosts. Their leases have made one server begin to claim their blocks."""
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8), seed=seed)
    hosts = reserve(lan, range(0x0A000085, 0x0A0000F0, 8))
    lan.run_for(50)
    assert all(lan.boot(host, at=claimant) for host in hosts)
    return lan, hosts


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("lost", [0, 1])
@pytest.mark.parametrize("seed", range(3))
def test_a_claim_that_ends_beyond_a_cut_is_not_forgotten_with_the_disk(lost, seed):
    lan, _ = lan_with_begun_claims(lost, seed)
    node = lan.nodes[lost]
    begun = set(node.inspect._table.claiming)
    lan.partition()
    lan.run_for(5)
    assert begun & {node.config.pool.index_of(lan.held[client]) for client in lan.arrive(60, at=lost)}
    lan.kill(lost)
    lan.partition(False)
    lan.restart_with_new_disk(lost)
    lan.run_for(30)
    lan.arrive(RANGE_SIZE)
    assert lan.duplicates == []


@pytest.mark.slow
@pytest.mark.parametrize("lost", [0, 1])
def test_a_consent_ends_with_the_wait_for_a_retired_server(lost):
    lan, hosts = lan_with_begun_claims(lost)
    lan.kill(lost)
    lan.retire(lost, at=1 - lost)
    lan.run_for(700)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - len(hosts)


class LanThatLosesLedgers(VirtualLan):
    is_losing = False

    def _carry(self, sender, receiver, data, *, is_multicast):
        is_full_segment = data[14] == SYNC and len(data) > 100  # heartbeats and acknowledgements are shorter
        if not (self.is_losing and is_full_segment):
            super()._carry(sender, receiver, data, is_multicast=is_multicast)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("remembers_sequence", [True, False])
@pytest.mark.parametrize("seed", range(2))
def test_a_new_disk_consents_to_nothing_before_it_has_the_ledger(seed, remembers_sequence):
    lan = LanThatLosesLedgers(pool=Pool(0x0A000080, 25, 8), seed=seed)
    lan.arrive(12)
    lan.run_for(70)
    lan.partition()
    lan.run_for(80)
    assert lan.arrive(40, at=1)
    lan.kill(1)
    lan.partition(False)
    if not remembers_sequence:  # it is stored only now and then
        lan.disks[0].peers = {key: replace(row, sequence=1) for key, row in lan.disks[0].peers.items()}
    lan.start(0)
    lan.run_for(120)
    lan.arrive(RANGE_SIZE)
    lan.is_losing = True
    lan.restart_with_new_disk(1)
    lan.arrive(RANGE_SIZE)
    assert lan.duplicates == []
