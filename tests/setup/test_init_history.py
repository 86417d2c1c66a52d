"""``ddhcp init`` offers the lease history, which stays off unless the operator chooses it."""

import io
from ipaddress import IPv4Interface

import pytest

from ddhcp.settings import parse, schema
from ddhcp.setup.arguments import build_parser
from ddhcp.setup.dialogue import Dialogue
from ddhcp.setup.host import Link
from ddhcp.setup.policy_questions import choose_policy
from ddhcp.setup.predecessor import Predecessor
from support.ipv6_settings import LAN

OTHER_ANSWERS = "init --range 10.0.0.100-10.0.0.199 --router 10.0.0.1 --dns 10.0.0.1 --domain home.arpa"


@pytest.mark.parametrize(
    ("flags", "typed", "days"),
    [("--yes", "", 0), ("--history 7d", "", 7), ("", "\n", 0), ("", " Yes\n", 30), ("", "maybe\n90\n90d\n", 90)],
)
def test_the_flag_or_the_answer_sets_the_retention(monkeypatch, flags, typed, days):
    monkeypatch.setattr("sys.stdin", io.StringIO(typed))
    options = build_parser().parse_args(f"{OTHER_ANSWERS} {flags}".split())
    link = Link(LAN, IPv4Interface("10.0.0.2/24"), (), ())
    policy, _ = choose_policy(options, Dialogue(is_interactive=not options.yes), [link], Predecessor())
    assert parse(policy.encode(), "policy")[schema.HISTORY] == days * 86400
