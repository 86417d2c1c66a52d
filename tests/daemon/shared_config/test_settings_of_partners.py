"""Partners share their failover settings, and report the local settings in which they differ."""

import base64
import contextlib
import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from ddhcp.core import events as e
from ddhcp.daemon.cluster.secrets import decrypt
from ddhcp.daemon.shared_config.entries import SCALARS
from ddhcp.settings import parse, schema, scopes
from ddhcp.swarm import Key, KeyRing
from support.cluster import Cluster, command
from support.managed_lan6 import ManagedLan6

HTTP = 'http.listen = "127.0.0.1:8067"\n'
DDNS = 'ddns.servers = "127.0.0.1"\n'
STRANGER = bytes.fromhex("fe80") + bytes(13) + b"\x99"
NEVER = 'failover.peer-down-after = "never"\n'


@pytest.fixture
def lan(tmp_path, monkeypatch):
    with contextlib.ExitStack() as resources:
        made = ManagedLan6(tmp_path, monkeypatch, resources)
        made.arrive(2)
        yield made


def reload(server, text):
    server.shared_config.prepare_reload(parse(text.encode(), "lan.toml"))
    server.shared_config.finish_reload()


def differences(problems):
    return [each["text"] for each in problems if each["name"] == "settings-differ"]


def said(lan):
    """Return the findings, on which all running servers agree."""
    lan.pass_time(35)
    (texts,) = {tuple(differences(lan.servers[number].ask("status")["problems"])) for number in lan.running()}
    return "\n".join(texts)


def test_a_setting_can_be_shared_exactly_if_it_is_declared_so():
    declared = {each.key for each in schema.SETTINGS if scopes.scope_of(each) is scopes.Scope.SHARED}
    assert declared == {*SCALARS, "options", "options6", "dhcp.deny", "labels"}
    assert all(each.reloadable for each in scopes.SHARED)


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("both", "one", "expected"),
    [
        ("", NEVER, "failover.peer-down-after differs: never at attic; auto at cellar."),
        ("", 'failover.lead-time = "1h"', "failover.lead-time differs: 3600s at attic; 600s at cellar."),
        ("", 'names.listen = "127.0.0.1:1053"', "names.listen differs: on at attic; off at cellar."),
        (HTTP, 'http.cert-file = "/crt"', "http.cert-file differs: on at attic; off at cellar."),
        (DDNS, 'ddns.key-file = "/key"', "ddns.key-file differs: on at attic; off at cellar."),
    ],
)
def test_a_difference_is_reported_until_it_is_mended_or_accepted(lan, both, one, expected):
    attic, cellar = lan.servers
    reload(attic, both + one)
    reload(cellar, both)
    assert said(lan).startswith(expected)
    assert differences(cellar.ask("check")["findings"]) == [said(lan)]
    reload(cellar, both + one)
    assert not said(lan)
    reload(cellar, f'{both}swarm.may-differ = ["{expected.split()[0]}"]')
    assert not said(lan)


def test_what_belongs_to_one_machine_may_differ(lan):
    reload(lan.servers[0], HTTP + 'http.cert-file = "/crt"\nnames.listen = "127.0.0.1"\nfailover.lead-time = "10m"')
    reload(lan.servers[1], 'names.listen = "127.0.0.2:1053"\nlog.level = "debug"')
    assert not said(lan)


@pytest.mark.slow
def test_alerts_on_one_server_are_reported_until_that_server_is_retired(lan):
    lan.servers[0].api.health.alerts = SimpleNamespace(urls=["json://127.0.0.1/SECRET"], findings=list)
    assert "alerts.url-file differs: on at attic; off at cellar" in said(lan)
    lan.kill(0)
    assert "ddhcp init --notify URL" in said(lan)
    lan.servers[1].ask("retire", node="attic")
    assert not said(lan)


def test_tokens_are_compared_without_being_revealed(lan):
    tokens = [["SECRET-1", "SECRET-2"], ["SECRET-2", "SECRET-1"]]
    for server, own in zip(lan.servers, tokens, strict=True):
        reload(server, HTTP)
        server.api.health.tokens = {schema.HTTP_TOKEN_FILE: own}.copy
    assert not said(lan)
    tokens[1][0] = "SECRET-3"
    assert "http.token-file differs: 2 tokens at attic; 2 tokens at cellar, but not the same." in said(lan)
    assert "ddhcp rotate-key" in said(lan)
    assert "SECRET" not in json.dumps([x.report for x in lan.servers[0].api.cluster.evidence.reports.values()])

    tokens[1][0] = "SECRET-2"
    keys = (lan.nodes[0].config.keys.signing, Key.derive(b"the next swarm key"))
    for number, signing in enumerate(keys):
        lan.feed(number, e.Reconfigure(replace(lan.nodes[number].config, keys=KeyRing(signing, keys))))
    assert not said(lan), "a rotation of the swarm key changes no token"


