"""No edit is lost unseen: the version names the whole content, and edits of different fields both hold."""

import json
import random
import tomllib
from typing import Any

import pytest

from ddhcp.daemon.api.arguments import RequestError
from ddhcp.daemon.shared_config import field_merge
from ddhcp.daemon.shared_config.records import EMPTY, Record, RecordMap, decode, encode
from support.cluster import PRINTER, Cluster, pass_time
from support.repetitions import repeated_after

KEY = "subnet 10.0.5.0/24"
SUBNET = '[[subnet]]\nnetwork = "10.0.5.0/24"\n'
CLASS = '[[class]]\nname = "phones"\n'
HOST = f'[[reservation]]\nmac = "{PRINTER}"\n'
BASE = f'{SUBNET}ranges = "10.0.5.10-10.0.5.250"\n{CLASS}vendor-class = "snom"\n{HOST}address = "10.0.5.9"\n'
SMALLER = 'ranges = "10.0.5.100-10.0.5.199"'
NTP = 'options.ntp-servers = "10.0.5.1"'


def after_split(earlier: list[str], later: list[str]) -> Cluster:
    """Merge files on both sides of a partition, and heal it."""
    cluster = Cluster()
    cluster.run(0, "config-merge", toml=BASE)
    cluster.isolate(2)
    for node, files in ((0, earlier), (2, later)):
        for toml in files:
            cluster.run(node, "config-merge", toml=toml)
    cluster.isolate(None)
    pass_time(cluster, 60)
    assert len({cluster.run(node, "config-show")["version"] for node in range(3)}) == 1
    return cluster


def shown(cluster: Cluster, table: str = "subnet") -> Any:
    return tomllib.loads(cluster.run(1, "config-show")["toml"])[table][0]


def test_a_text_is_refused_after_an_older_edit_has_arrived() -> None:
    cluster = Cluster()
    cluster.isolate(2)
    cluster.run(2, "config-merge", toml=f'{CLASS}vendor-class = "snom"')
    for seconds in (100, 200):
        cluster.run(0, "config-set", values={"lease-time": seconds})
    read = cluster.run(0, "config-show")
    cluster.isolate(None)
    pass_time(cluster, 60)
    with pytest.raises(RequestError, match="has changed since"):
        cluster.run(0, "config-apply", toml=read["toml"], prune=True, base_version=read["version"])
    newest = cluster.run(1, "config-log")["log"][0]["version"]
    assert cluster.run(0, "config-set", values={"lease-time": 300}, base_version=newest)["counts"]["changed"] == 1


def test_two_edits_in_one_second_have_different_versions() -> None:
    first, second = (EMPTY.edited({"dhcp.lease-time": text}, text * 8, "", 1_800_000_000) for text in ("10", "20"))
    assert first.version != second.version
    assert max(first.version, second.version) < 1 << 53  # exact in JavaScript


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("table", "start"), [("subnet", SUBNET), ("class", CLASS), ("reservation", HOST)])
def test_edits_of_different_fields_and_options_hold(table: str, start: str) -> None:
    start += 'vendor-class = "snom"\n' if table == "class" else ""
    cluster = after_split(
        [f'{start}lease-time = "2h"', f'{start}options.domain-name = "lan"'],
        [start + NTP, f'{start}boot-file = "a"', f'{start}boot-file = "b"'],
    )
    fields = shown(cluster, table)
    assert (fields["lease-time"], fields["boot-file"]) == ("2h", "b")
    assert fields["options"].keys() == {"domain-name", "ntp-servers"}
    assert "config-conflict" not in cluster.problems(0)


def test_the_later_edit_of_one_field_wins_and_the_other_fields_hold() -> None:
    cluster = after_split([f'{SUBNET}{SMALLER}\nlease-time = "2h"'], [SUBNET + NTP, f'{SUBNET}lease-time = "3h"'])
    assert (shown(cluster)["lease-time"], shown(cluster)["ranges"]) == ("3h", "10.0.5.100-10.0.5.199")
    assert "the edit on roof-west lost to the one on yard" in cluster.problems(2)["config-conflict"]


def test_a_resolved_conflict_does_not_return_with_concurrent_edits_of_different_fields() -> None:
    cluster = after_split([f'{SUBNET}lease-time = "2h"'], [f'{SUBNET}lease-time = "3h"'])
    cluster.run(0, "config-merge", toml=f'{SUBNET}lease-time = "4h"')
    cluster.isolate(2)
    cluster.run(0, "config-merge", toml=SUBNET + SMALLER)
    cluster.run(2, "config-merge", toml=SUBNET + NTP)
    cluster.isolate(None)
    pass_time(cluster, 60)
    assert not any("config-conflict" in cluster.problems(node) for node in range(3))


def test_the_later_edit_wins_whole_if_the_combination_is_invalid() -> None:
    cluster = after_split([f'{SUBNET}min-lease-time = "2m"'], [SUBNET + NTP, f'{SUBNET}max-lease-time = "1m"'])
    assert "min-lease-time" not in shown(cluster)
    assert shown(cluster)["max-lease-time"] == "1m"
    for node in range(3):
        assert "config-rejected" not in cluster.problems(node)
        assert "the edit on roof-west lost to the one on yard" in cluster.problems(node)["config-conflict"]


