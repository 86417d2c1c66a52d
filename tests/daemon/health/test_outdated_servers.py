"""A server before version 0.15 is treated as any other, and one finding says to upgrade it."""

from dataclasses import replace

import pytest

from support.cluster import KEYED, NAMES, Cluster


@pytest.mark.parametrize("version", ["0.1.0", "0.14.0"])
def test_a_server_before_0_15_is_named(version: str) -> None:
    text = Cluster(replace(KEYED, software=f"ddhcp {version}")).problems(0)["outdated-server"]
    assert [name in text for name in NAMES] == [False, True, True]
    assert text.endswith("Upgrade it.")


@pytest.mark.parametrize("software", ["ddhcp 0.15.0", "ddhcp 0.100.0", "ddhcp 1.0.0", ""])
def test_no_other_server_is_called_too_old(software: str) -> None:
    assert "outdated-server" not in Cluster(replace(KEYED, software=software)).problems(0)
