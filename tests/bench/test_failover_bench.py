"""The comparison of pairs of servers, in a short form."""

from __future__ import annotations

import pytest

from bench import failover

pytestmark = pytest.mark.netns


@pytest.mark.slow
def test_nobody_notices_that_one_of_two_servers_is_killed(isolated: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(failover, "CLIENTS", 5)
    monkeypatch.setattr(failover, "LEAST_NEW", 3)
    monkeypatch.setattr(failover, "EVERY_S", 1.0)
    outcome = failover.measure(failover.PAIRS["ddhcp"])
    assert outcome.kept == 5
