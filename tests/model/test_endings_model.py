"""Verify the rules for RELEASE and DECLINE with SPIN, and show that each is necessary."""

import pytest

from support.models import check, rules_of

pytestmark = pytest.mark.slow

RULES = rules_of("endings")


@pytest.mark.parametrize("declines", [0, 1], ids=["release", "decline"])
def test_an_address_that_was_given_back_is_reused_only_if_its_client_has_not_returned(declines):
    result = check(f"endings DECLINES={declines}", "-O1")
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize("rule", RULES)
def test_omitting_a_rule_gives_a_duplicate_or_loses_a_release(rule):
    result = check(f"endings DECLINES={int('DECLINE' in rule)} WITHOUT={rule}", "-O0")
    assert result.stdout.splitlines()[-1] == ("lost release" if rule.endswith("_PROVE") else "duplicate address")
