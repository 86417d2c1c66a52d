"""The shared configuration stays compatible with earlier releases."""

import json
import operator
import shutil
import zlib
from functools import reduce
from pathlib import Path

from ddhcp.daemon.shared_config import labels
from ddhcp.daemon.shared_config.storage import ConfigFile
from support import releases
from support.cluster import Cluster, restart
from support.shared_config import unstarted_manager


def test_a_released_file_opens_whole(tmp_path: Path) -> None:
    shutil.copy(releases.promises("0.3.0") / "store.config", tmp_path)
    for _ in ("open", "reopen"):
        effective = unstarted_manager(store=tmp_path / "store").effective
        shared, policy = effective.shared, effective.config.policy
        ConfigFile(tmp_path / "store").save(shared)
        assert (len(shared.records), effective.rejected, shared.edit_version) == (16, {}, 1798100300)
        assert reduce(operator.xor, shared.digests) == 0x2EAF8FC1C4590911  # as the release computes them
        assert (effective.config.lease_time_s, effective.config.options[15]) == (3 * 3600, b"lan")
        assert [each.name for each in (*policy.classes, *policy.subnets)] == [
            "phones", "guests", "10.0.5.0/24", "10.0.4.0/24",
        ]  # fmt: skip
        assert {(each.address, each.hostname) for each in policy.reservations} == {
            (0x0A000409, b"printer"), (0x0A000509, b""), (None, b"phone"),
        }  # fmt: skip
        assert [mac.hex() for mac in policy.denied] == ["020000000066"]
        assert shared.records["deny 02:00:00:00:00:67"].previous == "true"
        ((winner, loser),) = shared.conflicts
        assert (winner.author_name, winner.value, loser.author_name, loser.value) == ("garage", '"3h"', "attic", '"2h"')


def test_a_released_file_with_appended_changes_opens_whole(tmp_path: Path) -> None:
    shutil.copy(releases.promises("0.4.0") / "store.config", tmp_path)
    effective = unstarted_manager(store=tmp_path / "store").effective
    assert effective.config.lease_time_s == 3 * 3600
    assert [each.address for each in effective.config.policy.reservations] == [0x0A000011]
    assert effective.shared.values["ipv6 reservation 02:00:5e:10:00:01"] == '{"address": "2001:db8:1::17"}'


def test_a_released_file_with_labels_opens_whole(tmp_path: Path) -> None:
    shutil.copy(releases.promises("0.5.0") / "store.config", tmp_path)
    effective = unstarted_manager(store=tmp_path / "store").effective
    assert labels.label_of(effective.shared, bytes.fromhex("02005e100001")) == "Living room TV"
    reservation = json.loads(effective.shared.values["reservation 02:00:5e:10:00:11"])
    assert (reservation["address"], reservation["name"]) == ("10.9.0.9", "Printer")


def test_newer_records_are_stored_under_keys_that_the_release_keeps_and_ignores(tmp_path: Path) -> None:
    """The release reads no record whose key starts with "conflict ", unless the rest is the key of another record."""
    cluster = Cluster()
    restart(cluster, 0, tmp_path / "store")
    cluster.run(0, "config-set", values={"history": "30d", "lease-time": 99})
    restart(cluster, 0, tmp_path / "store")  # which leaves one snapshot
    keys = [json.loads(line)[0] for line in zlib.decompress((tmp_path / "store.config").read_bytes()).split(b"\n")[1:]]
    assert len(keys) == 3
    assert [key for key in keys if not key.startswith("conflict ")] == ["dhcp.lease-time"]
    assert not {f"conflict {key}" for key in keys} & set(keys)
    assert "30d" in restart(cluster, 0, tmp_path / "store").shared_config.shared.values["store.history"]
