"""The change log of the shared configuration, restoring versions and backups, and records that must not freeze it."""

import json
import time
from pathlib import Path
from typing import Any

import pytest

from ddhcp.daemon.api.arguments import RequestError
from ddhcp.daemon.shared_config import change_log
from ddhcp.daemon.shared_config.change_log import MAX_VERSIONS
from ddhcp.daemon.shared_config.records import MAX_AHEAD_S, Record, edit_version_in, encode
from support.api_host import CONFIG
from support.cluster import PHONE, POLICY, PRINTER, Cluster, pass_time, reload, reserved, restart, unconfirmed

OTHER = "00" * 8


@pytest.fixture
def cluster() -> Cluster:
    return Cluster()


def log(cluster: Cluster, node: int = 0) -> Any:
    return cluster.run(node, "config-log")["log"]


@pytest.fixture
def clashing(cluster: Cluster) -> Cluster:
    """Both sides of a partition have reserved one address, and added overlapping subnets."""
    cluster.isolate(2)
    for node, mac, network in ((0, PRINTER, "10.0.4.0/24"), (2, PHONE, "10.0.4.0/25")):
        cluster.run(node, "reserve-host", mac=mac, address="10.0.3.9")
        cluster.run(node, "set-subnet", network=network, lease_time="1h")
    cluster.isolate(None)
    pass_time(cluster, 60)
    return cluster


def test_every_node_knows_when_who_where_and_what(cluster: Cluster, tmp_path: Path) -> None:
    began = int(time.time())
    restart(cluster, 2, tmp_path / "store")
    cluster.run(0, "config-set", values={"lease-time": "1h"}, by="root")
    cluster.run(1, "config-set", values={"lease-time": "2h"}, by="token admin")
    cluster.run(1, "config-set", values={"lease-time": "3h"}, dry_run=True)
    cluster.run(1, "config-set", values={"lease-time": 7200})
    cluster.isolate(2)
    restart(cluster, 2, tmp_path / "store")
    second, first = log(cluster, 2)
    assert log(cluster, 0) == log(cluster, 1) == [second, first]
    assert (first["by"], first["node"], first["command"]) == ("root", "roof-west", "config-set")
    assert began <= first["at"] <= time.time()
    assert second["by"] == "token admin"
    field = {"name": "dhcp.lease-time", "title": "Lease time", "before": "1h", "after": "2h"}
    assert second["changes"] == [{"key": "dhcp.lease-time", "before": '"1h"', "after": '"2h"', "fields": [field]}]


@pytest.mark.repetition
def test_each_of_the_last_versions_restores(cluster: Cluster) -> None:
    shown = {}
    for number in range(MAX_VERSIONS + 3):
        if number % 5 == 3:
            cluster.run(number % 3, "config-apply", toml=POLICY if number % 2 else "dhcp.lease-time = 99", prune=True)
        elif number % 2:
            cluster.run(number % 3, "reserve-host", mac=f"02:00:00:00:09:{number:02x}", name=f"host{number}")
        else:
            cluster.run(number % 3, "config-set", values={"lease-time": 100 + number})
        backup = cluster.run(0, "config-show")
        shown[backup["version"]] = backup["toml"]
    versions = [entry["version"] for entry in log(cluster, 1)]
    assert versions == list(shown)[: -MAX_VERSIONS - 1 : -1]
    for version in versions:
        expected = cluster.run(0, "config-apply", toml=shown[version], prune=True, dry_run=True)["changes"]
        assert cluster.run(1, "config-restore", version=version, dry_run=True)["changes"] == expected
    cluster.run(2, "config-restore", version=versions[-1])
    assert cluster.run(0, "config-show")["toml"] == shown[versions[-1]]
    with pytest.raises(RequestError, match="config log"):
        cluster.run(0, "config-restore", version=versions[-1])


