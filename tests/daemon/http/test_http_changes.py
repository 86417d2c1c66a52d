"""What every change over HTTP has: a dry run, a receipt for ignored fields, and an author."""

from urllib.parse import quote

import pytest

from ddhcp.daemon.http.routes import ENDPOINTS
from support.api_host import lease
from support.cluster import PHONE, PRINTER, pass_time
from support.served_cluster import NAMELESS, ServedCluster

NEW = "02:00:00:00:09:09"


@pytest.fixture
def cluster():
    with ServedCluster() as made:
        yield made


@pytest.mark.slow
def test_a_dry_run_of_any_change_changes_nothing(cluster, monkeypatch):
    host, address = cluster.hosts[0], lease(cluster.swarm, 0, 7)
    cluster.api("PUT", "/config", {"toml": '[[class]]\nname = "phones"\nvendor-class = "snom"'})
    version = cluster.api("PUT", f"/hosts/{PRINTER}", {"address": "10.0.3.9"})["version"]
    cluster.api("PUT", f"/denied/{PHONE}")
    cluster.api("PUT", "/reservations/10.0.3.20")
    other = lease(cluster.swarm, 0, 8)
    cluster.isolate(0)
    cluster.run(0, "release", address=other)  # which no replica acknowledges
    pass_time(cluster, 60)
    peer = next(x["name"] for x in cluster.run(0, "status")["redundancy"]["peers"] if x["state"] == "unreachable")
    requests = {
        ("DELETE", "/leases/{address}"): (address, None),
        ("PUT", "/options/{code}"): ("6", {"value": "0a000035"}),
        ("DELETE", "/options/{code}"): ("6", None),
        ("PUT", "/reservations/{address}"): ("10.0.3.21", None),
        ("DELETE", "/reservations/{address}"): ("10.0.3.20", None),
        ("POST", "/hosts.csv"): ("", f"{NEW},10.0.3.10"),
        ("PUT", "/hosts/{mac}"): (NEW, {"address": "10.0.3.10"}),
        ("DELETE", "/hosts/{mac}"): (PRINTER, None),
        ("POST", "/peers/{node}/down"): (peer, None),
        ("POST", "/peers/{node}/retire"): (peer, None),
        ("PUT", "/denied/{mac}"): (NEW, None),
        ("DELETE", "/denied/{mac}"): (PHONE, None),
        ("PATCH", "/subnets/{network}"): ("10.0.0.0/20", {"lease_time": "1h"}),
        ("PUT", "/config"): ("", {"toml": 'dhcp.lease-time = "1h"'}),
        ("POST", "/config/merge"): ("", {"toml": 'dhcp.lease-time = "1h"'}),
        ("PATCH", "/config"): ("", {"values": {"lease-time": "1h"}}),
        ("POST", "/config/restore"): ("", {"version": version}),
        ("PATCH", "/config/entries"): ("", {"form": "class", "values": {"name": "cams", "vendor-class": "axis"}}),
        ("POST", "/config/remove"): ("", {"keys": ["class phones"]}),
    }
    events, shared = [], host.shared_config.shared
    monkeypatch.setattr(host, "feed_event", events.append)
    monkeypatch.setattr(host, "reload", lambda *, dry_run: {} if dry_run else events.append("reload"))
    for endpoint in (each for each in ENDPOINTS if each.is_change):
        subject, body = requests.get((endpoint.method, endpoint.path), ("", None))
        path = endpoint.path.format_map(dict.fromkeys(endpoint.parameters, subject))
        assert cluster.api(endpoint.method, f"{path}?dry_run=true", body)["dry_run"] is True
        if not isinstance(body, str):
            assert cluster.api(endpoint.method, path, (body or {}) | {"dry_run": True})["dry_run"] is True
        assert (events, host.drained, host.shared_config.shared is shared) == ([], False, True), endpoint
    assert [row["state"] for row in cluster.run(0, "leases")["leases"] if row["address"] == address] == ["leased"]


def test_a_dry_run_reports_the_change_or_its_refusal(cluster):
    assert cluster.api("PUT", f"/hosts/{NEW}?dry_run=true", {"address": "10.0.3.9"})["counts"]["added"] == 1
    cluster.api("PUT", f"/hosts/{NEW}?dry_run=true", {"address": "10.0.3.9", "classes": ["none"]}, status=400)
    cluster.api("DELETE", f"/hosts/{NEW}?dry_run=true", status=404)


@pytest.mark.parametrize(
    ("query", "body"),
    [
        ("?dryRun=All", None),
        ("?dry_run=1", None),
        ("", {"dry-run": True}),
        ("", {"dry_run": "yes"}),
        ("", "dry_run=true"),
    ],
)
def test_a_dry_run_in_another_spelling_is_refused(cluster, query, body):
    cluster.api("PUT", f"/denied/{NEW}{query}", body, status=400)
    assert cluster.api("GET", "/reservations")["denied"] == []


def test_the_reply_names_the_fields_that_were_ignored(cluster):
    answer = cluster.api("PUT", f"/hosts/{NEW}?force=1", {"address": "10.0.3.9", "hostname": "printer"})
    assert (answer["ignored_fields"], answer["dry_run"], answer["counts"]["added"]) == (["force", "hostname"], False, 1)
    assert cluster.api("PUT", f"/denied/{NEW}", {"why": "lost"})["ignored_fields"] == ["why"]


def test_the_change_log_names_who_made_a_change(cluster):
    nameless, person = {"Authorization": f"Bearer {NAMELESS}"}, {"Ddhcp-User": quote("Zoë\n (token root)")}
    for number, headers in enumerate(({}, person, nameless, nameless | {"Ddhcp-User": "Ann"})):
        cluster.api("PUT", f"/denied/02:00:00:00:09:0{number}", headers=headers)
    assert [entry["by"] for entry in reversed(cluster.api("GET", "/config/log")["log"])] == [
        "token admin",
        "Zoë token root (token admin)",
        "unnamed token from 127.0.0.1",
        "Ann (unnamed token)",
    ]
    assert [cluster.api("GET", "/token", headers=each)["named"] for each in ({}, nameless)] == [True, False]
