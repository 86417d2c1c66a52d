"""Which replies to conflict probes count."""

from hypothesis import given
from hypothesis import strategies as st

from ddhcp.daemon.links.pending_probes import PendingProbes

_STEPS = st.tuples(
    st.booleans(), st.integers(1, 3), st.sampled_from([0.0, 0.5, 1.5]), st.sampled_from([1.0, 2.0]),
    st.sampled_from([b"", b"token"]),
)  # fmt: skip


@given(st.lists(_STEPS, max_size=30))
def test_only_the_first_timely_reply_to_the_latest_probe_counts(
    steps: list[tuple[bool, int, float, float, bytes]],
) -> None:
    pending, now = PendingProbes(), 0.0
    latest: dict[int, tuple[float, bytes]] = {}
    for is_probe, address, pause_s, timeout_s, token in steps:
        now += pause_s
        if is_probe:
            pending.add(address, timeout_s, now, token)
            latest[address] = now + timeout_s, token
        else:
            until, expected = latest.get(address, (-1.0, b""))
            counts = until >= now and token == expected
            assert pending.accept(address, now, token) == counts
            if counts:
                del latest[address]
        assert not pending.is_done(now) or all(until < now for until, _ in latest.values())
    assert pending.is_done(now + 2.1)


def test_nothing_is_awaited_after_the_last_reply() -> None:
    pending = PendingProbes()
    pending.add(1, 2.0, 0.0)
    pending.add(1, 2.0, 0.5)
    assert not pending.is_done(1.0)
    assert pending.accept(1, 1.0)
    assert pending.is_done(1.0)
