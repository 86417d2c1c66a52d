"""Random sequences of outages with long leases: clients keep their addresses, and none is lost to the pool."""

import random

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.sim.disk import Disk
from support.failover_steps import health, release
from support.repetitions import repeated_after
from support.virtual_lan import VirtualLan

POOL = Pool(0x0A000080, 26, 16)
OUTAGES = ("crash", "stop", "declared", "wipe", "rollback", "cable", "full disk", "clock step", "power cut")


def begin(lan, outage, server):
    if outage == "cable":
        lan.partition(splits_lan=False)
    elif outage == "full disk":
        lan.feed(server, e.StoreHealth(False))
    elif outage == "clock step":
        lan.feed(server, e.ClockStoodStill(lan.rng.choice((60, 10**7))))
    elif outage == "power cut":
        for number in range(len(lan.nodes)):
            lan.restart(number)
    elif outage == "stop":
        lan.feed(server, e.Stop())
    else:
        lan.kill(server)
    if outage == "declared":
        for number in set(range(len(lan.nodes))) - {server}:
            lan.feed(number, e.DeclarePeerDown(lan.addresses[server]))
    lan.run_for(30)


def end(lan, outage, server, snapshot):
    lan.partition(False)
    if server in lan.stopped:
        lan.restart(server, {"wipe": Disk(), "rollback": snapshot}.get(outage))
    lan.feed(server, e.StoreHealth(True))
    lan.run_for(lan.nodes[0].config.heartbeat_s + 30)


@pytest.mark.parametrize("seed", repeated_after(2, range(6)))
@pytest.mark.slow
def test_clients_keep_their_leases_and_every_address_returns_to_the_pool(seed):
    rng = random.Random(seed)
    servers, lease_s = rng.choice((2, 2, 3)), rng.choice((3600, 43200, 604800))
    lan = VirtualLan(servers, seed=seed, pool=POOL, lease_time_s=lease_s, heartbeat_s=lease_s // 60)
    staying = lan.arrive(8)
    addresses = dict(lan.held)
    for outage in rng.choices(OUTAGES, k=4):
        server = rng.randrange(servers)
        snapshot = lan.disks[server].copy()
        visitors = lan.arrive(3)
        release(lan, visitors[0], rng.randrange(servers))
        begin(lan, outage, server)
        if rng.random() < 0.4:
            lan.restart((server + 1) % servers)
            lan.run_for(30)
        assert lan.arrive(1), outage
        for _ in range(rng.choice((1, 2, 9))):
            assert lan.renew(staying) == {lease_s}, outage
            lan.run_for(lease_s * rng.choice((0.001, 0.4, 0.4)))
        end(lan, outage, server, snapshot)
        assert lan.renew(staying) == {lease_s}, outage
        lan.run_for(700)  # the lead time
    assert lan.keep_renewing(staying, 1.2 * lease_s + 7200) == {lease_s}
    assert {client: lan.held[client] for client in staying} == addresses
    assert {health(lan, number)[0] for number in range(servers)} == {0}
    rest = lan.arrive(80)
    assert len({lan.held[client] for client in staying + rest}) == 62
    assert not lan.duplicates
