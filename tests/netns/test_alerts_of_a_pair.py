"""A pair made by ``ddhcp init --notify`` tells of a killed partner: by mail, webhook, hook and the monitors' URL."""

import http.client
import json
from contextlib import closing

import pytest

from ddhcp.testbed.waiting import wait_until
from support.hosts import ROUTER, TIMEOUT_S, Switch
from support.receivers import MailServer, WebServer
from support.setup_site import AWAIT_EXIT
from support.testbed.lan import new_clients

pytestmark = [pytest.mark.netns, pytest.mark.slow]

FIRST, SECOND = "192.168.1.2", "192.168.1.3"
HOOK = 'echo "$1 $DDHCP_STATE $DDHCP_FINDING $DDHCP_SUBJECT" >>/run/calls'
SETTINGS = 'alerts.delay = 4\nhook.command = "/etc/ddhcp/hook"\nhook.events = ["finding"]\n'


@pytest.fixture
def site(isolated, tmp_path):
    with closing(Switch(tmp_path)) as switch, closing(WebServer(ROUTER)) as web, closing(MailServer(ROUTER)) as mail:
        yield switch, web, mail


def code(path):
    with closing(http.client.HTTPConnection(FIRST, 8067, timeout=TIMEOUT_S)) as connection:
        connection.request("GET", path)
        return connection.getresponse().status


def test_a_killed_partner_yields_one_message_and_its_return_another(site):
    switch, web, mail = site
    first, second = switch.host("attic", FIRST), switch.host("cellar", SECOND)
    first.run("echo 127.0.1.1 attic.example.org attic >/run/hosts; mount --bind /run/hosts /etc/hosts")  # for EHLO
    webhook = f"http://{web.address}/SECRET"
    started = first.json(f"ddhcp init --notify {webhook} --notify '{mail.url}&to=admin@example.org'")
    assert started["alerts"] == ["URL 1 (http)", "URL 2 (mailto)"]
    assert second.json(f"{started['join_command']} --notify {webhook}")["alerts"] == ["URL 1 (http)"]
    second.run("ddhcpctl test-alert; ddhcp init --notify none")
    assert web.received.pop()["title"] == "[ddhcp] cellar: Test"
    assert "--notify" in second.run("ddhcpctl test-alert", status=2).stderr
    instance = second.json("ddhcpctl status")["instance"]
    second.run("ddhcp init --notify -", given=webhook)
    assert second.json("ddhcpctl status")["instance"] == instance  # no restart
    assert "URL 1 (http): sent" in second.run("ddhcpctl test-alert").stdout
    assert web.received.pop()["title"] == "[ddhcp] cellar: Test"
    first.write("/etc/ddhcp/hook", HOOK)
    first.run("cat >>/etc/ddhcp/lan.toml; ddhcpctl reload", given=SETTINGS)
    assert switch.lease(new_clients(4, 0))
    wait_until(lambda: code("/redundantz") == 200, TIMEOUT_S, "redundancy", 0.5)

    second.run("kill -9 $(cat /run/ddhcp/lan/ddhcp.pid)")
    wait_until(lambda: mail.received, TIMEOUT_S, "the first message")
    assert (code("/redundantz"), code("/readyz")) == (503, 200)
    second.run("ddhcp -d -F /etc/ddhcp/lan.toml")
    wait_until(lambda: mail.received[1:] and web.received[1:], TIMEOUT_S, "the second message")
    wait_until(lambda: code("/redundantz") == 200, TIMEOUT_S, "redundancy", 0.5)

    titles = ["[ddhcp] attic: Server missing (cellar)", "[ddhcp] attic: Resolved: Server missing (cellar)"]
    assert [each["subject"] for each in mail.received] == [each["title"] for each in web.received] == titles
    first.run("until grep -q 'ended peer-missing' /run/calls; do sleep 0.1; done")
    calls = first.run("grep peer-missing /run/calls").stdout.splitlines()
    assert calls == ["finding began peer-missing cellar", "finding ended peer-missing cellar"]
    assert first.run("grep -rl SECRET /etc/ddhcp /var/lib/ddhcp").stdout == "/etc/ddhcp/lan.notify\n"
    assert "SECRET" not in first.run("ddhcpctl status --json; ddhcpctl events; ddhcpctl config show").stdout


@pytest.mark.repetition
def test_a_stop_during_a_delivery_repeats_no_message(site):
    switch, web, _ = site
    server = switch.host("attic", FIRST)
    server.run(f"ddhcp init --notify http://{web.address}/held")
    server.run("cat >>/etc/ddhcp/lan.toml", given='alerts.delay = 0\nnames.file = "/proc/hosts"\n')
    server.run(f"ddhcpctl drain; {AWAIT_EXIT}; ddhcp -d -F /etc/ddhcp/lan.toml")
    wait_until(lambda: web.received, TIMEOUT_S, "the message")
    server.run("ddhcpctl drain")
    web.may_answer.set()
    server.run(AWAIT_EXIT)
    saved = json.loads(server.run("cat /var/lib/ddhcp/lan/*.alerts").stdout)
    assert [key for key, alerts in saved.items() if "names-failing" in str(alerts)] == ["sent"]
