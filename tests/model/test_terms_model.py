"""Verify with SPIN that the stored terms and losses give a safe hold, and show that each rule is necessary."""

from __future__ import annotations

import pytest

from support.models import assert_safe, counterexample, rules_of

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("bound", [0, 1])
def test_no_edit_join_or_new_disk_ends_a_hold_too_early(bound: int) -> None:
    assert_safe(f"terms BOUND={bound}")


@pytest.mark.parametrize("rule", rules_of("terms"))
def test_omitting_a_rule_of_the_ledger_gives_a_duplicate(rule: str) -> None:
    steps = counterexample(f"terms BOUND={int(rule == 'LENGTHENING_IS_STORED')} WITHOUT={rule}")
    assert "duplicate address" in steps
