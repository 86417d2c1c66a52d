"""Verify with SPIN which lease time a wait follows after an edit, and show that each rule is necessary."""

from __future__ import annotations

import pytest

from support.models import assert_safe, counterexample, rules_of

pytestmark = pytest.mark.slow

FOR_A_NEWCOMER = ("RAISE_MAY_BE_OLD", "STORED_LEASES_COUNT", "LONG_LEASE_IS_STORED")


@pytest.mark.parametrize("met", [0, 1])
def test_no_edit_of_the_lease_time_ends_a_wait_too_early(met: int) -> None:
    assert_safe(f"lease_times MET={met}")


@pytest.mark.parametrize("rule", rules_of("lease_times"))
def test_omitting_a_rule_for_lease_times_gives_a_duplicate(rule: str) -> None:
    steps = counterexample(f"lease_times MET={int(rule not in FOR_A_NEWCOMER)} WITHOUT={rule}")
    assert "changes the lease time" in steps
