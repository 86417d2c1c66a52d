"""After random failures, every surface says what a known and a new device then get."""

import contextlib
import io
import json
import os
import random
from dataclasses import replace
from itertools import count

import pytest

from ddhcp.core import Node, Pool, dotted
from ddhcp.core import events as e
from ddhcp.ctl import views_status
from ddhcp.ctl.formatting import console
from ddhcp.daemon.alerts import service as alert_service
from ddhcp.daemon.cluster import mesh_nodes
from ddhcp.daemon.health.findings import FINDINGS
from ddhcp.daemon.http import queries
from ddhcp.daemon.runtime.deferred import settled
from ddhcp.dhcp import constants as c
from ddhcp.settings import parse
from ddhcp.sim.disk import Disk
from ddhcp.store.backup import rollback_rows
from ddhcp.swarm import Key, KeyRing
from support.api_host import CONFIG, Host
from support.lived_in.network import ANNEX, GUESTS, HOME, newcomer, shared_configuration
from support.lived_in.virtual import lived_in  # noqa: F401
from support.segment import say
from support.virtual_lan import VirtualLan
from support.virtual_mesh import MESH, VirtualMesh
from support.virtual_swarm import VirtualSwarm

UNKNOWN_PARTNER = (5, 31)  # the seeds in which a server loses its disk during a partition
SEEDS = sorted({*range(int(os.environ.get("DDHCP_VERDICT_SEEDS", "4"))), *UNKNOWN_PARTNER})
STEPS = 5
OPENINGS = ("restore", "crowd", None, None)  # so that even a few seeds leave a new device without an address
ASKING_S = 10  # for which a device keeps asking


class Site:
    """The lived-in network, with what can befall it."""

    def __init__(self, lan):
        self.lan = lan
        self.backups = [disk.copy() for disk in lan.disks]
        self.numbers = count()
        self.has_lost_leases = False
        self.lease_ends = {}  # of the newcomers, which renew only once

    def start(self, number, disk=None):
        self.has_lost_leases |= disk is not None
        self.lan.restart(number, disk)
        self.lan.manage_anew(number).ask("config-apply", toml=shared_configuration("client0"))

    def set_disk(self, number, error):
        server = self.lan.servers[number]
        state = replace(server.daemon_state(), store_error=error)
        server.daemon_state = lambda: state
        self.lan.feed(number, e.StoreHealth(error is None))

    def restore(self, number):
        for each in self.lan.running():
            self.lan.stopped.add(each)
        self.lan.run_for(60)
        disk = self.backups[number].copy()
        for row in rollback_rows(disk.start_event(), self.lan.now):
            disk.apply(row)
        self.start(number, disk)

    def fill(self, link):
        residents = self.lan.residents
        for name in [name for name, at in self.lease_ends.items() if at < self.lan.now]:
            del residents.devices[name], residents.acks[name], self.lease_ends[name]
        while residents.boot(device := newcomer(next(self.numbers), link), attempts=2):
            residents.renew([device])
            self.lease_ends[device.name] = self.lan.now + residents.acks[device.name].lease_time_s

    def wait(self, seconds):
        self.lan.run_for(seconds)
        self.lan.pass_time(12)  # partners exchange reports

    def keep_leases_until(self, instant, *rebinding):
        """Let time pass while newcomers renew, since a lease that ends would free an address sooner."""
        residents = self.lan.residents
        while self.lan.now < instant - 15:
            residents.renew([each for each in residents.awake if each.name.startswith("newcomer")])
            assert all(map(self.is_renewed, rebinding))
            self.lan.run_until(max(self.lan.now, min(self.lan.now + 50, instant)))
        self.lan.run_until(max(self.lan.now, instant))

    def befall(self, rng, name=None):
        lan = self.lan
        number = rng.choice(lan.running())
        other = 1 - number
        events = {
            "time passes": lambda: lan.run_for(700),
            "disk toggles": lambda: self.set_disk(
                number, None if lan.servers[number].daemon_state().store_error else "full"
            ),
            "new disk": lambda: self.start(number, Disk()),
            "restart": lambda: self.start(number),
            "restore": lambda: self.restore(number),
        }
        if not self.has_lost_leases:  # else only probes protect the residents, which answer none
            events["crowd"] = lambda: self.fill(HOME)
        if other in lan.stopped:
            events["partner returns"] = lambda: self.start(other)
            events["peer-down"] = lambda: lan.declare_down(other, at=number)
        else:
            events["crash"] = lambda: lan.kill(number)
            events["link toggles"] = lambda: lan.partition(not lan.cut(0, 1), splits_lan=False)
            if not lan.nodes[number].inspect.is_muted and not lan.cut(0, 1):
                events["stop"] = lambda: lan.stop(number)
        name = name or rng.choice(list(events))
        print(name, number)
        events[name]()
        self.wait(rng.choice([75, 200]))

    def statuses(self):
        return [self.lan.servers[number].ask("status") for number in self.lan.running()]

    def is_renewed(self, name):
        residents = self.lan.residents
        device = residents.devices[name]
        for secs in (0, 4, 8):
            request = residents.message(device, c.REQUEST, ciaddr=residents.acks[name].yiaddr)
            request.secs = secs
            self.lan.deliver(device, request, c.BROADCAST_ADDRESS)
            self.lan.pass_time(1)
            for answer in self.lan.answers:
                is_stored = self.lan.servers[answer.node].daemon_state().store_error is None
                if is_stored and answer.message.xid == request.xid:  # a daemon sends no ACK that it cannot store
                    return answer.message.message_type == c.ACK
        return False

    def is_offered(self, link):
        device = newcomer(next(self.numbers), link)
        for secs in (0, 4):
            discover = self.lan.residents.message(device, c.DISCOVER)
            discover.secs = secs
            if self.lan.deliver(device, discover, c.BROADCAST_ADDRESS):
                return True
        return False


