"""The status of a mesh node tells one story about withheld addresses: why, how many, whose, and until when."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, Pool
from ddhcp.core import events as e
from ddhcp.daemon.cluster.roll_call import ANSWER_WITHIN_S
from support.api_host import Host
from support.virtual_mesh import MESH, VirtualMesh

LEASE_S = 60
CONFIG = replace(MESH, pool=Pool(0x0A000000, 26, 4), lease_time_s=LEASE_S, is_mesh_node=True)
NAMES = ("hall", "cafe", "mill")


def named_mesh():
    mesh = VirtualMesh(len(NAMES), CONFIG)
    for number, name in enumerate(NAMES):
        mesh.feed(number, e.Reconfigure(replace(CONFIG, name=name)))
    mesh.arrive(0, 1, 2)
    mesh.live(30)
    return mesh


def told(mesh, number=0):
    """Return a node's count of withheld addresses, and the texts of its findings."""
    status = Host(mesh, number).status()
    addresses = status["addresses"]
    return addresses["free"] - addresses["available"], {each["name"]: each["text"] for each in status["problems"]}


def test_the_warning_about_a_missing_node_explains_the_count():
    mesh = named_mesh()
    mesh.stopped.add(2)
    mesh.live(2 * LEASE_S)
    count, texts = told(mesh)
    assert count > 4
    assert f"{count} free addresses are withheld for mill: " in texts["nodes-missing"]
    assert "within 7d 00h, if this node keeps running" in texts["nodes-missing"]


def dead_beyond_the_replicas(lease_s=LEASE_S):
    """Return a mesh in which some nodes notice the death of node 4 only by its announcements."""
    mesh = VirtualMesh(5, replace(CONFIG, replicas=1, lease_time_s=lease_s))
    mesh.arrive(*range(5))
    mesh.live(30)
    mesh.stopped.add(4)
    return mesh


def test_a_node_that_misses_a_roll_call_is_counted_when_it_is_named():
    mesh = dead_beyond_the_replicas(1800)
    hosts = [Host(mesh, number) for number in range(4)]
    for host in hosts:
        host.api.cluster.roll_call.ask([mesh.addresses[4]], mesh.now)
    mesh.live(int(ANSWER_WITHIN_S) + 1)
    for host in hosts:
        (text,) = (each["text"] for each in host.status()["problems"] if each["name"] == "nodes-missing")
        assert "free addresses are withheld for" in text


def test_no_warning_calls_addresses_withheld_if_none_is_free():
    mesh = VirtualMesh(2, replace(CONFIG, pool=Pool(0x0A000000, 27, 4)))
    mesh.arrive(*[0] * 30, gap_s=0)
    mesh.live(LEASE_S)
    mesh.stopped.add(1)
    mesh.live(2 * LEASE_S)
    count, texts = told(mesh)
    assert (count, "withheld" in texts["nodes-missing"]) == (0, False)


@pytest.mark.slow
def test_the_count_has_an_explanation_whenever_it_is_above_zero():
    mesh = dead_beyond_the_replicas()
    explanations = set()
    for _ in range(40):
        mesh.live(8)
        for number in range(4):
            status = Host(mesh, number).status()
            texts = {"mesh": status["mesh"]["text"]} | {each["name"]: each["text"] for each in status["problems"]}
            count = status["addresses"]["free"] - status["addresses"]["available"]
            found = {name for name, text in texts.items() if f"{count} free addresses are withheld for" in text}
            assert len(found) == (count > 0)
            explanations |= found
    assert explanations == {"mesh", "nodes-missing"}


def test_a_retired_nodes_addresses_are_counted_until_the_wait_ends():
    mesh = named_mesh()
    mesh.stopped.add(2)
    mesh.live(2 * LEASE_S)
    before, _ = told(mesh)
    Host(mesh, 0).ask("retire", node="mill")
    mesh.live(10)
    count, texts = told(mesh)
    assert (count, "takeover-pending" in texts) == (before, True)
    mesh.live(4 * LEASE_S)
    assert told(mesh) == (0, {})


