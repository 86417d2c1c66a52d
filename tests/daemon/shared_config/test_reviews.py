"""An edit does what its review shows, also while somebody else edits, and its repetition is no error."""

import json
import random
import tomllib
from collections import Counter
from itertools import combinations

import pytest

from ddhcp.daemon.api.arguments import RequestError
from ddhcp.settings.value_types import toml
from support.cluster import PHONE, POLICY, PRINTER, Cluster, pass_time

KINDS = {"class": "name", "subnet": "network"}


@pytest.fixture
def cluster():
    return Cluster()


def classes(*names, **fields):
    """Return a text with these classes. ``fields``: further lines, by the name of their class."""
    return "".join(f'[[class]]\nname = "{x}"\nvendor-class = "{x[0]}"\n{fields.get(x, "")}\n' for x in names)


def shown(cluster, node=0):
    return tomllib.loads(cluster.run(node, "config-show")["toml"])


def names(cluster, node=0):
    return [each["name"] for each in shown(cluster, node).get("class", ())]


def keys(answer):
    return [each["key"] for each in answer["changes"]]


def draft(cluster, base, theirs, mine):
    cluster.run(0, "config-apply", toml=theirs, prune=True)
    return cluster.run(0, "config-apply", toml=mine, edited_from=base, prune=True)


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("theirs", "mine", "expected", "is_named"),
    [
        ("obcd", "bcdp", "obcdp", False),
        ("bcdo", "bcdp", "bcdop", False),
        ("obcd", "cbd", "ocbd", True),
        ("bcdo", "bdc", "bdco", True),
        ("dbc", "bxcd", "dbxc", False),
        ("cd", "bdc", "dc", False),
        ("bcdp", "bcdp", "bcdp", False),
    ],
)
def test_a_draft_keeps_the_order_of_somebody_else(cluster, theirs, mine, expected, is_named):
    answer = draft(cluster, classes(*"bcd"), classes(*theirs), classes(*mine))
    assert ("".join(names(cluster)), "order too" in str(answer["warnings"])) == (expected, is_named)


def test_a_draft_brings_back_no_deleted_entry_and_follows_a_renamed_one(cluster):
    longer = 'lease-time = "2h"'
    answer = draft(cluster, classes(*"abc"), classes("bee", "c"), classes(*"abc", a=longer, b=longer))
    assert (keys(answer), names(cluster)) == (["class bee"], ["bee", "c"])
    assert answer["warnings"] == ["somebody else has deleted or renamed class a, so your change to it is left out"]


def test_a_draft_names_the_change_that_it_replaces(cluster):
    answer = draft(cluster, classes("a"), classes("a", a="lease-time = 100"), classes("a", a="lease-time = 200"))
    assert answer["warnings"] == ["this replaces somebody else's change to class a"]


@pytest.mark.slow
def test_an_order_is_shown_only_after_a_move(cluster):
    cluster.run(0, "config-apply", toml=classes("cams", "phones"))
    add = cluster.run(0, "set-entry", form="class", values={"name": "alarms", "vendor-class": "x"})
    cluster.run(0, "set-entry", form="class", values={"name": "tv", "vendor-class": "y"})
    export = cluster.run(0, "config-show")
    upload = cluster.run(0, "config-apply", toml=export["toml"], prune=True)
    rename = cluster.run(0, "set-entry", form="class", key="class cams", values={"name": "video"})
    assert (keys(add), keys(upload), keys(rename)) == (["class alarms"], [], ["class video", "class cams"])
    assert upload["version"] == export["version"]
    assert not any("order class" in keys(each) for each in cluster.run(0, "config-log")["log"])
    cluster.run(0, "config-apply", toml=classes("b", "c"))
    (_, moved) = cluster.run(0, "config-apply", toml=classes("a", "b", "c"))["changes"]
    assert (moved["fields"][0]["before"], moved["fields"][0]["after"]) == ("b, c", "a, b, c")


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("first", "conflicts"), [("abc", ["order class"]), ("bca", [])])
def test_a_move_that_loses_across_a_partition_is_a_conflict(cluster, first, conflicts):
    cluster.run(0, "config-apply", toml=classes(*"bc"))
    cluster.isolate(2)
    cluster.run(2, "config-apply", toml=classes(*first))
    cluster.run(0, "config-set", values={"lease-time": 100})  # so that the next edit is the later one
    cluster.run(0, "config-merge", toml=classes("aa"))
    cluster.run(0, "config-merge", toml=classes("ab"))
    cluster.isolate(None)
    pass_time(cluster, 40)
    assert [each["key"] for each in cluster.run(2, "config-status")["conflicts"]] == conflicts


