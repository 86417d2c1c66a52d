"""Verify with SPIN what a partner may say about a block after it has lost its disk, and that each rule is necessary."""

import pytest

from support.models import assert_safe, counterexample, rules_of

pytestmark = pytest.mark.slow


def test_a_lost_disk_gives_no_block_with_leases_to_the_partner() -> None:
    assert_safe("consents")


@pytest.mark.parametrize("rule", rules_of("consents"))
def test_omitting_a_rule_for_consents_gives_a_duplicate(rule: str) -> None:
    steps = counterexample(f"consents WITHOUT={rule}")
    assert "starts with a new disk" in steps