def test_after_a_power_cut_and_a_retirement_each_address_is_used_available_or_withheld():
    mesh = VirtualMesh(2, CONFIG)
    mesh.feed(1, e.Reconfigure(replace(CONFIG, name="cafe")))
    mesh.arrive(*[0, 1] * 6)
    mesh.live(30)
    mesh.stopped.add(1)
    mesh.live(70)
    mesh.devices.clear()
    mesh.reboot(0, 0, is_clean=False)
    mesh.live(20)
    Host(mesh, 0).ask("retire", node="cafe")
    for _ in range(5):
        mesh.live(10)
        addresses = Host(mesh, 0).status()["addresses"]
        count, texts = told(mesh)
        assert addresses["used"] + addresses["available"] + count == addresses["size"]
        assert count >= addresses["size"] // 3
        assert "takeover-pending" in texts


def test_leases_that_only_a_crash_has_prolonged_are_withheld_while_a_node_is_missing():
    mesh = VirtualMesh(3, replace(CONFIG, lease_time_s=2 * LEASE_S))
    mesh.arrive(*[0, 1, 2] * 5)
    mesh.live(30)
    mesh.stopped.add(2)
    mesh.live(80)
    mesh.reboot(0, 0, is_clean=False)
    mesh.live(20)
    mesh.devices.clear()
    for _ in range(8):
        mesh.live(20)
        addresses = Host(mesh, 0).status()["addresses"]
        assert addresses["used"] + addresses["free"] == addresses["size"]


def test_a_node_that_waits_for_another_to_boot_counts_its_addresses_as_withheld():
    mesh = named_mesh()
    mesh.stopped.add(2)
    mesh.live(4 * LEASE_S)
    mesh.reboot(0, 0, is_clean=False)
    mesh.live(2)
    assert told(mesh) == (0, {})
    mesh.live(10)
    assert Host(mesh, 0).status()["learning"]
    count, texts = told(mesh)
    assert f"{count} free addresses are withheld for mill: " in texts["nodes-missing"]


def test_a_retirement_that_awaits_another_node_says_so():
    mesh = named_mesh()
    mesh.split(0)
    mesh.live(2 * LEASE_S)
    mesh.stopped.add(2)
    text = "The addresses of mill stay withheld until cafe is heard again or retired too"
    assert text in Host(mesh, 0).ask("retire", node="mill")["takeover"]
    assert text in told(mesh)[1]["nodes-missing"]


@pytest.mark.slow
def test_a_full_side_names_one_command_and_counts_once_also_on_a_newcomer():
    mesh = named_mesh()
    mesh.split(1, 2)
    mesh.add(Node(CONFIG, random.Random(3)))
    mesh.restart(3)
    mesh.live(20)
    mesh.arrive(*[3, 0] * 20, gap_s=0)
    mesh.live(2 * LEASE_S)
    for number, end in ((0, "That ends within 7d"), (3, "the status of a node that was there before")):
        count, texts = told(mesh, number)
        assert [name for name, text in texts.items() if "are withheld for" in text] == ["nodes-missing"]
        assert f"{count} free addresses are withheld for " in texts["nodes-missing"]
        assert end in texts["nodes-missing"]
        assert "ddhcpctl retire" in texts["clients-unanswered"]
        assert not any("peer-down" in text for text in texts.values())


@pytest.mark.slow
def test_after_a_split_no_server_is_blamed_for_a_loss():
    mesh = named_mesh()
    mesh.split(2)
    mesh.live(2 * LEASE_S)
    mesh.devices.clear()
    mesh.run_for(LEASE_S + 30)
    mesh.split()
    mesh.run_for(30)
    count, texts = told(mesh)
    assert count > 0
    assert list(texts) == ["takeover-pending"]
    assert texts["takeover-pending"].endswith(": a node that was cut off may have renewed them.")


