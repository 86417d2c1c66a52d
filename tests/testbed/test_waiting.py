"""Waiting for a condition."""

import time

import pytest

from ddhcp.testbed.waiting import wait_until


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    now = [0.0]
    monkeypatch.setattr(time, "monotonic", lambda: now[0])
    monkeypatch.setattr(time, "sleep", lambda seconds: now.__setitem__(0, now[0] + seconds))
    return now


def test_the_condition_is_polled_once_more_after_the_deadline(clock: list[float]) -> None:
    """The process did not run for a minute after the first answer."""
    answers = iter((0, 7))

    def condition() -> int:
        clock[0] += 60.0
        return next(answers)

    assert wait_until(condition, 10.0, "the answer") == 7


def test_a_timeout_names_the_condition(clock: list[float]) -> None:
    with pytest.raises(TimeoutError, match="the answer: not within 10 s"):
        wait_until(lambda: False, 10.0, "the answer")
    assert 10.0 < clock[0] < 10.1
