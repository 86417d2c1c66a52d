"""What ``ddhcp init`` and ``ddhcp join`` print on a server that has findings."""

from collections import defaultdict
from ipaddress import IPv4Interface
from unittest import mock

from ddhcp.daemon.health.entries import entries
from ddhcp.daemon.health.occurrences import finding
from ddhcp.setup import commands, summary
from ddhcp.setup.arguments import build_parser


def test_halfway_through_a_renumbering_the_subnet_of_the_further_address_is_shown():
    link = mock.Mock(network=IPv4Interface("192.168.1.2/24").network, **{"interface.more_ipv4": ((0x0A0A0002, 22),)})
    old, new, other = ({"network": each} for each in ("192.168.1.0/24", "10.10.0.0/22", "10.5.0.0/24"))
    assert [summary._subnet_of(link, each) for each in ([new, old], [other, new], [other])] == [old, new, None]


def test_a_cause_stands_for_its_consequences_and_the_verdict_comes_last():
    own = [finding("server-link-down", "The link is down."), finding("leases-unreplicated", "Copies are missing.")]
    of_check = [each.as_json() for each in (*own, finding("no-router", "There is no router."))]
    of_peer = finding("directory-writable", "On attic: a long explanation.").as_json() | {"server": "attic"}
    result = defaultdict(list, serving=True, check={"subnets": [], "findings": [*of_check, of_peer]})
    result |= {"devices": {"text": "New devices must wait."}, "attention": entries(own)}
    printed = summary.text(result, with_join_command=False)
    assert printed.count("The link is down.") == printed.count("There is no router.") == 1
    assert "Check      3 findings;" in printed
    assert "Copies" not in printed
    assert printed.endswith("Reported by attic: Directory open to others.\n\nNew devices must wait.")


def test_a_mesh_is_told_what_stays_free():
    result = defaultdict(list, mesh=True, network="10.0.0.0/24", ranges=["10.0.0.10-10.0.0.253"], serving=True)
    result |= {"check": {"subnets": [], "findings": []}, "devices": {"text": ""}}
    printed = summary.text(result, with_join_command=False)
    assert "Free for nodes and static hosts: 10.0.0.1-10.0.0.9, 10.0.0.254." in printed


def test_a_restore_says_once_to_retire_the_partner_and_does_not_repeat_the_waits(monkeypatch, capsys):
    own = [finding("peer-missing", "Retire it."), finding("unconfirmed", "Withheld."), finding("no-router", "No way.")]
    check = {"subnets": [], "findings": [each.as_json() for each in own]}
    result = defaultdict(list, serving=True, check=check, missing=["cellar"], attention=entries(own))
    result |= {"import": None, "interface": "eth0", "server_interface": "eth0"}
    for name in ("find_backup", "restore_backup", "RepeatedRun", "FirstRun", "Completion"):
        monkeypatch.setattr(commands, name, mock.Mock())
    monkeypatch.setattr(commands._Setup, "_is_set_up", lambda self: True)
    commands.Completion().check_and_summarise.return_value = result
    commands._init_or_join(build_parser().parse_args(["init", "--from", "backup", "--yes"]))
    printed = capsys.readouterr().out
    assert (printed.lower().count("retire"), printed.count("Withheld."), printed.count("No way.")) == (1, 0, 1)
    assert "Check      1 further finding;" in printed