@pytest.fixture
def site(lived_in):  # noqa: F811
    return Site(lived_in)


def wait_in(status, link):
    """Return the seconds until a status promises a new device an address, None if it does not."""
    devices = status["devices"]
    if devices["known"] == "none":
        return None
    return next((x["wait_s"] for x in devices["waits"] if x["pool"] == f"{link}0/24"), 0)


def on_a_terminal(status, subnets=()):
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        console().print(views_status.brief_status(status, subnets))
    return " ".join(printed.getvalue().split())


def alert_messages(server, now, directory, monkeypatch):
    """Return the messages that a server sends about its present findings, if it has sent none before."""
    sent = []
    monkeypatch.setattr(alert_service, "deliver", lambda jobs: [sent.append(message) or "" for _, message in jobs])
    urls = directory / "urls"
    urls.touch(0o600)
    urls.write_text("json://127.0.0.1/phone\n")
    alerts = alert_service.Alerts(
        server.node, server.api.health, server.log, None, lambda work: settled(work()), None, lambda: now
    )
    alerts.configure(parse(f'alerts = {{ url-file = "{urls}", delay = 0 }}'.encode(), "lan.toml"))
    alerts.run(now)
    return sent


def assert_surfaces_agree(server, messages):
    printed = " ".join(server.ctl("status").split())
    status = server.ask("status")
    devices = status["devices"]
    verdict = devices["text"].partition(" get an address ")[0]
    assert verdict in printed
    assert on_a_terminal(status).startswith(verdict)
    assert json.loads(server.http("/api/v1/status"))["devices"]["text"].startswith(verdict)  # the dashboard's
    assert all(message.body.startswith(verdict) for message in messages)
    assert messages or all(FINDINGS[each["name"]].is_quiet for each in status["problems"])
    server.http("/readyz", status=200 if status["ready"] else 503)
    server.http("/redundantz", status=503 if status["failover"]["headline"] == "Not redundant" else 200)
    metrics = server.http("/metrics")
    for kind in ("known", "new"):
        assert f'ddhcp_devices_unserved{{devices="{kind}"}} {float(devices[kind] in ("some", "none"))}' in metrics


