"""A watched mesh node learns where other nodes have their dashboards."""

import pytest

from support.cluster import NAMES, Cluster, pass_time


def mesh_with_dashboards(*addresses):
    mesh = Cluster()
    for number, (host, address) in enumerate(zip(mesh.hosts, addresses, strict=True)):
        host.api.cluster.evidence.addresses = lambda number=number: ["10.0.0.1", f"10.0.0.{number + 2}"]
        host.api.cluster.evidence.dashboard = lambda address=address: f"http://{address}:8670/"
    return mesh


def watch(mesh):
    mesh.run(0, "peers")
    pass_time(mesh, 3)
    return {each["name"]: each["url"] for each in mesh.run(0, "status")["dashboards"]}


def test_nodes_are_asked_only_while_somebody_watches_and_then_rarely():
    mesh = mesh_with_dashboards("10.0.0.2", "10.0.0.3", "10.0.0.4")
    pass_time(mesh, 20)
    assert mesh.run(0, "status")["dashboards"] == []
    assert watch(mesh) == {NAMES[1]: "http://10.0.0.3:8670/", NAMES[2]: "http://10.0.0.4:8670/"}
    mesh.isolate(2)
    assert len(watch(mesh)) == 2
    mesh.swarm.run_for(300)
    assert list(watch(mesh)) == [NAMES[1]]


def test_a_missing_node_is_offered_last():
    mesh = mesh_with_dashboards("10.0.0.2", "10.0.0.3", "10.0.0.4")
    first, second = watch(mesh)
    mesh.isolate(NAMES.index(first))
    pass_time(mesh, 1)
    mesh.run(0, "leases", everywhere=True)
    pass_time(mesh, 10)
    status = mesh.run(0, "status")
    assert status["mesh"]["missing"] == [first]
    assert [each["name"] for each in status["dashboards"]] == [second, first]


@pytest.mark.parametrize("address", ["10.0.0.1", "192.0.2.1"])
def test_no_link_leads_to_the_common_address_or_to_a_strange_host(address):
    assert list(watch(mesh_with_dashboards("10.0.0.1", address, "10.0.0.4"))) == [NAMES[2]]
