"""What an operator sees of a mesh: how many nodes are heard, which are missing, and the table of nodes."""

import json
import logging
import math
import random
import re
from contextlib import closing
from dataclasses import replace
from ipaddress import IPv4Address

import pytest

from ddhcp.control_protocol import node_table
from ddhcp.core import Node
from ddhcp.core import events as e
from ddhcp.core.failover import roster
from ddhcp.core.membership import persisted_peers, sightings
from ddhcp.ctl.main import main as ddhcpctl
from ddhcp.daemon.alerts import service
from ddhcp.daemon.cluster import mesh_nodes, messages
from ddhcp.daemon.cluster.requests import RoundTrips
from ddhcp.daemon.cluster.sightings_exchange import SightingsExchange
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.daemon.runtime.deferred import settled
from ddhcp.settings import parse
from ddhcp.sim.disk import Disk
from ddhcp.swarm import Hello, SwarmCodec
from support.api_host import CLASSIC, CONFIG, POOL, Host, lease, problem_names
from support.cluster import KEYED, VirtualCluster, command, intercept, pass_time
from support.ctl_daemon import Daemon
from support.served_cluster import ServedCluster
from support.virtual_lan import VirtualLan
from support.virtual_swarm import VirtualSwarm

NAMES = ("hall", "cafe", "roof-10", "roof-2", "mill")
MILL = 4
WITHOUT_MILL = "4 of 5 nodes heard. Missing: mill."
TIMED = replace(CONFIG, peer_down_after_s=700)  # a dead node soon loses its share, and only its name is passed on


class Mesh(VirtualCluster):
    def __init__(self, config=CONFIG):
        self.swarm = VirtualSwarm(len(NAMES), config)
        self.hosts = [Host(self.swarm, number) for number in range(len(NAMES))]
        self.swarm.on_memo = lambda node, effect: self.hosts[node].api.cluster.receive(effect, self.swarm.now)
        for number, name in enumerate(NAMES):
            self.swarm.feed(number, e.Reconfigure(replace(config, name=name)))
        self.swarm.run_for(40)

    def kill_mill(self):
        self.swarm.stopped.add(MILL)
        self.swarm.cut = lambda sender, receiver: sender in self.swarm.stopped  # its daemon's timers still run

    def restart(self, number, disk=None):
        config = self.swarm.nodes[number].config
        self.swarm.restart(number, disk)
        self.swarm.feed(number, e.Reconfigure(config))
        self.hosts[number] = Host(self.swarm, number)
        self.swarm.run_for(30)

    def boot(self, *numbers, is_wiped=True):
        """Restart nodes together, and run their daemons' timers too."""
        for number in numbers:
            self.swarm.restart(number, Disk() if is_wiped else None)
            self.hosts[number] = Host(self.swarm, number)
            self.hosts[number].api.cluster.sightings.start(self.swarm.now)
        pass_time(self, 20)

    def texts(self, nodes=range(MILL)):
        return {text for text, _ in self.views(nodes)}

    def views(self, nodes=range(MILL)):
        statuses = [self.hosts[number].status() for number in nodes]
        return {(status["mesh"]["text"], status["health"]) for status in statuses}

    def shares_with_mill(self, number):
        return "mill" in [peer["name"] for peer in self.hosts[number].status()["redundancy"]["peers"]]

    def table(self, search="", sort="state", *, descending=False, at=0):
        host = self.hosts[at]
        while (counts := command(self, host, "leases", everywhere=True, count=True))["nodes"]["waiting"]:
            pass
        rows = node_table.node_rows(host.status(), host.ask("peers")["peers"], [counts])
        found = node_table.selected(rows, search, sort, descending=descending)
        return {row["name"] or row["address"]: row for row in found}


