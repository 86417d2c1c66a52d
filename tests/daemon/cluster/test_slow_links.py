"""Every management exchange succeeds on a link with a second's delay each way, loss and duplicates."""

import random
from dataclasses import replace
from ipaddress import IPv4Address
from types import SimpleNamespace

import pytest

from ddhcp.core import events as e
from ddhcp.core.effects import HeardMemo
from ddhcp.daemon.cluster.group_check import GroupCheck
from ddhcp.daemon.cluster.requests import Outcome
from ddhcp.daemon.cluster.secrets import decrypt
from ddhcp.daemon.links.auto_interfaces import PEER_ASKS, PEER_REPLY_S
from ddhcp.daemon.names.collector import QUERY_RETRY_S, UNANSWERED_QUERIES
from ddhcp.daemon.names.exchange import NameExchange
from ddhcp.daemon.names.leases import LocalLeases
from ddhcp.daemon.names.messages import Presence, PresenceQuery, Ranking
from ddhcp.daemon.names.poller import PeerPoller
from ddhcp.store.history import HistoryQuery
from ddhcp.swarm import DDHCP_GROUP, MULTICAST_GROUP, Key, KeyRing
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
    while (listed := attic.ask("leases", everywhere=True))["nodes"]["waiting"]:
        lan.pass_time(0.5)
    assert theirs <= {row["address"] for row in listed["leases"]}
    assert not attic.api.cluster.lease_query.result.missing
    attic.ask("release", address=min(theirs))
    assert min(theirs) not in {row["address"] for row in cellar.ask("leases", state="leased")["leases"]}


def test_ipv6_leases_are_listed(lan):
    for server in lan.servers:
        while (listed := server.ask("leases", everywhere=True, family=6))["nodes"]["waiting"]:
            lan.pass_time(0.5)
        assert len(listed["leases"]) == 2, "the router's address and prefix"
        assert not server.api.cluster.lease_query6.result.missing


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
    copied = attic.history.copy(partner, HistoryQuery(None), lambda page, _: rows.extend(page), lan.now)
    assert result_of(lan, copied) is Outcome.COMPLETE
    assert len(rows) == len(set(rows)) > 10
    found, silent = result_of(lan, attic.history.query([partner], HistoryQuery(rows[0].mac), lan.now))
    assert not silent
    assert {each.mac for each in found[partner]} == {rows[0].mac}
    reload(lan.servers[1], "alerts.share-urls = true")
    cellar.secrets.lines = lambda peer: noise(100)
    token = result_of(lan, attic.secrets.fetch([partner], lan.now))[partner]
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


def intercept(lan, server, part) -> None:
    """Offer a server's management messages to ``part`` first."""
    on_effect = server.on_effect

    def receive(effect):
        if not (isinstance(effect, HeardMemo) and part.receive(effect, lan.now)):
            on_effect(effect)

    server.on_effect = receive


def test_the_group_check_finds_only_the_filtered_group(lan):
    attic, cellar = lan.servers
    links = SimpleNamespace(heard_at={})

    def send_empty(group):
        if group == MULTICAST_GROUP:
            links.heard_at[group] = lan.now
        return True

    links.send_empty = send_empty
    ours, theirs = (
        GroupCheck(each.node, lambda event, now, each=each: each.feed_event(event), links, random.Random(1), lan.now)
        for each in lan.servers
    )
    intercept(lan, attic, ours)
    intercept(lan, cellar, theirs)
    for _ in range(45):
        lan.pass_time(1)
        ours.run(lan.now)
        assert MULTICAST_GROUP not in ours.unheard(lan.now)
    assert ours.unheard(lan.now) == [DDHCP_GROUP]


def exchange_names(lan, server) -> NameExchange:
    leases = LocalLeases(server.node, server.api.host_names().configured, lan.time)
    exchange = NameExchange(server.node, leases, server.feed_event, lambda: True)
    intercept(lan, server, exchange)
    return exchange


def test_a_partner_s_addresses_arrive_before_it_counts_as_a_foreign_server(lan):
    attic, cellar = (exchange_names(lan, each) for each in lan.servers)
    cellar.dns_addresses = [IPv4Address("10.0.0.3")]
    for _ in range(PEER_ASKS):  # the first request is lost, and so is the first reply
        attic.ask_for_addresses(lan.now)
        lan.pass_time(PEER_REPLY_S)
    assert attic.peer_addresses() == set(cellar.dns_addresses)


def test_a_client_s_presence_is_learnt_before_the_queries_slow_down(lan):
    attic, cellar = (exchange_names(lan, each) for each in lan.servers)
    partner = lan.nodes[1].inspect.address
    leased = (int(IPv4Address(row["address"])) for row in lan.servers[1].ask("leases", state="leased")["leases"])
    address = next(each for each in leased if lan.nodes[0].inspect.place(each) == partner)
    cellar.presence.check = lambda query, now: Presence(query.address, query.mac, now, True)
    heard = []
    attic.on_message = lambda peer, result: heard.append(result)
    query = PresenceQuery(address, bytes(6), lan.now)
    for _ in range(UNANSWERED_QUERIES):
        attic.ask_presence(query, partner, lan.now)
        lan.pass_time(QUERY_RETRY_S)
    assert {(each.address, each.is_present, each.probed_at >= query.since) for each in heard} == {(address, True, True)}


def test_lost_rankings_arrive_with_a_later_round(lan):
    attic, cellar = (exchange_names(lan, each) for each in lan.servers)
    poller = PeerPoller(lambda peer, message: attic.send(peer, message, lan.now))
    attic.on_message = lambda peer, reply: poller.receive(peer, reply, lan.now)
    heard = set()
    cellar.on_message = lambda peer, rankings: heard.update(rankings)
    rankings = [Ranking(number, bytes(6), number, 1000, 1) for number in range(100)]
    for _ in range(5):
        result_of(lan, poller.poll([lan.nodes[1].inspect.address], rankings, lan.now), lambda: poller.run(lan.now))
    assert heard == set(rankings)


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
