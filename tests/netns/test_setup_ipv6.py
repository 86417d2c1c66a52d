"""``ddhcp init --ipv6`` and ``ddhcp join`` make a pair that follows the prefix of its link."""

import re

import pytest

from ddhcp.testbed.waiting import wait_until
from support.hosts import TIMEOUT_S, Switch
from support.setup_site import FIRST, SECOND, switch

__all__ = ["switch"]
pytestmark = [pytest.mark.netns, pytest.mark.slow]


def test_both_servers_serve_the_prefix_and_then_its_successor(switch: Switch) -> None:
    hosts = switch.host("attic", FIRST), switch.host("cellar", SECOND)

    def renumber(prefix: str) -> None:
        for number, host in enumerate(hosts, 2):
            name = re.findall(r"^\d+: ([^\s@:]+).* inet 192\.168", host.run("ip -o -4 address").stdout, re.MULTILINE)[0]
            host.run(
                f"ip -6 address flush dev {name} scope global; ip address add {prefix}{number}/64 dev {name} nodad"
            )

    def is_redundant(prefix: str) -> bool:
        rows = [host.json("ddhcpctl subnets")["subnets6"] for host in hosts]
        return all([(row["network"], len(row["servers"])) for row in each] == [(f"{prefix}/64", 2)] for each in rows)

    renumber("2001:db8:1::")
    printed = hosts[0].run("ddhcp init --ipv6")
    assert "M flag" in " ".join(printed.stderr.split())
    hosts[1].run(*re.findall(r"^  (ddhcp join .*)$", printed.stdout, re.MULTILINE))
    wait_until(lambda: is_redundant("2001:db8:1::"), TIMEOUT_S, "the prefix at both servers", 0.5)
    renumber("2001:db8:2::")
    wait_until(lambda: is_redundant("2001:db8:2::"), TIMEOUT_S, "the new prefix at both servers", 0.5)
