"""A host's label, boot settings, options and classes, and its reservation in each subnet."""

from dataclasses import replace

import pytest

from ddhcp.core import dotted
from ddhcp.daemon.shared_config.entries import is_basic_record
from ddhcp.swarm import KeyRing
from support.api_host import CONFIG, lease
from support.cluster import KEY, KEYED, PHONE, PRINTER, pass_time, unconfirmed
from support.served_cluster import ServedCluster
from support.two_subnets import LAB, LAN, POLICY, offer

HOST = f"/hosts/{PRINTER}"
SETTINGS = {
    "boot_file": "ipxe.efi",
    "next_server": "10.0.0.5",
    "server_name": "boot.example",
    "classes": ["lab"],
    "options": {"dns-servers": "10.0.0.53, 2001:db8:1::53", "routers": ""},
}


@pytest.fixture
def cluster():
    with ServedCluster() as made:
        made.api("PUT", "/config", {"toml": POLICY})
        pass_time(made, 10)
        yield made


def hosts(cluster, *fields):
    return sorted(tuple(map(host.get, fields)) for host in cluster.api("GET", "/reservations")["hosts"])


def test_settings_reach_the_client_and_read_back(cluster):
    assert unconfirmed(cluster.api("PUT", HOST, {"address": "10.0.3.9", "label": "Hall printer", **SETTINGS})) == {}
    pass_time(cluster, 5)
    reply = offer(cluster)
    assert (dotted(reply.yiaddr), dotted(reply.siaddr), reply.file.rstrip(b"\0")) == (
        "10.0.3.9",
        "10.0.0.5",
        b"ipxe.efi",
    )
    assert [reply.options.get(code) for code in (3, 6, 12, 15)] == [None, bytes((10, 0, 0, 53)), None, b"lab.example"]
    listed = cluster.api("GET", "/reservations")["shared"]
    for (row,) in (cluster.api("GET", HOST)["hosts"], listed):
        assert (SETTINGS | {"label": "Hall printer", "subnets": [LAN]}).items() <= row.items()
    assert cluster.api("PUT", HOST, SETTINGS)["changes"] == []


def test_omitted_settings_stay_and_empty_ones_go(cluster):
    cluster.api("PUT", HOST, SETTINGS)
    cluster.api("PUT", HOST, {"boot_file": "", "classes": [], "set_options": {"6": None, "ntp-servers": "10.0.0.1"}})
    assert hosts(cluster, "boot_file", "next_server", "classes", "options") == [
        (None, "10.0.0.5", [], {"routers": "", "ntp-servers": "10.0.0.1"})
    ]


@pytest.mark.first_case_quick
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(
    ("body", "message"),
    [
        ({"next_server": "boot"}, "next-server"),
        ({"options": {"dns-server5": "10.0.0.1"}}, "dns-server5"),
        ({"options": ["routers"]}, "not a table"),
        ({"set_options": {"nothing": None}}, "not a DHCP option"),
        ({"classes": ["lap"]}, "no class lap"),
        ({"boot_file": False}, "not text"),
        ({"address": "10.0.3.9", "subnet": LAB}, "not in the subnet"),
        ({"name": "a", "subnet": "lab"}, "must be a network"),
        ({"name": "a", "subnet": "10.9.9.0/24"}, "10.9.9.0/24"),
        ({"name": "a", "subnet": "2001:db8:9::/64"}, "no subnet"),
        ({"address": "10.0.3.9", "subnet": "10.0.3.0/24"}, "no subnet"),
        ({"options": {"domain-name": "\ud800"}}, "UTF-8"),
        ({"label": "a\x1b[2J"}, "control characters"),
        ({"label": "x" * 65}, "64 characters"),
    ],
)
def test_bad_settings_are_named(cluster, body, message):
    assert message in cluster.api("PUT", HOST, body, status=400)["error"]["text"]
    cluster.api("GET", HOST, status=404)


