"""A short run of the peer authentication benchmark."""

import pytest

from bench import authentication


def test_every_message_is_measured(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(authentication, "PACKETS", 20)
    monkeypatch.setattr(authentication, "RUNS", 1)
    rows = authentication.measure()
    assert [row["message"] for row in rows] == list(authentication.packets())
    assert all(float(row["both_with_replay_check_us"]) > 0 for row in rows)
