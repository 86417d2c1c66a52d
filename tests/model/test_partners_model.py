"""Verify the rules for clean stops, returns and beacons with SPIN in both modes, and show that each is necessary."""

from __future__ import annotations

import pytest

from support.models import check, rules_of

pytestmark = pytest.mark.slow

RULES = rules_of("partners")
FAULTS = {
    "UNHEARD_YIELDS": 1,
    "UNHEARD_REMEMBERS": 3,
    "UNHEARD_HAS_NO_PRIVACY": 1,
    "BEACON_ENDS_HANDOVER": 2,
    "FORGETFUL_YIELDS": 2,
}


@pytest.mark.parametrize("reserves", [0, 1], ids=["lease time", "reservation"])
@pytest.mark.parametrize("timer", [0, 1], ids=["never", "auto"])
def test_partners_keep_their_promise_about_duplicates(timer: int, reserves: int) -> None:
    result = check(f"partners TIMER={timer} RESERVES={reserves}", "-O1")
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize("fault", [1, 2, 3], ids=["one-way loss", "lost disk", "survivor of one-way loss"])
def test_partners_keep_their_promise_after_a_further_fault(fault: int) -> None:
    result = check(f"partners FAULT={fault}", "-O1")
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize("rule", RULES)
def test_omitting_a_rule_for_partners_gives_a_duplicate(rule: str) -> None:
    timer, reserves = int(rule != "REUSE_NEEDS_TIMER"), int(rule == "RESERVED_NEEDS_PARTNER")
    result = check(f"partners TIMER={timer} RESERVES={reserves} FAULT={FAULTS.get(rule, 0)} WITHOUT={rule}", "-O0")
    assert result.returncode == 1, result.stdout + result.stderr
    assert "to client 1" in result.stdout
    assert "to client 2" in result.stdout
