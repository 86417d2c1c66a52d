"""Devices over HTTP: the leases of both families, reservations and denials of one client make one row."""

import contextlib
import csv
import json
from dataclasses import replace

import pytest

from ddhcp.daemon.http import devices
from support.lived_in.network import GUESTS
from support.lived_in.virtual import lived_in
from support.managed_lan6 import ManagedLan6

__all__ = ["lived_in"]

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


@pytest.mark.slow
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


def test_further_pages_of_a_long_list_read_and_sort_nothing_again(get, monkeypatch):
    monkeypatch.setattr(devices, "CLIENTS_TTL_S", 0)
    monkeypatch.setattr("ddhcp.daemon.http.queries.LEASES_READ_PER_S", 0.001)
    first, second = get("?limit=2")["devices"]
    monkeypatch.setattr(devices, "Devices", None)
    assert get("?limit=1&descending=true")["devices"] != [first]
    monkeypatch.setattr(devices, "_sort_key", None)
    assert get("?skip=1&limit=1")["devices"] == [second]


def test_a_list_beyond_the_limit_says_so(get, monkeypatch):
    monkeypatch.setattr(devices, "MAX_DEVICES", 2)
    answer = get("")
    assert (answer["total"], answer["nodes"]["too_many_clients"]) == (2, True)


@pytest.mark.slow
def test_devices_that_share_a_mac_address_have_their_own_rows_pages_and_reservations(lived_in, monkeypatch):
    monkeypatch.setattr(devices, "CLIENTS_TTL_S", 0)
    monkeypatch.setattr(devices, "SEARCH_TTL_S", 0)
    server = lived_in.servers[1]
    residents = lived_in.residents

    def get(path):
        return json.loads(server.http(f"/api/v1/devices{path}"))

    def listed():
        return sorted((row["hostname"] or "", row["addresses"]) for row in get("?subnet=192.168.0.0/16")["devices"])

    before = listed()
    assert [(name, addresses[0]) for name, addresses in before] == sorted(residents.addresses.items())
    for name in ("speaker", "extender", "container", "compute", "laptop"):
        (row,) = get(f"?search={name}")["devices"]
        assert {get(f"/{each}")["device"]["id"] for each in (row["id"], name, *row["addresses"])} == {row["id"]}
        answer = server.ask("set-entry", form="reservation", values=get(f"/{row['id']}")["proposal"])
        assert (answer["clients_affected"], answer["clients_at_risk"]) == (0, 0)
        assert get(f"/{row['id']}")["device"]["reserved"] == [residents.addresses[name]]
        assert f"for {row['id']}." in server.ctl("reserve", name)
    residents.renew(residents.awake)
    assert listed() == before
    residents.boot(replace(residents.devices["speaker"], link=GUESTS))
    for row in get("?show=reserved")["devices"]:
        assert get(f"/{row['id']}")["device"]["addresses"] == row["addresses"]


@pytest.mark.slow
def test_every_search_finds_the_same_device(lived_in):
    device = replace(lived_in.residents.devices["laptop"], name="pi", number=0xAB1, client_id=b"\1\xb8\x27\xeb\0\0\1")
    address = lived_in.residents.boot(device)
    server = lived_in.servers[0]
    server.ctl("label", "pi", "Front door")
    for text in ("0200.5e10.0ab1", "0AB1", "door+front", "raspberry", address):
        words = text.replace("+", " ")
        here = [row for each in lived_in.servers for row in each.json("leases", "--here", words)["leases"]]
        assert [row["address"] for row in here + server.json("leases", words)["clients"]] == [address] * 2
        (row,) = json.loads(server.http(f"/api/v1/devices?search={text}"))["devices"]
        assert row["addresses"] == [address]


@pytest.mark.slow
def test_a_device_with_a_name_and_options_is_not_reserved_and_shows_its_own_dns_server(lived_in):
    server = lived_in.servers[0]
    laptop = lived_in.residents.devices["laptop"].mac.hex(":").upper()
    values = {"mac": laptop, "hostname": "porch", "options": {"dns-servers": "9.9.9.9"}}
    server.ask("set-entry", form="reservation", values=values)
    assert laptop not in server.http("/api/v1/devices?show=fixed")

    def given(subject):
        (options,) = json.loads(server.http(f"/api/v1/devices/{subject}"))["options_by_address"].values()
        return options

    assert given(laptop) == {"routers": ["192.168.1.1"], "dns_servers": ["9.9.9.9"], "unless_in": []}
    assert given("guest1") == {"routers": [f"{GUESTS}1"], "dns_servers": ["192.168.1.53"], "unless_in": []}
    server.ask("set-entry", form="class", key="class phones", values={"options": {"routers": '""'}})
    assert given("phone")["unless_in"] == ["phones"]  # a lease does not record the vendor class


@pytest.mark.slow
def test_an_export_has_the_rows_that_a_filter_lists(tmp_path, monkeypatch):
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources)
        server = lan.servers[0]
        server.ask("config-apply", toml=f'dhcp.lease-time = "infinite"\n{POLICY}')
        lan.pass_time(10)
        assert lan.renew(lan.arrive(2)) == {0xFFFFFFFF}
        server.ask("deny", mac=DUAL)

        def exported(path, *columns):
            rows = csv.DictReader(server.http(f"/api/v1/{path}").removeprefix("\ufeff").splitlines())
            return [tuple(map(row.get, columns)) for row in rows]

        assert exported("clients.csv?show=denied", "mac", "state", "expires") == [
            (DUAL, "denied", "never"), (DENIED, "denied", ""),
        ]  # fmt: skip
        assert exported("clients.csv?show=fixed&search=salon", "address", "state") == [("10.0.0.9", "reserved")]
        assert sorted(exported("clients.csv", "state")) == [("denied",), ("leased",)]
        assert [exported(f"hosts.csv?{x}", "mac") for x in ("search=salon", "show=denied")] == [[(ABSENT,)], []]
        (file := tmp_path / "list.csv").write_text(server.http("/api/v1/clients.csv?show=all"))
        assert server.json("reserve", "--dry-run", "--import", str(file))["counts"]["added"] == 1
