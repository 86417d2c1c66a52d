"""The boot-clock timer, on the kernel's own clock."""

import select
from collections.abc import Iterator

import pytest

from ddhcp.daemon.runtime.timer import BootTimer
from ddhcp.system.clock import boot_time

TIMEOUT_S = 30


@pytest.fixture
def timer() -> Iterator[BootTimer]:
    made = BootTimer()
    yield made
    made.close()


def is_ready(timer: BootTimer, timeout_s: float = 0) -> bool:
    return bool(select.select([timer.fileno()], [], [], timeout_s)[0])


def test_the_timer_does_not_fire_before_its_deadline(timer: BootTimer) -> None:
    at = boot_time() + 0.05
    timer.arm(at)
    assert is_ready(timer, TIMEOUT_S)
    assert boot_time() >= at


@pytest.mark.parametrize("at", [0.0, -5.0, 1e-12])
def test_a_past_deadline_fires_immediately(timer: BootTimer, at: float) -> None:
    timer.arm(at)
    assert is_ready(timer, TIMEOUT_S)


def test_the_timer_fires_once_per_arming(timer: BootTimer) -> None:
    for _ in range(3):
        timer.arm(1.0)  # the same instant each time: clearing forgets it
        assert is_ready(timer, TIMEOUT_S)
        timer.clear()
        assert not is_ready(timer)


def test_the_timer_can_be_postponed_and_disarmed(timer: BootTimer) -> None:
    timer.arm(1.0)
    assert is_ready(timer, TIMEOUT_S)
    timer.arm(boot_time() + 3600)
    assert not is_ready(timer)
    timer.arm(1.0)
    assert is_ready(timer, TIMEOUT_S)
    timer.arm(None)
    assert not is_ready(timer)


@pytest.mark.parametrize("at", [1e15, float("inf")])
def test_a_huge_deadline_never_fires(timer: BootTimer, at: float) -> None:
    timer.arm(at)
    assert not is_ready(timer)


def test_clearing_an_unexpired_timer_is_harmless(timer: BootTimer) -> None:
    timer.clear()
    assert not is_ready(timer)
