"""An edit does what its review shows, also while somebody else edits, and its repetition is no error."""

import json
import random
import tomllib
from collections import Counter
from itertools import combinations, count, permutations

import pytest

from ddhcp.daemon.api.arguments import RequestError
from ddhcp.daemon.shared_config.order import rebased
from ddhcp.settings.value_types import toml
from support.cluster import PHONE, POLICY, PRINTER, Cluster, pass_time

KINDS = {"class": "name", "subnet": "network", "reservation": "mac"}
NAMES = {"class": "c{}", "subnet": "10.0.{}.0/24", "reservation": "02:00:00:00:03:{:02x}"}
TAG = "server-name"  # a field that no random edit changes, by which the test knows an entry under any name
LEASE_TIMES = count(100)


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


@pytest.mark.slow
def test_of_two_moves_that_clash_the_draft_wins_and_says_so(cluster):
    answer = draft(cluster, classes(*"abcde"), classes(*"baced"), classes(*"acbde"))
    assert "".join(names(cluster)) == "acbed"
    assert answer["warnings"] == ["this replaces somebody else's change to the class order"]


@pytest.mark.slow
def test_every_move_of_a_draft_holds_whatever_somebody_else_has_moved():
    base = list("abcd")
    for mine in permutations(base):
        moves = set(combinations(mine, 2)) - set(combinations(base, 2))
        for theirs in permutations(base):
            assert moves <= set(combinations(rebased(mine, base, theirs), 2)), (mine, theirs)


def host(mac, fields):
    return f'[[reservation]]\nmac = "{mac}"\n{fields}\n'


@pytest.mark.slow
@pytest.mark.parametrize("address", ["10.0.0.9", "fd00::9"])
def test_a_new_mac_address_brings_back_no_deleted_reservation(cluster, address):
    subnet = '[[subnet]]\nnetwork = "fd00::/64"\n'
    base, mine = (subnet + host(mac, f'address = "{address}"') for mac in (PRINTER, PHONE))
    answer = draft(cluster, base, subnet, mine)
    assert (keys(answer), len(answer["warnings"])) == ([], 1)
    assert f"deleted or renamed reservation {PRINTER}" in answer["warnings"][0]


@pytest.mark.slow
def test_a_new_mac_address_keeps_the_change_of_somebody_else(cluster):
    address = 'address = "10.0.0.9"'
    answer = draft(cluster, host(PRINTER, address), host(PRINTER, f'{address}\nhostname = "h"'), host(PHONE, address))
    assert shown(cluster)["reservation"] == [{"mac": PHONE, "address": "10.0.0.9", "hostname": "h"}]
    assert answer["warnings"] == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("theirs", "mine", "is_named"),
    [
        ("b", "ax b", True),
        ("ax b", "b", True),
        ("b a", "ax b", True),
        ("ax b", "b a", True),
        ("a b", "ax b", False),
        ("ax b", "ax b", False),
        ("b", "x b", False),
    ],
)
def test_a_draft_names_an_entry_that_may_be_a_deleted_or_moved_one_under_a_new_name(cluster, theirs, mine, is_named):
    texts = (classes(*each.split(), ax="lease-time = 100") for each in ("a b", theirs, mine))
    warnings = draft(cluster, *texts)["warnings"]
    assert ["class a" in each and "class ax" in each for each in warnings] == [True] * is_named


def test_a_draft_brings_back_no_deleted_entry_and_follows_a_renamed_one(cluster):
    longer = 'lease-time = "2h"'
    answer = draft(cluster, classes(*"abc"), classes("bee", "c"), classes(*"abc", a=longer, b=longer))
    assert (keys(answer), names(cluster)) == (["class bee"], ["bee", "c"])
    assert answer["warnings"] == ["somebody else has deleted or renamed class a, so your change to it is left out"]


def test_a_draft_names_the_change_that_it_replaces(cluster):
    answer = draft(cluster, classes("a"), classes("a", a="lease-time = 100"), classes("a", a="lease-time = 200"))
    assert answer["warnings"] == ["this replaces somebody else's change to class a"]


