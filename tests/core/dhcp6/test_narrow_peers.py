"""A pair is upgraded from version 0.4, whose slots are the low halves of today's."""

import random
import re
import sqlite3
from contextlib import closing
from dataclasses import astuple
from itertools import pairwise

import pytest

from ddhcp.core import effects as f
from ddhcp.core.ipv6.binding import read_binding
from ddhcp.core.ipv6.slots import slot_of
from ddhcp.core.policy import Policy, PrefixPool, Reservation, Subnet6
from ddhcp.core.records import StoredLease
from ddhcp.dhcp6 import Relay
from ddhcp.primitives.identifiers import LOW_HALF
from ddhcp.sim.disk import Disk
from ddhcp.sim.older_releases import older_release
from ddhcp.store.database import SqliteStore
from ddhcp.store.schema import MIGRATIONS
from support import releases
from support.dhcp6 import PD, SUBNET, Lan6, address, prefix
from support.virtual_lan import mac

LEASE_S = 1800
HOST = Reservation((mac(1),), address6=address("2001:db8:1::17"), prefix6=prefix("2001:db8:f100::/56"))
POLICY = Policy(subnets6=(SUBNET,), reservations=(HOST,))


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    directory = tmp_path_factory.mktemp("release")
    releases.extract("0.4.0", directory)
    return older_release(str(directory))


def saves(disk):
    return [
        f.SaveNode(disk.node), *map(f.SaveBlock, disk.blocks.values()), *map(f.SaveLease, disk.leases.values()),
        *map(f.SaveClaim, disk.claims.values()), *map(f.SavePeer, disk.peers.values()),
        *map(f.SaveReplicaSet, disk.replica_sets.values()),
    ]  # fmt: skip


class ReleasedPair(Lan6):
    """Two servers of version 0.4."""

    def __init__(self, release, directory, policy=POLICY, **settings):
        super().__init__(1, policy=policy, lease_time_s=LEASE_S, **settings)
        self.config, self.directory = self.nodes[0].config, directory
        self.nodes[0], self.disks[0] = release.node(self.config, random.Random(0)), Disk()
        self.add(release.node(self.config, random.Random(1)))
        for number in (0, 1):
            self._boot(number)
        self.run_for(30)

    def upgrade(self, number):
        """Start the current version on a server that is off, after passing its disk through a store of format 8."""
        path, pool = self.directory / f"{number}.sqlite", self.config.pool.including(self.config.policy.slot_spans())
        with closing(SqliteStore(path, pool)) as store:
            store.commit(saves(self.disks[number]))
        with closing(sqlite3.connect(path)) as db:
            for table, column in re.findall(r"table (\w+) add column (\w+)", "".join(MIGRATIONS[8:])):
                db.execute(f"alter table {table} drop column {column}")
            db.execute("pragma user_version = 8")
        with closing(SqliteStore(path, pool)) as store:
            found, disk = store.load(), Disk()
        assert not found.skipped
        disk.node, disk.leases = found.node, {each.address: each for each in found.leases}
        disk.blocks, disk.claims = ({each.index: each for each in rows} for rows in (found.blocks, found.claims))
        disk.replica_sets, disk.peers = {x.index: x for x in found.replica_sets}, {x.address: x for x in found.peers}
        self.nodes[number] = type("Stopped", (), {"config": self.config})
        self.restart(number, disk)
        self.run_for(15)

    def booted(self, count, **settings):
        return {client: client.boot() for client in [self.client(**settings) for _ in range(count)]}

    def leased(self, number):
        return {row.binding6.text for row in self.disks[number].leases.values() if row.state == "leased"}


def assert_disjoint(held):
    found = sorted((prefix(text) for texts in held.values() for text in texts), key=lambda each: each.first)
    assert not any(one.overlaps(other) for one, other in pairwise(found))


