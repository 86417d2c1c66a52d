"""The hook queue: priorities, deduplication and overflow."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp.daemon.hooks.queue import LOW_PRIORITY, Call, HookQueue

ADDRESSES = ("10.0.0.5", "10.0.0.6")
MACS = ("02:00:00:00:00:01", "02:00:00:00:00:02")


def call(event: str, *subjects: str) -> Call:
    return Call((event, *subjects), {})


def drained(queue: HookQueue) -> list[tuple[str, ...]]:
    found = []
    while (each := queue.take(low_priority=True)) is not None:
        found.append(each.arguments)
    return found


CALLS = st.lists(
    st.tuples(st.sampled_from(("lease", "release", "inform")), st.sampled_from(ADDRESSES), st.sampled_from(MACS)),
    max_size=30,
)


@given(CALLS)
def test_deduplication_preserves_the_last_call_per_address_and_mac(calls: list[tuple[str, str, str]]) -> None:
    queue = HookQueue()
    for arguments in calls:
        assert not queue.put(call(*arguments))
    reported = drained(queue)
    for subject in (*ADDRESSES, *MACS):
        for kinds in (LOW_PRIORITY, {"lease", "release"}):
            queued, delivered = (
                [each for each in of if subject in each and each[0] in kinds] for of in (calls, reported)
            )  # fmt: skip
            assert queued[-1:] == delivered[-1:]
            assert len(delivered) <= len(queued)


def test_duplicates_of_queued_calls_are_skipped() -> None:
    queue = HookQueue()
    for _ in range(100):
        queue.put(call("inform", ADDRESSES[0], MACS[0]))
        queue.put(call("lease", ADDRESSES[0], MACS[0]))
    assert drained(queue) == [("lease", ADDRESSES[0], MACS[0]), ("inform", ADDRESSES[0], MACS[0])]


def test_dropped_calls_leave_gaps_in_the_sequence_numbers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ddhcp.daemon.hooks.queue.MAX_QUEUED", 3)
    queue = HookQueue()
    dropped = [
        queue.put(call(event, str(number), str(number)))
        for number, event in enumerate(("inform", "lease", "release", "lease", "release", "release", "inform", "lease"))
    ]
    assert dropped == [False, False, False, True, True, True, True, True]
    taken = [queue.take(low_priority=True) for _ in range(3)]
    assert [each.values["sequence"] for each in taken if each is not None] == ["3", "5", "6"]
    assert len(queue) == 0


def test_low_priority_calls_are_taken_only_when_allowed() -> None:
    queue = HookQueue()
    queue.put(call("inform", ADDRESSES[0], MACS[0]))
    assert queue.take(low_priority=False) is None
    queue.put(call("endlearning"))
    assert queue.take(low_priority=False) == Call(("endlearning",), {"sequence": "2"})
    assert queue.take(low_priority=True) is not None