@pytest.mark.slow
def test_a_form_names_each_field_whose_change_it_replaces(cluster):
    seen = cluster.run(0, "config-apply", toml=classes("a"))["version"]
    cluster.run(0, "set-entry", form="class", key="class a", values={"lease-time": "1h", "boot-file": "theirs"})
    cluster.run(0, "config-set", values={"dns-servers": "10.0.0.53"})

    def warnings(version=seen, **arguments):
        return cluster.run(0, "set-entry", seen_version=version, dry_run=True, **arguments)["warnings"]

    mine = {"form": "class", "key": "class a", "values": {"name": "b", "lease-time": "2h", "vendor-class": "b"}}
    assert warnings(**mine) == ["this replaces somebody else's change to lease-time of class a"]
    assert warnings(1, **mine) == []
    assert warnings(form="global", values={"options": {"dns-servers": "10.0.0.54"}}) == [
        "this replaces somebody else's change to options.dns-servers"
    ]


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


@pytest.mark.slow
def test_a_class_that_is_renamed_on_one_side_of_a_partition_and_edited_on_the_other_keeps_its_place(cluster):
    cluster.run(0, "config-apply", toml=classes("old", "b"))
    cluster.isolate(2)
    cluster.run(2, "config-apply", toml=classes("other", "b"), prune=True)
    cluster.run(0, "config-set", values={"lease-time": 100})  # so that the next edit is the later one
    cluster.run(0, "config-merge", toml=classes("old", old="lease-time = 900"))
    cluster.isolate(None)
    pass_time(cluster, 40)
    assert names(cluster) == ["other", "old", "b"]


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
    """Return the subnets, classes and reservations of a text by key, in order."""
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

    def __init__(self, rng, seen, numbers, rival=None):
        """An edit tends to do the same as its ``rival``, or to concern the same entry."""
        self.seen = entries_of(seen["toml"])
        self.kind = kind = rival.kind if rival and rng.random() < 0.9 else rng.choice(list(KINDS))
        order = of_kind(self.seen, kind)
        is_ordered = kind != "reservation"
        actions = ["add", "change", "remove", "rename", "rename and change"] + ["move"] * 3 * is_ordered
        if rival and rival.action == "move" and is_ordered:
            actions += ["move"] * 6
        self.action = action = rng.choice(actions) if len(order) > 2 else "add"
        number = numbers.pop()
        name = NAMES[kind].format(number)
        key = "" if action == "add" else rng.choice(order)
        if key and rival and rival.former_key in order and action != "move" and rng.random() < 0.8:
            key = rival.former_key
        self.former_key = key
        change = {rng.choice(["lease-time", "boot-file"]): f"{100 + number}m"}
        values = {
            "add": {KINDS[kind]: name, TAG: f"tag{number}"},
            "change": change,
            "rename": {KINDS[kind]: name},
            "rename and change": {KINDS[kind]: name} | change,
        }.get(action, {})
        is_placed = action == "move" or (action == "add" and is_ordered and rng.random() < 0.5)
        places = [at for at in range(len(order) + (action == "add")) if not key or at != order.index(key)]
        position = rng.choice(places) if is_placed else None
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
        elif action == "remove" and kind == "reservation":
            self.request = "set-entry", {"form": kind, "key": key, "remove": True}
        elif action == "remove":
            self.request = "config-remove", {"keys": [key]}
        elif action in ("add", "change") and not is_placed and rng.random() < 0.5:
            fragment = {field: table[field] for field in (KINDS[kind], TAG, *values)}
            self.request = "config-merge", {"toml": text_of({self.key: fragment})}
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
    rows["order reservation"] = sorted(of_kind(result, "reservation"))
    return [(key, result[key]) for kind in KINDS for key in rows.get(f"order {kind}") or of_kind(result, kind)]


