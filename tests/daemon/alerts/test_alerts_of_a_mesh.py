"""How many messages the death of a mesh node causes, in virtual time."""

import logging
from dataclasses import replace
from ipaddress import IPv4Network

import pytest

from ddhcp.core import events as e
from ddhcp.daemon.alerts import service
from ddhcp.daemon.cluster.mesh_nodes import REPORTERS
from ddhcp.daemon.core_config import node_config
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.daemon.runtime.deferred import settled
from ddhcp.settings import parse
from ddhcp.swarm import SwarmCodec, UpdateClaim
from support.api_host import CLASSIC, Host, problem_names
from support.swarm_helpers import STRONGER
from support.virtual_mesh import MESH, VirtualMesh

NODES = 7
DEAD = 5
HOME = (MESH.pool.prefix, MESH.pool.prefix_len, MESH.pool.block_size)


class Village:
    """A mesh whose ``senders`` have a URL for alerts."""

    def __init__(self, directory, monkeypatch, senders=range(NODES), **changes):
        self.mesh, self.inbox, self.hosts = VirtualMesh(NODES, replace(MESH, replicas=NODES - 1, **changes)), [], {}
        monkeypatch.setattr(service, "deliver", lambda jobs: [self.inbox.append(x.title) or "" for _, x in jobs])
        self.urls = directory / "urls"
        self.urls.touch(0o600)
        self.urls.write_text("json://127.0.0.1/alerts")
        for number, node in enumerate(self.mesh.nodes):
            self.mesh.feed(number, e.Reconfigure(replace(node.config, name=f"n{number}")))
        for number in senders:
            self.mesh.feed(number, e.Reconfigure(replace(self.mesh.nodes[number].config, sends_alerts=True)))
            self.attach(number)
        self.mesh.run_for(5)

    def attach(self, number):
        host = self.hosts[number] = Host(self.mesh, number)
        log = EventLog(logging.NullHandler(), logging.INFO)
        host.api.health.alerts = service.Alerts(
            host.node, host.api.health, log, None, lambda work: settled(work()), None, lambda: self.mesh.now
        )
        host.api.health.alerts.configure(parse(f'alerts.url-file = "{self.urls}"'.encode(), "mesh.toml"))

    def wait(self, seconds, step_s=100):
        """Let time pass, and return the titles of the new messages."""
        self.inbox.clear()
        for _ in range(seconds // step_s):
            self.mesh.run_for(step_s)
            for number in self.hosts.keys() - self.mesh.stopped:
                self.hosts[number].api.health.alerts.run(self.mesh.now)
        return list(self.inbox)

    def reporters(self, titles):
        assert not any("Resolved" in title for title in titles)
        return sorted(number for title in titles for number in self.hosts if f" n{number}:" in title)


@pytest.mark.slow
@pytest.mark.parametrize("has_lease", [False, True])
def test_a_few_nodes_report_a_death_and_its_end_however_many_have_copies(tmp_path, monkeypatch, has_lease):
    village = Village(tmp_path, monkeypatch)
    village.mesh.arrive(*[DEAD] * has_lease, gap_s=5)
    village.mesh.stopped.add(DEAD)
    titles = village.wait(500)
    if has_lease:
        assert all("peer-missing" in problem_names(village.hosts[number]) for number in range(DEAD))
    titles += village.wait(1000)
    assert len(titles) == REPORTERS
    assert village.reporters(titles) == [0, 1, 6]
    village.mesh.restart(DEAD)
    del village.hosts[DEAD]
    assert ["Resolved" in title for title in village.wait(300)] == [True] * REPORTERS


def test_the_only_node_with_a_url_reports_any_death(tmp_path, monkeypatch):
    village = Village(tmp_path, monkeypatch, senders=[DEAD - 1])
    village.mesh.stopped.add(DEAD)
    assert village.reporters(village.wait(1000)) == [DEAD - 1]


def test_nodes_that_die_together_are_all_reported(tmp_path, monkeypatch):
    village = Village(tmp_path, monkeypatch, senders=range(2, NODES))
    village.mesh.stopped.update((2, 3, 4))
    village.wait(1000)
    alerts = village.hosts[6].api.health.alerts._episodes.ongoing(is_sent=True)
    assert sorted(each.subject for each in alerts) == ["n2", "n3", "n4"]


@pytest.mark.slow
def test_a_node_that_stays_off_after_a_power_cut_is_reported(tmp_path, monkeypatch):
    village = Village(tmp_path, monkeypatch)
    village.wait(100)
    village.mesh.stopped.update(range(NODES))
    village.mesh.run_for(300)
    for number in set(range(NODES)) - {DEAD}:
        village.mesh.restart(number)
        village.attach(number)
    assert village.reporters(village.wait(200)) == [0, 1, 6]


def test_a_restart_reports_no_classic_node_that_is_yet_to_be_heard(tmp_path, monkeypatch):
    village = Village(tmp_path, monkeypatch, senders=[0])
    village.mesh.feed(0, e.SwarmReceived(SwarmCodec(STRONGER, *HOME).update_claim([(77, 60)]), CLASSIC, True))
    village.mesh.run_for(10)
    village.mesh.restart(0)
    village.attach(0)
    village.wait(20, step_s=20)
    assert "nodes-missing" in problem_names(village.hosts[0])
    assert village.wait(80, step_s=20) == []


def answer_roll_calls(village):
    mesh = village.mesh
    clusters = [(village.hosts.get(number) or Host(mesh, number)).api.cluster for number in range(NODES)]
    mesh.on_memo = lambda number, memo: clusters[number].receive(memo, mesh.now)


def silence_after_announcement(village, number):
    """Run until a node announces its claims, and cut it off from then on."""
    mesh = village.mesh
    mesh.take_packets()
    while not any(each.sender == number and isinstance(each.message, UpdateClaim) for each in mesh.take_packets()):
        village.wait(20, step_s=20)
    mesh.split(number)


@pytest.mark.slow
@pytest.mark.parametrize("lease_s", [1800, 3600])
def test_a_node_without_copies_reports_a_death_in_minutes_whatever_the_lease_time(tmp_path, monkeypatch, lease_s):
    village = Village(tmp_path, monkeypatch, senders=[0], lease_time_s=lease_s)
    answer_roll_calls(village)
    silence_after_announcement(village, DEAD)
    assert village.reporters(village.wait(13 * 60, step_s=20)) == [0]
    village.wait(600, step_s=20)
    requests = [each for each in village.mesh.take_packets() if each.receiver == DEAD]
    assert len(requests) == 6


def test_a_node_that_answers_after_a_lost_announcement_is_not_reported(tmp_path, monkeypatch):
    village = Village(tmp_path, monkeypatch, senders=[0], lease_time_s=1800)
    answer_roll_calls(village)
    silence_after_announcement(village, DEAD)
    while all(each.state == "up" for each in village.hosts[0].api.health.mesh().members):
        village.wait(20, step_s=20)
    assert village.wait(60, step_s=20) == []
    village.mesh.split()
    assert village.wait(1200, step_s=20) == []


@pytest.mark.slow
@pytest.mark.parametrize(("lease_s", "callers"), [(1800, set()), (3600, {0, 1, 6})])
def test_only_its_reporters_ask_a_node_that_announces_rarely(tmp_path, monkeypatch, lease_s, callers):
    village = Village(tmp_path, monkeypatch, senders=set(range(NODES)) - {DEAD}, lease_time_s=lease_s)
    answer_roll_calls(village)
    silence_after_announcement(village, DEAD)
    village.mesh.split()
    assert village.wait(700, step_s=20) == []
    assert {each.sender for each in village.mesh.take_packets() if each.receiver == DEAD} == callers


def test_a_server_tells_its_peers_whether_it_has_urls():
    network = IPv4Network("10.0.0.0/20")
    files = [b"", b'alerts.url-file = "/etc/ddhcp/lan.notify"']
    assert [node_config(parse(text, "mesh.toml"), network).sends_alerts for text in files] == [False, True]


@pytest.mark.slow
def test_a_missing_partner_is_never_left_to_other_nodes(tmp_path, monkeypatch):
    village = Village(tmp_path, monkeypatch, senders=[0, 1, 2, 6])
    village.mesh.arrive(DEAD, gap_s=5)
    health, dead = village.hosts[2].api.health, village.mesh.addresses[DEAD]
    find_mesh = health.mesh

    def with_partner():
        mesh = find_mesh()
        mesh.members = [replace(each, is_partner=each.address == dead) for each in mesh.members]
        return mesh

    health.mesh = with_partner
    village.mesh.stopped.add(DEAD)
    assert village.reporters(village.wait(500)) == [0, 1, 2, 6]
