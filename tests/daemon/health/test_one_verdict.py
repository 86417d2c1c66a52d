"""The parts of the verdict agree with each other, and with what ``check`` has found."""

import contextlib
import json
from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.daemon.cluster.reports import Complaint
from ddhcp.daemon.health import verdict
from ddhcp.daemon.health.occurrences import finding
from ddhcp.daemon.health.waits import WAIT_FINDINGS
from ddhcp.daemon.links.examination import Results
from ddhcp.daemon.runtime.deferred import settled
from support.api_host import Host
from support.managed_lan6 import ManagedLan6
from support.subnet_redundancy import compare, lan
from support.virtual_lan import RANGE_SIZE
from support.virtual_mesh import VirtualMesh

__all__ = ["lan"]  # fixtures

FOREIGN = "192.168.0.1"


def set_state(server, **changes):
    state = replace(server.daemon_state(), **changes)
    server.daemon_state = lambda: state


def partner_row(server):
    (row,) = server.ask("status")["redundancy"]["peers"]
    return row


@pytest.fixture
def attic(lan):
    """A server on whose link a foreign server answers a check."""
    server = lan.servers[0]
    server.api.cluster.evidence.examine = lambda x: settled(Results({x.links[0]: [(FOREIGN, FOREIGN)]}, {}, -1e9))
    return server


def checked_names(server):
    return {each["name"] for each in server.ask("status")["check"]["findings"]}


@pytest.mark.slow
def test_a_full_pool_is_redundant_and_leads_to_the_refused_devices(lan):
    lan.arrive(RANGE_SIZE)
    compare(lan)
    status = lan.servers[0].ask("status")
    assert (status["health"], status["ready"], status["failover"]["redundant"]) == ("failing", False, True)
    assert [(x["name"], x["dashboard_page"]) for x in status["attention"]] == [("pool-full", "refused")]


def test_a_fault_of_this_server_is_named_as_the_end_of_redundancy(lan):
    server = lan.servers[0]
    compare(lan)
    assert server.ask("status")["failover"]["redundant"]
    set_state(server, store_error="disk full")
    assert server.ask("status")["failover"]["text"] == "This server is failing: Leases cannot be stored."


@pytest.mark.slow
@pytest.mark.parametrize("is_clean", [True, False])
def test_a_restarted_server_is_redundant_before_it_is_safe_to_stop(lan, is_clean):
    lan.arrive(3)
    if is_clean:
        lan.stop(0)
    lan.restart(0)
    server, seen = lan.manage_anew(0), set()
    for _ in range(20):
        status = server.ask("status")
        seen.add((status["failover"]["redundant"], status["stop"]["safe"]))
        lan.pass_time(0.25)
    assert seen == {(False, False), (True, True)}


def test_a_partner_is_not_heard_before_it_has_answered(lan):
    assert (partner_row(lan.servers[0])["heard"], partner_row(lan.servers[0])["condition"]) == (True, "up")
    lan.stopped.add(1)
    lan.restart(0)
    row = partner_row(lan.manage_anew(0))
    assert (row["state"], row["heard"], row["condition"]) == ("up", False, "not reached yet")
    assert "replicated" not in row["meaning"]


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("fault", "condition", "can_retire"),
    [
        (lambda lan: lan.kill(1), "missing", True),
        (lambda lan: lan.stop(1), "stopped", True),
        (lambda lan: lan.partition(splits_lan=False), "cut off", False),
    ],
)
def test_retire_is_offered_only_where_it_is_accepted(lan, fault, condition, can_retire):
    fault(lan)
    lan.run_for(80)
    server = lan.servers[0]
    row = partner_row(server)
    assert (row["condition"], row["can_retire"]) == (condition, can_retire)
    assert server.ctl("retire", "cellar", status=0 if can_retire else 2)


def test_each_step_after_a_loss_leads_to_the_next(lan):
    server = lan.servers[0]
    set_state(server, uptime_s=1e6)
    lan.kill(1)
    server.ask("peer-down", node="cellar")
    entry = server.ask("status")["attention"][0]
    assert "Bring cellar back" in entry["text"]
    assert entry["remedies"] == [{"command": "retire", "node": "cellar"}]
    assert partner_row(server)["condition"] == "declared down"
    server.ask("retire", node="cellar")
    assert [x["dashboard_page"] for x in server.ask("status")["attention"]] == ["add-server"]