def assert_verdicts_hold(site):
    statuses = site.statuses()
    for status in statuses:
        print("  ", status["devices"]["text"], [(x["name"], len(x["consequences"])) for x in status["attention"]])
    is_renewed = all(site.is_renewed(name) for name in ("tv", "laptop", "desk1", "nas"))
    for status in statuses:
        if status["devices"]["known"] in ("all", "none"):
            assert is_renewed == (status["devices"]["known"] == "all")
    for link in (HOME, GUESTS, ANNEX):
        statuses = site.statuses()
        is_offered = site.is_offered(link)
        for status in statuses:
            wait_s = wait_in(status, link)
            ends_meanwhile = bool(wait_s) and wait_s < ASKING_S
            if status["devices"]["new"] != "unknown" and not ends_meanwhile:
                assert is_offered == (wait_s == 0), link
            if not is_offered:
                assert status["health"] != "ok"
                assert status["devices"]["level"] != "ok"
                is_full = any(each["name"] == "pool-full" for each in status["problems"])
                assert is_full or not status["failover"]["redundant"]


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("seed", SEEDS)
def test_verdicts_agree_with_what_devices_get(site, seed, monkeypatch, tmp_path):
    monkeypatch.setattr(queries, "STATUS_TTL_S", 0)
    rng = random.Random(seed)
    for step in range(STEPS):
        site.befall(rng, None if step else OPENINGS[seed % len(OPENINGS)])
        server = site.lan.servers[site.lan.running()[0]]
        assert_surfaces_agree(server, alert_messages(server, site.lan.now, tmp_path, monkeypatch))
        assert_verdicts_hold(site)
    wait_s = wait_in(site.statuses()[0], HOME)
    if wait_s and wait_s < 3600:
        site.wait(wait_s)
        assert site.is_offered(HOME)


@pytest.mark.slow
def test_a_restored_pair_names_its_wait_and_is_not_redundant(site):
    lan = site.lan
    site.restore(0)
    site.wait(15)
    lan.servers[0].ask("retire", node="cellar")
    lan.join()
    site.wait(120)
    assert_verdicts_hold(site)
    restored, joined = site.statuses()
    for status in (restored, joined):
        assert status["devices"]["text"].startswith("Known devices keep their addresses. New ones get an address from ")
        assert not status["subnet_redundancy"]["redundant"]
    assert len(restored["problems"]) > len(restored["attention"]) == 1
    brief = on_a_terminal(restored)
    assert brief.startswith("Known devices keep")
    assert brief.count("warning:") == 1
    assert "blocks" not in brief
    lan.run_for(wait_in(joined, GUESTS) - 20)
    assert not site.is_offered(GUESTS)
    site.wait(0)
    assert site.is_offered(GUESTS)


def test_a_restored_server_is_at_no_time_redundant_without_its_partner():
    lan = VirtualLan()
    lan.arrive(1)
    disk = lan.disks[0].copy()
    lan.kill(0)
    lan.kill(1)
    for row in rollback_rows(disk.start_event(), lan.now):
        disk.apply(row)
    lan.restart(0, disk)
    server = Host(lan, 0)
    for _ in range(15):
        assert not server.status()["failover"]["redundant"]
        lan.run_for(1)


@pytest.mark.slow
def test_the_finding_about_an_unanswered_device_ends_with_the_wait(site):
    site.restore(0)
    site.wait(120)
    server = site.lan.servers[0]
    assert not site.lan.residents.boot(newcomer(0))
    site.wait(30)
    assert "clients-unanswered" in [each["name"] for each in server.ask("status")["problems"]]
    server.ask("retire", node="cellar")
    server.ask("end-wait")
    site.lan.pass_time(5)
    assert server.ask("status")["devices"]["text"] == "Known and new devices get addresses."
    assert site.lan.residents.boot(newcomer(0))


@pytest.mark.slow
def test_each_subnet_has_the_time_of_its_own_wait(site):
    survivor = site.lan.retire_after_service_alone()
    site.wait(120)
    site.fill(HOME)
    site.fill(GUESTS)
    status = survivor.ask("status")
    assert 0 == wait_in(status, ANNEX) < wait_in(status, GUESTS) < 3600 < wait_in(status, HOME)
    assert status["devices"]["text"].count("an address from") == 2
    site.keep_leases_until(site.lan.now + wait_in(status, GUESTS) - 20)
    assert not site.is_offered(GUESTS)
    site.wait(5)
    assert site.is_offered(GUESTS)
    assert not site.is_offered(HOME)


@pytest.mark.slow
def test_a_dead_partners_addresses_come_only_after_the_command_and_at_the_named_time(site):
    lan = site.lan
    lan.kill(1)
    site.wait(100)
    site.fill(GUESTS)
    status = lan.servers[0].ask("status")
    assert wait_in(status, GUESTS) is None
    texts = {each["name"]: each["text"] for each in status["attention"]}
    assert f"0 addresses are left for new devices in {GUESTS}0/24" in texts["peer-missing"]
    assert "free addresses over within 10m" in texts["peer-missing"]
    lan.servers[0].ask("peer-down", node="cellar")
    wait_s = wait_in(lan.servers[0].ask("status"), GUESTS)
    site.keep_leases_until(lan.now + wait_s - 20, "guest0", "guest1", "guest2")
    assert not site.is_offered(GUESTS)
    site.wait(5)
    assert site.is_offered(GUESTS)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("timer", [{"peer_down_after_s": 1900}, {"peer_down_after_s": 400}])