def test_a_crowd_that_waits_for_a_moment_makes_no_address_count_as_withheld():
    mesh = named_mesh()
    mesh.arrive(*[0] * 25, gap_s=0)
    mesh.live(1)
    assert Host(mesh, 0).status()["leases"]["waiting"]
    assert told(mesh)[0] == 0


def test_clients_that_wait_in_vain_show_that_nothing_is_available():
    mesh = named_mesh()
    mesh.split(1, 2)
    mesh.add(Node(CONFIG, random.Random(3)))  # which hears of no missing node
    mesh.restart(3)
    mesh.live(20)
    mesh.arrive(*[0] * 30, *[3] * 10, gap_s=0)
    mesh.live(2 * LEASE_S)
    addresses = Host(mesh, 3).status()["addresses"]
    assert (addresses["free"] > 20, addresses["available"]) == (True, 0)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("seed", range(3))
def test_after_a_join_in_a_split_each_node_counts_what_a_crowd_gets(seed):
    mesh = VirtualMesh(3, CONFIG, seed=seed)
    for number, name in enumerate(NAMES):
        mesh.feed(number, e.Reconfigure(replace(CONFIG, name=name)))
    mesh.arrive(0, 1, 2)
    mesh.split(1, 2)
    mesh.live(4 * LEASE_S)
    mesh.add(Node(CONFIG, random.Random(seed)))
    mesh.restart(3)
    mesh.live(2)
    mesh.feed(3, e.SightingsReported(tuple(mesh.nodes[0].sightings(2, mesh.now))))
    mesh.live(20)
    promised = [Host(mesh, number).status()["addresses"]["available"] for number in (0, 3)]
    assert "withheld for cafe, mill: " in told(mesh, 3)[1]["nodes-missing"]
    before = len(mesh.held())
    mesh.arrive(*[0, 3] * 25, gap_s=0)
    mesh.live(90)
    assert promised == pytest.approx([len(mesh.held()) - before] * 2, abs=4)


def test_a_node_that_has_just_started_counts_nothing_for_those_that_may_still_answer():
    mesh = VirtualMesh(4, CONFIG)
    mesh.arrive(*[0, 1, 2, 3] * 3)
    mesh.live(30)
    mesh.split(1)
    mesh.live(200)
    mesh.add(Node(CONFIG, random.Random(3)))
    mesh.restart(4)
    mesh.live(6)
    assert (Host(mesh, 4).status()["mesh"]["text"], told(mesh, 4)) == ("4 of 5 nodes heard.", (0, {}))
    mesh.live(4)
    count, texts = told(mesh, 4)
    assert f"{count} free addresses are withheld for" in texts["nodes-missing"]


def test_a_reboot_in_a_split_does_not_change_the_count():
    mesh = VirtualMesh(4, CONFIG)
    mesh.arrive(*range(4))
    mesh.split(3)
    mesh.live(4 * LEASE_S)
    before, _ = told(mesh)
    mesh.reboot(0, 0, is_clean=False)
    mesh.live(LEASE_S)
    assert told(mesh)[0] == pytest.approx(before, abs=2)


@pytest.mark.parametrize(("number", "which"), [(0, min), (1, max)], ids=["with the crowd", "elsewhere"])
def test_while_a_wait_withholds_all_free_addresses_the_verdict_has_its_end(number, which):
    mesh = named_mesh()
    mesh.stopped.add(2)
    mesh.live(2 * LEASE_S)
    mesh.arrive(*[0] * 50, gap_s=0)
    mesh.live(LEASE_S)
    Host(mesh, 0).ask("retire", node="mill")
    mesh.live(5)
    status = Host(mesh, number).status()
    (wait,) = status["devices"]["waits"]
    assert (status["addresses"]["available"], status["devices"]["new"]) == (0, "none")
    assert wait["wait_s"] == which(each["ends_s"] for each in status["redundancy"]["waits"])
    before = len(mesh.held())
    mesh.live(wait["wait_s"] + 10)
    assert len(mesh.held()) > before
