"""What a mesh node says about its own devices: what a stop costs them, and who else answers them."""

from dataclasses import replace

import pytest

from ddhcp.daemon.links.examination import SILENT, Results
from ddhcp.daemon.runtime.deferred import settled
from support.api_host import Host
from support.cluster import Cluster
from support.virtual_mesh import MESH, VirtualMesh


def test_a_safe_stop_says_when_the_nodes_devices_go_offline():
    mesh = VirtualMesh(3, replace(MESH, lease_time_s=300))
    mesh.arrive(0, 1, 2)
    mesh.live(45)
    stop = Host(mesh, 0).status()["stop"]
    assert stop["safe"]  # scripts wait for this before they restart the next node
    assert "go offline within 5m" in stop["reason"]


@pytest.mark.parametrize(("source", "is_named"), [("192.168.0.1", True), ("10.0.0.77", False)])
def test_while_a_node_is_silent_a_server_from_another_network_is_still_named(source, is_named):
    cluster = Cluster()
    cluster.isolate(2)
    evidence = cluster.hosts[0].api.cluster.evidence
    evidence.examine = lambda wanted: settled(Results({wanted.links[0]: [(source, source)]}, {}, cluster.swarm.now))
    texts = [each["text"] for each in cluster.run(0, "check")["findings"] if each["name"] == "other-dhcp-server"]
    assert any(source in text for text in texts) == is_named


@pytest.mark.parametrize(
    ("faults", "asked_as_client", "count"),
    [(("", SILENT, ""), {"192.168.1.53"}, 1), ((SILENT,) * 3, {"192.168.1.53"}, 1), (("", SILENT, ""), set(), 0)],
)
def test_a_resolver_is_named_once_if_any_nodes_devices_cannot_reach_it(faults, asked_as_client, count):
    cluster = Cluster()
    for number, fault in enumerate(faults):
        results = Results({}, {"192.168.1.53": fault}, asked_as_client=asked_as_client)
        cluster.hosts[number].api.cluster.evidence.examine = lambda _, results=results: settled(results)
    texts = [each["text"] for each in cluster.run(0, "check")["findings"] if each["name"] == "dns-failing"]
    assert len(texts) == count
    assert all("192.168.1.53" in text and "SHARED_NETWORKS" in text for text in texts)
