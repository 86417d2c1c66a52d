"""Every view gives one count of free addresses, and that many new devices then get one."""

import random
import re
from dataclasses import replace
from ipaddress import IPv4Network
from unittest.mock import Mock

import pytest

from ddhcp.core import Node, Pool
from ddhcp.core import events as e
from ddhcp.core.inspection import supply
from ddhcp.core.policy import AddressRange, Policy
from ddhcp.core.state.address_plan import AddressPlan
from ddhcp.core.views import WaitView
from ddhcp.ctl import top, views, views_status
from ddhcp.daemon.core_config import node_config
from ddhcp.daemon.health.waits import describe_waits
from ddhcp.settings import parse
from ddhcp.store.backup import rollback_rows
from ddhcp.swarm import SwarmCodec
from support.api_host import Host, problems
from support.rendering import rendered
from support.virtual_lan import FIRST_SERVER, VirtualLan
from support.virtual_mesh import MESH, VirtualMesh

POOL = Pool(0x0A000080, 26, 4)
WIDE_POOL = Pool(POOL.prefix, 25, 4)
TWENTY = AddressRange(0x0A000090, 0x0A0000A3)


def site(servers):
    lan = VirtualLan(servers, pool=POOL)
    lan.arrive(3)
    lan.run_for(20)
    return lan


def nothing(lan):
    pass


def kill(lan):
    lan.kill(1)


def stop(lan):
    lan.stop(1)


def take_over(lan):
    lan.kill(1)
    lan.declare_down(1, at=0)
    lan.run_for(700)


def replace_the_partners_disk(lan):
    lan.restart_with_new_disk(1)
    lan.run_for(30)


def return_alone(lan):
    lan.stop(0)
    lan.kill(1)
    lan.start(0)
    lan.run_for(130)


def restore(lan):
    disk = lan.disks[0].copy()
    for number in lan.running():
        lan.kill(number)
    for row in rollback_rows(disk.start_event(), lan.now):
        disk.apply(row)
    lan.restart(0, disk)
    lan.run_for(10)


def break_the_disk(lan):
    lan.feed(0, e.StoreHealth(False))


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("servers", "event", "withholds"),
    [
        (2, nothing, False), (2, kill, True), (2, stop, True), (2, take_over, False), (2, return_alone, True),
        (2, replace_the_partners_disk, True), (3, kill, True), (1, restore, True), (1, break_the_disk, True),
    ],
)  # fmt: skip
def test_as_many_devices_get_an_address_as_the_status_says(servers, event, withholds):
    lan = site(servers)
    event(lan)
    counts = Host(lan, 0).status()["addresses"]
    assert (counts["available"] < counts["free"]) is withholds
    assert len(lan.arrive(POOL.address_count, at=0)) == counts["available"]
    assert Host(lan, 0).status()["addresses"]["available"] == 0


@pytest.mark.slow
def test_a_server_that_joins_a_survivor_counts_no_block_of_a_dead_partner():
    counts = {}
    for event in (stop, kill):
        lan = VirtualLan(pool=Pool(POOL.prefix, 26, 2))
        event(lan)
        lan.run_for(30)
        lan.join()
        counts[event] = Host(lan, 2).status()["addresses"]["available"]
    assert counts[stop] > counts[kill] == len(lan.arrive(POOL.address_count))


def test_all_views_of_a_survivor_agree():
    lan = site(2)
    host = Host(lan, 0)
    assert "withheld" not in rendered(views.subnets(host.ask("subnets")["subnets"]))
    assert "withheld" not in rendered(top._gauges(host.status()))
    lan.kill(1)
    status = host.status()
    (subnet,) = rows = host.ask("subnets")["subnets"]
    free = subnet["available"]
    withheld = subnet["free"] - free
    assert subnet["free_here"] < free < subnet["free"] == subnet["size"] - 3
    assert f"used free withheld full reserved lease servers {POOL} 3 {free} {withheld} " in rendered(
        views.subnets(rows)
    )
    for view in (views_status.brief_status(status, rows), views_status.status(status, rows)):
        assert f"3 used, {free} free, {withheld} withheld" in rendered(view)
    whole = rendered(views_status.status(status, rows))
    assert set(re.findall(r"(?:used|offered), (\d+) free", whole)) == {str(free)}
    assert f"leased, {free} free, {withheld} withheld" in rendered(top._gauges(status))
    assert f"one of {free} free addresses" in host.ask("explain", subject="02:00:00:00:99:99")["because"][0]


