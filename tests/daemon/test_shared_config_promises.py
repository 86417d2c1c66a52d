"""The shared configuration stays compatible with release f7edac8."""

from __future__ import annotations

import operator
import shutil
from functools import reduce
from pathlib import Path

from ddhcp.daemon.shared_config.storage import ConfigFile
from support.shared_config import unstarted_manager

RELEASED = Path(__file__).parents[1] / "promises/f7edac8/store.config"


def test_a_released_file_opens_whole(tmp_path: Path) -> None:
    shutil.copy(RELEASED, tmp_path)
    for _ in ("open", "reopen"):
        effective = unstarted_manager(store=tmp_path / "store").effective
        shared, policy = effective.shared, effective.config.policy
        ConfigFile(tmp_path / "store").save(shared)
        assert (len(shared.records), effective.rejected, shared.version) == (16, {}, 1798100300)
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
