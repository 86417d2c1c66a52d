"""Labels of devices without a reservation are in backups and in the change log, like any other setting."""

import pytest

from ddhcp.settings import parse, render
from support.api_host import lease
from support.cluster import PHONE, PRINTER
from support.served_cluster import ServedCluster

HOST = f"/hosts/{PRINTER}"
LABEL = 'Télé "du" salon \\ #1'
POLICY = 'dhcp.lease-time = "1h"'


@pytest.fixture
def cluster():
    with ServedCluster() as made:
        lease(made.swarm, 1, 1, b"android-17")
        made.api("PUT", "/config", {"toml": POLICY})
        made.api("PUT", HOST, {"label": LABEL})
        yield made


def label(cluster):
    (row,) = cluster.run(1, "leases")["leases"]
    return row["label"]


@pytest.mark.slow
def test_a_backup_brings_labels_back(cluster):
    backup = cluster.run(2, "config-show")["toml"]
    cluster.api("PUT", "/config", {"toml": POLICY})
    assert label(cluster) == LABEL  # as for reservations, only pruning removes all
    cluster.api("PUT", "/config", {"toml": POLICY, "prune": True})
    assert label(cluster) is None
    cluster.api("PUT", f"/hosts/{PHONE}", {"label": "given later"})
    answer = cluster.api("PUT", "/config", {"toml": backup, "prune": True})
    assert (answer["counts"], answer["ignored"]) == ({"added": 1, "changed": 0, "removed": 1}, [])
    assert (label(cluster), cluster.run(2, "config-show")["toml"]) == (LABEL, backup)
    assert cluster.api("PUT", "/config", {"toml": backup, "prune": True})["changes"] == []


def test_a_backup_with_labels_is_a_valid_file(cluster):
    settings = parse(cluster.run(0, "config-show")["toml"].encode(), "backup")
    assert list(parse(render.effective(settings).encode(), "printed").given["labels"].values()) == [LABEL]


def test_a_label_is_logged_undone_and_restored(cluster):
    cluster.api("POST", "/config/merge", {"toml": f'[labels]\n"{PRINTER.replace(":", "-")}" = " Hall  TV"'})
    merged, first = cluster.run(2, "config-log")["log"][:2]
    assert [(x["key"], x["after"]) for x in merged["changes"]] == [(f"label {PRINTER.lower()}", '"Hall TV"')]
    cluster.run(2, "config-rollback")
    assert label(cluster) == LABEL
    cluster.api("PUT", HOST, {"label": ""})
    assert label(cluster) is None
    cluster.run(2, "config-restore", version=first["version"])
    assert label(cluster) == LABEL


def test_undoing_a_reservation_keeps_the_label(cluster):
    cluster.api("PUT", HOST, {"name": "tv"})
    cluster.run(2, "config-rollback")
    assert (label(cluster), cluster.api("GET", "/reservations")["hosts"]) == (LABEL, [])


def test_a_name_that_a_device_has_sent_is_no_label(cluster):
    cluster.run(0, "deny", mac=PHONE, device_name="android-18")
    changes = [change for entry in cluster.run(2, "config-log")["log"] for change in entry["changes"]]
    assert "android-18" in [change.pop("device", None) for change in changes]  # it names the device, but is no change
    assert "android-18" not in str(changes) + cluster.run(2, "config-show")["toml"]


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ('tv = "TV"', "hardware address"),
        (f'"{PHONE}" = "{"x" * 65}"', "64 characters"),
        (f'"{PHONE}" = []', "not text"),
    ],
)
def test_a_bad_label_is_refused_at_its_line(cluster, line, message):
    (problem,) = cluster.api("PUT", "/config", {"toml": f"[labels]\n{line}"}, status=400)["error"]["problems"]
    assert (problem["line"], message in problem["message"]) == (2, True)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("PUT", HOST, {"label": "mine"}),
        ("PUT", "/config", {"toml": POLICY, "prune": True}),
        ("PUT", f"/denied/{PRINTER}", None),
        ("DELETE", f"/denied/{PHONE}", None),
        ("DELETE", f"/hosts/{PHONE}", None),
    ],
)
def test_a_change_on_an_earlier_version_is_refused(cluster, method, path, body):
    def send(version, status):
        if body is None:
            return cluster.api(method, f"{path}?base_version={version}", status=status)
        return cluster.api(method, path, body | {"base_version": version}, status=status)

    cluster.run(0, "deny", mac=PHONE)
    seen = cluster.run(0, "reserve-host", mac=PHONE, name="phone")["version"]
    current = cluster.run(2, "reserve-host", mac=PRINTER, label="somebody else's")["version"]
    assert "has changed" in send(seen, 409)["error"]["text"]
    assert send(current, 200)["changes"]


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("command", "arguments"),
    [
        ("unreserve-host", {"mac": PRINTER}),
        ("set-entry", {"form": "reservation", "key": f"reservation {PRINTER}", "remove": True}),
        ("config-remove", {"keys": ["subnet 10.0.5.0/24"], "prune": True}),
    ],
)
def test_a_label_outlasts_the_devices_reservation(cluster, command, arguments):
    cluster.run(0, "config-merge", toml='subnet = [{ network = "10.0.5.0/24" }]')
    cluster.run(0, "reserve-host", mac=PRINTER, address="10.0.5.9")
    cluster.run(0, command, **arguments)
    assert (label(cluster), cluster.run(2, "reservations")["hosts"]) == (LABEL, [])


@pytest.mark.slow
def test_a_reservation_that_keeps_an_address_keeps_its_label_to_itself(cluster):
    cluster.run(0, "config-merge", toml='subnet = [{ network = "2001:db8::/64" }]')
    for address in ("10.0.5.9", "2001:db8::9"):
        cluster.run(0, "reserve-host", mac=PRINTER, address=address)
    answer = cluster.run(0, "unreserve-host", mac=PRINTER, address="2001:db8::9")
    assert not [change for change in answer["changes"] if change["key"].startswith("label")]