@pytest.mark.parametrize("event", [kill, take_over])
def test_a_large_pool_is_estimated_and_nothing_seems_withheld_without_cause(event, monkeypatch):
    lan = VirtualLan(pool=Pool(0x0A000000, 24, 2))
    lan.arrive(1)
    event(lan)
    exact = Host(lan, 0).status()["addresses"]["available"]
    monkeypatch.setattr(supply, "COUNTED_BLOCKS", 45)
    estimate = Host(lan, 0).status()["addresses"]["available"]
    assert estimate == pytest.approx(exact, rel=0.25 if event is kill else 0)


def relayed_subnets(time):
    """Configure three relayed subnets that lease for two minutes, and three that lease for ``time``."""
    text = '[[subnet]]\nnetwork = "10.0.0.0/24"\n'
    for n, each in enumerate(["2m"] * 3 + [time] * 3, 1):
        text += f'[[subnet]]\nnetwork = "10.{n}.0.0/24"\nrelays = ["10.{n}.0.1"]\nlease-time = "{each}"\n'
    return node_config(parse(text.encode(), "lan.toml"), IPv4Network("10.0.0.0/24"))


def relayed_site():
    config = relayed_subnets("1h")
    lan = VirtualLan(pool=config.pool, policy=config.policy)
    lan.arrive(1)
    return lan


def test_a_missing_partners_share_stays_withheld_in_every_subnet():
    lan = relayed_site()
    lan.kill(1)
    lan.reconfigure(policy=relayed_subnets("2m").policy)
    lan.run_for(1800)
    rows = Host(lan, 0).ask("subnets")["subnets"]
    assert all(0 < row["available"] < row["free"] for row in rows)
    assert Host(lan, 0).status()["addresses"]["available"] == sum(row["available"] for row in rows)


@pytest.mark.interpreted
def test_a_status_counts_once_and_like_subnets_share_their_verdicts(monkeypatch):
    lan = relayed_site()
    lan.kill(1)
    health = Host(lan, 0).api.health
    monkeypatch.setattr("ddhcp.daemon.health.status.SUBNETS_PER_S", 1)
    asked = []
    wait_s = supply.SupplyInspection._wait_s
    monkeypatch.setattr(supply.SupplyInspection, "_wait_s", lambda *given: asked.append(given) or wait_s(*given))
    found = health.findings()
    for_counts = len(asked)
    assert 0 < for_counts <= 6, "for three lease times, in the own share and outside it"
    lan.nodes[0].subnets.supply.waits(lan.now)
    for_both = len(asked)
    status = health.status()
    assert status["problems"] == [each.as_json() for each in found]
    assert len(asked) == 2 * for_both
    assert health.status(shared=True) is status
    assert health.findings() is health.findings()
    lan.start(1)
    assert found[0].name == "peer-missing"
    assert "peer-missing" not in [each.name for each in health.findings()]


@pytest.mark.interpreted
def test_a_survivors_next_count_looks_at_no_block_again(monkeypatch):
    lan = relayed_site()
    lan.kill(1)
    host = Host(lan, 0)
    rows = host.ask("subnets")["subnets"]
    lan.run_for(5)
    components = lan.nodes[0]._components
    share, addresses = Mock(wraps=components.placement.is_own_share), Mock(wraps=AddressPlan.dynamic_addresses)
    monkeypatch.setattr(components.placement, "is_own_share", share)
    monkeypatch.setattr(AddressPlan, "dynamic_addresses", lambda *given: addresses(*given))
    assert [row["available"] for row in host.ask("subnets")["subnets"]] == [row["available"] for row in rows]
    assert addresses.call_count <= 6, "one for each verdict"
    assert share.call_count <= 6 * 5


