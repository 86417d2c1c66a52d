"""The list of reservations that all nodes keep: whoever heard what in which order, it ends up the same."""

from __future__ import annotations

import contextlib

from hypothesis import given
from hypothesis import strategies as st

from ddhcp.core.records import StoredHost
from ddhcp.daemon.cluster import reservations
from ddhcp.daemon.cluster.messages import (
    HOSTS_PER_MEMO,
    MessageError,
    ReservationsDigest,
    ReservationsUpdate,
    read,
    write,
)
from ddhcp.daemon.cluster.reservations import MAX_LEAP, ReservationMap

MACS = [bytes((2, 0, 0, 0, 0, number)) for number in range(4)]
AUTHORS = [bytes((number,)) * 8 for number in (1, 2)]


def host(mac: int = 0, version: int = 1, author: int = 0, *, address: int = 7, is_removed: bool = False) -> StoredHost:
    return StoredHost(MACS[mac], address, b"printer", version, AUTHORS[author], is_removed)


@given(
    st.lists(
        st.builds(
            host, st.integers(0, 3), st.integers(1, 5), st.integers(0, 1), address=st.integers(1, 3),
            is_removed=st.booleans(),
        ), max_size=12,
    ),
    st.randoms(),
)  # fmt: skip
def test_the_order_of_what_is_heard_does_not_matter(hosts: list[StoredHost], rng) -> None:  # type: ignore[no-untyped-def]
    first, second = ReservationMap(), ReservationMap()
    for each in hosts:
        first.learn(each)
    for each in rng.sample(hosts, len(hosts)) + hosts[:2]:
        second.learn(each)
    assert sorted(first.rows(), key=repr) == sorted(second.rows(), key=repr)
    assert first.digests == second.digests
    assert first.differing(second.digests) == []


def test_a_change_made_after_another_was_heard_counts() -> None:
    here, there = ReservationMap(), ReservationMap()
    first = here.change(MACS[0], 7, b"", AUTHORS[1], is_removed=False)
    assert here.learn(first)
    assert there.learn(first)
    later = there.change(MACS[0], 8, b"", AUTHORS[0], is_removed=False)
    assert there.learn(later)
    assert here.learn(later)
    assert not here.learn(first)
    assert here.get(MACS[0]) == there.get(MACS[0]) == later


def test_where_two_differ_is_found_and_nothing_else_told() -> None:
    here, there = ReservationMap(), ReservationMap()
    for mac in range(4):
        here.learn(host(mac))
        there.learn(host(mac))
    changed = host(2, version=2, is_removed=True)
    here.learn(changed)
    assert changed in here.differing(there.digests)
    assert len(here.differing(there.digests)) < 4


def test_removals_are_forgotten_beyond_a_limit(monkeypatch) -> None:  # type: ignore[no-untyped-def]
    monkeypatch.setattr(reservations, "MAX_REMOVED", 2)
    known = ReservationMap()
    for mac in range(4):
        known.learn(host(mac, version=mac + 1, is_removed=True))
    assert known.forget_removed() == MACS[:2]
    assert [each.mac for each in known.rows()] == MACS[2:]


def test_nobody_has_the_last_word_for_ever() -> None:
    known = ReservationMap()
    assert known.learn(host(version=5))
    assert not known.learn(host(version=MAX_LEAP + 6))
    assert known.learn(host(version=MAX_LEAP + 5))
    assert known.learn(known.change(MACS[0], 9, b"", AUTHORS[0], is_removed=False))


@given(st.integers(1, 6), st.binary(max_size=200))
def test_whatever_another_node_sends_is_a_memo_or_refused(kind: int, data: bytes) -> None:
    with contextlib.suppress(MessageError):
        assert read(write(read(bytes((kind,)) + data))) is not None


NAMES = st.text("abcxyz-", max_size=63)


@given(st.integers(0, 0xFFFFFFFF) | st.none(), NAMES, st.integers(1, 1 << 60), st.booleans())
def test_what_is_told_is_read_again(address: int | None, name: str, version: int, is_removed: bool) -> None:
    told = StoredHost(MACS[0], address, name.encode(), version, AUTHORS[0], is_removed)
    memo = ReservationsUpdate((told,) * HOSTS_PER_MEMO)
    assert read(write(memo)) == memo
    compared = ReservationsDigest(ReservationMap().digests, wants_answer=True)
    assert read(write(compared)) == compared