def test_an_export_is_no_change_after_a_device_has_lost_its_first_reservation(cluster):
    cluster.run(0, "config-apply", toml=POLICY)
    cluster.run(0, "unreserve-host", mac=PRINTER, address="10.0.4.9")
    export = cluster.run(0, "config-show")["toml"]
    assert keys(cluster.run(0, "config-apply", toml=export, prune=True)) == []
    answer = cluster.run(0, "config-apply", toml=export.replace('5.9"', '5.8"'), edited_from=export, prune=True)
    assert keys(answer) == [f"reservation {PRINTER} #2"]


def test_the_history_does_not_count_as_kept(cluster):
    cluster.run(0, "config-set", values={"history": "7d"})
    assert cluster.run(0, "config-apply", toml="dhcp.lease-time = 99")["kept"] == 0


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("command", "arguments"),
    [
        ("config-remove", {"keys": ["class cams"]}),
        ("config-rollback", {}),
        ("config-apply", {"toml": classes("a"), "prune": True}),
        ("set-entry", {"form": "class", "key": "class cams", "values": {"name": "video"}}),
        ("set-entry", {"form": "reservation", "key": f"reservation {PRINTER}", "remove": True}),
        ("allow", {"mac": PHONE}),
    ],
)
def test_a_request_whose_answer_was_lost_gets_it_again_and_changes_nothing(cluster, command, arguments):
    cluster.run(0, "config-apply", toml=POLICY)
    version = cluster.run(0, "config-merge", toml=classes("cams"))["version"]
    first = cluster.run(0, command, base_version=version, **arguments)
    latest = cluster.run(0, "config-set", values={"ntp-servers": "10.0.0.5"})["version"]
    again = cluster.run(1, command, base_version=version, **arguments)
    assert (again["changes"], again["version"]) == (first["changes"], latest)
    with pytest.raises(RequestError, match="has changed since"):
        cluster.run(0, command, base_version=version, by="somebody else", **arguments)
    with pytest.raises(RequestError, match="is not shared"):
        cluster.run(0, "config-remove", keys=["class cam"], base_version=latest)


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("command", "arguments"),
    [
        (
            "set-entry",
            {"form": "reservation", "key": f"reservation {PRINTER}", "values": {"mac": PHONE}, "take_over": True},
        ),
        ("reserve-host", {"mac": PHONE, "old_mac": PRINTER}),
    ],
)
def test_a_device_with_a_reservation_takes_another_over(cluster, command, arguments):
    cluster.run(0, "reserve-host", mac=PRINTER, address="10.0.0.9", name="printer")
    cluster.run(0, "reserve-host", mac=PHONE, address="10.0.0.8", name="new", boot_file="a.efi")
    with pytest.raises(RequestError, match="reservation already"):
        cluster.run(0, "set-entry", form="reservation", key=f"reservation {PRINTER}", values={"mac": PHONE})
    cluster.run(0, command, **arguments)
    expected = {"mac": PHONE, "address": "10.0.0.9", "hostname": "printer", "boot-file": "a.efi"}
    assert shown(cluster)["reservation"] == [expected]


# --- two people, by any mix of form, text and command ------------------------------------------------


def entries_of(text):
    """Return the subnets and classes of a text by key, in order."""
    tables = tomllib.loads(text)
    return {f"{kind} {each[field]}": each for kind, field in KINDS.items() for each in tables.get(kind, ())}


def text_of(entries):
    return "".join(
        f"[[{key.split()[0]}]]\n" + "".join(f"{name} = {toml(value)}\n" for name, value in fields.items())
        for key, fields in entries.items()
    )


def of_kind(entries, kind):
    return [key for key in entries if key.startswith(kind)]