def narrow_the_range(lan, left=2):
    ranges = [f"10.0.0.{first}-10.0.0.{first + left - 1}" for first in range(128, 256, 4)]
    text = f'[[subnet]]\nnetwork = "{WIDE_POOL}"\nranges = {ranges}\n'
    lan.reconfigure(policy=node_config(parse(text.encode(), "lan.toml"), IPv4Network(str(WIDE_POOL))).policy)


def find_addresses_in_use(lan):
    for address in range(WIDE_POOL.prefix + 1, WIDE_POOL.prefix + WIDE_POOL.address_count, WIDE_POOL.block_size):
        lan.nodes[0]._components.address_space.set_in_use(address, True)


def lose_two_newcomers(lan):
    lan.join()
    lan.join()
    lan.kill(2)
    lan.kill(3)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("change", [narrow_the_range, find_addresses_in_use, lose_two_newcomers])
def test_an_earlier_count_does_not_change_a_later_one(change):
    def count(*, was_asked):
        lan = VirtualLan(pool=WIDE_POOL)
        lan.kill(1)
        # So that each change is of one kind: the first edit has been made, and the newcomers' addresses are known.
        narrow_the_range(lan, left=3)
        for number in (2, 3):
            lan.nodes[0]._components.address_space.exclude(FIRST_SERVER + number)
        if was_asked:
            Host(lan, 0).status()
        change(lan)
        return Host(lan, 0).status()["addresses"]["available"]

    assert count(was_asked=True) == count(was_asked=False)


def test_a_restored_server_counts_each_subnet_once_its_own_leases_there_have_ended():
    lan = relayed_site()
    lan.kill(1)
    lan.retire(1, at=0)
    lan.run_for(4000)
    restore(lan)
    lan.run_for(125)
    rows = Host(lan, 0).ask("subnets")["subnets"]
    assert [row["available"] for row in rows[1:]] == [row["free"] for row in rows[1:4]] + [0] * 3


@pytest.mark.parametrize("theirs", [(0, 1, 2), (3, 5, 6)])
def test_no_address_is_counted_that_is_left_to_nodes_with_another_block_size(theirs):
    lan = VirtualLan(1, pool=POOL)
    for number in (1, 2):  # they are the majority
        codec = SwarmCodec(bytes((number,)) * 8, POOL.prefix, POOL.prefix_len, 2 * POOL.block_size)
        claims = codec.update_claim([(index, 600) for index in theirs])
        lan.feed(0, e.SwarmReceived(claims, b"\xfe\x80" + bytes(13) + bytes((0x60 + number,)), True))
    lan.run_for(1)
    counts = Host(lan, 0).status()["addresses"]
    assert counts["free"] > counts["available"] == len(lan.arrive(POOL.address_count))


def test_a_lone_server_speaks_of_no_stop_partner_or_damage_after_a_restore():
    lan = site(1)
    restore(lan)
    status = Host(lan, 0).status()
    assert not status["stop"]["safe"]
    for view in (views_status.brief_status(status, []), views_status.status(status)):
        assert "All free addresses are withheld" in rendered(view)
        assert not re.search("partner|damage|to stop", rendered(view))


def test_a_restored_partner_is_told_that_contact_ends_its_wait():
    lan = site(2)
    restore(lan)
    assert "Contact with the partners ends the wait." in problems(lan)["unconfirmed"]["text"]


@pytest.mark.parametrize(("lost", "is_named"), [(("", "old"), False), (("old",), True), (("attic", "old"), True)])
def test_a_restored_server_names_no_retired_one_in_its_advice(lost, is_named):
    text = describe_waits([WaitView("renewals", ("10.0.0.0/24",), 60.0, lost=lost)])
    assert "`ddhcpctl end-wait` frees them now." in text
    assert ("old" in text.split(" now.")[1]) == is_named


def test_a_partners_power_cut_is_named_first_and_blames_no_firewall():
    lan = site(2)
    lan.kill(1)
    lan.run_for(200)
    host = Host(lan, 0)
    host.uptime_s = 1000.0
    found = host.status()["problems"]
    assert (found[0]["name"], found[-1]["name"]) == ("peer-missing", "no-peers")
    assert not any("firewall" in each["text"] for each in found)