@pytest.mark.slow
def test_a_device_has_a_reservation_in_each_subnet(cluster):
    cluster.api("PUT", HOST, {"address": "10.0.3.9"})
    cluster.api("PUT", HOST, {"address": "10.0.8.9", "subnet": LAB, "only": "new"})
    cluster.api("PUT", HOST, {"address": "10.0.8.10", "subnet": LAB, "only": "new"}, status=409)
    cluster.api("PUT", HOST, {"subnet": LAB, "boot_file": "lab.efi"})
    assert hosts(cluster, "address", "boot_file") == [("10.0.3.9", None), ("10.0.8.9", "lab.efi")]
    cluster.api("DELETE", f"{HOST}?subnet={LAN}")
    cluster.api("PUT", HOST, {"name": "a", "subnet": LAN, "only": "existing"}, status=404)
    assert hosts(cluster, "address") == [("10.0.8.9",)]
    assert not any(offer(cluster).file), "the boot file is for the other subnet"
    cluster.api("PUT", HOST, {"address": "10.0.3.9"})
    cluster.api("PUT", HOST, {"address": "2001:db8:1::9"})
    assert hosts(cluster, "address", "address6") == [("10.0.3.9", "2001:db8:1::9")], "without a subnet, it moves"


@pytest.mark.slow
def test_an_export_restores_the_reservations(cluster):
    cluster.api("PUT", HOST, {"address": "10.0.3.9", "name": "printer", "label": "=Ann's, 1st; floor", **SETTINGS})
    cluster.api("PUT", HOST, {"address": "10.0.8.9", "subnet": LAB})
    cluster.api("PUT", f"/hosts/{PHONE}", {"subnet": LAB, "boot_file": "phone.cfg"})
    fields = ("macs", "subnets", "address", "hostname", "label", *SETTINGS)
    before, exported = hosts(cluster, *fields), cluster.api("GET", "/hosts.csv")
    assert cluster.api("POST", "/hosts.csv", exported)["changes"] == []
    cluster.api("PUT", "/config", {"toml": POLICY, "prune": True})
    assert cluster.api("POST", "/hosts.csv", exported)["ignored_columns"] == []
    assert hosts(cluster, *fields) == before


def test_a_label_reserves_nothing_and_follows_the_device_into_its_reservation(cluster):
    lease(cluster.swarm, 1, 1, b"android-17")
    assert cluster.api("PUT", HOST, {"label": "Living room TV"})["counts"]["added"] == 1
    cluster.run(2, "deny", mac=PHONE, device_name="phone")  # which drops the names of other devices
    assert hosts(cluster) == []
    (row,) = cluster.api("GET", "/clients?search=living+room")["clients"]
    assert (row["label"], row["hostname"]) == ("Living room TV", "android-17")
    assert cluster.run(2, "explain", subject="living room tv")["mac"] == PRINTER
    cluster.api("PUT", HOST, {"address": row["address"], "name": "tv"})
    assert 'name = "Living room TV"' in cluster.run(2, "config-show")["toml"]
    assert [cluster.run(2, "explain", subject=each)["mac"] for each in ("tv", "Living room TV")] == [PRINTER] * 2
    cluster.api("PUT", HOST, {"label": ""})
    assert hosts(cluster, "hostname", "label") == [("tv", None)]


def test_a_dhcpv6_host_is_found_by_label_and_by_name(cluster):
    duid = "00:03:00:01:02:00:00:00:00:09"
    body = {"address": "2001:db8:1::7", "subnet": "2001:db8:1::/64", "name": "gw", "label": "Hall router"}
    cluster.api("PUT", f"/hosts/{duid}", body)
    assert [cluster.run(1, "explain", subject=each)["duid"] for each in ("gw", "hall router")] == [duid] * 2


@pytest.mark.parametrize("config", [CONFIG, replace(KEYED, keys=KeyRing(KEY, (KEY,), is_mixed=True))])
def test_nodes_without_the_key_accept_everyday_names(config):
    with ServedCluster(config) as cluster:
        cluster.api("POST", "/hosts.csv", f"Name,MAC,IP\nAnn's iPad,{PHONE},10.0.3.8\nprinter,{PRINTER},10.0.3.9")
        rows = cluster.run(2, "reservations")["shared"]
        assert [(row["name"], row["label"]) for row in rows] == [("printer", None), (None, "Ann's iPad")]
        assert all(map(is_basic_record, cluster.hosts[0].shared_config.shared.records.values()))


def test_an_import_names_the_cells_that_it_leaves_out(cluster):
    reply = cluster.api("POST", "/hosts.csv", f"mac,name,label\n{PHONE},my phone,Phone,ignore\nTotal")
    left_out = [reply[f"ignored_{each}"] for each in ("columns", "rows", "cells")]
    assert left_out == [["column 4"], ["3"], ["'my phone' in row 2"]]
