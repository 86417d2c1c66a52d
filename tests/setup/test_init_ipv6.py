"""``ddhcp init`` offers DHCPv6 where the link has a prefix."""

import io
from dataclasses import replace

import pytest

from ddhcp.setup.dialogue import Dialogue
from ddhcp.setup.ipv6_offer import with_ipv6
from support.dhcp6 import address
from support.ipv6_settings import LAN, policy_of

DUAL_STACK = replace(LAN, ipv6=((address("2001:db8:1::2"), 64), (address("2001:db8:7::2"), 128)))
POLICY = '[[subnet]]\nnetwork = "10.0.0.0/24"\n'


@pytest.mark.parametrize(("typed", "is_served"), [("\n", False), ("maybe\nYes\n", True)])
def test_the_operator_is_asked_and_told_what_the_router_must_do(monkeypatch, capsys, typed, is_served):
    monkeypatch.setattr("sys.stdin", io.StringIO(typed))
    policy = policy_of(with_ipv6(POLICY, DUAL_STACK, Dialogue(is_interactive=True), is_wanted=False))
    said = " ".join(capsys.readouterr().err.split())
    assert "addresses of 2001:db8:1::/64 too?" in said
    assert (policy.follower("eth7") is not None) == ("M flag" in said) == is_served


@pytest.mark.parametrize(
    ("interface", "is_wanted"), [(LAN, False), (LAN, True), (DUAL_STACK, False), (DUAL_STACK, True)]
)
def test_without_questions_only_the_flag_turns_it_on(interface, is_wanted):
    dialogue = Dialogue(is_interactive=interface is LAN)  # a link without a prefix gives no cause to ask
    assert policy_of(with_ipv6(POLICY, interface, dialogue, is_wanted=is_wanted)).has_dhcp6 == is_wanted
    assert bool(dialogue.warnings) == (is_wanted and interface is LAN)