def test_a_finding_of_a_check_is_in_the_verdict_until_the_next_check(attic):
    assert (attic.ask("status")["health"], attic.ask("status")["check"]) == ("ok", None)
    attic.ask("check")
    status = attic.ask("status")
    assert (status["health"], status["devices"]["level"], status["ready"]) == ("warning", "warning", True)
    assert FOREIGN in attic.ctl("status")
    assert "other-dhcp-server" in [each["name"] for each in json.loads(attic.http("/readyz"))["warnings"]]
    attic.api.cluster.evidence.examine = lambda _: settled(Results({}, {}))
    assert FOREIGN not in str(attic.ask("check"))
    assert "other-dhcp-server" not in checked_names(attic)


def test_the_check_of_a_set_up_is_not_kept(attic):
    attic.ask("check", keep=False)
    assert (attic.ask("status")["health"], attic.ask("status")["check"]) == ("ok", None)


def test_the_check_of_a_set_up_clears_a_finding_only_once_that_is_mended(attic):
    attic.ask("check")
    attic.ask("check", keep=False)
    assert "other-dhcp-server" in checked_names(attic)
    attic.api.cluster.evidence.examine = lambda _: settled(Results({}, {}))
    attic.ask("check", keep=False)
    assert "other-dhcp-server" not in checked_names(attic)


def test_the_shown_level_is_as_bad_as_that_of_the_devices(lan, monkeypatch):
    served = lan.servers[0].ask("status")["devices"]
    monkeypatch.setattr(verdict, "device_service", lambda *_: served | {"level": "failing"})
    status = lan.servers[0].ask("status")
    assert (status["level"], status["health"], status["ready"]) == ("failing", "ok", True)


@pytest.mark.parametrize("has_own_wait", [False, True])
def test_a_partners_wait_is_listed_once(lan, has_own_wait):
    attic, cellar = lan.servers
    attic.api.health.wiring = lambda: [finding("takeover-pending", "A wait runs on cellar.")] * has_own_wait
    cellar.api.health.wiring = lambda: [finding("recovering", "Addresses are withheld for another 5m.")]
    assert sum(each["name"] in WAIT_FINDINGS for each in attic.ask("check")["findings"]) == 1
    assert checked_names(attic).isdisjoint(WAIT_FINDINGS)


@pytest.mark.slow
def test_a_server_that_is_retired_right_after_its_stop_is_no_missing_copy(tmp_path, monkeypatch):
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources, ("attic", "cellar", "shed"))
        for number in range(3):
            lan.arrive(4, at=number)
        lan.pass_time(20)
        lan.stop(2)
        lan.servers[1].ask("retire", node="shed")
        lan.pass_time(5)
        assert [server.ask("status")["redundancy"]["unreplicated"] for server in lan.servers[:2]] == [0, 0]


@pytest.mark.parametrize(
    "change",
    [
        lambda lan: lan.kill(1),
        lambda lan: lan.feed(0, e.Reconfigure(replace(lan.nodes[0].config, spare_leases=5))),
    ],
)
def test_a_change_outdates_a_check_and_ends_what_it_has_heard_from_peers(lan, attic, change):
    lan.servers[1].api.cluster.evidence.problems = lambda: [Complaint("of-a-newer-peer", True, "Text.", [])]
    attic.ask("check")
    status = attic.ask("status")
    assert (status["check"]["outdated"], status["health"]) == (False, "warning")
    assert {"of-a-newer-peer", "other-dhcp-server"} <= checked_names(attic)
    change(lan)
    assert attic.ask("status")["check"]["outdated"]
    assert checked_names(attic) & {"of-a-newer-peer", "other-dhcp-server"} == {"other-dhcp-server"}


def test_a_check_does_not_keep_what_the_status_reports_by_itself(lan, attic):
    lan.kill(1)
    assert "peer-missing" in str(attic.ask("check"))
    assert "peer-missing" not in checked_names(attic)


@pytest.mark.parametrize("outage", ["split", "reboot"])
def test_an_outage_in_a_mesh_is_no_packet_loss(outage):
    mesh = VirtualMesh(5)
    mesh.arrive(*range(5))
    mesh.live(200)
    if outage == "split":
        mesh.split(0)
        mesh.live(250)
        mesh.split()
    else:
        mesh.reboot(1, 120, is_clean=False)
    mesh.live(120)
    assert [each["loss"] for each in Host(mesh, 0).ask("peers")["peers"]] == [0] * 4
