"""Verify with SPIN that the stored terms and losses give a safe hold, and show that each rule is necessary."""

import pytest

from support.models import assert_safe, counterexample, rules_of

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("bound", [0, 1])
def test_no_edit_join_or_new_disk_ends_a_hold_too_early(bound: int) -> None:
    assert_safe(f"terms BOUND={bound}")


def test_a_lowered_term_stops_counting_safely_despite_a_lost_ack_and_a_lost_store() -> None:
    assert_safe("terms LOWERED=1")


def test_a_mesh_waits_safely_by_the_terms_of_the_last_contact() -> None:
    assert_safe("terms MESH=1")


@pytest.mark.parametrize("rule", rules_of("terms"))
def test_omitting_a_rule_of_the_ledger_gives_a_duplicate(rule: str) -> None:
    part = f"LOWERED={int(rule.startswith('LOWERED'))} MESH={int(rule.startswith('MESH'))}"
    steps = counterexample(f"terms BOUND={int(rule == 'LENGTHENING_IS_STORED')} {part} WITHOUT={rule}")
    assert "duplicate address" in steps
