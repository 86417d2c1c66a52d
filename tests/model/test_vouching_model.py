"""Verify with SPIN that a mesh may go on without a silent replica, and that each rule is necessary."""

import pytest

from support.models import check, counterexample, rules_of

pytestmark = pytest.mark.slow


def test_a_head_reuses_no_address_that_a_silent_follower_may_renew() -> None:
    result = check("vouching", "-O1")
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize("rule", rules_of("vouching"))
def test_omitting_a_rule_of_vouching_gives_a_duplicate(rule: str) -> None:
    steps = counterexample(f"vouching WITHOUT={rule}")
    assert "to client 1" in steps
    assert "to client 2" in steps
