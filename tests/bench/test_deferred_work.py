"""The benchmark counts the work that servers put off, but not the wait for that work."""

import pytest
from bench.closed_loop import Outcome
from bench.deferred_work import with_deferred_work


class Clock:
    now = 0.0

    def monotonic(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        self.now += seconds


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    monkeypatch.setattr("bench.deferred_work.time", clock)
    return clock


def test_two_busy_seconds_after_a_long_wait_add_two_seconds(clock: Clock) -> None:
    def cpu_s() -> float:
        return 0.01 * clock.now + 1.5 * min(max(clock.now - 14, 0), 2)

    found = with_deferred_work(Outcome(seconds=1, server_cpu_s=1), cpu_s, lambda: clock.now < 16)
    assert (found.seconds, found.server_cpu_s) == pytest.approx((3, 4), abs=0.05)


def test_a_backlog_that_stays_fails_the_run(clock: Clock) -> None:
    with pytest.raises(TimeoutError):
        with_deferred_work(Outcome(), lambda: 0.0, lambda: 1)
