"""Verify the rules for a server that joins beside a missing one with SPIN, and show that each is necessary."""

import pytest

from support.models import assert_safe, counterexample, rules_of

pytestmark = pytest.mark.slow

RULES = rules_of("replacement")
NEEDED_IN = {"NEWCOMER_ASKS": "RETURNS=1", "FORMER_HOST_IS_BOUND": "RESERVED=1"}


@pytest.mark.parametrize("variant", ["", *NEEDED_IN.values()])
def test_no_lease_of_the_old_server_is_given_to_another_client(variant: str) -> None:
    assert_safe(f"replacement {variant}")


@pytest.mark.parametrize("rule", RULES)
def test_omitting_a_rule_for_a_replacement_gives_a_duplicate(rule: str) -> None:
    steps = counterexample(f"replacement {NEEDED_IN.get(rule, '')} WITHOUT={rule}")
    assert "to client 1" in steps
    assert "to client 2" in steps
