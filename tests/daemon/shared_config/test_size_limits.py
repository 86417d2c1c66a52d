"""What would take much memory is refused before it is built, and what a change has replaced is let go."""

import gc
import json
import tracemalloc
import weakref

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp.console.errors import SettingsError
from ddhcp.control_protocol import json_limits
from ddhcp.control_protocol.json_limits import MAX_DEPTH, MAX_STRING, MAX_VALUES, count_values
from ddhcp.core.policy import Policy
from ddhcp.daemon.api.forms.text import value_of
from ddhcp.daemon.host_names import HostFinder
from ddhcp.daemon.process.memory import RECLAIM_AFTER_BYTES, YOUNG_OBJECTS, Garbage, _trim
from ddhcp.daemon.runtime.deferred import Deferred
from ddhcp.daemon.runtime.one_at_a_time import MAX_WAITING, OneAtATime
from ddhcp.daemon.shared_config import document, edits, records
from ddhcp.daemon.shared_config.parse_cache import ParseCache
from ddhcp.settings.toml_limits import Size, TooLarge, check_limits

AUTHOR = "01" * 8
TEXTS = st.text('a"\\[]{},')
JSON = st.recursive(TEXTS, lambda inner: st.lists(inner) | st.dictionaries(TEXTS, inner), max_leaves=20)
PORTS = json.dumps([f"text:{number}" for number in range(64)])
POOLS = ", ".join(f'{{ prefix = "fd01:{number}::/32", length = 56 }}' for number in range(16))
DOCUMENTS = {
    "long": (f'options.224 = "hex:{"ab" * 500_000}"', "128 KiB"),
    "long, with escapes": ('a = """' + '\\"' * 500_000 + '"""', "128 KiB"),
    "long number": ("a = " + "1" * 1_000_000, "128 KiB"),
    "deep": ("a = " + "[" * 300 + "]" * 300, "32 levels"),
    "lists as strings": (f'[[class]]\nsubnets = "{"1::/64 " * 1000}"\n' * 260, "250000 values"),
    "options": ("".join(f"options.x{number} = 1\n" for number in range(2000)), "at most 1024"),
    "pools": (f'[[subnet]]\nnetwork = "fd00::/64"\nprefix-pools = [{POOLS}]\n' * 330, "81920 parts"),
    "product": (f"[[reservation]]\ncircuit-id = {PORTS}\nremote-id = {PORTS}\n" * 50, "combinations"),
}


def members(value):
    if isinstance(value, str):
        return 0
    return max(1, len(value)) + sum(map(members, value.values() if isinstance(value, dict) else value))


@given(JSON, st.integers(1, 20), st.sampled_from(["utf-8", "utf-8-sig", "utf-16", "utf-32-be"]))
def test_json_values_are_counted_whatever_their_strings_hold(value, window, encoding):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(json_limits, "_WINDOW", window)
        assert count_values(json.dumps(value).encode(encoding)) == members(value)


@pytest.mark.parametrize(
    ("make", "most", "why"),
    [
        (lambda n: json.dumps([0] * n), MAX_VALUES, "values"),
        (lambda n: "[" * n + "]" * n, MAX_DEPTH, "levels"),
        (lambda n: json.dumps({"toml": "#" * 1_000_000, "name": "a" * n}), MAX_STRING, "128 KiB"),
    ],
)
def test_json_is_accepted_up_to_each_limit(make, most, why):
    assert count_values(make(most).encode())
    with pytest.raises(ValueError, match=why):
        count_values(make(most + 1).encode())


@pytest.mark.slow
@pytest.mark.parametrize("name", DOCUMENTS)
def test_a_document_is_refused_with_its_line_in_little_memory(name):
    text, why = DOCUMENTS[name]
    tracemalloc.start()
    try:
        with pytest.raises(SettingsError, match=f"input:[0-9]+: .*{why}"):
            document.read(text, "input")
        assert tracemalloc.get_traced_memory()[1] < 20 << 20
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("line", ["a = 1\n", "[[a]]\n", "[a]\n", "\n" * 8])
def test_values_tables_and_lines_are_counted(line):
    check_limits(line * 10, Size(10, 10))
    with pytest.raises(TooLarge):
        check_limits(line * 11, Size(10, 10))


