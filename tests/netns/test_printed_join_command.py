"""A replacement that is made with only the printed command works like the server before it."""

import re
from contextlib import closing

import dns.message
import dns.query
import pytest

from ddhcp.testbed.waiting import wait_until
from support.hosts import ROUTER, TIMEOUT_S, Switch
from support.receivers import WebServer
from support.testbed.lan import new_clients

pytestmark = [pytest.mark.netns, pytest.mark.slow]

FIRST, SECOND, THIRD = "192.168.1.2", "192.168.1.3", "192.168.1.4"
APPEND = "cat >>/etc/ddhcp/lan.toml; ddhcpctl reload"


@pytest.fixture
def site(isolated, tmp_path):
    with closing(Switch(tmp_path)) as switch, closing(WebServer(ROUTER)) as web:
        yield switch, web


def problems(host):
    return {each["name"]: each["text"] for each in host.json("ddhcpctl status")["problems"]}


def resolved(server):
    query = dns.message.make_query("printer.home.arpa", "A")
    return [each[0].address for each in dns.query.udp(query, server, TIMEOUT_S, 1053).answer]


@pytest.mark.repetition
def test_a_replacement_answers_dns_keeps_the_takeover_rule_and_reports_the_death_of_its_partner(site):
    switch, web = site
    attic, cellar, garage = map(switch.host, ("attic", "cellar", "garage"), (FIRST, SECOND, THIRD), strict=False)
    token = attic.json(f"ddhcp init --domain home.arpa --notify http://{web.address}/SECRET")["join_token"]
    attic.run(APPEND, given='failover.peer-down-after = "never"\n')
    attic.run("ddhcpctl reserve 02:00:5e:10:00:01 192.168.1.20 --name printer")
    joined = cellar.json(f"ddhcp join {FIRST} {token}")  # without flags, as the dashboard shows it
    assert (joined["alerts"], joined["dns"], joined["missing"]) == (["URL 1 (http)"], [f"{SECOND}:1053"], [])
    assert "settings-differ" not in str(joined["check"])
    clients = new_clients(4, 0)
    assert switch.lease(clients)
    addresses = [each.address for each in clients]

    attic.run("ddhcpctl drain")
    wait_until(lambda: "peer-missing" in problems(cellar), TIMEOUT_S, "the loss of attic", 0.5)
    retire, join = re.findall(r"^  (ddhcp.*)$", cellar.run("ddhcp init").stdout, re.MULTILINE)
    assert retire == "ddhcpctl retire attic"
    assert "SECRET" not in join
    assert f"\n  {retire}\n" in garage.run(join).stdout
    garage.run(retire)
    assert 'peer-down-after = "never"' in garage.run("ddhcpctl config show").stdout
    assert "settings-differ" not in problems(garage)
    assert garage.run("grep -rl SECRET /etc/ddhcp /var/lib/ddhcp").stdout == "/etc/ddhcp/lan.notify\n"
    garage.run(APPEND, given="alerts.delay = 0\n")

    cellar.close()

    def alerts():
        return [x["message"] for x in web.received if "garage" in x["title"] and "missing (cellar)" in x["message"]]

    wait_until(alerts, TIMEOUT_S, "the alert")
    assert alerts()[0].startswith("Known and new devices get addresses.")
    assert alerts()[0].endswith(f"Dashboard: http://{THIRD}:8067/")
    peers = garage.json("ddhcpctl status")["redundancy"]["peers"]
    assert [x["ends_s"] for x in peers if x["name"] == "cellar"] == [None]
    assert resolved(THIRD) == ["192.168.1.20"]
    assert switch.lease(clients)
    assert [each.address for each in clients] == addresses
