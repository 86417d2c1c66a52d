"""The work of a status in an outage, counted in function calls."""

from __future__ import annotations

import cProfile
import pstats

import pytest
from bench.status_cost import MAX_RATIO, Outage


@pytest.mark.slow
@pytest.mark.interpreted
def test_expired_leases_do_not_multiply_the_work_of_a_status() -> None:
    outage = Outage()
    calls = []
    for _ in outage.stages(1500):
        outage.health.status()  # the first one fills caches
        profile = cProfile.Profile()
        status = profile.runcall(outage.health.status)
        calls.append(pstats.Stats(profile).total_calls)
    assert "renewals" in [wait["reason"] for wait in status["redundancy"]["waits"]]
    assert max(calls) <= MAX_RATIO * calls[0], calls