def test_a_server_that_has_never_met_another_suspects_the_firewalls():
    host = Host(site(1), 0)
    host.uptime_s = 1000.0
    assert any("firewalls" in each["text"] for each in host.status()["problems"])


@pytest.mark.parametrize(("event", "word"), [(kill, "missing"), (stop, "stopped")])
def test_the_terminal_calls_an_absent_partner_as_the_page_does(event, word):
    lan = site(2)
    event(lan)
    host = Host(lan, 0)
    status = host.status()
    brief = rendered(views_status.brief_status(status, []))
    assert "warning: Server missing" in brief
    assert f"10.0.0.3: {word}, silent for" in brief
    assert "to stop not safe" in brief
    assert not re.search("unreachable|interrupted", brief)
    whole = rendered(views_status.status(status))
    assert re.search(f"{word}, unreachable for .* (interrupted|stopped): ", whole), "scripts look for these words"
    assert word in rendered(views.peers(host.ask("peers")["peers"]))
    assert status["attention"][0]["title"] == "Server unreachable", "programs expect this title"


def test_nothing_is_withheld_from_a_server_that_is_only_starting():
    lan = VirtualLan(1, pool=POOL)
    lan.add(Node(lan.shared_config(), random.Random(0)))  # as during ``join``, without a client link
    lan.feed(1, lan.disks[1].start_event())
    lan.feed(1, e.ServerLinkUp(lan.server_mac(1), lan.addresses[1]))
    status = Host(lan, 1).status()
    assert status["learning"]
    assert status["addresses"]["available"] == status["addresses"]["free"]


def test_a_mesh_node_counts_no_address_as_free_while_it_can_get_none():
    mesh = VirtualMesh(3, replace(MESH, pool=POOL, is_mesh_node=True))
    assert Host(mesh, 0).status()["addresses"]["available"] > 50
    mesh.split(0)
    mesh.run_for(400)
    mesh.arrive(*[0] * 50)
    mesh.live(20)
    addresses = Host(mesh, 0).status()["addresses"]
    assert len(mesh.held()) < 50
    assert addresses["available"] == 0 < addresses["free"]


@pytest.mark.parametrize("nodes", [1, 3])
def test_a_mesh_node_does_not_call_the_pool_its_own(nodes):
    status = Host(VirtualMesh(nodes, replace(MESH, pool=POOL, is_mesh_node=True)), 0).status()
    said = f"{status['addresses']['available']} free to lease from the shared pool"
    assert said in rendered(views_status.status(status))
    with_partner = rendered(views_status.status(status | {"mesh_node": False}))
    assert (said in with_partner) == (nodes > 1)


@pytest.mark.parametrize("is_mesh_node", [False, True])
@pytest.mark.parametrize("can_commit", [False, True])
def test_a_starting_server_counts_the_prefixes_of_no_pool(is_mesh_node, can_commit):
    node = Node(replace(MESH, is_mesh_node=is_mesh_node), random.Random(0))
    node.handle(e.StoreHealth(can_commit), 0.0)
    no_pool = node.subnets.room.count([], 0.0)
    assert node.subnets.supply.counter(0.0)(no_pool) == 0
    assert node.subnets.supply.delays([no_pool], 0.0) == []


def shortage(lan):
    return {name: each for name, each in problems(lan).items() if name.startswith("pool-")}


