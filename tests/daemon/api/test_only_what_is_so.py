"""Lists, verdicts and advice claim only what is so."""

import contextlib
import csv
import io
import json

import pytest

from ddhcp.core import dotted
from ddhcp.daemon.http import devices
from ddhcp.daemon.links.examination import Results
from ddhcp.daemon.runtime.deferred import settled
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.managed_lan6 import ManagedLan6
from support.virtual_lan import mac

DEVICE = mac(1).hex(":").upper()
POLICY = """
dhcp.lease-time = "1h"
options = { routers = "10.0.0.1", dns-servers = "10.0.0.53" }
subnet = [{ network = "10.0.0.0/24", ranges = "10.0.0.100-10.0.0.199" }]
class = [{ name = "phones", vendor-class = "snom" }]
"""


@pytest.fixture
def lan(tmp_path, monkeypatch):
    monkeypatch.setattr(devices, "CLIENTS_TTL_S", 0)
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources)
        lan.servers[0].ask("config-apply", toml=POLICY)
        lan.pass_time(5)
        yield lan


@pytest.fixture
def server(lan):
    return lan.servers[0]


def listed(server, query=""):
    return json.loads(server.http(f"/api/v1/devices{query}"))["devices"]


def exported(server, query=""):
    return list(csv.DictReader(io.StringIO(server.http(f"/api/v1/clients.csv{query}"))))


def with_full_leases(lan, number):
    clients = lan.arrive(number, at=0)
    lan.pass_time(5)
    assert lan.renew(clients) == {3600}
    lan.pass_time(5)
    return clients


@pytest.mark.slow
def test_an_end_that_a_crash_has_prolonged_is_not_shown_as_exact(lan):
    with_full_leases(lan, 4)
    assert lan.renew(lan.arrive(4, at=1)) == {3600}
    lan.pass_time(5)
    assert {row["precision"] for row in exported(lan.servers[0])} == {"exact"}
    ends_at = {row["address"]: lan.now + row["expires_in_s"] for row in lan.servers[0].json("leases")["clients"]}
    lan.pass_time(600)
    lan.kill(0)
    lan.start(0)
    lan.manage_anew(0).ask("config-apply", toml=POLICY)
    for server in lan.servers:
        rows = server.json("leases")["clients"]
        late = {row["address"] for row in rows if lan.now + row["expires_in_s"] > ends_at[row["address"]] + 60}
        limits = {row["address"] for row in rows if row.get("at_most")}
        assert late <= limits
        assert late or server is not lan.servers[0]
        assert {row["address"] for row in exported(server) if row["precision"] == "at most"} == limits
        assert server.ctl("leases").count(" <") == len(limits)


@pytest.mark.slow
def test_after_a_restart_of_both_the_history_tells_when_a_device_was_seen(lan, server):
    with_full_leases(lan, 1)
    history = server.history
    lan.pass_time(100)
    lan.stop(0)
    lan.stop(1)
    lan.start(0, 1)
    restarted = lan.manage_anew(0)
    lan.manage_anew(1)
    restarted.history = history  # as from the same disk
    (device,) = listed(restarted)
    assert device["leases"][0]["heard_ago_s"] is None
    assert 100 < device["heard_ago_s"] < 200
    assert "at_most" not in device["leases"][0]


@pytest.mark.slow
def test_a_declined_address_does_not_hide_the_next_lease(lan, server):
    declined = lan.boot(1)
    options = {c.OPT_MESSAGE_TYPE: bytes((c.DECLINE,)), 50: lan.held.pop(1).to_bytes(4)}
    for number in lan.running():
        lan.client_sends(number, Message(xid=5, chaddr=mac(1).ljust(16, b"\0"), options=options))
    lan.pass_time(15)
    assert declined
    assert lan.boot(1)
    (device,) = listed(server)
    assert {lease["state"] for lease in device["leases"]} == {"declined", "leased"}
    assert (device["state"], device["addresses"]) == ("leased", [dotted(lan.held[1])])


