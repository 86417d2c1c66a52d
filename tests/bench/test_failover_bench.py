"""A short run of the failover benchmark."""

import pytest

from bench import failover

pytestmark = pytest.mark.netns


@pytest.mark.repetition
def test_clients_keep_their_leases_when_one_server_is_killed(isolated: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(failover, "CLIENTS", 5)
    monkeypatch.setattr(failover, "MIN_NEW_CLIENTS", 3)
    monkeypatch.setattr(failover, "CLIENT_INTERVAL_S", 1.0)
    outcome = failover.measure(failover.PAIRS["ddhcp"])
    assert outcome.kept == 5