def new_pairs(base, wanted):
    """Return the pairs of subnets or classes whose order an addition or a move has decided."""
    tags = {fields[TAG] for fields in base.values()}
    not_renamed = [key for key, fields in wanted.items() if key in base or fields[TAG] not in tags]
    pairs = set(combinations(not_renamed, 2)) - set(combinations(base, 2))
    return {pair for pair in pairs if not of_kind(pair, "reservation")}


def lost_changes(base, wanted, result):
    """Yield each change from ``base`` to ``wanted`` that ``result`` lacks, as the words of which one would name it."""
    old, new, final = ({fields[TAG]: fields for fields in each.values()} for each in (base, wanted, result))

    def keys_with(*tags):
        return {key for each in (base, wanted, result) for key, fields in each.items() if fields[TAG] in tags}

    yield from (keys_with(tag) for tag in old.keys() - new.keys() if tag in final)
    for tag, fields in new.items():
        if not fields.items() - old.get(tag, {}).items() <= final.get(tag, {}).items():
            yield keys_with(tag)
    for kind in ("class", "subnet"):
        was, asked, got = ([each[key][TAG] for key in of_kind(each, kind)] for each in (base, wanted, result))
        for first, second in set(combinations(was, 2)) & set(combinations(got, 2)):
            if (second, first) in combinations(asked, 2):
                yield {f"change to the {kind} order", *keys_with(first, second)}


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "rounds"), [(2, 40)])
def test_each_applied_result_equals_its_review_and_loses_nothing_unnamed(cluster, seed, rounds):
    rng = random.Random(seed)
    numbers = rng.sample(range(100, 250), 2 * rounds)  # of one length, so that no name is part of another
    outcomes = Counter()
    for _ in range(rounds):
        seen = cluster.run(0, "config-show")
        entries = entries_of(seen["toml"])
        by_tag = {fields[TAG]: key for key, fields in entries.items()}
        if len(by_tag) < len(entries):  # both have renamed and changed one entry, which now exists twice
            cluster.run(0, "config-apply", toml=text_of({key: entries[key] for key in by_tag.values()}), prune=True)
            seen = cluster.run(0, "config-show")
        first = Edit(rng, seen, numbers)
        for edit in (first, Edit(rng, seen, numbers, first)):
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
            may_move = edit.may_move or edit.action == "rename and change"  # which is shown as a new entry
            assert may_move or not any(key.startswith("order") for key in keys(review)), story
            if before == edit.seen and list(before) == list(edit.seen) and edit.kind != "reservation":
                assert of_kind(after, edit.kind) == of_kind(edit.wanted, edit.kind), story
            if edit.is_text:
                notes = [each for each in review["warnings"] if "somebody else" in each]
                for words in (*lost_changes(edit.seen, before, after), *lost_changes(edit.seen, edit.wanted, after)):
                    assert any(word in each for word in words for each in notes), story
                if any(pair[::-1] in combinations(after, 2) for pair in new_pairs(edit.seen, before)):
                    assert any("order" in each for each in notes), story
            outcomes["applied"] += 1
    assert set(outcomes) <= {"applied", "not-found"}


def conflicts_after_split(cluster, earlier, later):
    """Make the requests of two people on the sides of a partition, heal it, and return the conflicts by key."""
    cluster.isolate(2)
    for command, arguments in earlier:
        cluster.run(2, command, **arguments)
    while cluster.run(0, "config-show")["version"] < cluster.run(2, "config-show")["version"]:
        cluster.run(0, "config-set", values={"lease-time": next(LEASE_TIMES)})  # so that this side's edits are later
    for command, arguments in later:
        cluster.run(0, command, **arguments)
    cluster.isolate(None)
    pass_time(cluster, 40)
    first, last = ({x["key"]: x for x in cluster.run(node, "config-status")["conflicts"]} for node in (0, 2))
    assert first == last
    return first


def set_class(name, /, **values):
    return "set-entry", {"form": "class", "key": f"class {name}", "values": values}


REMOVAL = [("config-remove", {"keys": ["class a"]})]
RENAME = [set_class("a", name="x")]


