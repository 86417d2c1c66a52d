"""Coroutines that await deferred results."""

import pytest

from ddhcp.daemon.runtime.deferred import Deferred, deferring, settled


@deferring
async def quotient(dividend: Deferred[str], divisor: Deferred[str]) -> float:
    return int(await dividend) / int(await divisor)


@pytest.mark.parametrize("order", [(0, 1), (1, 0)])
def test_a_coroutine_ends_within_the_call_that_delivers_its_last_result(order: tuple[int, int]) -> None:
    parts = [Deferred[str](), Deferred[str]()]
    result = quotient(*parts)
    for position in order:
        assert not result.is_settled
        parts[position].settle(("6", "3")[position])
    assert result.unwrapped() == 2


def test_a_coroutine_that_need_not_wait_behaves_like_a_function() -> None:
    assert quotient(settled("6"), settled("3")).unwrapped() == 2
    with pytest.raises(ValueError, match="six"):
        quotient(settled("six"), Deferred())


@pytest.mark.parametrize(("arrives", "error"), [("six", ValueError), (OSError(), OSError)])
def test_a_refusal_or_an_awaited_failure_is_only_the_result(arrives: str | Exception, error: type[Exception]) -> None:
    dividend = Deferred[str]()
    result = quotient(dividend, Deferred())
    dividend.settle(arrives)
    with pytest.raises(error):
        result.unwrapped()


def test_a_bug_reaches_the_loop_and_leaves_nobody_waiting() -> None:
    divisor = Deferred[str]()
    result = quotient(settled("6"), divisor)
    with pytest.raises(ZeroDivisionError):
        divisor.settle("0")
    assert result.is_settled
