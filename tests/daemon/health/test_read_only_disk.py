"""A server that cannot write to its disk blames only the disk, although its partner then seems unreachable."""

import json
import re
from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.daemon.alerts.episodes import Episodes
from support.lived_in.network import newcomer
from support.lived_in.virtual import lived_in  # noqa: F401

BLAME = re.compile(
    r"peer-down|\bretire|the (server )?link|firewall|cable|No contact|Bring back|take part|start it", re.IGNORECASE
)


def set_disk(lan, error, **facts):
    server = lan.servers[0]
    state = replace(server.daemon_state(), store_error=error, uptime_s=9000, **facts)
    server.daemon_state = lambda: state
    lan.feed(0, e.StoreHealth(error is None))
    return server


def names(problems):
    return {each["name"] for each in problems}


@pytest.mark.slow
@pytest.mark.parametrize("partner_runs", [True, False])
def test_every_view_blames_only_the_disk(lived_in, partner_runs):  # noqa: F811
    before = names(lived_in.servers[0].ask("check")["findings"])
    attic = set_disk(lived_in, "attempt to write a readonly database")
    if not partner_runs:
        lived_in.kill(1)
    for seconds in (0, 100, 3000):
        lived_in.run_for(seconds)
        check = attic.ask("check")
        assert bool(lived_in.residents.boot(newcomer(1))) == partner_runs
        status = attic.ask("status")
        for found in (status["problems"], check["findings"]):
            assert names(found) - before - {"clients-unanswered", "pool-nearly-full"} == {"store-failing"}
        release = attic.ask("release", address=lived_in.residents.addresses["tv"], dry_run=True)
        texts = [status["problems"], status["redundancy"], status["stop"], check, attic.ask("subnets"), release]
        assert not BLAME.findall(json.dumps(texts))
        assert {each["redundancy"]["state"] for each in check["subnets"]} == {"single" if partner_runs else "none"}
        assert [each["state"] for each in check["servers"]] == ["checked", "not-asked"]
        assert "unreachable" not in attic.ctl("status")
    if partner_runs:
        assert "cannot write to its disk" in attic.ctl("peer-down", "cellar", status=2)
    set_disk(lived_in, None)
    lived_in.pass_time(70)
    assert ("peer-missing" in names(attic.ask("status")["problems"])) != partner_runs


@pytest.mark.slow
def test_a_server_with_a_full_disk_says_that_it_renews_once_its_partner_is_dead(lived_in):  # noqa: F811
    attic = set_disk(lived_in, "the disk is full", only_renews=True)
    for _ in range(4):
        lived_in.run_for(7)
        assert "no addresses from this server" in attic.ask("status")["devices"]["text"]
    lived_in.kill(1)
    lived_in.run_for(30)
    assert attic.ask("status")["devices"]["text"] == "Some known devices may get no renewal. New ones get no address."
    before = lived_in.residents.addresses
    for device in lived_in.residents.awake:
        assert lived_in.residents.boot(device) == before[device.name]
    assert not lived_in.residents.boot(newcomer(1))


@pytest.mark.slow
def test_a_failing_disk_does_not_end_the_alert_about_a_missing_partner(lived_in):  # noqa: F811
    episodes = Episodes()

    def messages():
        changes = episodes.observe(lived_in.servers[0].api.health.findings(), 0, lived_in.now, lived_in.now)
        return [(each.name, each.has_ended) for each in changes.to_send]

    lived_in.kill(1)
    assert messages() == [("peer-missing", False)]
    set_disk(lived_in, "disk I/O error")
    assert messages() == [("store-failing", False)]
