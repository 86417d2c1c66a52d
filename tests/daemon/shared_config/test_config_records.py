"""The replicated map converges in any order of delivery, detects concurrent edits, and has limits."""

import contextlib
import random
import zlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp.daemon.cluster import messages as m
from ddhcp.daemon.shared_config import records
from ddhcp.daemon.shared_config.records import EMPTY, RecordMap, decode, encode

AUTHORS = [f"{number:016x}" for number in range(3)]


def edit(shared: RecordMap, author: int, at: int = 1, **changes: str | None) -> RecordMap:
    return shared.edited(changes, AUTHORS[author], f"node{author}", at)


def pull(shared: RecordMap, source: RecordMap) -> RecordMap:
    return shared.merged(decode(encode(source.differing(shared.digests))))


@given(
    st.lists(st.tuples(st.integers(0, 2), st.sampled_from("abc"), st.sampled_from(["1", "2", None]), st.booleans())),
    st.randoms(),
)
def test_nodes_converge(steps: list[tuple[int, str, str | None, bool]], rng: random.Random) -> None:
    nodes = [EMPTY] * 3
    for author, key, value, pulls in steps:
        known = pull(nodes[author], rng.choice(nodes)) if pulls else nodes[author]
        nodes[author] = edit(known, author, rng.randrange(5), **{key: value})
    for number in list(range(3)) * 4:
        nodes[number] = pull(nodes[number], nodes[number - 1])
    assert nodes[0] == nodes[1] == nodes[2]
    assert nodes[0].differing(nodes[1].digests) == []


def test_nodes_agree_on_the_loser_of_which_each_has_seen_another_edit_of_one_second() -> None:
    winner, first = edit(EMPTY, 0, at=20, a="0"), edit(EMPTY, 1, at=10, a="1")
    one, other = pull(first, winner), pull(edit(first, 1, at=10, a="2"), winner)
    for merged in (pull(one, other), pull(other, one)):
        assert [loser.value for _, loser in merged.conflicts] == ["2"]


def test_successive_edits_win_despite_a_slow_clock_and_are_no_conflict() -> None:
    first = edit(EMPTY, 2, at=1000, a="1")
    third = edit(edit(first, 1, at=5, a="2"), 0, at=6, a="3")
    assert pull(third, first) is third
    assert (pull(first, third).values, pull(first, third).conflicts) == ({"a": "3"}, [])


def test_the_loser_of_concurrent_edits_is_kept_until_the_next_edit() -> None:
    merged = pull(edit(EMPTY, 1, at=10, a="1", b="1"), edit(EMPTY, 0, at=11, a="2", b="1"))
    assert [(winner.value, loser.value, loser.author_name) for winner, loser in merged.conflicts] == [
        ("2", "1", "node1")
    ]
    assert edit(merged, 0, a="3").conflicts == []


def test_only_differing_buckets_are_transferred() -> None:
    before = edit(EMPTY, 0, 1, **{f"key{number}": "1" for number in range(640)})
    keys = [record.key for record in edit(before, 0, key7=None).differing(before.digests)]
    assert "key7" in keys
    assert len(keys) < 30


def test_entries_and_tombstones_are_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(records, "MAX_TOMBSTONES", 2)
    monkeypatch.setattr(records, "MAX_ENTRIES", 1)
    old = edit(EMPTY, 0, c=None, d=None)
    new = edit(old, 0, a=None, b=None)
    assert sorted(new.records) == ["a", "b"]
    assert pull(new, old) is new
    with pytest.raises(ValueError, match="limited to 1 entries"):
        edit(new, 0, a="1", b="1")


@pytest.mark.parametrize("data", [b"", b"text", encode([])[:-1], zlib.compress(b"2"), zlib.compress(b"1\n[1]")])
def test_a_malformed_snapshot_is_refused(data: bytes) -> None:
    with pytest.raises(ValueError, match=r"\w"):
        decode(data)


@given(st.integers(1, 12), st.binary(max_size=200), st.sampled_from([0, 520]))
def test_any_bytes_are_a_message_or_refused(kind: int, data: bytes, padding: int) -> None:
    with contextlib.suppress(m.MessageError):
        assert m.read(m.write(m.read(bytes((kind,)) + data + bytes(padding)))) is not None
