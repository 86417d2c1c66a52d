"""Every management exchange succeeds on a link with a second's delay each way, loss and duplicates."""

from __future__ import annotations

import random
from dataclasses import replace
from ipaddress import IPv4Address

import pytest

from ddhcp.core import events as e
from ddhcp.core.effects import HeardMemo
from ddhcp.daemon.cluster.alert_urls import decrypt
from ddhcp.daemon.cluster.requests import Outcome
from ddhcp.daemon.links.auto_interfaces import PROBATION_ASK_S
from ddhcp.daemon.names.exchange import NameExchange
from ddhcp.daemon.names.leases import LocalLeases
from ddhcp.daemon.names.poller import PeerPoller
from ddhcp.store.history import HistoryQuery
from ddhcp.swarm import Key, KeyRing
from support.cluster import reload
from support.lived_in.virtual import lived_in
from support.slow_link import slow_down

__all__ = ["lived_in"]

pytestmark = pytest.mark.slow


@pytest.fixture
def lan(lived_in):
    slow_down(lived_in)
    return lived_in


def result_of(lan, deferred, each_step=lambda: None):
    found = []
    deferred.then(found.append)
    while not found:
        lan.pass_time(0.1)
        each_step()
    return found[0]


def noise(count: int) -> list[str]:
    """Return words that compression cannot shorten much."""
    return [random.Random(number).randbytes(20).hex() for number in range(count)]


def test_leases_are_listed_and_released(lan):
    attic, cellar = lan.servers
    theirs = {row["address"] for row in cellar.ask("leases", state="leased")["leases"]}
    while (listed := attic.ask("leases", everywhere=True)).get("waiting"):
        lan.pass_time(0.5)
    assert theirs <= {row["address"] for row in listed["leases"]}
    assert not attic.api.cluster.lease_query.result.missing
    attic.ask("release", address=min(theirs))
    assert min(theirs) not in {row["address"] for row in cellar.ask("leases", state="leased")["leases"]}


def test_reports_of_many_pages_arrive_and_a_check_reaches_the_partner(lan):
    attic, cellar = lan.servers
    cellar.api.cluster.evidence.addresses = lambda: noise(400)
    for _ in range(2):
        began_at = lan.now
        lan.pass_time(70)
        latest = attic.api.cluster.evidence.latest[cellar.node.inspect.address]
        assert latest.at > began_at
        assert latest.report.identifiers[:400] == noise(400)
        assert [each["state"] for each in attic.ask("check")["servers"]] == ["checked", "checked"]


def test_a_large_edit_arrives_and_is_confirmed(lan):
    attic, cellar = lan.servers
    attic.ask(
        "config-apply",
        toml="".join(f'[[reservation]]\nclient-id = "{x}"\nhostname = "h{x[::-1]}"\n' for x in noise(500)),
    )
    lan.pass_time(30)
    assert len(cellar.node.reservations()) >= 500
    assert not attic.ask("config-status")["nodes"]["unconfirmed"]


def test_history_and_alert_urls_are_copied(lan):
    attic, cellar = (each.api.cluster for each in lan.servers)
    partner = lan.nodes[1].inspect.address
    rows = []
    assert result_of(lan, attic.history.fetch_since(partner, 0, rows.extend, lan.now)) is Outcome.COMPLETE
    assert len(rows) == len(set(rows)) > 10
    found, silent = result_of(lan, attic.query_history(HistoryQuery(rows[0].mac), lan.now))
    assert not silent
    assert {each.mac for each in found[partner]} == {rows[0].mac}
    reload(lan.servers[1], "alerts.share-urls = true")
    cellar.alert_urls.urls = lambda: noise(100)
    token = result_of(lan, attic.alert_urls.fetch([partner], lan.now))[partner]
    assert decrypt(token.decode(), lan.nodes[0].config.keys.signing) == noise(100)


def test_the_key_is_rotated(lan, tmp_path):
    key = Key.derive(b"the key after the rotation")
    only_new = KeyRing(key, (key,))
    for number, server in enumerate(lan.servers):
        rotation = server.api.cluster.rotation
        rotation.resume(tmp_path / f"store{number}")
        rotation.begin()
        server.feed_event(e.Reconfigure(replace(server.node.config, keys=rotation.configure(only_new))))
    for step in ("sign", "revoke"):
        assert [each["state"] for each in lan.servers[0].ask("rotate-key", step=step)["peers"]] == ["done"]
    assert [node.config.keys for node in lan.nodes] == [only_new, only_new]


def exchange_names(lan, server) -> NameExchange:
    leases = LocalLeases(server.node, server.api.host_names().configured, lan.time)
    exchange = NameExchange(server.node, leases, server.feed_event, lambda: True)
    on_effect = server.on_effect

    def receive(effect):
        if not (isinstance(effect, HeardMemo) and exchange.receive(effect, lan.now)):
            on_effect(effect)

    server.on_effect = receive
    return exchange


def test_a_partner_s_addresses_arrive_between_two_searches_for_foreign_servers(lan):
    attic, cellar = (exchange_names(lan, each) for each in lan.servers)
    cellar.dns_addresses = [IPv4Address("10.0.0.3")]
    for _ in range(3):  # the first request is lost, and so is the first reply
        attic.ask_for_addresses(lan.now)
        lan.pass_time(PROBATION_ASK_S)
    attic.ask_for_addresses(lan.now)
    assert attic.peer_addresses() == set(cellar.dns_addresses)


def test_names_are_polled_even_if_the_first_reply_comes_too_late(lived_in):
    attic, _ = (exchange_names(lived_in, each) for each in lived_in.servers)
    partner = lived_in.nodes[1].inspect.address
    poller = PeerPoller(lambda peer, message: attic.send(peer, message, lived_in.now))
    attic.on_message = lambda peer, reply: poller.receive(peer, reply, lived_in.now)

    def poll() -> set[str]:
        listings = result_of(lived_in, poller.poll([partner], [], lived_in.now), lambda: poller.run(lived_in.now))
        return {lease.label for lease in listings.get(partner, ())}

    names = poll()
    assert names
    slow_down(lived_in, delay_s=1.5)
    assert names in [poll() for _ in range(16)]
