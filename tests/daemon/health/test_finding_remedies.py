"""A finding carries the commands and subnets of its text as data, from which the dashboard makes its buttons."""

import re
import shlex

import pytest

from ddhcp.daemon.health.entries import entries
from ddhcp.daemon.health.occurrences import Finding, finding
from support.api_host import Host, problems
from support.virtual_lan import VirtualLan


def recommended(problem):
    """Return the remedies, after comparing them with the commands in the text."""
    remedies = [list(filter(None, each.values())) for each in problem["remedies"]]
    named = re.findall(r"`ddhcpctl ((?:peer-down|retire|end-wait)[^`]*)`", problem["text"])
    assert remedies == list(map(shlex.split, dict.fromkeys(named)))
    return [each[0] for each in remedies]


def test_an_entry_has_the_dashboards_heading_beside_the_title_of_its_alert():
    (entry,) = entries([finding("peer-missing", "Gone."), finding("no-peers", "Alone.")])
    assert (entry["title"], entry["heading"]) == ("Server unreachable", "Server missing")
    assert [each["heading"] for each in entry["consequences"]] == ["No other server"]


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("servers", "end", "ended", "expected"),
    [
        (2, "kill", [1], ["peer-down"]),
        (2, "stop", [1], ["peer-down", "retire"]),
        (3, "kill", [1], ["retire"]),
        (3, "kill", [1, 2], ["peer-down", "peer-down"]),
    ],
)
def test_the_remedies_of_an_outage_end_its_findings(servers, end, ended, expected):
    lan = VirtualLan(servers)
    lan.arrive(4)
    for number in ended:
        getattr(lan, end)(number)
    lan.run_for(30)
    assert recommended(problems(lan)["peer-missing"]) == expected
    for remedy in problems(lan)["peer-missing"]["remedies"]:
        Host(lan, 0).ask(**remedy)
    lan.run_for(1)
    assert "No contact" not in str(problems(lan))
    for problem in problems(lan).values():
        recommended(problem)


@pytest.mark.parametrize(
    ("name", "page"), [("no-dns-server", "settings"), ("dns-not-answered", None), ("ddns-failing", None)]
)
def test_only_a_finding_about_a_shared_setting_leads_to_the_settings(name, page):
    found = finding(name, "Text.")
    assert found.as_json()["dashboard_page"] == entries([found])[0]["dashboard_page"] == page


def test_an_unknown_finding_of_a_newer_peer_has_no_page():
    assert Finding("peer-of-the-future", "warning", "Text.", server="attic").as_json()["dashboard_page"] is None
