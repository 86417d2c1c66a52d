"""The nodes of a routed mesh meet, stay in touch when radio links fade, and refuse a node beyond their limit."""

from itertools import combinations

import pytest

from ddhcp.core import events as e
from ddhcp.core.failover import roster
from ddhcp.core.identity import transport
from ddhcp.core.membership.discovery import FEW_PEERS
from ddhcp.daemon.health.redundancy import redundancy_findings
from support.moving_lan import link_local, routed_address
from support.routed_mesh import RoutedMesh


def logged(mesh, node, event):
    return {log.fields["address"] for number, log in mesh.logs if number == node and log.event == event}


def findings(mesh, number):
    node = mesh.nodes[number]
    available = node.subnets.supply.counter(mesh.now)
    return [each.name for each in redundancy_findings(node, node.inspect.redundancy(mesh.now), available, mesh.now)]


@pytest.mark.slow
def test_a_node_that_joins_or_loses_its_store_meets_all_nodes_of_a_large_mesh():
    mesh = RoutedMesh(FEW_PEERS + 2)
    last = mesh.join()
    mesh.live(20)
    assert len(logged(mesh, last, "peer-up")) == last
    mesh.logs.clear()
    mesh.routed.clear()
    mesh.reboot(last, 1, is_clean=False, has_disk=False)
    mesh.live(3)
    assert len(logged(mesh, last, "peer-up")) == last
    assert mesh.keeps_address(5, last)


def test_two_neighbours_of_the_named_node_meet_each_other():
    mesh = RoutedMesh(2, links=[(0, 1), (0, 2)])
    last = mesh.join()
    mesh.live(20)
    assert len(logged(mesh, last, "peer-up")) == 2
    assert mesh.keeps_address(1, last)


def test_a_neighbour_is_introduced_at_its_new_routed_address():
    mesh = RoutedMesh(2, links=[(0, 1)])
    mesh.moved[1] = routed_address(9)
    mesh.live(300)
    last = mesh.join()
    mesh.live(20)
    assert mesh.routed[last, 1]
    assert not mesh.routed[last, None]
    assert mesh.keeps_address(1, last)


@pytest.mark.parametrize("links", [[(1, 2)], [(0, 1), (0, 2), (1, 2)]], ids=["one link", "all links"])
def test_neighbours_go_on_by_the_route_when_their_link_fades(links):
    mesh = RoutedMesh(3, links)
    mesh.live(60)
    mesh.links.remove((1, 2))
    mesh.run_for(900)
    assert not logged(mesh, 1, "peer-down")
    assert not logged(mesh, 2, "peer-down")
    assert mesh.keeps_address(1, 2)


def test_neighbours_use_their_route_before_their_link_fades():
    mesh = RoutedMesh(3, links=[(1, 2)])
    mesh.routed.clear()
    mesh.run_for(300)
    assert mesh.routed[1, 2]
    assert mesh.routed[2, 1]
    mesh.links.clear()
    assert mesh.keeps_address(1, 2)


def test_nodes_whose_link_reaches_all_send_copies_only_to_the_named_node():
    mesh = RoutedMesh(4, combinations(range(4), 2))
    mesh.arrive(0, 1, 2, 3, gap_s=10)
    mesh.routed.clear()
    mesh.live(400)
    assert {receiver for _, receiver in mesh.routed} == {0}


@pytest.fixture
def full_mesh(monkeypatch):
    monkeypatch.setattr(roster, "MAX_ROUTED", 2)
    monkeypatch.setattr(transport, "MAX_ROUTED", 2)
    return RoutedMesh(3)


@pytest.mark.slow
@pytest.mark.interpreted
def test_a_node_beyond_the_limit_is_told_so_and_serves_only_once_there_is_room(full_mesh):
    mesh = full_mesh
    last = mesh.join()
    mesh.arrive(last, gap_s=120)
    assert findings(mesh, last) == ["too-many-routed"]
    assert not mesh.held()
    assert len(logged(mesh, 0, "peer-up")) == 2

    mesh.stopped.add(2)
    mesh.run_for(30)
    mesh.feed(0, e.RetirePeer(mesh.addresses[2]))
    mesh.run_for(700)
    assert not findings(mesh, last)
    assert mesh.keeps_address(1, last)


@pytest.mark.interpreted
def test_a_node_that_returns_with_a_new_identity_needs_no_further_room(full_mesh):
    mesh = full_mesh
    mesh.addresses[2] = link_local(99)
    mesh.logs.clear()
    mesh.reboot(2, 1, is_clean=False, has_disk=False)
    mesh.live(20)
    assert "too-many-routed" not in findings(mesh, 2)
    assert len(logged(mesh, 2, "peer-up")) == 2


@pytest.mark.interpreted
def test_a_new_neighbour_on_the_link_needs_no_room(full_mesh):
    mesh = full_mesh
    mesh.links.update([(0, 3), (1, 3), (2, 3)])
    last = mesh.join()
    mesh.live(20)
    assert mesh.keeps_address(1, last)
    mesh.links.clear()  # a node that was admitted is reached by its route too
    mesh.live(300)
    assert not findings(mesh, last)
    assert mesh.keeps_address(0, last)


@pytest.mark.interpreted
def test_a_node_that_returns_at_a_new_address_needs_no_further_room(full_mesh):
    mesh = full_mesh
    mesh.arrive(2, gap_s=10)
    mesh.stopped.add(2)
    mesh.run_for(400)
    mesh.moved[2] = routed_address(9)
    mesh.stopped.clear()
    mesh.live(20)
    assert mesh.keeps_address(1, 2)
