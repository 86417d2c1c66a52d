"""Verify with SPIN the wait for a lost partner's share among three partners, and show that each rule is necessary."""

import pytest

from support.models import assert_safe, counterexample, rules_of

pytestmark = pytest.mark.slow


def test_a_server_that_was_cut_off_leases_no_address_of_a_lost_partner_twice() -> None:
    assert_safe("shares")


@pytest.mark.parametrize("rule", rules_of("shares"))
def test_omitting_a_rule_for_shares_gives_a_duplicate(rule: str) -> None:
    steps = counterexample(f"shares WITHOUT={rule}")
    assert "the witness stores the lease" in steps
