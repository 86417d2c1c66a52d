"""The status, the metrics and the options report what clients get."""

import asyncio
import json
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.inspection.service import RECENT_S
from ddhcp.core.policy import Network, Policy, Profile, Subnet
from ddhcp.ctl import views, views_status
from ddhcp.ctl.formatting import console
from ddhcp.daemon.http.app import _readiness
from ddhcp.dhcp import constants as c
from support.api_host import Host, configure, problems
from support.virtual_lan import LEASE_S, RANGE_SIZE, VirtualLan, mac

HALF_DAY_S = 12 * 3600


class Mesh(VirtualLan):
    def client_link(self, number):
        return e.ClientLink("client0", 0x0A000001, 25, b"\x02\0\0\0\0\x01")


def exhaust(lan):
    """Lease all that can be leased, and let one more client try for a while."""
    lan.arrive(RANGE_SIZE + 1)
    lan.run_for(RECENT_S)
    for _ in range(5):
        assert not lan.boot(900)


def test_a_node_that_serves_nobody_beside_free_addresses_is_failing_and_names_the_command():
    lan = VirtualLan()
    lan.arrive(2)
    lan.kill(1)
    exhaust(lan)
    found = problems(lan)["clients-unanswered"]
    assert (found["level"], "`ddhcpctl peer-down " in found["text"]) == ("failing", True)
    assert mac(900).hex(":") in found["text"]
    assert mac(900).hex(":") not in found["summary"]
    assert "ddhcp_failing 1.0" in Host(lan, 0).metrics()


@pytest.mark.slow
def test_a_survivor_names_the_wait_of_its_reinstalled_partner_as_the_cause():
    lan = VirtualLan()
    lan.arrive(2)
    lan.kill(1)
    lan.restart_with_new_disk(1)
    lan.run_for(30)
    exhaust(lan)
    assert "has lost its store, and withholds its share for another" in problems(lan)["clients-unanswered"]["text"]


@pytest.mark.slow
def test_a_partner_that_still_leases_is_not_to_be_declared_down():
    lan = VirtualLan()
    lan.arrive(2)
    lan.partition(splits_lan=False)
    exhaust(lan)
    text = problems(lan)["clients-unanswered"]["text"]
    assert "Repair the server link" in text
    assert "peer-down" not in text


def test_the_readiness_probe_gives_causes_but_names_no_client():
    lan = VirtualLan()
    lan.arrive(2)
    lan.kill(1)
    exhaust(lan)
    queries = SimpleNamespace(status=AsyncMock(return_value=Host(lan, 0).ask("status")))
    response = asyncio.run(_readiness(queries, None))
    found = json.loads(response.body)
    assert (response.status_code, [each["name"] for each in found["problems"]]) == (503, ["clients-unanswered"])
    assert found["warnings"]
    assert mac(900).hex(":") not in response.body.decode().lower()


def test_the_status_does_not_deny_the_replica_that_is_left(capsys):
    lan = VirtualLan(3)
    lan.arrive(10)
    lan.kill(2)
    console().print(views_status.status(Host(lan, 0).ask("status")))
    assert "10 leases stored, 10 on fewer servers than intended" in capsys.readouterr().out


def test_a_full_range_is_named_as_the_cause():
    lan = VirtualLan(1)
    exhaust(lan)
    found = problems(lan)
    assert "no address is free in 10.0.0.128/25" in found["clients-unanswered"]["text"]
    assert found["pool-full"]["level"] == "failing"


def test_repeated_refusals_are_reported_with_their_reason():
    lan = VirtualLan(1)
    for _ in range(3):
        lan.exchange(c.REQUEST, 1, options=[(50, 0xC0A80105)])
        lan.run_for(4)
    assert "not in the client's subnet" in problems(lan)["clients-refused"]["text"]
    assert 'ddhcp_problem{name="clients-refused"} 1.0' in Host(lan, 0).metrics()


def test_partners_with_different_lease_times_say_so_until_they_agree():
    lan = VirtualLan()
    configure(lan, 1, lease_time_s=300)
    assert f"lease-time ({LEASE_S} s here, 300 s there)" in problems(lan, 0)["plans-differ"]["text"]
    assert f"lease-time (300 s here, {LEASE_S} s there)" in problems(lan, 1)["plans-differ"]["text"]
    configure(lan, 0, lease_time_s=300)
    assert problems(lan, 0) == problems(lan, 1) == {}


def test_mesh_nodes_may_have_their_own_lease_times():
    mesh = Mesh(3, pool=Pool(0x0A000000, 25, 4))
    configure(mesh, 1, lease_time_s=300)
    assert problems(mesh) == {}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_leases_are_counted_once_after_their_nodes_died(seed):
    mesh = Mesh(5, seed=seed, pool=Pool(0x0A000000, 25, 4), lease_time_s=HALF_DAY_S)
    clients = [client for number in range(85) for client in mesh.arrive(1, number % 5)]

    def counts():
        mesh.run_for(60)
        return {mesh.nodes[node].subnets.usage(mesh.now)[0].used for node in set(range(5)) - mesh.stopped}

    assert counts() == {85}
    mesh.stopped |= {0, 1}
    assert counts() == {85}
    assert mesh.renew(clients, at=4) == {HALF_DAY_S}
    assert counts() == {85}
    for node in (0, 1):
        mesh.restart(node)
    assert counts() == {85}


@pytest.mark.parametrize(
    ("times", "lines"),
    [
        ([None], ["Leases last 2h 00m."]),
        ([HALF_DAY_S], ["Leases last 12h 00m, as set for each subnet; the global 2h 00m is not in use."]),
        ([HALF_DAY_S, None], ["Leases last 12h 00m in 10.0.0.0/24.", "Leases last 2h 00m in 10.0.1.0/24."]),
    ],
)
def test_the_options_show_the_lease_times_in_force(times, lines, capsys):
    lan = VirtualLan(1)
    networks = [Network(0x0A000000 + 256 * number, 24) for number in range(len(times))]
    subnets = [
        Subnet(network, relays=(Network(network.prefix + 1, 32),), profile=Profile(lease_time_s=seconds))
        for network, seconds in zip(networks, times, strict=True)
    ]
    configure(lan, 0, policy=Policy(subnets=tuple(subnets)))
    assert lan.boot(1) == (times[0] or LEASE_S)
    console().print(views.options(Host(lan, 0).ask("options")))
    assert capsys.readouterr().out.splitlines()[: len(lines)] == lines


def test_monitors_of_a_large_server_share_a_status_for_seconds_or_until_a_command(monkeypatch) -> None:
    monkeypatch.setattr("ddhcp.daemon.health.status.BINDINGS_PER_S", 1)
    lan = VirtualLan()
    lan.arrive(10)
    host = Host(lan, 0)
    for refresh in (host.status, lambda: host.ask("end-wait"), lambda: lan.run_for(5)):
        before = host.status()["redundancy"]["leases"]
        lan.arrive(1)
        assert host.ask("status", shared=True)["redundancy"]["leases"] == before
        refresh()
        assert host.ask("status", shared=True)["redundancy"]["leases"] == before + 1
