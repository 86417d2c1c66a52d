"""The work of a status in an outage, counted in function calls."""

import cProfile
import pstats

import pytest
from bench.status_cost import MAX_RATIO, Outage


def calls_of(action) -> int:
    action()  # the first call fills caches
    profile = cProfile.Profile()
    profile.runcall(action)
    return pstats.Stats(profile).total_calls


@pytest.mark.interpreted
def test_listing_the_peers_reads_no_block_even_beside_a_new_disk() -> None:
    calls = []
    for leases in (1, 200):
        outage = Outage()
        calls.append([calls_of(outage.list_peers) for _ in outage.stages(leases, has_new_disk=True)])
        assert [peer["phase"] for peer in outage.health.status()["redundancy"]["peers"]] == ["recovering"]
    assert calls[0] == calls[1]


@pytest.mark.slow
@pytest.mark.interpreted
@pytest.mark.parametrize("has_new_disk", [False, True])
def test_an_outage_does_not_multiply_the_work_of_a_status(has_new_disk) -> None:
    outage = Outage()
    calls = [calls_of(outage.health.status) for _ in outage.stages(1500, has_new_disk=has_new_disk)]
    reasons = [wait["reason"] for wait in outage.health.status()["redundancy"]["waits"]]
    assert has_new_disk or "renewals" in reasons
    assert max(calls) <= MAX_RATIO * calls[0], calls
