"""The keyed timer queue."""

import math
import tracemalloc

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp.core.state.timers import Timers

KEYS = st.integers(0, 5)
STEPS = st.lists(st.tuples(st.sampled_from(["set", "cancel", "pop"]), KEYS, st.integers(0, 20)))


@given(STEPS)
def test_rescheduled_and_cancelled_timers_do_not_fire(steps: list[tuple[str, int, int]]) -> None:
    timers, expected = Timers[int](), dict[int, int]()
    for step, key, at in steps:
        if step == "set":
            timers.set(key, at)
            expected.pop(key, None)
            expected[key] = at
        elif step == "cancel":
            timers.cancel(key)
            expected.pop(key, None)
        else:
            first, popped = min(expected.values(), default=math.inf), timers.pop(at)
            assert (popped is None) == (first > at)
            if popped is not None:  # of equal deadlines, the one that was set first
                assert popped == min(expected, key=expected.__getitem__)
                del expected[popped]
        assert timers.next_at() == min(expected.values(), default=math.inf)
        assert (len(timers), {key for key in range(6) if key in timers}) == (len(expected), set(expected))


@pytest.mark.first_case_quick
@pytest.mark.parametrize("latest", [1e9, math.inf], ids=["far", "never"])
def test_rescheduling_uses_bounded_memory(latest: float) -> None:
    timers = Timers[str]()
    timers.set("first", 0.0)
    tracemalloc.start()
    try:
        for at in range(20_000):
            timers.set("moved", float(at))
            timers.set("moved", latest)
        assert tracemalloc.get_traced_memory()[0] < 100_000
    finally:
        tracemalloc.stop()
    assert (timers.pop(0.0), timers.next_at()) == ("first", latest)