class Edit:
    """One random edit of the configuration that a person sees, as the request that a form, text or command sends."""

    def __init__(self, rng, seen, numbers):
        self.seen = entries_of(seen["toml"])
        self.kind = kind = rng.choice(list(KINDS))
        order = of_kind(self.seen, kind)
        self.action = action = rng.choice(["add", "add", "change", "remove", "move", "rename"]) if order else "add"
        number = numbers.pop()
        name = f"c{number}" if kind == "class" else f"10.0.{number}.0/24"
        key = "" if action == "add" else rng.choice(order)
        values = {
            "add": {KINDS[kind]: name, "lease-time": f"{100 + number}m"},
            "change": {rng.choice(["lease-time", "boot-file"]): f"{100 + number}m"},
            "rename": {KINDS[kind]: name},
        }.get(action, {})
        is_placed = action == "move" or (action == "add" and rng.random() < 0.5)
        position = rng.randrange(len(order) + (action == "add")) if is_placed else None
        self.may_move = is_placed
        table = self.seen.get(key, {}) | values
        self.key = f"{kind} {table[KINDS[kind]]}"
        rows = [row for row in self.seen.items() if row[0].startswith(kind) and row[0] != key]
        if action != "remove":
            usual = order.index(key) if key else len(order)
            rows.insert(usual if position is None else position, (self.key, table))
        self.wanted = {x: y for x, y in self.seen.items() if not x.startswith(kind)} | dict(rows)
        self.is_text = rng.random() < 0.6
        if self.is_text:
            self.request = "config-apply", {"toml": text_of(self.wanted), "edited_from": seen["toml"], "prune": True}
        elif action == "remove":
            self.request = "config-remove", {"keys": [key]}
        elif action in ("add", "change") and not is_placed and rng.random() < 0.5:
            self.request = "config-merge", {"toml": text_of({self.key: {KINDS[kind]: table[KINDS[kind]]} | values})}
        else:
            self.request = "set-entry", {"form": kind, "key": key, "values": values, "position": position}


def as_reviewed(before, review):
    """Return the entries that a reader of the review expects."""
    rows = {each["key"]: each["after"] and tomllib.loads(f"v = {each['after']}")["v"] for each in review["changes"]}
    result = dict(before)
    for key, fields in rows.items():
        if key.startswith("order") or fields is None:
            continue
        name = KINDS[key.split()[0]]
        former = [x for x in before if rows.get(x, True) is None and before[x] | {name: fields.get(name)} == fields]
        result = {key if x in former else x: y for x, y in result.items()} | {key: fields}
    result = {key: fields for key, fields in result.items() if rows.get(key, True) is not None}
    return [(key, result[key]) for kind in KINDS for key in rows.get(f"order {kind}") or of_kind(result, kind)]


def lost_changes(base, theirs, result):
    """Yield what a draft has undone of the changes that have made ``theirs`` of ``base``."""
    yield from (key for key in base.keys() - theirs.keys() if key in result)
    for key, fields in theirs.items():
        renamed = (base[x] for x in base.keys() - theirs.keys() if base[x]["lease-time"] == fields["lease-time"])
        former = base.get(key) or next(renamed, {})
        changed = {name: value for name, value in fields.items() if former.get(name) != value}
        if changed and not any(changed.items() <= each.items() for each in result.values()):
            yield key
    for pair in set(combinations(theirs, 2)) - set(combinations(base, 2)):
        if pair[::-1] in combinations(result, 2):
            yield "order"


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("seed", "rounds"), [(0, 2), (1, 25)])
def test_each_applied_result_equals_its_review_and_loses_nothing_unnamed(cluster, seed, rounds):
    rng = random.Random(seed)
    numbers = rng.sample(range(1, 250), 2 * rounds)
    outcomes = Counter()
    for _ in range(rounds):
        seen = cluster.run(0, "config-show")
        for edit in (Edit(rng, seen, numbers), Edit(rng, seen, numbers)):
            command, arguments = edit.request
            node = rng.randrange(2)
            before = entries_of(cluster.run(node, "config-show")["toml"])
            try:
                review = cluster.run(node, command, dry_run=True, **arguments)
            except RequestError as error:
                outcomes[error.kind] += 1
                continue
            answer = cluster.run(node, command, base_version=review["version"], **arguments)
            after = entries_of(cluster.run(node, "config-show")["toml"])
            story = json.dumps([edit.request, list(before), review])
            assert list(after.items()) == as_reviewed(before, review), story
            assert answer["changes"] == review["changes"], story
            if review["changes"]:
                assert cluster.run(node, "config-log")["log"][0]["changes"] == review["changes"], story
            assert edit.may_move or not any(key.startswith("order") for key in keys(review)), story
            if before == edit.seen and list(before) == list(edit.seen):
                assert of_kind(after, edit.kind) == of_kind(edit.wanted, edit.kind), story
            for lost in lost_changes(edit.seen, before, after) if edit.is_text else ():
                assert any("somebody else" in each and lost in each for each in review["warnings"]), story
            outcomes["applied"] += 1
    assert set(outcomes) <= {"applied", "not-found"}