@pytest.mark.slow
@pytest.mark.parametrize("step", [1, -1])
@pytest.mark.parametrize(
    ("one", "other", "expected"),
    [
        (RENAME, REMOVAL, ["class x"]),
        ([*RENAME, set_class("x", name="y"), set_class("y", **{"lease-time": "1h"})], REMOVAL, ["class y"]),
        ([set_class("a", name="x", **{"vendor-class": "x"})], REMOVAL, ["class x"]),
        ([*RENAME, ("config-remove", {"keys": ["class x"]})], REMOVAL, []),
        ([set_class("a", name="x"), set_class("x", name="a"), *REMOVAL], REMOVAL, []),
        (RENAME, RENAME, []),
        (REMOVAL, REMOVAL, []),
    ],
)
def test_a_removal_that_misses_a_renamed_entry_across_a_partition_is_a_conflict(cluster, one, other, expected, step):
    cluster.run(0, "config-apply", toml=classes(*"ab"))
    conflicts = conflicts_after_split(cluster, *(one, other)[::step])
    assert list(conflicts) == expected
    assert all(each["winner"]["value"] and not each["loser"]["value"] for each in conflicts.values())
    cluster.run(0, "config-resolve")
    assert cluster.run(2, "config-status")["conflicts"] == []


@pytest.mark.slow
@pytest.mark.parametrize("step", [1, -1])
@pytest.mark.parametrize(
    ("address", "other", "expected"),
    [
        ("fd00::9", ("unreserve-host", {"mac": PRINTER}), [f"ipv6 reservation {PHONE}"]),
        ("10.0.0.9", ("reserve-host", {"mac": PRINTER, "address": "fd00::9"}), [f"reservation {PRINTER}"]),
    ],
)
def test_a_new_mac_address_conflicts_with_an_edit_of_the_ipv6_part(cluster, address, other, expected, step):
    cluster.run(0, "config-apply", toml='[[subnet]]\nnetwork = "fd00::/64"\n' + host(PRINTER, f'address = "{address}"'))
    rename = "reserve-host", {"mac": PHONE, "old_mac": PRINTER}
    assert list(conflicts_after_split(cluster, *([rename], [other])[::step])) == expected


@pytest.mark.slow
def test_edits_of_one_side_alone_are_no_conflict(cluster):
    both = '[[subnet]]\nnetwork = "fd00::/64"\n' + host(PRINTER, 'address = ["10.0.0.9", "fd00::9"]')
    cluster.run(0, "config-apply", toml=classes("a") + both)
    cluster.run(0, "config-remove", keys=["class a"])
    again = "config-merge", {"toml": classes("a")}
    only_ipv6 = "unreserve-host", {"mac": PRINTER, "address": "10.0.0.9"}
    assert conflicts_after_split(cluster, [], [again, *RENAME, only_ipv6]) == {}


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "rounds"), [(1, 40)])
def test_edits_on_both_sides_of_a_partition_lose_nothing_unnamed(cluster, seed, rounds):
    rng = random.Random(seed)
    numbers = rng.sample(range(100, 250), 2 * rounds)
    for _ in range(rounds):
        base = {
            f"{x} {NAMES[x].format(n)}": {KINDS[x]: NAMES[x].format(n), TAG: f"{x}{n}"}
            for x in KINDS
            for n in (1, 2, 3)
        }
        cluster.run(0, "config-apply", toml=text_of(base), prune=True)
        cluster.run(0, "config-resolve")
        seen = cluster.run(0, "config-show")
        first = Edit(rng, seen, numbers)
        second = Edit(rng, seen, numbers, first)
        conflicts = conflicts_after_split(cluster, [first.request], [second.request])
        after = entries_of(cluster.run(0, "config-show")["toml"])
        named = {f"change to the {key.split()[1]} order" if key.startswith("order") else key for key in conflicts}
        story = json.dumps([first.action, second.action, first.wanted, second.wanted, after, list(named)])
        for edit in (first, second):
            for words in lost_changes(edit.seen, edit.wanted, after):
                assert words & named, story
        assert first.former_key == second.former_key or all(key.startswith("order") for key in conflicts), story
