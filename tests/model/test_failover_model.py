"""Verify the failover rules with SPIN, and show that each one is necessary."""

import pytest

from support.models import check, rules_of

pytestmark = pytest.mark.slow

RULES = rules_of("failover")

PAIR = "NODES=2 MEMBERS=1 RETURNS=1 DELAY=1 CLEARS=1"
THREE = "MOVES=1"
THIRD_JOINS = "MEMBERS=2"
ONE_RETURNS = "RETURNS=1 CLEARS=1"
TWO_FAILURES = "FAILURES=2 ENDINGS=0"
BELIEVING = "BELIEFS=1"
PAIR_BELIEVING = "NODES=2 FAILURES=2 RETURNS=1 BELIEFS=1 CLEARS=1"
VERIFIED = [PAIR, PAIR_BELIEVING, THREE, THIRD_JOINS, ONE_RETURNS, TWO_FAILURES, BELIEVING]
# Rules that only these configurations exercise.
NEEDED_IN = {
    "JOIN_NEEDS_ACTIVE": PAIR,
    "DROP_OLD_INCARNATION": PAIR,
    "MEMBERS_ARE_KNOWN": THIRD_JOINS,
    "RETURNS_CONNECTED": ONE_RETURNS,
    "COVER_COMPARES": TWO_FAILURES,
    "TWO_LOSSES": TWO_FAILURES,
    "REJOIN_OUTWAITS_OTHERS": TWO_FAILURES,
    "CLEAR_NEEDS_DISK": PAIR,
    "BELIEVER_IS_SENIOR": BELIEVING,
    "BELIEF_SPARES_REJOINED": PAIR_BELIEVING,
    "CLIENT_HAS_LEASE": PAIR_BELIEVING,
}


@pytest.mark.parametrize("parameters", VERIFIED)
def test_no_address_has_two_clients(parameters: str) -> None:
    result = check(parameters, "-O1")
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize("rule", RULES)
def test_omitting_a_rule_gives_a_duplicate(rule: str) -> None:
    result = check(f"{NEEDED_IN.get(rule, '')} WITHOUT={rule}", "-O0")
    assert result.returncode == 1, result.stdout + result.stderr
    assert "to client 1" in result.stdout
    assert "to client 2" in result.stdout


def test_a_misspelt_rule_is_an_error() -> None:
    assert set(NEEDED_IN) < set(RULES)
    assert check("WITHOUT=LEED_TIME", "-O0").returncode == 2