def test_undo_and_restore_keep_the_other_sides_edit() -> None:
    cluster = after_split([SUBNET + SMALLER], [SUBNET + NTP, f'{SUBNET}lease-time = "3h"'])
    combined = cluster.run(0, "config-show")
    cluster.run(0, "config-rollback")
    assert shown(cluster).keys() == {"network", "ranges", "options"}
    assert shown(cluster)["ranges"] == "10.0.5.100-10.0.5.199"
    cluster.run(0, "config-restore", version=combined["version"])
    assert cluster.run(0, "config-show")["toml"] == combined["toml"]


class Servers:
    """Five maps that edit one subnet, and get each other's records late, twice, and in any order."""

    def __init__(self, seed: int, *, drops_stamps: bool = False) -> None:
        self.rng = random.Random(seed)
        self.drops_stamps = drops_stamps
        self.maps = [EMPTY.edited({KEY: json.dumps({"network": "x", "f0": 0, "f1": 0})}, "ff" * 8, "", 1)] * 5
        self.sent: list[bytes] = []

    def fields(self, number: int) -> dict[str, Any]:
        return dict(field_merge.fields_of(KEY, self.maps[number].values[KEY]) or {})

    def edit(self, number: int, name: str, value: int | None) -> None:
        fields = {key: each for key, each in {**self.fields(number), name: value}.items() if each is not None}
        changes = {KEY: field_merge.value_of(fields)}
        self.maps[number] = self.maps[number].edited(changes, f"{number:016x}", "", self.rng.randrange(50))
        self.sent.append(self.snapshot(number))
        for _ in range(self.rng.randrange(4)):
            self.deliver(self.rng.randrange(5), self.rng.choice(self.sent))

    def snapshot(self, number: int) -> bytes:
        records = self.maps[number].records.values()
        is_stripped = self.drops_stamps and number % 2
        return encode(each._replace(stamps=()) if is_stripped else each for each in records)

    def deliver(self, number: int, snapshot: bytes) -> None:
        whole = {KEY} if self.drops_stamps and number % 2 else set()
        self.maps[number] = self.maps[number].merged(decode(snapshot), whole=whole)
        self.sent.append(self.snapshot(number))

    def converge(self) -> RecordMap:
        for _ in range(1000):
            if len({each.digests for each in self.maps}) == 1:
                assert len({(each.version, each.values[KEY]) for each in self.maps}) == 1
                return self.maps[0]
            self.deliver(self.rng.randrange(5), self.snapshot(self.rng.randrange(5)))
        raise AssertionError("the servers do not converge")


@pytest.mark.first_case_quick
@pytest.mark.parametrize("seeds", repeated_after(2, [range(40), range(40, 160), range(160, 600)]))
def test_each_servers_last_edit_of_its_own_fields_holds_in_any_order_of_delivery(seeds: range) -> None:
    for seed in seeds:
        servers = Servers(seed)
        wanted = servers.fields(0)
        for _ in range(12):
            number = servers.rng.randrange(5)
            name = servers.rng.choice((f"f{number}", f"options.o{number}"))
            wanted[name] = servers.rng.choice((None, 0, 1, 2))
            servers.edit(number, name, wanted[name])
        assert servers.converge().conflicts == [], seed
        assert servers.fields(0) == {name: value for name, value in wanted.items() if value is not None}, seed


@pytest.mark.slow
@pytest.mark.parametrize("drops_stamps", [False, True])
def test_servers_converge_after_edits_of_the_same_fields_also_if_some_never_combine(drops_stamps: bool) -> None:
    for seed in range(40):
        servers = Servers(seed, drops_stamps=drops_stamps)
        for value in range(12):
            servers.edit(servers.rng.randrange(5), f"f{servers.rng.randrange(3)}", value or None)
        servers.converge()


def test_a_conflict_is_still_reported_after_a_third_concurrent_edit() -> None:
    base = Servers(0).maps[0]
    first, second, third = (
        base.edited({KEY: json.dumps({**json.loads(base.values[KEY]), name: at})}, f"{at:016x}", name, at)
        for name, at in (("f0", 10), ("f0", 20), ("f1", 30))
    )
    merged = first.merged(second.records.values()).merged(third.records.values())
    assert json.loads(merged.values[KEY]) == {"network": "x", "f0": 20, "f1": 30}
    assert [loser.value for _, loser in merged.conflicts] == [first.values[KEY]]


@pytest.mark.parametrize("value", [None, "[]", "{", '{"options": 1}', '{"options.a": 1}'])
def test_a_removal_or_a_malformed_value_wins_whole(value: str | None) -> None:
    merged = Servers(0).maps[0].merged([Record(KEY, value, 9, "00" * 8, edited_at=9)])
    assert (merged.value_of(KEY), len(merged.conflicts)) == (value, 1)


@pytest.mark.parametrize(("present", "holds"), [('{"a": 2, "b": 2}', True), ('{"a": 3, "b": 1}', False), (None, False)])
def test_an_edit_is_superseded_only_in_its_own_fields(present: str | None, holds: bool) -> None:
    assert field_merge.is_in_force(KEY, '{"a": 1, "b": 1}', '{"a": 2, "b": 1}', present) is holds
