"""What the operator reads while a partner is away."""

from __future__ import annotations

from dataclasses import replace

import pytest

from ddhcp.core import dotted
from ddhcp.core.policy import Network, Policy, Profile, Subnet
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


def test_the_status_says_what_happens_when_a_phase_ends(lan, capsys):
    assert "This server declares it down in " in shown(Host(lan, 0).ask("status"), capsys)
    declare_down(lan)
    assert "The takeover is complete in " in shown(Host(lan, 0).ask("status"), capsys)


def test_a_takeover_is_dated_by_the_subnet_with_the_shortest_leases(capsys):
    guests = Subnet(Network(0x0A000000, 24), profile=Profile(lease_time_s=3600))
    lan = VirtualLan(lease_time_s=7 * 86400, policy=Policy(subnets=(Subnet(Network(0x0A001400, 24)), guests)))
    lan.kill(1)
    assert "In 10.0.0.0/24, it counts as down in 2h 00m" in shown(Host(lan, 0).ask("status"), capsys)
    lan.run_for(7300)
    assert "In 10.0.0.0/24, it already counts as down" in problems(lan)["peer-missing"]["text"]


def test_an_unconfirmed_partner_is_not_shown_as_up(lan, capsys):
    status = Host(lan, 0).ask("status")
    status["redundancy"]["peers"][0] |= {"state": "up", "phase": "unconfirmed"}
    status["leases"]["waiting"] = 1
    text = shown(status, capsys)
    assert ": not reached yet" in text
    assert "free on this server, 1 client waiting" in text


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
    pool = '[[subnet]]\nnetwork = "2001:db8:1::/64"\nprefix-pools = [{{ prefix = "2001:db8:1000::/48", length = {} }}]'
    assert "earlier length" not in warning("config-merge", toml=pool.format(56))
    assert "earlier length" in warning("config-merge", toml=pool.format(60))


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
