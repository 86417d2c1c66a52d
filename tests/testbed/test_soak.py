"""The soak test's checks, and short runs of it."""

import os
import re
import subprocess
import sys
import time
from pathlib import Path

import pytest

from support.soak.failures import FailureLog, LeaseTracker
from support.soak.nodes import GROWTH_BYTES, GROWTH_FILES, LOG_PROBLEM, ResourceSamples
from support.soak.outages import lease_losses
from support.testbed.audit import LeaseRecord

ROOT = Path(__file__).resolve().parents[2]
MINE, YOURS = "10.0.0.8", "10.0.0.9"


@pytest.fixture
def failure_log() -> FailureLog:
    return FailureLog()


@pytest.fixture
def tracker(failure_log: FailureLog) -> LeaseTracker:
    tracker = LeaseTracker(failure_log)
    tracker.grant("a", MINE, lease_s=20, now=100)
    return tracker


# -- lease tracking --


def test_renewal_and_reuse_after_expiry_pass(tracker: LeaseTracker, failure_log: FailureLog) -> None:
    tracker.grant("a", MINE, lease_s=20, now=110)
    assert tracker.leased_address("a", 129) == MINE
    assert tracker.leased_address("a", 130) is None
    tracker.grant("b", MINE, lease_s=20, now=130)
    assert tracker.leased_address("a", 131) is None
    tracker.grant("a", YOURS, lease_s=20, now=131)
    assert failure_log.failures == []


def test_two_holders_of_an_address_are_a_failure(tracker: LeaseTracker, failure_log: FailureLog) -> None:
    tracker.grant("b", MINE, lease_s=20, now=119)
    assert len(failure_log.failures) == 1
    assert f"{MINE} went to b, but a holds it" in failure_log.failures[0]


def test_a_released_address_may_be_reassigned(tracker: LeaseTracker, failure_log: FailureLog) -> None:
    tracker.release("a")
    tracker.grant("b", MINE, lease_s=20, now=101)
    tracker.grant("a", YOURS, lease_s=20, now=101)
    assert failure_log.failures == []


def test_an_address_change_during_a_lease_fails(tracker: LeaseTracker, failure_log: FailureLog) -> None:
    tracker.grant("a", YOURS, lease_s=20, now=110)
    assert len(failure_log.failures) == 1
    assert f"a had a lease on {MINE} and got {YOURS}" in failure_log.failures[0]


def test_a_nak_fails_only_before_expiry(tracker: LeaseTracker, failure_log: FailureLog) -> None:
    tracker.grant("b", YOURS, lease_s=20, now=100)
    tracker.lose("a", "NAK", now=110)
    assert len(failure_log.failures) == 1
    tracker.lose("b", "NAK", now=121)
    assert len(failure_log.failures) == 1
    assert "a was refused" in failure_log.failures[0]


def test_an_expired_lease_is_a_failure_unless_the_client_only_lost_its_carrier(
    tracker: LeaseTracker, failure_log: FailureLog
) -> None:
    tracker.lose("a", "EXPIRE", now=105)
    assert failure_log.failures == []
    assert tracker.leased_address("a", 106) == MINE
    tracker.lose("a", "EXPIRE", now=120)
    assert len(failure_log.failures) == 1
    assert f"a could not renew {MINE}" in failure_log.failures[0]


def test_faults_excuse_lost_leases_but_not_duplicates(tracker: LeaseTracker, failure_log: FailureLog) -> None:
    failure_log.is_fault_active = lambda: True
    tracker.lose("a", "NAK", now=110)
    assert failure_log.failures == []
    assert failure_log.excused == 1
    tracker.grant("a", MINE, lease_s=20, now=111)
    tracker.grant("b", MINE, lease_s=20, now=112)
    assert len(failure_log.failures) == 1


# -- memory, files, logs ------------------------------------------------------------------------------------


def samples(memory: list[int], files: list[int]) -> ResourceSamples:
    return ResourceSamples(pid=0, from_at=0, memory=memory, files=files)


def test_flat_memory_with_noise_is_fine(failure_log: FailureLog) -> None:
    base = 40_000_000
    taken = samples([base + (number % 7) * 50_000 for number in range(100)], [18, 19] * 50)
    assert "40." in taken.check_growth("node", failure_log)
    assert failure_log.failures == []


