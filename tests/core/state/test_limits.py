"""Token bucket rate limits and the per-client decision history."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp.core.policy import Limits, Policy
from ddhcp.core.state.decision_log import FEW_REQUESTS, KEPT_PER_CLIENT, MAX_CLIENTS, Decision, Decisions, HeardRequest
from ddhcp.core.state.limits import MAX_BUCKETS, RateLimiter, Recent
from support.segment import Segment, discover


def test_a_bucket_allows_a_burst_and_then_the_rate() -> None:
    limiter = RateLimiter(2, 5)
    assert [limiter.allows(b"a", 10) for _ in range(7)] == [True] * 5 + [False] * 2
    assert limiter.allows(b"b", 10), "each key has its own bucket"
    assert [limiter.allows(b"a", 11) for _ in range(3)] == [True, True, False]


def test_the_total_limit_spans_all_keys() -> None:
    limiter = RateLimiter(0, 0, 1, 3)
    assert [limiter.allows(bytes((n,)), 5) for n in range(5)] == [True] * 3 + [False] * 2
    assert limiter.allows(b"x", 6)


def test_a_rate_of_zero_is_no_limit() -> None:
    limiter = RateLimiter(0, 0)
    assert all(limiter.allows(b"a", 0) for _ in range(1000))
    assert len(limiter) == 0


@given(st.lists(st.tuples(st.integers(0, 3), st.floats(0, 5)), max_size=60))
def test_a_bucket_never_exceeds_burst_plus_rate(steps: list[tuple[int, float]]) -> None:
    limiter = RateLimiter(1.5, 4)
    now, passed = 0.0, dict.fromkeys(range(4), 0)
    for key, wait_s in steps:
        now += wait_s
        passed[key] += limiter.allows(bytes((key,)), now)
        assert passed[key] <= 4 + 1.5 * now + 1e-6


def test_memory_is_bounded() -> None:
    limiter, decisions = RateLimiter(1, 1), Decisions()
    for number in range(max(MAX_BUCKETS, MAX_CLIENTS) + 500):
        key = number.to_bytes(16, "big")
        limiter.allows(key, 0)
        decisions.note(key, 0, "DISCOVER", "offered")
    assert MAX_BUCKETS / 2 <= len(limiter) <= MAX_BUCKETS
    assert len(decisions) == MAX_CLIENTS
    assert decisions.latest(bytes(16)) is None
    assert decisions.latest(key) == Decision(0, "DISCOVER", "offered", "", 0)


def test_a_cache_keeps_an_entry_for_its_time_and_forgets_it_in_both_generations() -> None:
    cache: Recent[int, str] = Recent(size=9, keep_s=10)
    for key, now in ((1, 0), (2, 9), (3, 10), (2, 19)):
        cache.put(key, f"at {now}", now)
    assert [cache.get(key) for key in (1, 2, 3)] == ["at 0", "at 19", "at 10"]
    cache.discard(2)
    assert cache.get(2) is None
    cache.put(4, "at 20", 20)
    assert [cache.get(key) for key in (1, 3)] == [None, "at 10"]


def test_visitors_that_have_left_do_not_fill_the_tables() -> None:
    limiter, decisions = RateLimiter(1, 1), Decisions()
    for minute in range(MAX_CLIENTS):
        key = minute.to_bytes(16, "big")
        assert [limiter.allows(key, 60 * minute) for _ in range(2)] == [True, False]
        decisions.note(key, 60 * minute, "REQUEST", "granted", lease_s=300)
    assert len(limiter) < MAX_BUCKETS / 10
    assert len(decisions) <= MAX_CLIENTS / 2


def test_a_last_request_is_kept_for_an_hour_or_while_its_client_has_a_lease() -> None:
    decisions, clients = Decisions(), [minute.to_bytes(16) for minute in range(4 * FEW_REQUESTS)]
    for minute, client in enumerate(clients):
        decisions.note_request(client, HeardRequest(b"", "eth0", False, 60 * minute), clients[0].__eq__)
    kept = set(filter(decisions.request_of, clients))
    assert {clients[0], *clients[-60:]} <= kept
    assert FEW_REQUESTS / 2 < len(kept) < 1.5 * FEW_REQUESTS


def test_the_latest_decisions_are_kept_per_client() -> None:
    decisions, client, other = Decisions(), bytes(16), b"\1" * 16
    for number in range(KEPT_PER_CLIENT + 3):
        decisions.note(client, number, "REQUEST", "refused", "in-use", address=number)
    decisions.note(other, 50.0, "REQUEST", "granted", "", KEPT_PER_CLIENT)
    kept = decisions.of(client)
    assert [decision.address for decision in kept] == list(range(3, KEPT_PER_CLIENT + 3))
    assert decisions.about(KEPT_PER_CLIENT) == [(client, kept[-3]), (other, decisions.latest(other))]
    assert decisions.of(b"\2" * 16) == []


def test_a_repeated_decision_is_counted_in_one_entry() -> None:
    decisions, client = Decisions(), bytes(16)
    decisions.note(client, 1.0, "DISCOVER", "offered", "", 5)
    for at in range(2, 2 + 3 * KEPT_PER_CLIENT):
        decisions.note(client, at, "DISCOVER", "ignored", "denied")
    assert decisions.of(client) == [
        Decision(1.0, "DISCOVER", "offered", "", 5),
        Decision(at, "DISCOVER", "ignored", "denied", 0, times=3 * KEPT_PER_CLIENT),
    ]


@pytest.mark.slow
def test_default_limits_pass_a_boot_storm_and_stop_a_flood() -> None:
    """W11: 10,000 devices with three DISCOVERs each pass; 100,000 spoofed ones in a second do not."""
    limits = Limits()

    def allowed(clients: int, seconds: float, times: int) -> int:
        limiter = RateLimiter(
            limits.discover_per_s, limits.discover_burst, limits.total_discover_per_s, limits.total_discover_burst
        )
        step_s = seconds / (clients * times)
        moments = range(clients * times)
        return sum(limiter.allows((number % clients).to_bytes(6, "big"), 1000 + number * step_s) for number in moments)

    assert allowed(10_000, 10, times=3) == 30_000
    assert allowed(100_000, 1, times=1) <= limits.total_discover_burst + limits.total_discover_per_s


def test_the_discover_limit_applies_per_client() -> None:
    segment = Segment(Policy(limits=Limits(discover_burst=2, discover_per_s=1)))
    assert [len(segment.send(discover(n % 2 + 1, xid=n), wait_s=0)) for n in range(6)] == [1, 1, 1, 1, 0, 0]