@pytest.mark.parametrize("past", ["crash", "stop", "crash during a stop"])
def test_a_survivor_without_addresses_names_the_time_of_the_takeover(past, timer):
    lan = VirtualLan(pool=Pool(0x0A000080, 27, 8), lease_time_s=900, **timer)
    lan.arrive(4)
    if past == "crash during a stop":
        lan.stop(0)
        lan.kill(1)
        lan.start(0)
    else:
        (lan.kill if past == "crash" else lan.stop)(1)
    lan.run_for(150)
    while lan.arrive(1):
        pass
    (wait,) = Host(lan, 0).status()["devices"]["waits"]
    ends_at = lan.now + wait["wait_s"]
    # The bound is the timer plus the wait after `peer-down`: a lease time if the partner may have served alone.
    early_s = 30 + (900 - lan.nodes[0].config.lead_time_s if past == "crash during a stop" else 0)
    for instant, is_served in ((ends_at - early_s, False), (ends_at + 10, True)):
        while lan.now < instant:
            lan.renew(list(lan.held))
            lan.run_until(max(lan.now, min(lan.now + 50, instant)))
        assert bool(lan.arrive(1)) == is_served


@pytest.mark.slow
def test_a_subnet_with_one_server_on_purpose_is_no_warning(site):
    server = site.lan.servers[0]
    site.lan.feed(1, e.ClientLinkDown("guest0"))
    site.wait(30)
    assert server.ask("status")["failover"]["text"] == "1 of 5 subnets has only one server."
    server.ctl("config", "set", f"single-server-subnets={GUESTS}0/24")
    assert server.ask("status")["failover"]["headline"] == "Redundant"
    server.http("/redundantz")


@pytest.mark.slow
def test_a_reservations_only_subnet_is_named_and_does_not_look_full(site):
    server = site.lan.servers[0]
    server.ask("set-entry", form="subnet", key=f"subnet {GUESTS}0/24", values={"reservations-only": "true"})
    status = server.ask("status")
    assert status["devices"]["text"] == f"Known and new devices get addresses, but need a reservation in {GUESTS}0/24."
    assert "guests: reservations only, 0 reserved" in on_a_terminal(status, server.ask("subnets")["subnets"])


@pytest.mark.slow
def test_only_the_smaller_side_of_a_mesh_warns_of_a_split_and_not_for_ever(monkeypatch):
    mesh = VirtualSwarm(5, CONFIG)
    mesh.run_for(60)
    mesh.cut = lambda sender, receiver: (sender < 2) != (receiver < 2)
    mesh.run_for(3600)
    status = Host(mesh, 0).status()
    assert (status["health"], status["devices"]["level"]) == ("warning", "warning")
    (entry,) = status["attention"]
    assert entry["text"].startswith("3 of 4 other nodes are out of reach")
    assert [each["name"] for each in Host(mesh, 4).status()["problems"]] == ["nodes-missing"]
    monkeypatch.setattr(mesh_nodes, "ABSENT_KEPT_S", 3000)
    assert Host(mesh, 0).status()["health"] == "ok"


def test_a_mesh_node_that_is_cut_off_alone_names_the_split_as_the_one_cause():
    mesh = VirtualSwarm(3, CONFIG)
    mesh.run_for(60)
    mesh.cut = lambda sender, receiver: 0 in (sender, receiver)
    mesh.run_for(1200)
    (entry,) = Host(mesh, 0).status()["attention"]
    assert entry["text"].startswith("2 of 2 other nodes are out of reach")


def test_a_mesh_node_that_must_borrow_addresses_serves_new_devices():
    mesh = VirtualSwarm(3, replace(CONFIG, pool=Pool(0x0A000000, 26, 32)))
    mesh.run_for(60)
    number = next(number for number, node in enumerate(mesh.nodes) if not node.subnets.free_here())
    assert Host(mesh, number).status()["devices"]["new"] == "all"
    mesh.client_sends(number, say(c.DISCOVER, 1))
    mesh.run_for(5)
    assert [each.message.message_type for each in mesh.answers] == [c.OFFER]
    assert Host(mesh, number).status()["devices"]["new"] == "all"


