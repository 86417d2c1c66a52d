"""What renewals cost the network of a mesh, and what a dead partner costs the survivor's disk."""

import pytest

from ddhcp.core import effects as f
from ddhcp.dhcp import constants as c
from support.replicated_swarm import CONFIG, crash, lease, message
from support.virtual_lan import VirtualLan
from support.virtual_swarm import VirtualSwarm

LEASE_S = CONFIG.lease_time_s
DAY_S = 86400


def writes_to(disk, monkeypatch):
    written, apply = [], disk.apply
    monkeypatch.setattr(disk, "apply", lambda effect: (written.append(effect), apply(effect)))
    return written


def mesh_with_clients(count):
    swarm = VirtualSwarm(3, CONFIG, seed=11)
    swarm.run_for(40)
    held = {client: lease(swarm, 0, client) for client in range(1, count + 1)}
    swarm.run_for(LEASE_S / 2)
    return swarm, held


def renew(swarm, node, client, address):
    swarm.client_sends(node, message(c.REQUEST, client, xid=int(swarm.now), ciaddr=address), source=address)


def test_the_renewals_of_two_minutes_share_one_message_for_each_replica(monkeypatch):
    swarm, held = mesh_with_clients(3)
    before, written = swarm.nodes[0].statistics()["direct.send_sync"], writes_to(swarm.disks[1], monkeypatch)
    for client, address in held.items():
        renew(swarm, 0, client, address)
        swarm.run_for(45)
    assert swarm.nodes[0].statistics()["direct.send_sync"] - before == 2
    for address in held.values():
        granted, copy = (swarm.nodes[number].lease_at(address) for number in (0, 1))
        assert copy.expires_at == pytest.approx(granted.expires_at, abs=2)
    assert not [effect for effect in written if isinstance(effect, f.SaveLease)]


def test_a_client_keeps_its_address_if_the_owner_dies_with_an_unsent_renewal():
    swarm, held = mesh_with_clients(1)
    renew(swarm, 0, 1, held[1])
    swarm.run_for(55)
    crash(swarm, 0)
    swarm.run_for(0.875 * LEASE_S - 55)
    assert swarm.nodes[1].lease_at(held[1]).expires_at < swarm.now
    swarm.answers.clear()
    renew(swarm, 1, 1, held[1])
    swarm.run_for(5)
    assert [(x.message.message_type, x.message.yiaddr) for x in swarm.answers] == [(c.ACK, held[1])]


def test_a_long_silence_is_stored_rarely_and_a_crash_loses_little_of_it(monkeypatch):
    lan = VirtualLan(lease_time_s=DAY_S)
    lan.arrive(2)
    lan.kill(1)
    lan.run_for(100)
    written = writes_to(lan.disks[0], monkeypatch)
    lan.run_for(3600)
    rows = [effect.peer for effect in written if isinstance(effect, f.SavePeer)]
    assert len(rows) <= 7
    assert rows[-1].silent_s > 3000
