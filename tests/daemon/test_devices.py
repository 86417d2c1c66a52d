"""Devices over HTTP: the leases of both families, reservations and denials of one client make one row."""

from __future__ import annotations

import contextlib
import json

import pytest

from ddhcp.daemon.http import devices
from support.managed_lan6 import ManagedLan6

DUAL, ABSENT, DENIED = "02:00:00:00:00:01", "02:00:00:00:00:0A", "02:00:00:00:00:0B"
POLICY = f"""
dhcp.deny = ["{DENIED}"]
subnet = [
    {{ network = "10.0.0.0/24" }},
    {{ network = "2001:db8:1::/64", prefix-pools = [{{ prefix = "2001:db8:1000::/40", length = 56 }}] }},
]
reservation = [
    {{ mac = "{ABSENT}", address = "10.0.0.9", name = "Télé du salon" }},
    {{ circuit-id = "text:7", address = "10.0.0.8" }},
    {{ duid = "00:04{":00" * 15}:01", hostname = "router" }},
]
"""


@pytest.fixture
def get(tmp_path, monkeypatch):
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources)
        lan.servers[0].ask("config-apply", toml=POLICY)
        lan.pass_time(10)
        assert lan.client().boot()
        assert lan.boot(1)
        yield lambda path: json.loads(lan.servers[1].http(f"/api/v1/devices{path}"))


def test_each_device_has_one_row_that_filters_find(get):
    rows = {row["id"]: row for row in get("")["devices"]}
    assert {key: (row["state"], len(row["addresses"])) for key, row in rows.items()} == {
        DUAL: ("leased", 3), ABSENT: ("reserved", 1), "10.0.0.8": ("reserved", 1), DENIED: ("denied", 0),
    }  # fmt: skip
    assert rows[DUAL]["has_reservation"]
    for query, expected in (
        ("search=SALON+tele", [ABSENT]),
        ("show=denied", [DENIED]),
        ("subnet=2001:db8:1000::/40", [DUAL]),
        ("sort=name&descending=true&limit=2", [ABSENT, DUAL]),
    ):
        assert [row["id"] for row in get(f"?{query}")["devices"]] == expected
    for subject in (*rows[DUAL]["addresses"], rows[DUAL]["duid"], DUAL.replace(":", "-")):
        assert get(f"/{subject}")["device"]["addresses"] == rows[DUAL]["addresses"], subject
    assert get("/10.0.0.9")["device"]["id"] == ABSENT
    assert [get(f"/{mac}")["device"]["on_deny_list"] for mac in (DENIED, DUAL)] == [True, False]
    assert get("/10.0.0.77")["device"] is None


def test_a_list_beyond_the_limit_says_so(get, monkeypatch):
    monkeypatch.setattr(devices, "MAX_DEVICES", 2)
    answer = get("")
    assert (answer["total"], answer["nodes"]["too_many_clients"]) == (2, True)