def living_mesh(*devices, config=MESH):
    mesh = VirtualMesh(4, replace(config, lease_time_s=120))
    mesh.arrive(*devices)
    mesh.live(45)
    return mesh


def test_an_island_says_that_it_serves_new_devices_but_not_those_that_have_roamed_there():
    mesh = living_mesh(0, 1, 2, 3)
    stored = {each.index for each in mesh.nodes[3]._components.replica_sets.all()}
    visitor = next(x for x in mesh.devices.values() if MESH.pool.index_of(x.address) not in stored)
    visitor.node = 3
    mesh.split(3)
    mesh.live(int(visitor.expires_at - mesh.now) - 5)
    devices = Host(mesh, 3).status()["devices"]
    assert (devices["known"], devices["new"], devices["level"]) == ("some", "all", "warning")
    assert devices["text"].endswith("Elsewhere: Some known devices may get no renewal. New ones get addresses.")
    (new,) = mesh.arrive(3)
    mesh.live(10)
    assert new.number in mesh.held()


def test_an_island_counts_the_leases_of_its_new_blocks_as_unreplicated():
    mesh = living_mesh(0, 1, 2, 3)
    mesh.split(3)
    mesh.live(200)
    mesh.arrive(*[3] * 12)
    mesh.live(40)
    redundancy = Host(mesh, 3).status()["redundancy"]
    assert redundancy["unreplicated"] == redundancy["leases"] >= 13


def test_a_mesh_node_without_its_server_link_is_at_once_unsafe_to_stop():
    mesh = living_mesh(0, 1, 2, 3)
    assert Host(mesh, 3).status()["stop"]["safe"]
    mesh.feed(3, e.ServerLinkDown())
    status = Host(mesh, 3).status()
    assert not status["stop"]["safe"]
    assert not status["failover"]["redundant"]


@pytest.mark.slow
def test_a_mesh_node_with_another_key_is_one_entry_on_each_side():
    one, other = (KeyRing(key, (key,)) for key in (Key.derive(b"1" * 16), Key.derive(b"2" * 16)))
    mesh = living_mesh(0, 1, 2, 3, config=replace(MESH, keys=one))
    mesh.nodes[3] = Node(replace(mesh.nodes[3].config, keys=other), random.Random(0))
    mesh.restart(3)
    for seconds in (200, 200):  # before and after the timer
        mesh.live(seconds)
        for node in range(4):
            (entry,) = Host(mesh, node).status()["attention"]
            assert "another swarm key" in entry["text"]


def test_a_partner_that_has_not_answered_since_a_power_cut_makes_no_stop_safe():
    lan = VirtualLan()
    lan.arrive(3)
    lan.kill(0)
    lan.kill(1)
    lan.run_for(40)
    lan.restart(0)
    server = Host(lan, 0)
    for _ in range(15):
        status = server.status()
        assert not status["stop"]["safe"]
        assert not status["failover"]["redundant"]
        lan.run_for(1)


@pytest.mark.slow
def test_a_range_that_an_edit_has_filled_serves_no_new_device_whatever_the_partner_last_reported(site):
    server = site.lan.servers[0]
    server.ask("status")
    taken = min(site.lan.residents.acks[f"guest{number}"].yiaddr for number in range(3))
    values = {"ranges": f"{dotted(taken)}-{dotted(taken)}"}
    server.ask("set-entry", form="subnet", key=f"subnet {GUESTS}0/24", values=values)
    status = server.ask("status")
    assert "pool-full" in [each["name"] for each in status["problems"]]
    assert wait_in(status, GUESTS) is None
    assert not site.is_offered(GUESTS)


def test_a_server_that_returns_from_a_stop_alone_does_not_promise_every_renewal():
    lan = VirtualLan()
    lan.stop(1)
    (client,) = lan.arrive(1)
    lan.kill(0)
    lan.start(1)
    lan.run_for(130)
    assert Host(lan, 1).status()["devices"]["known"] == "some"
    assert lan.renew([client]) == {0}
    lan.declare_down(0, at=1)
    assert Host(lan, 1).status()["devices"]["known"] == "all"
    assert lan.renew([client]) != {0}