def test_growing_memory_and_leaked_files_are_failures(failure_log: FailureLog) -> None:
    base = 40_000_000
    step = GROWTH_BYTES // 40
    samples([base + number * step for number in range(100)], [18] * 100).check_growth("fat", failure_log)
    samples([base] * 100, [18 + number * GROWTH_FILES // 20 for number in range(100)]).check_growth(
        "leaky", failure_log
    )
    assert len(failure_log.failures) == 2
    assert "fat grew" in failure_log.failures[0]
    assert "leaky had" in failure_log.failures[1]


def test_too_few_samples_are_not_judged(failure_log: FailureLog) -> None:
    assert "too briefly" in samples([1, 10**9], [1, 1000]).check_growth("young", failure_log)
    assert failure_log.failures == []


def test_a_sample_counts_after_the_warm_up_only() -> None:
    taken = ResourceSamples(pid=os.getpid(), from_at=time.monotonic() + 1000)
    taken.take()
    assert taken.memory == []
    taken.from_at = 0
    taken.take()
    assert taken.memory[0] > 0
    assert taken.files[0] >= 0


@pytest.mark.parametrize(
    ("line", "trouble"),
    [
        ("2026-01-01T00:00:00.000 info lease-granted address=10.0.0.8", False),
        ("2026-01-01T00:00:00.000 warning block-lost block=3", True),
        ("2026-01-01T00:00:00.000 error store-failed", True),
        ("error store-failed", True),
        ("Traceback (most recent call last):", True),
        ("2026-01-01T00:00:00.000 info lease-granted host=error", False),
    ],
)
def test_log_warnings_and_errors_are_recognized(line: str, trouble: bool) -> None:
    assert (LOG_PROBLEM.search(line) is not None) == trouble


# -- the command --------------------------------------------------------------------------------------------


def run(*arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "support.soak", *arguments]
    return subprocess.run(command, capture_output=True, text=True, cwd=ROOT / "tests", timeout=120)


@pytest.mark.repetition
@pytest.mark.netns
def test_a_short_soak_finds_no_failure_and_keeps_the_logs(tmp_path: Path) -> None:
    # Timing changes the random draws. With 20 clients, about one run in 700 would have no release.
    result = run("--minutes", "0.25", "--clients", "40", "--seed", "3", "--logs", str(tmp_path / "logs"))
    assert result.returncode == 0, result.stdout + result.stderr
    assert result.stdout.endswith("No failure.\n")
    counts = {
        action: int(count)
        for count, action in re.findall(r"(\d+) (\w+)", result.stdout.partition("simulated clients:")[2])
    }
    assert min(counts[action] for action in ("start", "renew", "roam", "release", "BOUND", "RENEW")) > 0
    logs = {path.name for path in (tmp_path / "logs").iterdir()}
    assert {"node0.log", "node1.log", "node2.log", "client0-log"} <= logs


@pytest.mark.slow
@pytest.mark.parametrize("arguments", [("--minutes", "0"), ("--minutes", "nan"), ("--clients", "0"), ("--seed", "x")])
def test_wrong_arguments_are_refused(arguments: tuple[str, ...]) -> None:
    result = run(*arguments)
    assert result.returncode == 2
    assert "Traceback" not in result.stderr


@pytest.mark.parametrize(
    ("reason", "address", "blackouts", "losses"),
    [
        ("REBIND", MINE, [], 0),
        ("BOUND", YOURS, [], 1),
        ("EXPIRE", MINE, [50], 1),
        ("EXPIRE", MINE, [99], 0),
        ("NAK", MINE, [99], 1),
    ],
)
def test_a_pair_may_lose_a_lease_only_while_both_are_off(
    reason: str, address: str, blackouts: list[float], losses: int
) -> None:
    assert (
        len(lease_losses([LeaseRecord(0, "BOUND", MINE, 100), LeaseRecord(100, reason, address, 100)], blackouts))
        == losses
    )


@pytest.mark.repetition
@pytest.mark.netns
def test_a_short_outage_sequence_finds_no_failure() -> None:
    result = run("--pair", "--minutes", "0.02", "--clients", "10")
    assert result.stdout.endswith("1 outages in 0.02 minutes, seed 1\nNo failure.\n"), result.stdout + result.stderr