@pytest.mark.slow
@pytest.mark.parametrize(("has_ipv4", "ending"), [(True, "stop"), (False, "kill")])
def test_leases_are_replicated_throughout_an_upgrade(release, tmp_path, has_ipv4, ending):
    lan = ReleasedPair(release, tmp_path, has_ipv4=has_ipv4)
    held = lan.booted(10)
    for number in (0, 1):
        getattr(lan, ending)(number)
        assert {client: client.rebind() for client in held} == held
        lan.upgrade(number)
        for at in (0, 1):  # enough for each server to claim further blocks
            newcomers = lan.booted(40, at=at)
            assert {(len(client.held), client.valid_s) for client in newcomers} == {(2, LEASE_S)}
            held |= newcomers
        for client in held:
            client.at = None
        for _ in range(2):  # beyond the end of all that was stored before the upgrade
            lan.run_for(0.55 * LEASE_S)
            assert {client: client.rebind() for client in held} == held
        assert lan.leased(0) == lan.leased(1) == {text for texts in held.values() for text in texts}
        assert lan.phases(0) == lan.phases(1) == ["normal"]
        assert all(node.statistics().get("direct.send_subnets", 0) < 20 for node in lan.nodes), "the lists are accepted"
    assert not lan.logged("peer-plan-differs") | lan.logged("block-lost")
    lan.kill(0)
    assert {client: client.rebind() for client in held} == held
    assert_disjoint(held | lan.booted(20))


@pytest.mark.slow
@pytest.mark.parametrize("dead", [0, 1], ids=["upgraded", "released"])
def test_either_server_may_die_between_the_two_upgrades(release, tmp_path, dead):
    lan = ReleasedPair(release, tmp_path)
    held = lan.booted(6)
    lan.stop(0)
    lan.upgrade(0)
    held |= lan.booted(12)
    assert len({client.server_id for client in held}) == 2
    lan.kill(dead)
    assert {client: client.rebind() for client in held} == held
    newcomers = lan.booted(20)
    assert {len(texts) for texts in newcomers.values()} == {2}
    assert_disjoint(held | newcomers)


@pytest.mark.slow
def test_pools_that_shared_their_slots_keep_their_clients_and_grow_with_the_last_upgrade(release, tmp_path):
    pools = {"2001:db8:a:89::": "2001:db8:ab00::/40", "2001:db8:a:79::": "2001:db8:2400::/40"}
    firsts = [slot_of(prefix(pool).first, 56) & LOW_HALF for pool in pools.values()]
    assert abs(firsts[0] - firsts[1]) < 1000, "nearly all slots of the two pools coincide in version 0.4"
    subnets = [Subnet6(prefix(f"{link}/64"), prefix_pools=(PrefixPool(prefix(x), 56),)) for link, x in pools.items()]
    lan = ReleasedPair(release, tmp_path, Policy(subnets6=(SUBNET, *subnets), relays6=(prefix("2001:db8::/32"),)))

    def routers(count):
        found = {}
        for link in [*pools] * count:
            relay = Relay(0, address(f"{link}1"), address("fe80::") + lan.rng.getrandbits(32))
            found |= lan.booted(1, kinds=(PD,), relays=[relay])
        return found

    held = routers(10)
    for number in (0, 1):
        lan.stop(number)
        lan.upgrade(number)
        held |= routers(40)
        for _ in range(2):
            lan.run_for(0.55 * LEASE_S)
            assert {client: client.rebind() for client in held} == held
        assert {len(texts) for texts in held.values()} == {1}
        assert_disjoint(held)
    assert not lan.logged("dhcp6-foreign-server")
    assert lan.leased(0) == lan.leased(1) == {text for (text,) in held.values()}


def test_a_program_with_its_own_store_keeps_the_rows_that_it_wrote_under_the_release(release, tmp_path):
    """It knows the fields of the release alone, and migrates nothing."""
    lan = ReleasedPair(release, tmp_path)
    held = lan.booted(6)
    for _ in range(2):
        for number, disk in enumerate(lan.disks):
            lan.kill(number)
            disk.leases = {key: StoredLease(*astuple(row)[:17]) for key, row in disk.leases.items()}
            lan.nodes[number] = type("Stopped", (), {"config": lan.config})
        lan.start(0, 1)
        for node, disk in zip(lan.nodes, lan.disks, strict=True):
            assert min(disk.leases) > LOW_HALF
            assert node.inspect.redundancy(lan.now).leases == 2 * len(held)
        assert lan.leased(0) == lan.leased(1) == {text for texts in held.values() for text in texts}


def test_the_released_core_gets_its_bindings_back_from_a_simulated_disk(release, tmp_path):
    lan = ReleasedPair(release, tmp_path)
    lan.booted(2)
    lan.run_for(5)
    found = set()
    for disk in lan.disks:
        node = release.node(lan.config, random.Random(0))
        node.handle(disk.start_event(), lan.now)
        found |= {read_binding(row.identity, row.relay_info) for row in node.leases() if row.state == "leased"}
    assert len(found) == 4
    assert found == {row.ipv6 for row in lan.disks[0].leases.values() if row.state == "leased"}