def test_a_survivor_warns_when_half_of_its_share_is_gone_and_is_full_when_all_is():
    lan = VirtualLan(pool=WIDE_POOL)
    lan.kill(1)
    host = Host(lan, 0)
    (subnet,) = host.ask("subnets")["subnets"]
    last_calm = subnet["available"] // 2 + 1
    lan.arrive(subnet["available"] - last_calm)
    assert (shortage(lan), host.ask("subnets")["subnets"][0]["level"]) == ({}, "ok")
    lan.arrive(1)
    warning = shortage(lan)["pool-nearly-full"]
    assert f"({last_calm - 1} left for this server, " in warning["text"]
    assert [each["command"] for each in warning["remedies"]] == ["peer-down"]
    assert host.ask("subnets")["subnets"][0]["level"] == "warning"
    assert f'ddhcp_subnet_free_addresses{{subnet="{WIDE_POOL}"}} {last_calm - 1}.0' in host.metrics()
    lan.arrive(last_calm - 1)
    assert {name: each["level"] for name, each in shortage(lan).items()} == {"pool-full": "warning"}
    assert " 100 % " in rendered(views.subnets(host.ask("subnets")["subnets"]))
    lan.declare_down(1, at=0)
    assert shortage(lan)["pool-full"]["remedies"] == []
    lan.start(1)
    lan.run_for(30)
    assert shortage(lan) == {}


def test_a_shortage_outlasts_the_partners_retirement_until_the_wait_ends():
    lan = site(2)
    lan.kill(1)
    lan.arrive(Host(lan, 0).status()["addresses"]["available"] - 1)
    lan.retire(1, at=0)
    assert "are withheld for another 10m" in shortage(lan)["pool-nearly-full"]["text"]
    Host(lan, 0).ask("end-wait")
    lan.run_for(10)
    assert shortage(lan) == {}


@pytest.mark.parametrize("seed", [0, 2])
def test_a_restarted_survivor_and_its_replacement_count_alike_and_both_warn(seed):
    lan = VirtualLan(pool=POOL, seed=seed)
    lan.renew(lan.arrive(8))
    lan.kill(1)
    lan.retire(1, at=0)
    lan.kill(0)
    lan.start(0)
    lan.join()
    promised = [Host(lan, number).status()["addresses"]["available"] for number in (0, 2)]
    assert promised == [len(lan.arrive(POOL.address_count))] * 2
    for number in (0, 2):
        assert "(0 left for this server, " in problems(lan, number)["pool-full"]["text"]


def test_a_server_that_can_lease_no_free_address_warns_although_no_partner_is_missing():
    lan = VirtualLan(1, pool=POOL)
    lan.feed(0, e.ServerLinkDown())  # so it can claim no further block
    lan.arrive(POOL.address_count)
    text = shortage(lan)["pool-full"]["text"]
    assert "(0 left for this server, " in text
    assert text.endswith("Repair the server link.")


def test_a_server_that_is_cut_off_from_its_partner_is_told_to_repair_the_link():
    lan = site(2)
    lan.partition(splits_lan=False)
    lan.run_for(80)
    lan.arrive(Host(lan, 0).status()["addresses"]["available"] - 1, at=0)
    warning = shortage(lan)["pool-nearly-full"]
    assert ("Repair the server link" in warning["text"], warning["remedies"]) == (True, [])


def test_a_busy_survivor_with_a_large_share_has_no_shortage():
    lan = VirtualLan(3, pool=WIDE_POOL)
    lan.kill(2)
    lan.arrive(50)
    counts = Host(lan, 0).status()["addresses"]
    assert counts["available"] < counts["used"]
    assert shortage(lan) == {}


def test_an_idle_survivor_with_a_small_share_has_no_shortage():
    lan = VirtualLan(4, pool=WIDE_POOL)
    for number in (1, 2, 3):
        lan.kill(number)
    counts = Host(lan, 0).status()["addresses"]
    assert 3 * counts["available"] <= counts["free"]
    assert shortage(lan) == {}


@pytest.mark.parametrize("event", [restore, break_the_disk])
def test_a_survivors_own_wait_or_fault_is_not_called_a_full_pool(event):
    lan = site(2)
    lan.kill(1)
    event(lan)
    assert Host(lan, 0).status()["addresses"]["available"] == 0
    assert shortage(lan) == {}


def test_exactly_nine_tenths_are_nearly_full():
    lan = VirtualLan(1, pool=POOL, policy=Policy(ranges=(TWENTY,)))
    lan.arrive(17)
    assert shortage(lan) == {}
    lan.arrive(1)
    assert "(18 of 20 taken)" in shortage(lan)["pool-nearly-full"]["text"]