@pytest.mark.parametrize("form", ['a = "\\"{}\\\\"', "a = '{}\\'", 'a = """"\n{}""""', "# it's {}"])
def test_strings_and_comments_neither_count_nor_hide_what_follows(form):
    text = form.format("[.{=" * 99)
    check_limits(text, Size(10, 10))
    with pytest.raises(TooLarge, match="levels"):
        check_limits(text + "\nb = " + "[" * 33, Size(99, 99))


def test_the_field_of_a_form_has_the_same_limits():
    with pytest.raises(ValueError, match="32 levels"):
        value_of("options.x", "[" * 300 + "]" * 300, None)


@pytest.mark.parametrize(
    ("value", "unit"), [("a" * 3_000_000, "bytes"), ([1] * 90_000, "values")], ids=["bytes", "values"]
)
def test_edits_do_not_add_up_beyond_the_limit_but_what_peers_added_can_shrink(value, unit):
    text = json.dumps(value)
    shared = records.EMPTY.edited({"class a": text, "class b": text}, AUTHOR, "", 1)
    with pytest.raises(ValueError, match=f"limited to [0-9]+ {unit}"):
        shared.edited({"class c": text}, AUTHOR, "", 2)
    shared = shared.merged([records.Record(f"class {name}", text, 2, "02" * 8) for name in "cd"])
    assert len(shared.edited({"class a": None}, AUTHOR, "", 3).values) == 3


@pytest.mark.slow
def test_replaced_entries_never_make_the_file_unreadable_and_the_last_change_can_be_undone():
    shared, text = records.EMPTY, json.dumps("a" * 5_000_000)
    for number in range(1, 16):
        shared = shared.edited({**dict.fromkeys(shared.values), f"class {number}": text}, AUTHOR, "", number)
    stored = records.EMPTY.merged(records.decode(records.encode(shared.records.values())))
    assert stored.digests == shared.digests
    assert edits.rollback(stored) == {"class 14": text, "class 15": None}


def test_the_cache_keeps_what_is_in_force():
    parse = ParseCache(lambda key, value: {value})
    parsed = [weakref.ref(parse("subnet", str(number))) for number in range(2000)]
    parse.prune({"subnet": "7"})
    assert [each() for each in parsed if each()] == [{"7"}]
    assert parse("subnet", "7") is parsed[7]()


@pytest.fixture
def trimmed_heap():
    """Memory that earlier tests have left would be reused or returned, and hide the growth."""
    gc.collect()
    _trim()


@pytest.mark.slow
@pytest.mark.parametrize(
    "make", [lambda: b"x" * 2 * RECLAIM_AFTER_BYTES, lambda: [object() for _ in range(600_000)]], ids=["large", "many"]
)
def test_an_old_cycle_is_collected_once_it_holds_much(trimmed_heap, make):
    garbage = Garbage()
    garbage.watch()
    request = Deferred()
    request.settle((request, make()))
    gc.collect(1)  # as long work ages it
    left = weakref.ref(request)
    del request
    garbage.reclaim()
    assert left() is None


@pytest.fixture
def no_automatic_collection(trimmed_heap):
    gc.disable()
    yield
    gc.enable()


@pytest.mark.parametrize(
    "make",
    [lambda: b"x" * 2 * RECLAIM_AFTER_BYTES, lambda: [object() for _ in range(2 * YOUNG_OBJECTS)]],
    ids=["large", "many"],
)
def test_a_young_cycle_is_collected_without_a_look_at_old_objects(no_automatic_collection, make):
    garbage, full_collections = Garbage(), gc.get_stats()[2]["collections"]
    garbage.watch()
    request = Deferred()
    request.settle((request, make()))
    left = weakref.ref(request)
    del request
    garbage.reclaim()
    assert left() is None
    assert gc.get_stats()[2]["collections"] == full_collections


def test_the_finder_of_a_former_policy_is_freed_at_once(no_automatic_collection):
    left = weakref.ref(HostFinder(Policy()))
    assert left() is None


def test_readers_take_turns_and_too_many_are_refused():
    started = []
    readers = OneAtATime(lambda work: started.append(Deferred()) or started[-1])
    results = [readers.run(str) for _ in range(MAX_WAITING + 1)]
    with pytest.raises(ValueError, match="try again"):
        results[-1].unwrapped()
    assert len(started) == 1
    started[0].settle(OSError())
    started[1].settle("second")
    assert results[1].unwrapped() == "second"