@pytest.mark.slow
def test_a_server_without_its_only_cable_blames_the_cable_alone(site):
    server = site.lan.servers[0]
    state = server.daemon_state()
    names = state.client_interfaces
    state = replace(state, server_interface=names[0], server_link_up=False, clients_missing=names[:1])
    server.daemon_state = lambda: replace(state, client_interfaces=names[:1])
    site.lan.kill(1)
    site.wait(30)
    (entry,) = server.ask("status")["attention"]
    assert (entry["name"], entry["remedies"]) == ("client-link-down", [])


@pytest.mark.slow
def test_a_reservation_for_a_denied_device_warns(site):
    server = site.lan.servers[0]
    server.ctl("deny", "02:00:5e:00:00:77")
    answer = server.ask("reserve-host", mac="02:00:5e:00:00:77", address=f"{HOME}77")
    assert answer["warnings"] == [
        "02:00:5e:00:00:77 is denied, and gets no address until `ddhcpctl deny --remove 02:00:5e:00:00:77`"
    ]


@pytest.mark.slow
def test_a_mesh_node_without_its_server_link_says_that_its_devices_lose_their_leases():
    mesh = living_mesh(0, 1, 2, 3)
    mesh.feed(3, e.ServerLinkDown())
    mesh.split(3)
    server = Host(mesh, 3)
    state = replace(server.daemon_state(), server_link_up=False)
    server.daemon_state = lambda: state
    for seconds, served in ((1, "some"), (200, "some"), (600, "none")):
        mesh.live(seconds)
        status = server.status()
        assert status["devices"]["known"] == served
        assert (3 in mesh.held()) == (served == "some")
        (entry,) = status["attention"]
        assert (entry["name"], entry["remedies"]) == ("server-link-down", [])
        assert entry["text"].endswith(FINDINGS["server-link-down"].remedy)
    assert status["devices"]["new"] == "none"


def test_a_mesh_node_that_stores_no_block_serves_nobody_once_its_server_link_is_down():
    mesh = living_mesh(0, config=replace(MESH, replicas=0, spare_leases=0))
    mesh.feed(3, e.ServerLinkDown())
    mesh.split(3)
    (device,) = mesh.arrive(3)
    mesh.live(10)
    server = Host(mesh, 3)
    state = replace(server.daemon_state(), server_link_up=False)
    server.daemon_state = lambda: state
    status = server.status()
    assert status["blocks"]["claimed"]
    assert status["devices"]["known"] == status["devices"]["new"] == "none"
    assert not device.address


def status_without_cable(lan):
    """Return the first server's status while its direct cable has no carrier, and its client link works."""
    server = Host(lan, 0)
    state = replace(server.daemon_state(), server_link_up=False, clients_missing=())
    server.daemon_state = lambda: state
    return server.status()


def test_a_server_whose_dead_partner_takes_the_cable_down_is_ready_also_after_retiring_it():
    lan = VirtualLan()
    known = lan.arrive(2)
    lan.kill(1)
    lan.feed(0, e.ServerLinkDown())
    lan.run_for(30)
    status = status_without_cable(lan)
    assert status["health"] == "warning"
    assert [each["name"] for each in status["attention"]] == ["peer-missing"]
    lan.retire(1, at=0)
    lan.keep_renewing(known, 2 * 3600)
    status = status_without_cable(lan)
    assert (status["health"], status["devices"]["known"], status["devices"]["new"]) == ("warning", "all", "all")
    assert 0 not in lan.renew(known)
    assert lan.arrive(1)


def test_a_pulled_cable_is_one_entry_that_asks_for_no_running_server_back():
    lan = VirtualLan()
    lan.arrive(2)
    lan.partition(splits_lan=False)
    for number in (0, 1):
        lan.feed(number, e.ServerLinkDown())
    lan.run_for(2 * lan.nodes[0].config.heartbeat_s)
    status = status_without_cable(lan)
    assert [each["name"] for each in status["attention"]] == ["server-link-down"]
    texts = {each["name"]: each["text"] for each in status["problems"]}
    assert texts["leases-unreplicated"].endswith("Repair the link to fe80::2.")