@pytest.mark.parametrize("config", [CONFIG, KEYED], ids=["open", "keyed"])
def test_the_table_counts_a_roamed_device_where_it_is_and_sorts_and_filters(config):
    mesh = Mesh(config)
    addresses = [lease(mesh.swarm, node, number) for number, node in enumerate((0, 0, 1, 1, 2))]
    mesh.move(addresses[0], 0, 2)
    mesh.move(addresses[2], 2, 2)
    assert mesh.views() == {("5 of 5 nodes heard.", "ok")}
    table = mesh.table(sort="devices", descending=True)
    devices = [(name, row["devices"]) for name, row in table.items()]
    assert devices == [("roof-10", 3), ("cafe", 1), ("hall", 1), ("mill", 0), ("roof-2", 0)]
    for name, node in zip(NAMES, mesh.swarm.nodes, strict=True):
        assert table[name]["share"] == pytest.approx(len(node.own_blocks(mesh.swarm.now)) / POOL.block_count, rel=0.01)
    assert list(mesh.table("ROOF heard", "name")) == ["roof-2", "roof-10"]
    assert mesh.hosts[0].ask("subnets")["subnets"][0]["redundancy"]["mesh"]


def test_the_verdict_says_whom_a_dead_node_leaves_without_service():
    mesh = Mesh()
    lease(mesh.swarm, MILL, 1)
    assert mesh.hosts[0].status()["devices"]["level"] == "ok"
    mesh.kill_mill()
    mesh.swarm.run_for(1200)
    for host in mesh.hosts[:MILL]:
        devices = host.status()["devices"]
        assert devices["level"] == "warning"
        assert devices["text"].startswith("Unless mill still runs, devices there get no address")


def test_a_list_that_is_cut_short_keeps_the_missing_nodes():
    mesh = Mesh()
    mesh.kill_mill()
    mesh.swarm.run_for(1200)
    answer = mesh.hosts[0].ask("peers", limit=2)
    assert ([row["presence"] for row in answer["peers"]], answer["left_out"]) == (["heard", "missing"], 2)


def test_the_node_that_renews_a_roamed_device_lists_that_renewal():
    mesh = Mesh()
    address = lease(mesh.swarm, MILL, 1)
    pass_time(mesh, 10)
    replica = next(filter(mesh.shares_with_mill, range(MILL)))
    for _ in range(3):
        mesh.move(address, 1, replica)
        (row,) = command(mesh, mesh.hosts[replica], "leases", everywhere=True)["leases"]
        assert (row["node"], row["heard_ago_s"]) == (NAMES[replica], pytest.approx(2, abs=2))
        pass_time(mesh, 10)


@pytest.fixture
def ctl(tmp_path, capsys):
    def run(mesh, *arguments, status=None):
        def answer(request):
            asked = dict(request.arguments)
            if status and asked["command"] == "status":
                return json.dumps(status).encode()
            return json.dumps(command(mesh, mesh.hosts[0], asked.pop("command"), **asked)).encode()

        with closing(Daemon(tmp_path / "s", answer)) as daemon:
            ddhcpctl(["-C", str(daemon.path), *arguments])
        daemon.path.unlink()
        return capsys.readouterr().out

    return run


@pytest.mark.slow
def test_ddhcpctl_calls_no_node_unproven_and_lists_a_dead_one_first(ctl):
    mesh = Mesh()
    lease(mesh.swarm, 1, 1)
    for name in ("status", "subnets", "check"):
        shown = ctl(mesh, name)
        assert "mesh" in shown
        assert "unproven" not in shown
    mesh.kill_mill()
    assert re.search("mill +does not answer", ctl(mesh, "check"))
    lines = ctl(mesh, "peers").splitlines()
    assert [line.split()[0] for line in lines[1:6]] == ["mill", "hall", "cafe", "roof-2", "roof-10"]
    assert re.match(r"cafe +heard +1 +[0-9.]+ % +\d+s ago", lines[3])
    assert WITHOUT_MILL in ctl(mesh, "status")
    assert "mill" not in ctl(mesh, "subnets")
    assert [row["name"] for row in json.loads(ctl(mesh, "peers", "missing", "--json"))["nodes"]] == ["mill"]


