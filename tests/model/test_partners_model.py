"""Verify the rules for clean stops, returns and beacons with SPIN, and show that each is necessary."""

import pytest

from support.models import check, rules_of

pytestmark = pytest.mark.slow

RULES = rules_of("partners")
FAULTS = {
    "UNHEARD_YIELDS": 1,
    "UNHEARD_REMEMBERS": 3,
    "BEACON_ENDS_HANDOVER": 2,
    "FORGETFUL_YIELDS": 2,
}


@pytest.mark.parametrize("reserves", [0, 1], ids=["lease time", "reservation"])
def test_partners_keep_their_promise_about_duplicates(reserves: int) -> None:
    result = check(f"partners RESERVES={reserves}", "-O1")
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize("fault", [1, 2, 3], ids=["one-way loss", "lost disk", "survivor of one-way loss"])
def test_partners_keep_their_promise_after_a_further_fault(fault: int) -> None:
    result = check(f"partners FAULT={fault}", "-O1")
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize("rule", RULES)
def test_omitting_a_rule_for_partners_gives_a_duplicate(rule: str) -> None:
    reserves = int(rule == "RESERVED_NEEDS_PARTNER")
    result = check(f"partners RESERVES={reserves} FAULT={FAULTS.get(rule, 0)} WITHOUT={rule}", "-O0")
    assert result.returncode == 1, result.stdout + result.stderr
    assert "to client 1" in result.stdout
    assert "to client 2" in result.stdout


def test_belief_before_a_declaration_gives_a_duplicate_in_a_mere_partition() -> None:
    steps = check("partners WITHOUT=BELIEF_NEEDS_DOWN", "-O0").stdout
    assert "believes a rebinding client" in steps
    assert "ends the binding alone" in steps
    assert "declares" not in steps