@pytest.mark.slow
def test_partners_that_are_cut_off_and_full_report_the_new_devices_that_both_leave_unanswered():
    lan = VirtualLan()
    lan.arrive(100)
    lan.partition(splits_lan=False)
    lan.run_for(2 * lan.nodes[0].config.heartbeat_s)
    lan.arrive(200)
    assert Host(lan, 0).status()["devices"]["new"] != "all"
    for _ in range(5):
        assert not lan.boot(1000)
        lan.run_for(4)
    for number in (0, 1):
        server = Host(lan, number)
        assert server.status()["devices"]["new"] in ("some", "none")
        assert 'ddhcp_devices_unserved{devices="new"} 1.0' in server.metrics()


@pytest.mark.slow
def test_a_full_pool_names_the_missing_partner_whose_expired_leases_are_not_reused():
    lan = VirtualLan()
    lan.arrive(1000)
    lan.partition(splits_lan=False)
    lan.run_for(2 * lan.nodes[0].config.lease_time_s)
    assert not lan.arrive(1)
    texts = {each["name"]: each["text"] for each in Host(lan, 0).status()["problems"]}
    assert "withheld), so new clients there get none. Repair the server link to fe80::2" in texts["pool-full"]
    lan.partition(False)
    lan.run_for(2 * lan.nodes[0].config.heartbeat_s)
    assert lan.arrive(1)


def test_a_mesh_with_plenty_of_addresses_does_not_advise_to_end_a_wait():
    mesh = living_mesh(0, 1, 2, 3, config=replace(MESH, peer_down_after_s=340))
    mesh.split(3)
    mesh.live(360)
    statuses = [Host(mesh, node).status() for node in range(3)]
    assert "end-wait" not in str([(each["attention"], each["problems"]) for each in statuses])
    assert "frees them now. That server is fe80::4." in str([each["redundancy"]["waits"] for each in statuses])


@pytest.mark.slow
def test_a_wait_in_a_mesh_names_the_node_that_has_just_lost_its_store():
    mesh = living_mesh(0, 0, 1, 1, 2, 2, 3, 3)
    mesh.reboot(1, 5, is_clean=False, has_disk=False)
    mesh.live(120)
    mesh.reboot(2, 330)  # its replacements are then surplus, and leave their replica sets
    mesh.live(120)
    mesh.devices.clear()
    mesh.live(90)
    mesh.reboot(3, 5, is_clean=False, has_disk=False)
    mesh.live(45)
    lost = {wait.lost for node in range(3) for wait in mesh.nodes[node].inspect.waits.all(mesh.now)}
    assert lost == {("fe80::4",)}


def test_a_survivor_advises_to_end_a_wait_shortly_before_its_addresses_run_out():
    lan = VirtualLan()
    lan.arrive(40)
    lan.kill(1)
    lan.forget_absence(0)
    lan.start(0)
    server = Host(lan, 0)
    assert "end-wait" not in server.ask("peer-down", node="fe80::2")["takeover"]
    while "end-wait" not in str(server.status()["attention"]):
        assert lan.arrive(1)
    assert 0 < len(lan.arrive(100)) <= 13


def test_an_island_of_one_doubts_roamed_devices_as_soon_as_it_misses_its_replica():
    mesh = living_mesh(0, 1, 2, 3)
    mesh.split(3)
    mesh.arrive(3)
    mesh.live(30)
    status = Host(mesh, 3).status()
    assert (status["devices"]["known"], status["devices"]["new"]) == ("some", "all")
    assert not status["failover"]["redundant"]
    assert Host(mesh, 0).status()["devices"]["known"] == "all"


@pytest.mark.parametrize(("nodes", "expects_mesh", "is_said"), [(1, True, True), (1, False, False), (2, True, False)])
def test_the_status_says_when_a_lone_server_acts_as_a_mesh_node(nodes, expects_mesh, is_said):
    swarm = VirtualSwarm(nodes, replace(CONFIG, expects_mesh=expects_mesh))
    host = Host(swarm, 0)
    swarm.run_for(10)
    assert ("role mesh node without peers" in on_a_terminal(host.ask("status"))) == is_said
    assert host.ask("status")["alone"] == (nodes == 1)


def test_a_node_that_knows_only_the_name_of_another_is_not_alone():
    mesh = VirtualMesh(1)
    mesh.feed(0, e.SightingsReported((e.Sighting(bytes(range(16)), bytes(8), "mast", 900),)))
    status = Host(mesh, 0).status()
    assert (status["peers"]["known"], status["alone"]) == (0, False)
