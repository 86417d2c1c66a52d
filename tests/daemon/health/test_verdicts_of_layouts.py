"""After random failures, the first sentence holds with etcd, in two locations, in a mesh, and in a large subnet."""

import heapq
import os
import random
from collections import defaultdict
from dataclasses import replace
from functools import partial

import pytest

from ddhcp.core import Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.config import NEVER
from ddhcp.core.policy import Network, Policy, Reservation, Subnet
from ddhcp.swarm import Key, KeyRing
from support.api_host import Host
from support.moving_lan import RELAY, RoutedLan
from support.virtual_lan import VirtualLan, mac
from support.virtual_swarm import VirtualSwarm

SEEDS = range(int(os.environ.get("DDHCP_VERDICT_SEEDS", "2")))
STEPS = 5
LEASE_S = 1800
ASKING_S = 30  # for which a device keeps asking
SMALL = {"pool": Pool(0x0A000080, 26, 8), "lease_time_s": LEASE_S}


class EtcdSite(VirtualLan):
    """Servers to which etcd grants every block, unless it is silent or a partition cuts the uplink."""

    def __init__(self, servers=1):
        self.registered = defaultdict(set)
        self.is_etcd_silent = False
        super().__init__(servers, has_registry=True, learning_phase=False, spare_leases=8, **SMALL)

    def _perform(self, number, effect):
        super()._perform(number, effect)
        if isinstance(effect, f.AskRegistry) and not (self.is_etcd_silent or self.cut(number, None)):
            blocks = self.registered[number]
            blocks.update(index for index, _ in effect.wanted)
            blocks.difference_update(effect.unwanted)
            nodes = tuple(self.addresses)
            answer = e.RegistryAnswered(effect.number, "", effect.ttl_s, tuple(blocks), (), nodes)
            self._sequence += 1
            heapq.heappush(self._in_flight, (self.now + self.delay_s, self._sequence, number, answer))


class Mesh(VirtualLan):
    client_link = VirtualSwarm.client_link

    def _on_beacon(self, effect):
        """Each node has a client link of its own."""

    def exchange(self, kind, client, at=None, **fields):
        return super().exchange(kind, client, 0, **fields)


def two_locations():
    key = Key.derive(b"1" * 16)
    policy = Policy(subnets=(Subnet(Network(0x0A000080, 26), relays=(Network(RELAY, 32),)),))
    return RoutedLan([[], [0]], keys=KeyRing(key, (key,)), policy=policy, peer_down_after_s=NEVER, **SMALL)


def large_subnet():
    """Return a pair with 64 blocks. Each has the address of an absent host, so none is ever fully leased."""
    hosts = tuple(Reservation((mac(9000 + n),), address=0x0A000082 + 2 * n) for n in range(63))
    return VirtualLan(pool=Pool(0x0A000080, 25, 2), lease_time_s=LEASE_S, policy=Policy(reservations=hosts))


LAYOUTS = {"etcd": EtcdSite, "locations": two_locations, "mesh": lambda: Mesh(3, **SMALL), "large": large_subnet}


def verdict(lan):
    return Host(lan, 0).status()["devices"]


def within_asking(lan, attempt):
    until = lan.now + ASKING_S
    while not attempt():
        if lan.now > until:
            return False
        lan.run_for(1)
    return True


def live(lan, known, seconds):
    """Let time pass while the ``known`` devices renew. Those that get no renewal leave."""
    until = lan.now + seconds
    while lan.now < until:
        known[:] = [client for client in known if lan.renew([client]) != {0}]
        lan.run_until(max(lan.now, min([until, *(lan.now + lan.granted[client] / 2 for client in known)])))


def befall(lan, known, rng):
    last = len(lan.nodes) - 1
    events = {
        "time passes": lambda: live(lan, known, LEASE_S),
        "crowd": lambda: lan.arrive(100),
        "restart": lambda: lan.start(0),
        "clock step": lambda: lan.feed(0, e.ClockStoodStill(rng.choice([300, 30 * 86400]))),
        "link toggles": lambda: lan.partition(not lan.cut(0, 1), splits_lan=False),
    }
    if last in lan.stopped:
        events["return"] = lambda: lan.start(last)
        events["peer-down"] = lambda: lan.declare_down(last, at=0)
    elif last:
        events["crash"] = lambda: lan.kill(last)
    name = rng.choice(list(events))
    events[name]()
    lan.run_for(75)
    print(name, verdict(lan))


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("layout", LAYOUTS)
def test_the_verdict_agrees_with_what_devices_get(layout, seed):
    lan = LAYOUTS[layout]()
    rng = random.Random(f"{layout} {seed}")
    known = lan.arrive(3)
    assert len(known) == 3
    if seed % 2:  # so that even a few seeds have an outage
        lan.partition() if layout == "etcd" else lan.kill(len(lan.nodes) - 1)
    for newcomer in range(5000, 5000 + STEPS):
        befall(lan, known, rng)
        said = verdict(lan)
        renewed = [client for client in known if within_asking(lan, lambda x=client: lan.renew([x]) != {0})]
        assert renewed == {"all": known, "none": []}.get(said["known"], renewed), said
        known = renewed
        said = verdict(lan)
        ends_meanwhile = any(wait["wait_s"] and wait["wait_s"] < 2 * ASKING_S for wait in said["waits"])
        if said["new"] == "all":
            is_served = within_asking(lan, partial(lan.boot, newcomer))
            # Only by trying to borrow does a mesh node learn that the other nodes have no address left either.
            assert is_served or (layout == "mesh" and verdict(lan)["new"] != "all"), said
        elif said["new"] == "none" and not ends_meanwhile:
            assert not lan.arrive(1), said
    for wait in verdict(lan)["waits"]:
        if wait["wait_s"]:
            live(lan, known, wait["wait_s"])
            assert within_asking(lan, lambda: lan.arrive(1)), wait


