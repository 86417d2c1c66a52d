"""In a mesh, lists, counts and explanations name the node at which a device last renewed its lease, or no node."""

import random
import re
from collections import Counter
from dataclasses import replace

import pytest

from ddhcp.control_protocol.client_search import with_vendor
from ddhcp.control_protocol.explanation import with_location
from ddhcp.core import events as e
from support.api_host import CONFIG, Host, lease
from support.cluster import VirtualCluster, command, pass_time
from support.repetitions import repeated_after
from support.virtual_swarm import VirtualSwarm

PLACES = ("hall", "bakery", "church", "school", "harbour")


class Village(VirtualCluster):
    """Four phones have got their leases at the hall, and roamed to the other nodes, of which only two have copies."""

    def __init__(self, seed=0, lease_time_s=3600):
        config = replace(CONFIG, is_mesh_node=True, lease_time_s=lease_time_s)
        self.swarm = VirtualSwarm(len(PLACES), config, seed=seed)
        self.hosts = [Host(self.swarm, number) for number in range(len(PLACES))]
        self.swarm.on_memo = lambda node, effect: self.hosts[node].api.cluster.receive(effect, self.swarm.now)
        for number, name in enumerate(PLACES):
            self.swarm.feed(number, e.Reconfigure(replace(config, name=name)))
        self.swarm.run_for(20)
        self.phones = {phone: lease(self.swarm, 0, phone) for phone in range(1, 5)}
        self.truth = {}
        self.renew_all()

    def renew_all(self):
        for phone in self.phones:
            self.roam(phone, phone)

    def roam(self, phone, node):
        self.swarm.run_for(3)
        before = len(self.swarm.answers)
        self.move(self.phones[phone], phone, node)
        self.swarm.run_for(8)  # a forwarded request may have to try several nodes
        if any(answer.message.yiaddr for answer in self.swarm.answers[before:]):
            self.truth[self.phones[phone]] = PLACES[node]

    def shown_by(self, node):
        """Return each phone's place, on which the list, the count and the explanation must agree."""
        host = self.hosts[node]
        command(self, host, "leases", everywhere=True)
        pass_time(self, 6)  # until the round has ended, as between two updates of the page
        rows = host.ask("leases", everywhere=True, after="0.0.0.1")["leases"]
        counted = host.ask("leases", everywhere=True, count=True, after="0.0.0.1")["by_node"]
        assert counted == Counter(row["at"] or f"fe80::{node + 1}" for row in rows if row["node"])
        for row in rows:
            explained = with_location(host.ask("explain", subject=row["address"]), [with_vendor(row)])
            assert len(explained["clients"]) == 1
            named = re.findall(r"(?:been at|network of) (\w+)", " ".join(explained["because"]))
            assert named == ([row["node"]] if row["node"] else [])
        return {row["address"]: row["node"] for row in rows if row["node"]}


def test_every_node_of_a_healthy_mesh_names_the_one_right_place():
    village = Village()
    for node in range(len(PLACES)):
        assert village.shown_by(node) == village.truth


@pytest.mark.slow
@pytest.mark.parametrize("mishap", ["stop", "crash", "restart"])
def test_no_phone_jumps_back_to_the_granting_node(mishap):
    village = Village()
    swarm = village.swarm
    if mishap == "stop":
        swarm.feed(0, e.Stop())
    elif mishap == "crash":
        swarm.stopped.add(0)
    else:
        swarm.restart(0)
        village.hosts[0] = Host(swarm, 0)
    swarm.run_for(15)
    shown = [village.shown_by(node) for node in range(1, 5)]
    assert any(shown)
    assert all(places.items() <= village.truth.items() for places in shown)
    village.renew_all()
    for node in range(1, 5):
        assert village.shown_by(node) == village.truth


@pytest.mark.slow
@pytest.mark.parametrize("seed", repeated_after(2, (36, *range(12))))
def test_neither_a_split_nor_its_end_invents_a_roam(seed):
    village = Village(seed)
    rng = random.Random(seed)
    viewer = rng.randrange(5)
    island = rng.sample(range(5), 2)
    seen = village.shown_by(viewer)
    for step in range(24):
        is_split = 4 <= step < 16
        village.swarm.cut = lambda one, other, is_split=is_split: is_split and (one in island) != (other in island)
        village.roam(rng.randrange(1, 5), rng.randrange(5))
        village.swarm.run_for(rng.choice((3, 60)) if step != 16 else 200)
        shown = village.shown_by(viewer)
        assert shown.items() - seen.items() <= village.truth.items(), step
        seen |= shown
    village.renew_all()
    assert village.shown_by(viewer) == village.truth


@pytest.mark.slow
@pytest.mark.parametrize("split_rounds", [1, 2])
@pytest.mark.parametrize("island", [(1, 4), (2, 3)], ids=str)
def test_phones_that_renew_steadily_keep_their_places_after_a_split(island, split_rounds):
    """A replica on the island renews for its neighbour, and may take the block over, which then has two owners."""
    village = Village(lease_time_s=60)

    def renew():
        for phone, address in village.phones.items():
            village.move(address, phone, phone)

    renew()
    village.swarm.cut = lambda one, other: (one in island) != (other in island)
    for _ in range(split_rounds):
        village.swarm.run_for(22)
        renew()
    village.swarm.cut = lambda one, other: False
    for _ in range(5):  # a renewal at every half of the lease time
        village.swarm.run_for(3)
        for node in (0, *island):
            assert village.shown_by(node) == village.truth
            rows = village.hosts[node].ask("leases", everywhere=True, after="0.0.0.1")["leases"]
            assert len({row["lessor"] for row in rows}) == 1  # all four addresses are of one block
        renew()
