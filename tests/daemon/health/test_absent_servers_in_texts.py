"""What ``explain``, ``leases`` and the status say about the addresses of a server that is away or unknown."""

from dataclasses import replace

import pytest

from ddhcp.control_protocol.lease_columns import OF_THIS_SERVER
from ddhcp.core import dotted
from ddhcp.core.state.blocks import UNKNOWN_ADDRESS, ZERO_ID
from ddhcp.daemon.rows import node_text
from support.api_host import Host, problems
from support.virtual_lan import VirtualLan
from support.virtual_mesh import MESH, VirtualMesh


def explained(host, address):
    return " ".join(host.ask("explain", subject=dotted(address))["because"])


def test_a_block_of_an_unknown_owner_names_no_server():
    mesh = VirtualMesh(2)
    table = mesh.nodes[0]._components.table
    block = next(each for each in table.known.values() if each.index not in table.ours)
    address = MESH.pool.first_address(block.index)
    assert "belongs to the server at fe80::2 for " in explained(Host(mesh, 0), address)
    table.set_owner(block, ZERO_ID, UNKNOWN_ADDRESS)
    said = explained(Host(mesh, 0), address)
    assert "belongs to an unknown server for " in said
    assert "forward requests" not in said
    assert node_text(mesh.nodes[0].inspect, UNKNOWN_ADDRESS) == "an unknown server"


def test_the_addresses_that_a_stopped_partner_has_kept_are_not_called_free():
    lan = VirtualLan()
    lan.arrive(2)
    host = Host(lan, 0)
    pool = range(0x0A000080, 0x0A000100)
    assert not any(map(lan.nodes[0].inspect.waits.absent_allocator, pool))
    lan.stop(1)
    said = [explained(host, address) for address in pool]
    assert sum("it is free" in each for each in said) == host.ask("status")["addresses"]["available"]
    assert any("only the server at 10.0.0.3 may lease it" in each for each in said)


@pytest.mark.parametrize("replicas", [0, 1])
def test_an_address_in_use_on_an_island_is_not_called_free(replicas):
    mesh = VirtualMesh(2, replace(MESH, lease_time_s=60, replicas=replicas))
    (device,) = mesh.arrive(1)
    mesh.live(20)
    mesh.split(1)
    mesh.live(400)
    said = explained(Host(mesh, 0), mesh.held()[device.number])
    assert "is free" not in said
    assert ("is kept for that device" if replicas else "another server may still use it") in said


def test_a_missing_mesh_node_does_not_limit_new_clients_to_the_own_addresses():
    mesh = VirtualMesh(2)
    mesh.arrive(0, 1)
    mesh.live(20)
    mesh.split(1)
    mesh.live(330)
    (peer,) = Host(mesh, 0).status()["redundancy"]["peers"]
    assert (peer["phase"], peer["meaning"]) == ("interrupted", "Stored leases are renewed.")
    lan = VirtualLan()
    lan.kill(1)
    assert "only this server's free addresses" in Host(lan, 0).status()["redundancy"]["peers"][0]["meaning"]


def test_a_lease_that_is_kept_beyond_its_end_has_no_negative_expiry():
    lan = VirtualLan(lease_time_s=120)
    lan.arrive(1)
    lan.kill(1)
    lan.run_for(90)
    (row,) = Host(lan, 0).ask("leases")["leases"]
    assert row["expires_in_s"] < 0
    assert [column.cell(row) for column in OF_THIS_SERVER[2:4]] == ["kept", "expired"]


def test_a_finding_promises_no_renewal_that_the_verdict_denies():
    lan = VirtualLan()
    lan.arrive(2)
    lan.stop(0)
    lan.kill(1)
    lan.run_for(3000)  # long enough for the partner to have declared this server down
    lan.start(0)
    assert Host(lan, 0).ask("status")["devices"]["text"].startswith("Some known devices may get no renewal.")
    assert "still renewed" not in problems(lan)["peer-missing"]["text"]