@pytest.mark.slow
def test_the_alert_about_a_dead_node_ends_only_with_its_return(tmp_path, monkeypatch):
    mesh = Mesh()
    lease(mesh.swarm, MILL, 1)
    mesh.swarm.run_for(5)
    host = next(x for x in mesh.hosts if "mill" in [peer["name"] for peer in x.status()["redundancy"]["peers"]])
    titles = []
    monkeypatch.setattr(service, "deliver", lambda jobs: [titles.append(message.title) or "" for _, message in jobs])
    urls = tmp_path / "urls"
    urls.touch(0o600)
    urls.write_text("json://127.0.0.1/alerts")
    log = EventLog(logging.NullHandler(), logging.INFO)
    alerts = service.Alerts(
        host.node, host.api.health, log, None, lambda work: settled(work()), None, lambda: mesh.swarm.now
    )
    alerts.configure(parse(f'alerts.url-file = "{urls}"'.encode(), "mesh.toml"))

    def wait(seconds):
        for _ in range(seconds // 20):
            mesh.swarm.run_for(20)
            alerts.run(mesh.swarm.now)
        return ["Resolved" in title for title in titles]

    mesh.kill_mill()
    assert wait(3000) == [False]
    mesh.restart(MILL)
    assert wait(200) == [False, True]


def test_commands_that_scripts_poll_send_nothing(ctl):
    mesh = Mesh(KEYED)
    memos = []
    mesh.swarm.on_memo = lambda node, effect: memos.append(effect)
    assert json.loads(ctl(mesh, "status", "--json"))["mesh"]["heard"] == 5
    assert len(json.loads(ctl(mesh, "peers", "--json"))["peers"]) == 4
    mesh.swarm.run_for(5)
    assert memos == []


@pytest.mark.slow
@pytest.mark.parametrize("retiring", [0, 1], ids=["at-the-restarted-node", "at-another"])
def test_a_dead_node_stays_missing_through_restarts_until_it_is_retired(retiring):
    mesh = Mesh()
    lease(mesh.swarm, MILL, 1)
    mesh.kill_mill()
    for seconds in (750, 4000, 10):
        mesh.swarm.run_for(seconds)
        assert mesh.views() == {(WITHOUT_MILL, "warning")}
        mesh.restart(0)
        assert mesh.views() == {(WITHOUT_MILL, "warning")}
    assert [row["can_retire"] for row in mesh.table("missing").values()] == [True]
    (entry,) = mesh.hosts[retiring].status()["attention"]
    assert entry["remedies"] == [{"command": "retire", "node": "mill"}]
    mesh.hosts[retiring].ask("retire", node="mill")
    mesh.swarm.run_for(20)
    assert mesh.texts() == {"4 of 4 nodes heard."}
    mesh.swarm.run_for(CONFIG.lead_time_s)  # the wait after a retirement is reported
    assert mesh.views() == {("4 of 4 nodes heard.", "ok")}
    mesh.restart(0)
    assert mesh.views() == {("4 of 4 nodes heard.", "ok")}
    mesh.restart(MILL)
    assert {text for text, _ in mesh.views()} == {"5 of 5 nodes heard."}


@pytest.mark.slow
@pytest.mark.interpreted
def test_a_dead_node_is_forgotten_in_the_end(monkeypatch):
    for module in (persisted_peers, mesh_nodes):
        monkeypatch.setattr(module, "ABSENT_KEPT_S", 3000.0)
    mesh = Mesh(TIMED)
    mesh.kill_mill()
    mesh.swarm.run_for(6000)
    mesh.restart(1)
    assert mesh.views() == {("4 of 4 nodes heard.", "ok")}
    assert list(mesh.table("gone")) == ["mill"]


@pytest.mark.parametrize("is_replica", [False, True])
def test_the_table_finds_a_dead_node_at_once_and_all_nodes_accept_its_retirement(is_replica):
    mesh = Mesh()
    lease(mesh.swarm, MILL, 1)
    mesh.swarm.run_for(5)
    number = next(x for x in range(MILL) if mesh.shares_with_mill(x) == is_replica)
    host = mesh.hosts[number]
    mesh.kill_mill()
    name, row = next(iter(mesh.table(at=number).items()))
    assert (name, row["state"], row["devices"], row["can_retire"]) == ("mill", "missing", None, True)
    assert host.status()["attention"][0]["remedies"] == [{"command": "retire", "node": "mill"}]
    host.ask("retire", node="mill")
    mesh.swarm.run_for(20)
    assert {text for text, _ in mesh.views()} == {"4 of 4 nodes heard."}


def test_the_sentence_below_the_table_is_as_recent_as_the_table(ctl):
    mesh = Mesh()
    mesh.kill_mill()
    lines = ctl(mesh, "peers", status=mesh.hosts[0].status()).splitlines()
    assert (lines[1].split()[:2], lines[-1]) == (["mill", "missing"], WITHOUT_MILL)


@pytest.mark.slow
def test_a_wiped_node_counts_a_dead_replica_and_serves_from_new_blocks():
    mesh = Mesh()
    for number in range(MILL):
        lease(mesh.swarm, number, number)
    mesh.swarm.run_for(5)
    number = next(filter(mesh.shares_with_mill, range(MILL)))
    mesh.kill_mill()
    former = set(mesh.hosts[number].node.own_blocks(mesh.swarm.now))
    mesh.restart(number, Disk())
    host = mesh.hosts[number]
    assert "has claimed since are not withheld" in str(host.status()["problems"])
    assert (
        POOL.index_of(int(IPv4Address(lease(mesh.swarm, number, 9))))
        in set(host.node.own_blocks(mesh.swarm.now)) - former
    )
    assert host.status()["mesh"]["text"].startswith("4 of 5 nodes heard. Missing: ")
    host.ask("retire", node=host.status()["mesh"]["missing"][0])
    mesh.swarm.run_for(20)
    assert {text for text, _ in mesh.views()} == {"4 of 4 nodes heard."}


@pytest.mark.slow
@pytest.mark.parametrize(("config", "dead_s"), [(CONFIG, 4000), (KEYED, 0)], ids=["long-dead", "not-yet-missed"])
def test_a_dead_node_is_named_after_all_others_have_lost_their_stores(config, dead_s):
    mesh = Mesh(config)
    mesh.kill_mill()
    mesh.swarm.run_for(dead_s)
    for numbers in ([0], [1, 2, 3], [0]):
        mesh.boot(*numbers)
        assert mesh.views(numbers) == {(WITHOUT_MILL, "warning")}
    assert list(mesh.table("missing")) == ["mill"]
    mesh.boot(MILL)
    assert mesh.texts() == {"5 of 5 nodes heard."}


@pytest.mark.slow
@pytest.mark.interpreted
def test_a_node_that_missed_a_retirement_does_not_bring_the_retired_node_back(monkeypatch):
    monkeypatch.setattr(roster, "FEW_PEERS", 0)  # a large mesh does not repeat its verdicts for a node that starts
    mesh = Mesh(TIMED)
    mesh.kill_mill()
    mesh.swarm.run_for(4000)
    mesh.boot(0, 2, 3)
    mesh.swarm.stopped.add(1)
    mesh.hosts[0].ask("retire", node="mill")
    mesh.swarm.run_for(20)
    mesh.swarm.stopped.remove(1)
    for number in (0, 2, 3, 0):
        mesh.boot(number)
        assert mesh.texts([0, 2, 3]) == {"4 of 4 nodes heard."}
    assert mesh.texts([1]) == {WITHOUT_MILL}
    mesh.boot(1, is_wiped=False)
    assert mesh.texts() == {"4 of 4 nodes heard."}


@pytest.mark.slow
def test_the_former_identity_of_a_reinstalled_node_is_not_passed_on():
    mesh = Mesh(TIMED)
    mesh.kill_mill()
    mesh.swarm.run_for(4000)
    mesh.boot(0)
    mesh.swarm.addresses[MILL] = CLASSIC
    mesh.boot(MILL)
    mesh.boot(1)
    assert mesh.texts([0, 1, MILL]) == {"5 of 5 nodes heard."}


@pytest.mark.slow
@pytest.mark.interpreted
def test_reboots_do_not_prolong_the_time_for_which_a_dead_node_counts(monkeypatch):
    monkeypatch.setattr(sightings, "ABSENT_KEPT_S", 5000.0)
    mesh = Mesh(TIMED)
    mesh.kill_mill()
    for number in (0, 1, 2, 3, 0, 1):
        mesh.swarm.run_for(700)
        mesh.boot(number)
    assert mesh.texts() == {WITHOUT_MILL}
    mesh.swarm.run_for(1000)
    mesh.boot(2)
    assert mesh.texts() == {"4 of 4 nodes heard."}


def test_hundreds_of_missing_nodes_are_fetched_once_and_enter_neither_store_nor_peer_table():
    mesh = Mesh()
    masts = [e.Sighting(number.to_bytes(16, "big"), bytes(8), f"mast-{number}", 900) for number in range(1, 2000)]
    mesh.swarm.feed(1, e.SightingsReported(tuple(masts[:295])))
    mesh.boot(0)
    assert mesh.hosts[0].status()["mesh"]["nodes"] == 300
    assert len(mesh.hosts[0].node.inspect.peers(mesh.swarm.now)) == len(mesh.swarm.disks[0].peers) == 4
    assert mesh.hosts[0].api.cluster.sightings.deadline() == math.inf
    mesh.swarm.feed(0, e.SightingsReported(tuple(masts)))
    assert mesh.hosts[0].status()["mesh"]["nodes"] == 5 + sightings.MAX_REPORTED


def test_a_starting_node_passes_over_peers_that_ignore_its_question():
    mesh = Mesh()
    mesh.kill_mill()
    for number in (1, 2):
        intercept(mesh, number, lambda memo: isinstance(messages.read(memo.data), messages.SightingsRequest))
    mesh.boot(0)
    assert mesh.texts([0]) == {WITHOUT_MILL}


@pytest.mark.parametrize("name", [b"\x04mil", b"\x04\x1b[2J", b"\x01\xff", b"\x40" + b"m" * 64])
def test_a_sighting_with_a_malformed_name_is_refused(name):
    reply = messages.SightingsReply(1, (e.Sighting(CLASSIC, bytes(8), "", 5),), is_informed=True)
    assert messages.read(messages.write(reply)) == reply
    with pytest.raises(messages.MessageError):
        messages.read(messages.write(reply)[:-1] + name)


def test_an_observer_that_has_left_is_not_missed_after_restarts():
    mesh = Mesh()
    swarm = mesh.swarm
    laptop = len(NAMES)
    swarm.add(Node(replace(CONFIG, name="laptop", serves_clients=False), random.Random(1)))
    swarm.feed(laptop, e.Start())
    swarm.feed(laptop, e.ServerLinkUp(swarm.server_mac(laptop), swarm.addresses[laptop]))
    swarm.run_for(60)
    swarm.feed(laptop, e.Stop())
    swarm.run_for(5)
    mesh.boot(1, is_wiped=False)
    mesh.boot(0)
    assert mesh.texts() == {"5 of 5 nodes heard."}


def test_a_partner_does_not_ask_who_is_missing():
    lan = VirtualLan()
    sent = []
    exchange = SightingsExchange(lan.nodes[0], sent.append, lambda *memo: sent.append(memo), RoundTrips())
    exchange.start(lan.now)
    for _ in range(20):
        lan.run_for(1)
        exchange.run(lan.now)
    assert (sent, exchange.deadline()) == ([], math.inf)


def test_a_check_reports_a_dead_node_once_and_not_for_each_replica():
    mesh = Mesh()
    lease(mesh.swarm, MILL, 1)
    mesh.swarm.run_for(5)
    mesh.kill_mill()
    mesh.swarm.run_for(300)
    assert any("peer-missing" in problem_names(host) for host in mesh.hosts[:MILL])
    assert all(len(host.status()["attention"]) <= 1 for host in mesh.hosts[:MILL])
    assert "add a server" not in str([host.status()["problems"] for host in mesh.hosts[:MILL]])
    other = next(host for host in mesh.hosts if "peer-missing" not in problem_names(host))
    command(mesh, other, "leases", everywhere=True)
    pass_time(mesh, 5)
    findings = command(mesh, other, "check")["findings"]
    assert [x["name"] for x in findings if "No contact" in x["text"]] == ["nodes-missing"]


def test_a_stopped_node_is_missing_until_it_returns_even_without_its_store():
    mesh = Mesh()
    mesh.swarm.feed(MILL, e.Stop())
    mesh.swarm.run_for(5)
    assert mesh.views() == {(WITHOUT_MILL, "warning")}
    mesh.restart(MILL, Disk())
    assert mesh.views() == {("5 of 5 nodes heard.", "ok")}


def test_both_sides_of_a_split_name_the_other_and_offer_no_retirement():
    mesh = Mesh()
    mesh.swarm.cut = lambda sender, receiver: (sender < 2) != (receiver < 2)
    mesh.swarm.run_for(600)
    assert mesh.views([0, 1]) == {("2 of 5 nodes heard. Missing: mill, roof-10, roof-2.", "warning")}
    assert mesh.views([2, 3, 4]) == {("3 of 5 nodes heard. Missing: cafe, hall.", "warning")}
    for number, cause in ((0, "mesh-split"), (2, "nodes-missing")):
        assert [(x["name"], x["remedies"]) for x in mesh.hosts[number].status()["attention"]] == [(cause, [])]
    mesh.swarm.cut = lambda sender, receiver: False
    mesh.swarm.run_for(240)
    assert mesh.views() == {("5 of 5 nodes heard.", "ok")}


def test_a_key_rotation_asks_a_missing_node_that_shares_no_leases_until_it_is_retired():
    mesh = Mesh(KEYED)
    mesh.kill_mill()
    mesh.swarm.run_for(900)
    host = mesh.hosts[next(number for number in range(MILL) if not mesh.shares_with_mill(number))]

    def silent():
        peers = command(mesh, host, "rotate-key", step="check")["peers"]
        return [peer["name"].split()[0] for peer in peers if peer["state"] == "silent"]

    assert silent() == ["mill"]
    host.ask("retire", node="mill")
    assert silent() == []


def test_a_pair_is_no_mesh():
    lan = VirtualLan()
    lan.arrive(1)
    lan.kill(1)
    lan.run_for(60)
    assert Host(lan, 0).status()["mesh"] is None


def test_a_large_mesh_is_queried_once_however_often_its_table_is_read():
    pool = replace(POOL, block_size=4)
    with ServedCluster(replace(CONFIG, pool=pool)) as mesh:
        for number in range(297):
            codec = SwarmCodec(number.to_bytes(8, "big"), pool.prefix, pool.prefix_len, pool.block_size)
            hello = codec.write(Hello(False, 0, bytes(8), "ddhcp", name=f"mast-{number}"))
            for data in (hello, codec.update_claim([(100 + number, 700)])):
                mesh.swarm.feed(0, e.SwarmReceived(data, CLASSIC[:13] + b"\1" + number.to_bytes(2, "big"), True))
        assert mesh.api("GET", "/status")["mesh"]["text"] == "300 of 300 nodes heard."
        first = mesh.api("GET", "/nodes?limit=8")
        assert (first["total"], len(first["nodes"])) == (300, 8)
        assert first["mesh"]["heard"] == 300 - mesh.api("GET", "/nodes?search=missing")["total"]
        mesh.swarm.run_for(10)
        memos = []
        mesh.swarm.on_memo = lambda node, effect: memos.append(effect)
        found = mesh.api("GET", "/nodes?search=mast-29&sort=name&descending=true")["nodes"]
        assert [row["name"] for row in found] == [f"mast-{number}" for number in (*range(296, 289, -1), 29)]
        assert memos == []


def hear_classic(swarm):
    codec = SwarmCodec(bytes(range(8)), POOL.prefix, POOL.prefix_len, POOL.block_size)
    taken = {index for node in swarm.nodes for index in node.own_blocks(swarm.now)}
    claim = codec.update_claim([(max(set(range(POOL.block_count - 1)) - taken), 60)])
    swarm.feed(0, e.SwarmReceived(claim, CLASSIC, True))


def test_leases_among_classic_nodes_are_not_called_replicated():
    swarm = VirtualSwarm(1, CONFIG)
    swarm.run_for(20)
    lease(swarm, 0, 1)
    hear_classic(swarm)
    assert Host(swarm, 0).status()["failover"]["headline"] == "Not replicated"


def test_a_classic_node_counts_may_lose_an_announcement_and_can_be_retired():
    mesh = Mesh()
    host = mesh.hosts[0]
    hear_classic(mesh.swarm)
    row = mesh.table()["fe80::99"]
    assert (row["state"], row["devices"], row["addresses"]) == ("heard", None, POOL.block_size)
    while "silent" not in {peer["state"] for peer in host.ask("peers")["peers"]}:
        mesh.swarm.run_for(5)
    assert host.status()["mesh"]["text"] == "6 of 6 nodes heard."
    mesh.swarm.run_for(180)
    assert host.status()["mesh"]["missing"] == ["fe80::99"]
    host.ask("retire", node="fe80::99")
    mesh.swarm.run_for(20)
    assert "nodes-missing" not in problem_names(host)