def test_the_devices_of_a_retired_server_are_still_counted(lan, server):
    lan.arrive(2, at=0)
    lan.arrive(3, at=1)
    lan.pass_time(5)
    lan.kill(1)
    server.ask("retire", node="cellar")
    counted = server.ask("latest-leases")
    assert (list(counted["by_node"].values()), counted["unplaced"]) == ([2], 3)
    assert all("retired" not in each["text"] for each in server.ask("status")["attention"])


@pytest.mark.slow
def test_a_takeover_is_called_complete_only_at_its_last_end(lan, server):
    with_full_leases(lan, 4)
    lan.run_for(3400)
    lan.kill(1)
    lan.run_for(200)
    server.ask("peer-down", node="cellar")
    said = []
    for _ in range(2):
        status = server.ask("status")["redundancy"]
        ends_s = [wait["ends_s"] for wait in status["waits"]]
        said.append((status["peers"][0]["at_end"], status["peers"][0]["ends_s"] == max(ends_s)))
        lan.run_for(min(ends_s) + 1)
    assert said == [("Its free addresses are usable", False), ("The takeover is complete", True)]


def test_an_export_follows_the_search(lan, server):
    first, _ = (dotted(lan.held[client]) for client in lan.arrive(2))
    (row,) = exported(server, f"?search={first}")
    assert (row["address"], row["zone"][:3]) == (first, "UTC")


@pytest.mark.slow
def test_partners_show_the_latest_check_and_a_survivor_says_what_it_cannot_test(lan, server):
    def check(at, fault):
        for each in lan.servers:
            each.api.cluster.evidence.examine = lambda _: settled(Results({}, {"10.0.0.53": fault}))
        answer = lan.servers[at].ask("check")
        lan.pass_time(15)
        return answer

    def shown():
        return [[found["name"] for found in each.ask("status")["check"]["findings"]] for each in lan.servers]

    assert check(0, "does not answer")["untested"] is None
    assert shown() == [["dns-failing"]] * 2
    check(1, "")
    assert shown() == [[], []]
    lan.kill(1)
    assert server.ask("status")["check"]["outdated"]
    lan.start(1)
    lan.pass_time(60)
    assert server.ask("status")["check"]["outdated"]
    lan.kill(1)
    assert "cannot test" in check(0, "")["untested"]


@pytest.mark.slow
def test_a_draft_is_applied_on_top_of_another_edit(server):
    shown = server.ask("config-show")["toml"]
    draft = shown.replace("10.0.0.199", "10.0.0.150").partition("[[class]]")
    server.ask("set-entry", form="subnet", key="subnet 10.0.0.0/24", values={"name": "hall"})
    server.ask("reserve-host", mac=DEVICE, address="10.0.0.9")
    answer = server.ask("config-apply", toml="".join(draft).replace('"1h"', '"2h"'), edited_from=shown, prune=True)
    assert sorted(field["name"] for each in answer["changes"] for field in each["fields"]) == [
        "dhcp.lease-time", "ranges",
    ]  # fmt: skip


def test_a_repeated_addition_changes_nothing(server):
    arguments = {"form": "class", "values": {"name": "cameras", "vendor-class": "axis"}}
    assert [each["key"] for each in server.ask("set-entry", **arguments)["changes"]] == ["class cameras"]
    assert server.ask("set-entry", **arguments)["changes"] == []
    (moved,) = server.ask("set-entry", form="class", key="class phones", position=1)["changes"]
    assert moved["fields"][0]["before"] == "phones, cameras"


@pytest.mark.slow
def test_a_class_in_use_is_not_advised_to_be_pruned(server):
    server.ask("reserve-host", mac=DEVICE, address="10.0.0.9", classes=["phones"])
    with pytest.raises(ValueError, match="take the class out of it") as refusal:
        server.ask("config-remove", keys=["class phones"])
    assert "prune" not in str(refusal.value)


def test_a_removed_setting_names_its_default(server):
    (change,) = server.ask("config-set", values={"lease-time": None})["changes"]
    assert change["fields"][0]["default"] == "300"