def test_a_site_without_etcd_serves_new_devices_until_its_blocks_are_full():
    site = EtcdSite()
    site.arrive(3)
    site.partition()
    site.run_for(60)
    assert verdict(site)["new"] == "all"
    assert 0 < len(site.arrive(50)) < 50
    assert verdict(site)["text"] == "Known devices keep their addresses. New ones get no address."
    site.partition(False)
    site.run_for(30)
    assert verdict(site)["new"] == "all"
    assert site.arrive(1)


@pytest.mark.parametrize("servers", [1, 2])
def test_while_etcd_is_silent_no_unclaimed_address_counts_as_available(servers):
    site = EtcdSite(servers)
    site.arrive(3)
    site.run_for(30)
    site.is_etcd_silent = True
    site.run_for(60)
    counts = Host(site, 0).status()["addresses"]
    assert counts["free"] > counts["available"] == len(site.arrive(64))
    status = Host(site, 0).status()
    assert status["addresses"]["available"] == 0
    assert all("Repair etcd" in each["text"] for each in status["attention"])


def test_a_site_that_restarts_without_etcd_renews_for_as_long_as_it_says():
    site = EtcdSite()
    known = site.arrive(3)
    site.partition()
    site.start(0)
    site.run_for(10)
    site.run_for(Host(site, 0).status()["registry"]["left_s"] - 120)
    assert verdict(site)["known"] == "all"
    assert 0 not in site.renew(known)
    site.run_for(130)
    assert verdict(site)["known"] == "none"
    assert site.renew(known) == {0}


@pytest.mark.slow
def test_a_large_and_nearly_full_subnet_names_the_time_of_the_takeover():
    lan = large_subnet()
    known = lan.arrive(56)
    lan.run_for(30)
    lan.kill(1)
    lan.declare_down(1, at=0)
    known += lan.arrive(100)
    (wait,) = verdict(lan)["waits"]
    live(lan, known, wait["wait_s"] - 20)
    assert not lan.arrive(1)
    lan.run_for(20)
    assert lan.arrive(1)


def test_a_server_that_cannot_commit_promises_no_new_device_an_address():
    lan = VirtualLan(1, learning_phase=False)
    assert lan.arrive(1)
    lan.feed(0, e.StoreHealth(False))
    assert verdict(lan)["new"] == "none"
    assert not lan.arrive(1)


def test_a_renumbered_server_lists_only_the_new_network():
    lan = VirtualLan(1, learning_phase=False)
    lan.feed(0, e.ClientLinkUp(replace(lan.client_link(0), address=0x0A000702)))
    lan.reconfigure(policy=Policy(subnets=(Subnet(Network(0x0A000700, 24)),)))
    lan.run_for(30)
    server = Host(lan, 0)
    assert [each["network"] for each in server.ask("subnets")["subnets"]] == ["10.0.7.0/24"]
    status = server.status()
    assert (status["addresses"]["subnets"], status["subnet_redundancy"]["none"]) == (1, 0)


def test_halfway_through_a_renumbering_only_a_connected_partner_gives_hope():
    lan = VirtualLan()
    server = Host(lan, 0)
    state = replace(server.daemon_state(), client_interfaces=(), clients_without_policy=("client0",))
    server.daemon_state = lambda: state
    lan.reconfigure(policy=Policy(subnets=(Subnet(Network(0x0A000700, 24)),)))
    for number in (0, 1):
        lan.feed(number, e.ClientLinkDown("client0"))
    lan.run_for(30)
    devices = server.status()["devices"]
    assert (devices["known"], devices["new"], devices["level"]) == ("none", "none", "failing")
    lan.feed(1, e.ClientLinkUp(replace(lan.client_link(1), address=0x0A000703)))
    lan.run_for(30)
    assert "a partner still runs" in server.status()["devices"]["text"]


def test_a_mesh_node_that_resumes_alone_promises_nothing():
    mesh = Mesh(3, **SMALL)
    known = mesh.arrive(1)
    mesh.partition()
    mesh.run_for(200)
    mesh.feed(0, e.ClockStoodStill(30 * 86400))
    mesh.run_for(75)
    assert (verdict(mesh)["known"], verdict(mesh)["new"]) == ("some", "none")
    assert mesh.renew(known) == {0}
    assert not mesh.arrive(1)


def test_a_site_of_one_server_is_not_alone():
    status = Host(EtcdSite(), 0).status()
    assert (status["peers"]["known"], status["alone"]) == (0, False)