@pytest.mark.slow
def test_a_file_that_overrides_a_shared_value_is_reported_on_all_servers(lan):
    reload(lan.servers[1], 'options.dns-servers = "10.0.0.53"')
    lan.servers[0].ask("config-set", values={"dns-servers": "10.0.0.53"})
    assert not said(lan)
    lan.servers[0].ask("config-set", values={"dns-servers": "10.0.0.54"})
    assert said(lan).startswith("The shared options.dns-servers is overridden at cellar.")


@pytest.mark.slow
def test_only_the_fields_and_options_that_a_file_changes_in_a_subnet_are_named(lan):
    subnet = '[[subnet]]\nnetwork = "10.7.0.0/24"\noptions.domain-name = "lan"\n'
    reload(lan.servers[1], subnet + 'lease-time = "2h"\noptions.ntp-servers = "10.7.0.1"')
    lan.servers[0].ask("config-merge", toml=subnet + 'lease-time = "3h"')
    said(lan)
    assert lan.servers[1].shared_config.inactive() == {"subnet 10.7.0.0/24": "the local file sets lease-time"}


@pytest.mark.slow
def test_a_server_that_is_no_gateway_may_override_this_server(lan):
    reload(lan.servers[1], 'options.dns-servers = "10.0.0.53"')
    lan.servers[0].ask("config-set", values={"dns-servers": "this-server"})
    assert not said(lan)


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("own", "is_declared_down"), [("", True), (NEVER, False)])
def test_the_shared_timer_runs_on_each_server_without_one_of_its_own(lan, own, is_declared_down):
    reload(lan.servers[1], own)
    said(lan)
    lan.servers[0].ask("config-set", values={"peer-down-after": "1m"})
    assert bool(differences(lan.servers[0].ask("status")["problems"])) == bool(own)
    lan.kill(0)
    lan.pass_time(100)
    assert ("partner-down" in lan.phases(1)) == is_declared_down


JOINED = "swarm.wait-for-policy = true\n"


@pytest.mark.parametrize(
    ("settings", "is_given"),
    [(JOINED, True), ("alerts.share-urls = true", True), ("", False), (JOINED + "alerts.share-urls = false", False)],
)
def test_alert_urls_travel_only_encrypted_and_with_consent(lan, settings, is_given):
    attic, cellar = lan.servers
    reload(attic, settings)
    for count in (1, 8):
        urls = [f"json://127.0.0.1/SECRET/{str(number) * 2000}" for number in range(count)]
        attic.api.health.alerts = SimpleNamespace(urls=urls, findings=list)
        (server,) = cellar.ask("partner-setup", alert_urls=True)["servers"]
        assert decrypt(server["alert_urls"], cellar.node.config.keys.signing) == (urls if is_given else [])
        assert decrypt(server["alert_urls"], Key.derive(b"another swarm's key")) == []
        assert b"SECRET" not in base64.urlsafe_b64decode(server["alert_urls"])


URL, KEY, TOKEN = "json://127.0.0.1/", "ddns.key-file=hmac-sha256:ddns:c2VjcmV0", "http.read-token-file=monitor secret"


def give_secrets(server, settings):
    reload(server, JOINED + settings)
    server.api.health.alerts = SimpleNamespace(urls=[URL], findings=list)
    server.api.health.tsig_key = KEY.partition("=")[2]
    server.api.health.tokens = lambda: {schema.HTTP_READ_TOKEN_FILE: {"secret": "monitor"}}


def fetched(setup, node):
    return [line for each in setup["servers"] for line in decrypt(each["alert_urls"], node.config.keys.signing)]


def test_a_partner_gets_every_secret_and_a_replacement_too(lan):
    attic, cellar = lan.servers
    give_secrets(attic, DDNS)
    assert fetched(cellar.ask("partner-setup", alert_urls=True), cellar.node) == [URL, KEY, TOKEN]
    assert attic.api.health.secrets(STRANGER) == [URL, KEY, TOKEN]


@pytest.mark.interpreted
def test_a_pair_in_a_mesh_keeps_its_secrets_from_other_places(lan, monkeypatch):
    attic, cellar = lan.servers
    give_secrets(attic, DDNS)
    monkeypatch.setattr(type(attic.node.inspect), "shares_pool", True)
    assert attic.api.health.secrets(cellar.node.inspect.address) == [URL, KEY, TOKEN]
    assert attic.api.health.secrets(STRANGER) == [URL]


@pytest.mark.parametrize(("own", "expected"), [("", [URL, KEY]), (DDNS, [URL])])
def test_a_mesh_node_gives_no_token_and_no_key_for_the_name_server_of_its_own_file(own, expected):
    """Any member can share a name server, so that must not unlock the key of another."""
    mesh = Cluster()
    giver, taker, _ = mesh.hosts
    command(mesh, taker, "config-set", values={"ddns.servers": "127.0.0.1"})
    give_secrets(giver, own)
    assert fetched(command(mesh, taker, "partner-setup", alert_urls=True), taker.node) == expected
