"""The ended leases of departed guests push no present device out of a list."""

import contextlib
import json
from ipaddress import IPv6Address

import pytest

from ddhcp.daemon.http import devices, queries
from ddhcp.dhcp6.constants import RELEASE
from support.dhcp6 import NA
from support.managed_lan6 import ManagedLan6

DEVICES = 10


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """A server, and by family the addresses of its devices. Only the last two devices are still present."""
    with contextlib.ExitStack() as resources, pytest.MonkeyPatch.context() as patch:
        lan = ManagedLan6(tmp_path_factory.mktemp("site"), patch, resources, names=["attic"])
        for module in (queries, devices):
            patch.setattr(module, "ROWS_PER_STEP", 3)
        patch.setattr("ddhcp.ctl.lease_commands.STREAMING_PAGE_SIZE", 3)
        server = lan.servers[0]
        server.ask("config-apply", toml='subnet = [{ network = "10.0.0.0/24" }, { network = "2001:db8:1::/64" }]')
        lan.pass_time(10)
        clients6 = [lan.client(kinds=(NA,)) for _ in range(DEVICES)]
        assert all(client.boot() for client in clients6)
        clients = [number for number in range(100, 100 + DEVICES) if lan.boot(number)]
        listed = server.json("leases")
        for client in sorted(clients, key=lan.held.get)[:-2]:
            lan.give_back(client, 0)
        for client in sorted(clients6, key=lambda client: IPv6Address(client.held[0]))[:-2]:
            client.send(RELEASE, client.ias)
        server.serve_http()
        yield server, {4: addresses(listed["clients"]), 6: addresses(listed["clients6"])}


def addresses(rows):
    return [row["address"] for row in rows]


@pytest.mark.parametrize(
    ("flags", "key"),
    [([], "clients"), ([], "clients6"), ([], "leases"), (["--here"], "leases"), (["--here"], "leases6")],
)
def test_ddhcpctl_leaves_out_ended_leases_first_and_keeps_the_order(site, flags, key):
    server, by_family = site
    known = by_family[6 if key.endswith("6") else 4]
    for limit, expected in (("1", known[-2:-1]), ("3", [known[0], *known[-2:]]), ("100", known), ("0", known)):
        assert addresses(server.json("leases", "--limit", limit, *flags)[key]) == expected


def test_a_search_finds_an_absent_device(site):
    server, known = site
    assert known[4][-3] in server.ctl("leases", known[4][-3], "--limit", "3")


@pytest.mark.parametrize("quick", ["true", "false"])
def test_pages_over_http_begin_with_the_present_devices_and_have_each_lease_once(site, quick):
    server, known = site
    path = f"/api/v1/clients?family=all&limit=4&quick={quick}"
    pages = [json.loads(server.http(f"{path}&skip={skip}")) for skip in range(0, 2 * DEVICES, 4)]
    listed = [address for page in pages for address in addresses(page["clients"])]
    assert listed == [*known[4][-2:], *known[6][-2:], *known[4][:-2], *known[6][:-2]]
    assert pages[-1]["total"] == 2 * DEVICES


@pytest.mark.parametrize("query", ["quick=true", "show=all&limit=4"])
def test_the_dashboard_begins_with_the_present_devices(site, query, monkeypatch):
    monkeypatch.setattr(devices, "MAX_DEVICES", 5)
    server, known = site
    listed = json.loads(server.http(f"/api/v1/devices?{query}"))["devices"]
    assert [device["addresses"][0] for device in listed] == [*known[4][-2:], *known[6][-2:]]