def test_large_changes_shorten_the_log(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(change_log, "MAX_BYTES", 150)
    for seconds in (100, 200, 300):
        assert unconfirmed(cluster.run(0, "config-set", values={"lease-time": seconds})) == {}
    assert [entry["changes"][0]["after"] for entry in log(cluster, 1)] == ["300", "200"]


def test_the_changes_of_both_sides_of_a_partition_are_kept(clashing: Cluster) -> None:
    assert log(clashing, 0) == log(clashing, 2)
    assert sorted(entry["node"] for entry in log(clashing)) == ["roof-west"] * 2 + ["yard"] * 2


def test_a_backup_restores_after_a_conflict(clashing: Cluster) -> None:
    in_force, backup = reserved(clashing.hosts[0]), clashing.run(0, "config-show")["toml"]
    assert PHONE in backup
    assert PRINTER in backup
    for cluster in (clashing, Cluster()):
        cluster.run(1, "config-apply", toml=backup, prune=True)
        assert reserved(cluster.hosts[0]) == in_force
        assert cluster.run(0, "config-status")["inactive"] == []


def test_a_version_with_a_conflict_restores_what_was_in_force(clashing: Cluster) -> None:
    in_force, version = reserved(clashing.hosts[0]), log(clashing)[0]["version"]
    clashing.run(0, "config-apply", toml="", prune=True)
    clashing.run(1, "config-restore", version=version)
    assert reserved(clashing.hosts[2]) == in_force


def test_a_backup_keeps_entries_that_clash_with_one_nodes_file(cluster: Cluster) -> None:
    reload(cluster.hosts[1], 'dhcp.max-lease-time = 600\nsubnet = [{ network = "10.0.4.0/25" }]')
    cluster.run(0, "config-apply", toml=POLICY)
    backup = cluster.run(1, "config-show")["toml"]
    expected = cluster.run(0, "config-show")["toml"]
    cluster.run(0, "config-apply", toml="", prune=True)
    cluster.run(1, "config-apply", toml=backup, prune=True)
    assert cluster.run(0, "config-show")["toml"] == expected


def test_a_backup_restores_a_reservation_whose_subnet_was_removed_concurrently(cluster: Cluster) -> None:
    cluster.run(0, "set-subnet", network="172.16.0.0/24", lease_time="1h")
    cluster.isolate(2)
    cluster.run(0, "config-apply", toml="dhcp.lease-time = 99", prune=True)
    cluster.run(2, "reserve-host", mac=PHONE, address="172.16.0.9")
    cluster.isolate(None)
    pass_time(cluster, 60)
    assert cluster.run(0, "config-status")["inactive"]
    empty = Cluster()
    empty.run(0, "config-apply", toml=cluster.run(0, "config-show")["toml"], prune=True)
    assert empty.lease_times() == [99] * 3


def test_a_backup_restores_entries_that_build_on_the_nodes_files(cluster: Cluster) -> None:
    for host in cluster.hosts:
        reload(host, 'dhcp.lease-time = "1d"\nclass = [{ name = "guests", vendor-class = "x" }]')
    cluster.run(0, "config-apply", toml='subnet = [{ network = "10.0.5.0/24", only = "guests" }]')
    cluster.run(0, "config-set", values={"renewal-time": "2h"})
    backup = cluster.run(0, "config-show")["toml"]
    cluster.run(0, "config-apply", toml="", prune=True)
    assert cluster.run(1, "config-apply", toml=backup, prune=True)["counts"]["added"] == 2


def test_a_change_on_an_older_node_is_logged_without_a_user(cluster: Cluster) -> None:
    version = cluster.run(0, "config-set", values={"lease-time": 100}, by="root")["version"]
    edited = cluster.hosts[1].shared_config.shared.edited(
        {"dhcp.lease-time": "200"}, OTHER, "old", edit_version_in(version) + 5
    )
    cluster.hosts[1].shared_config.merge(edited.records.values)
    pass_time(cluster, 2)
    assert [(entry["by"], entry["node"]) for entry in log(cluster)] == [(None, "old"), ("root", "roof-west")]
    cluster.run(2, "config-restore", version=version)
    assert cluster.lease_times() == [100] * 3


def test_reservations_are_logged_without_a_key() -> None:
    cluster = Cluster(CONFIG)
    assert unconfirmed(cluster.run(0, "reserve-host", mac=PRINTER, address="10.0.3.9", by="root")) == {}
    assert [entry["by"] for entry in log(cluster, 2)] == ["root"]


@pytest.mark.first_case_quick
@pytest.mark.parametrize("is_stored", [False, True])
@pytest.mark.parametrize("ahead", [MAX_AHEAD_S - 3600, MAX_AHEAD_S + 3600, 1 << 62, 1 << 200])
def test_no_version_freezes_the_configuration(cluster: Cluster, ahead: int, is_stored: bool, tmp_path: Path) -> None:
    value = json.dumps({"mac": PRINTER, "address": "10.0.3.9"})
    record = Record(f"reservation {PRINTER}", value, int(time.time()) + ahead, OTHER, "peer", 1)
    if is_stored:
        (tmp_path / "store.config").write_bytes(encode([record]))
        assert reserved(restart(cluster, 0, tmp_path / "store")) == {PRINTER: "10.0.3.9"}
    else:
        cluster.hosts[0].shared_config.merge(lambda: [record])
    assert unconfirmed(cluster.run(0, "reserve-host", mac=PRINTER, address="10.0.3.8")) == {}
    assert [reserved(host) for host in cluster.hosts] == [{PRINTER: "10.0.3.8"}] * 3


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("value", ["{", "null", "{}", "[1, 2, 3]", '["a", "b", {"k": [1, 2]}]', "[" * 9999, "1e999"])
@pytest.mark.parametrize("key", ["change 1", f"label {PHONE}", "dhcp.lease-time", "options.x", "subnet x", "deny x\n["])
def test_a_malformed_record_stops_no_command(cluster: Cluster, key: str, value: str) -> None:
    cluster.hosts[0].shared_config.merge(lambda: [Record(key, value, int(time.time()) + 999, OTHER, "peer", 1)])
    version = cluster.run(0, "config-set", values={"domain-name": "lan"})["version"]
    cluster.run(0, "config-apply", toml=cluster.run(0, "config-show")["toml"], prune=True)
    cluster.run(0, "config-set", values={"lease-time": 100})
    assert log(cluster)[0]["changes"][0]["after"] == "100"
    cluster.run(0, "deny", mac=PHONE)
    cluster.run(0, "reservations")
    cluster.run(0, "config-restore", version=version)
    assert cluster.lease_times() == [300] * 3


def test_setting_a_global_value_names_the_clients_that_do_not_get_it(cluster: Cluster) -> None:
    cluster.run(0, "config-apply", toml=POLICY)
    cluster.run(0, "set-subnet", network="10.0.5.0/24", dns_servers=["9.9.9.9"], routers=["10.0.5.1"])
    values = {"dns-servers": "10.0.0.54", "routers": "10.0.0.1", "lease-time": "3h", "domain-name": "x"}
    assert [tuple(row.values()) for row in cluster.run(1, "config-set", values=values)["overrides"]] == [
        ("options.dns-servers", "subnet 10.0.5.0/24", "9.9.9.9"),
        ("options.routers", "subnet 10.0.5.0/24", "10.0.5.1"),
        ("dhcp.lease-time", f"reservation {PRINTER}", "7200"),
    ]


def test_an_infinite_lease_time_that_overrides_the_global_one_is_shown_as_a_word(cluster: Cluster) -> None:
    cluster.run(0, "config-apply", toml=f'[[reservation]]\nmac = "{PRINTER}"\nlease-time = "infinite"\n')
    (row,) = cluster.run(0, "config-set", values={"lease-time": "3h"})["overrides"]
    assert row["value"] == '"infinite"'


def test_one_more_reservation_reuses_the_others(cluster: Cluster) -> None:
    cluster.run(0, "reserve-host", mac=PRINTER, address="10.0.3.9")
    (before,) = cluster.hosts[0].node.reservations()
    cluster.run(0, "reserve-host", mac=PHONE, address="10.0.3.8")
    assert any(each is before for each in cluster.hosts[0].node.reservations())
    cluster.run(0, "reserve-host", mac=PRINTER, address="10.0.3.7")
    assert reserved(cluster.hosts[0]) == {PRINTER: "10.0.3.7", PHONE: "10.0.3.8"}
