"""What the operator reads while a partner is away."""

from dataclasses import replace

import pytest

from ddhcp.core import dotted
from ddhcp.core.policy import Network, Policy, Profile, Reservation, Subnet
from ddhcp.ctl import views_status
from ddhcp.ctl.formatting import console
from ddhcp.daemon.runtime.deferred import Deferred
from support.api_host import Host, configure, problems
from support.cluster import KEYED, PRINTER, Cluster
from support.virtual_lan import VirtualLan
from support.virtual_mesh import MESH, VirtualMesh


def shown(status, capsys):
    console().print(views_status.status(status))
    return " ".join(capsys.readouterr().out.split())


def declare_down(lan):
    host = Host(lan, 0)
    host.ask("peer-down", node=host.ask("status")["redundancy"]["peers"][0]["address"])


@pytest.fixture
def lan():
    lan = VirtualLan()
    lan.arrive(2)
    lan.kill(1)
    lan.run_for(30)
    return lan


def test_an_outage_is_told_from_what_devices_notice_to_when_peer_down_is_safe(lan):
    left = Host(lan, 0).status()["addresses"]["available"]
    assert problems(lan)["peer-missing"]["text"] == (
        f"No contact with fe80::2 for 1m 40s. Meanwhile, new devices get leases of at most 10m 00s. {left} addresses "
        "are left for new devices. Bring fe80::2 back. Only if it is off and will stay off, run "
        "`ddhcpctl peer-down fe80::2` to take its free addresses over within 10m 14s."
    )


def test_the_status_says_what_happens_when_a_phase_ends(lan, capsys):
    assert "declares it down" not in shown(Host(lan, 0).ask("status"), capsys)
    configure(lan, 0, peer_down_after_s=7200)
    said = shown(Host(lan, 0).ask("status"), capsys)
    assert "This server declares it down in 1h" in said
    assert "The timer does that in 1h" in said
    declare_down(lan)
    assert shown(Host(lan, 0).ask("status"), capsys).count("10m 14s") == 1  # the wait of the takeover


def test_a_takeover_is_not_dated_by_a_subnet_without_free_addresses():
    hosts = Subnet(Network(0x0A001400, 24), is_dynamic=False, profile=Profile(lease_time_s=7 * 86400))
    printer = Reservation(address=0x0A001409, hardware_addresses=(b"\2" + bytes(5),))
    lan = VirtualLan(lease_time_s=3600, policy=Policy(subnets=(hosts,), reservations=(printer,)))
    lan.kill(0)
    lan.kill(1)
    lan.run_for(1800)
    lan.start(0)  # it cannot know what its partner has granted meanwhile
    lan.run_for(200)
    assert "free addresses over within 1h" in problems(lan)["peer-missing"]["text"]


def test_the_subnet_with_the_fewest_addresses_left_is_named():
    small = Subnet(Network(0x0A001400, 27), relays=(Network(0x0A001401, 32),))
    lan = VirtualLan(policy=Policy(subnets=(small,)))
    lan.kill(1)
    left = min(row["available"] for row in Host(lan, 0).ask("subnets")["subnets"])
    assert f" {left} addresses are left for new devices in 10.0.20.0/27, " in problems(lan)["peer-missing"]["text"]


def test_waiting_clients_are_counted(lan, capsys):
    status = Host(lan, 0).ask("status")
    status["leases"]["waiting"] = 1
    assert "free on this server, 1 client waiting" in shown(status, capsys)


def test_a_dead_partner_is_not_blamed_on_its_configuration_or_the_firewall(lan):
    configure(lan, 0, lease_time_s=300)
    assert "plans-differ" not in problems(lan)
    declare_down(lan)
    lan.run_for(1000)
    assert "plans-differ" not in problems(lan)
    assert "firewall" not in str(problems(lan))


def answered(lan, host, command, **arguments):
    answer = host.api.answer({"command": command, **arguments})
    while isinstance(answer, Deferred):
        lan.run_for(0.25)
        host.api.cluster.run(lan.now)
        answer = answer.unwrapped()
    return answer


def test_new_ranges_come_with_a_warning_while_a_partner_is_interrupted():
    lan = VirtualLan(keys=KEYED.keys)
    host = Host(lan, 0)

    def edit(ranges, **more):
        return answered(lan, host, "set-subnet", network="10.0.5.0/24", ranges=[ranges], **more).get("warning")

    assert edit("10.0.5.10-10.0.5.99", dry_run=True) is None
    assert "may just have failed" in edit("10.0.5.10-10.0.5.99")  # the partner is a bare core, which confirms no edit
    lan.kill(1)
    assert edit("10.0.5.10-10.0.5.50") is None
    assert "`ddhcpctl peer-down " in edit("10.0.5.100-10.0.5.150")
    assert "warning" in answered(lan, host, "config-merge", toml='[[subnet]]\nnetwork = "10.0.6.0/24"', dry_run=True)
    declare_down(lan)
    lan.run_for(620)
    assert edit("10.0.5.10-10.0.5.99") is None


def test_a_longer_lease_time_beside_a_missing_mesh_node_comes_with_a_warning():
    mesh = VirtualMesh(3, replace(MESH, keys=KEYED.keys))
    mesh.arrive(0, gap_s=5)
    host = Host(mesh, 0)
    longer = {"values": {"lease-time": "1d"}, "dry_run": True}
    assert "warning" not in answered(mesh, host, "config-set", **longer)
    mesh.stopped.add(1)
    mesh.arrive(0, gap_s=20)
    assert "Nodes that share leases with a missing node keep" in answered(mesh, host, "config-set", **longer)["warning"]


def test_changes_that_a_stopped_partner_would_contradict_come_with_a_warning():
    lan = VirtualLan(keys=KEYED.keys)
    lan.stop(1)
    host = Host(lan, 0)

    def warning(command, **arguments):
        return answered(lan, host, command, **arguments).get("warning", "")

    cameras = '[[class]]\nname = "cams"\nvendor-class = "axis"\nlease-time = "7d"'
    assert not warning("config-set", values={"dns-servers": "10.0.0.53"})
    assert "until it is back or retired" in warning("config-set", values={"lease-time": "1d"})
    assert "until it is back or retired" in warning("config-merge", toml=cameras)
    assert "earlier reservations" not in warning("reserve-host", mac=PRINTER, address="10.0.0.200")
    assert "earlier reservations" in warning("unreserve-host", mac=PRINTER)


@pytest.mark.slow
def test_reserve_warns_of_just_the_addresses_that_a_stopped_partner_leases_if_it_returns_alone():
    lan = VirtualLan(keys=KEYED.keys)
    lan.arrive(20)
    lan.stop(1)
    host, warned = Host(lan, 0), set()
    for address in set(range(0x0A000081, 0x0A0000FF)).difference(lan.held.values()):
        answer = answered(lan, host, "reserve-host", mac=PRINTER, address=dotted(address), dry_run=True)
        if f"takes {dotted(address)} for free" in answer.get("warning", ""):
            warned.add(address)
    lan.partition()
    lan.start(1)
    clients = lan.arrive(100, at=1)
    assert len(warned) >= 8
    assert {lan.held[client] for client in clients} == warned


def test_a_reserved_address_in_a_free_block_is_not_said_to_be_refused():
    cluster = Cluster()
    assert "is refused" in " ".join(cluster.run(0, "explain", subject="10.0.3.9")["because"])
    cluster.run(0, "reserve-host", mac=PRINTER, address="10.0.3.9")
    assert "is refused" not in " ".join(cluster.run(0, "explain", subject="10.0.3.9")["because"])
