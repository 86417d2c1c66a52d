"""A server that joins while a member of the pair is off; in virtual time."""

import contextlib
import random
import re
import shlex
from dataclasses import replace
from functools import partial

import pytest

from ddhcp.core import Node
from ddhcp.daemon.api.arguments import RequestError
from ddhcp.daemon.api.failover_commands import declare_peer_down, retire_peer
from ddhcp.daemon.cluster.evidence import ASK_EVERY_S, Evidence
from ddhcp.daemon.cluster.requests import RoundTrips
from ddhcp.daemon.health.redundancy import redundancy_findings
from support.managed_lan6 import ManagedLan6, Server
from support.virtual_lan import VirtualLan

OLD, SURVIVOR, NEW = range(3)


@pytest.fixture
def replaced(tmp_path, monkeypatch):
    """Return a function that ends the old server in a given way, and lets a new one join."""
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources)

        def join_after(end, name="shed"):
            assert len(lan.arrive(70)) == 70  # every block is claimed
            if end == "stop":
                lan.stop(OLD)
            else:
                lan.kill(OLD)
            if end == "peer-down":
                lan.declare_down(OLD, at=SURVIVOR)
            lan.add(Node(replace(lan.nodes[SURVIVOR].config, name=name), random.Random(1)))
            lan.servers.append(Server(lan, NEW, tmp_path, resources))
            lan._boot(NEW)
            lan.pass_time(2 * ASK_EVERY_S)
            return lan

        yield join_after


@pytest.mark.slow
@pytest.mark.parametrize("end", ["stop", "crash"])
def test_the_new_server_stands_in_for_the_survivor_before_the_old_one_is_retired(replaced, end):
    lan = replaced(end)
    known = list(lan.held)
    lan.kill(SURVIVOR)
    assert len(lan.arrive(5)) == 5
    assert 0 not in lan.renew(known)
    assert not lan.duplicates


@pytest.mark.slow
def test_the_old_server_may_return_beside_the_new_one(replaced):
    lan = replaced("crash")
    lan.kill(SURVIVOR)
    lan.arrive(5)
    lan.start(OLD, SURVIVOR)
    lan.arrive(100)
    assert len(set(lan.held.values())) == len(lan.held) > 100
    assert 0 not in lan.renew(list(lan.held))


@pytest.mark.slow
@pytest.mark.parametrize(("end", "name"), [("stop", "attic"), ("crash", "10.0.0.2"), ("peer-down", "attic")])
def test_the_new_server_retires_the_old_one_by_name(replaced, end, name):
    lan = replaced(end)
    assert lan.servers[NEW].ask("retire", node=name)["name"] == "attic"
    lan.pass_time(ASK_EVERY_S + 1)
    for at in (SURVIVOR, NEW):
        assert len(lan.servers[at].ask("status")["redundancy"]["peers"]) == 1
    with pytest.raises(RequestError, match="none of the other servers"):
        lan.servers[NEW].ask("retire", node=name)


@pytest.mark.slow
@pytest.mark.parametrize("end", ["stop", "crash"])
def test_the_check_of_the_new_server_advises_to_retire_the_old_one(replaced, end):
    found = replaced(end).servers[NEW].ask("check")
    said = " ".join(each["text"] for each in found["findings"])
    assert "`ddhcpctl retire attic`" in said
    assert "peer-down" not in said
    assert "add a server" not in said
    assert {"name": "attic", "state": "absent"} in found["servers"]


@pytest.mark.slow
def test_the_new_server_gets_the_name_of_the_retired_one(replaced):
    survivor = replaced("crash", name="attic").servers[SURVIVOR]
    survivor.ask("retire", node="10.0.0.2")
    assert [each["name"] for each in survivor.ask("peers")["peers"]] == ["attic"]


@pytest.mark.parametrize("ghosts", [1, 2])
def test_the_advised_commands_work_for_a_server_that_was_reinstalled_under_its_name(ghosts):
    lan = VirtualLan(name="Rack 1")
    hardware = lan.server_mac(1)
    lan.server_mac = lambda number: hardware
    lan.arrive(4)
    for number in range(1, 1 + ghosts):
        lan.kill(number)
        lan.add(Node(lan.nodes[0].config, random.Random(number)))
        lan._boot(number + 1)
        lan.run_for(120)
    node, feed = lan.nodes[0], partial(lan.feed, 0)
    evidence = Evidence(node, lambda peer, message: None, RoundTrips())

    def warnings():
        available = node.subnets.supply.counter(lan.now)
        found = redundancy_findings(node, node.inspect.redundancy(lan.now), available, lan.now)
        return " ".join(each.text for each in found)

    for _ in range(ghosts):
        (name,) = shlex.split(re.findall("`ddhcpctl retire ([^`]+)`", warnings())[0])
        declare_peer_down(node, feed, {"node": name}, evidence, lan.now)
        retire_peer(node, feed, {"node": name}, evidence, lan.now)
    assert "No contact" not in warnings()
    with pytest.raises(RequestError, match="is up"):
        retire_peer(node, feed, {"node": "rack 1-0101"}, evidence, lan.now)
