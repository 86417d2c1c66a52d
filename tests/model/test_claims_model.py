"""Verify the rules for two rival replica sets with SPIN, and show that each one is necessary."""

import pytest

from support.models import check, rules_of

pytestmark = pytest.mark.slow

RULES = rules_of("claims")

STALE_SET = ""
FORMER_REPLICA = "FORMER=1"
FORMER_FOUNDER = "FORMER=2"
CLAIMED_AGAIN = "REPLICA=0 FORMER=1 CLAIMS=2"
INVITED = "REPLICA=0 INVITES=1"
DISPUTE = "REPLICA=0 DISPUTES=1"
INVITED_CLAIMANT = f"{INVITED} CLAIMS=1"
VERIFIED = [
    STALE_SET, FORMER_REPLICA, FORMER_FOUNDER, CLAIMED_AGAIN, INVITED_CLAIMANT, DISPUTE, f"{DISPUTE} FORMER=1",
    f"{DISPUTE} INVITES=1",
]  # fmt: skip
NEEDED_IN = {
    "OUTSIDER": FORMER_REPLICA,
    "STALE_SET_MERGES": FORMER_REPLICA,
    "USED_SET_STAYS": DISPUTE,
    "DISPUTE_HOLDS": DISPUTE,
    "HOLD_AWAITS_MERGE": DISPUTE,
    "NEWCOMER_MERGES": INVITED_CLAIMANT,
}


def assert_duplicate(parameters: str) -> None:
    result = check(f"claims {parameters}", "-O0")
    assert result.returncode == 1, result.stdout + result.stderr
    assert "to client 1" in result.stdout
    assert "to client 2" in result.stdout


@pytest.mark.parametrize("parameters", VERIFIED)
def test_no_server_binds_an_address_that_the_other_set_has_leased(parameters: str) -> None:
    result = check(f"claims {parameters}", "-O0")
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize("rule", RULES)
def test_omitting_a_claim_rule_gives_a_duplicate(rule: str) -> None:
    parameters = NEEDED_IN.get(rule, STALE_SET)
    assert parameters in VERIFIED
    assert_duplicate(f"{parameters} WITHOUT={rule}")


def test_a_misspelt_claim_rule_is_an_error() -> None:
    assert set(NEEDED_IN) < set(RULES)
    assert check("claims WITHOUT=OUTSIDE", "-O0").returncode == 2
