"""Replicas renew the leases of an unreachable owner, and the owner does not reallocate those addresses."""

import pytest

from ddhcp.core import NodeConfig
from ddhcp.core import events as e
from ddhcp.core.policy import Conflicts
from ddhcp.dhcp import constants as c
from ddhcp.sim.disk import Disk
from support.replicated_swarm import CONFIG, crash, lease, message
from support.virtual_swarm import VirtualSwarm

LEASE_S = CONFIG.lease_time_s
CLAIM_LIFETIME_S = 2 * LEASE_S + 100


def swarm_of(count: int, config: NodeConfig = CONFIG) -> VirtualSwarm:
    swarm = VirtualSwarm(count, config, seed=11)
    swarm.run_for(40)
    return swarm


def renew(swarm: VirtualSwarm, node: int, address: int, xid: int) -> int | None:
    """Renew ``address`` at a node; return the lease time, or None without an ACK."""
    before = len(swarm.answers)
    swarm.client_sends(node, message(c.REQUEST, xid=xid, ciaddr=address), source=address)
    swarm.run_for(5)
    acks = [a.message for a in swarm.answers[before:] if a.message.xid == xid and a.message.message_type == c.ACK]
    return acks[0].lease_time_s if acks else None


def keep_renewing(swarm: VirtualSwarm, node: int, address: int, seconds: float) -> float:
    """Renew at T1 for ``seconds``, rediscovering on expiry; return the time spent without a lease."""
    until, xid, without_s = swarm.now + seconds, 1000, 0.0
    ends_at = swarm.now + LEASE_S / 2
    while swarm.now < until:
        xid += 1
        asked_at = swarm.now
        granted_s = renew(swarm, node, address, xid) if asked_at < ends_at else rediscover(swarm, node, address, xid)
        without_s += max(0.0, min(swarm.now, asked_at + 5) - max(asked_at, ends_at))
        if granted_s is not None:
            ends_at = max(ends_at, asked_at + granted_s)
        swarm.run_for(max(1.0, min(LEASE_S / 2, (ends_at - swarm.now) / 2)))
    return without_s


def rediscover(swarm: VirtualSwarm, node: int, address: int, xid: int) -> int | None:
    """Obtain ``address`` again by DISCOVER; return the lease time, or None without an ACK."""
    before = len(swarm.answers)
    swarm.client_sends(node, message(c.DISCOVER, xid=xid, o50=address))
    swarm.run_for(4)
    offers = [a.message.yiaddr for a in swarm.answers[before:] if a.message.xid == xid]
    if not offers:
        return None
    assert set(offers) == {address}
    swarm.client_sends(node, message(c.REQUEST, xid=xid, o50=address, o54=0x0A000001))
    swarm.run_for(4)
    answers = [a.message for a in swarm.answers[before:] if a.message.xid == xid]
    assert c.NAK not in {answer.message_type for answer in answers}, "an offered address gets no NAK"
    return next((answer.lease_time_s for answer in answers if answer.message_type == c.ACK), None)


def test_a_client_of_a_dead_owner_keeps_its_address_indefinitely() -> None:
    swarm = swarm_of(3)
    address = lease(swarm, 0)
    swarm.run_for(5)
    crash(swarm, 0)
    without_s = keep_renewing(swarm, 1, address, 3 * CLAIM_LIFETIME_S)
    assert without_s == 0
    assert not swarm.duplicates


def test_a_partitioned_owner_does_not_reallocate_an_address_that_replicas_renew() -> None:
    """The partition is shorter than the claim lifetime."""
    swarm = swarm_of(3)
    address = lease(swarm, 0)
    swarm.run_for(5)
    swarm.cut = lambda sender, receiver: 0 in (sender, receiver)
    assert not keep_renewing(swarm, 1, address, LEASE_S + 100)
    others = {lease(swarm, 0, client) for client in range(2, 20)}
    assert address not in others
    assert not swarm.duplicates
    swarm.cut = lambda sender, receiver: False
    swarm.run_for(30)
    assert renew(swarm, 1, address, 5000) == LEASE_S, "the owner still has the binding"


def test_an_expired_lease_is_kept_briefly_and_then_reclaimed() -> None:
    config = NodeConfig(CONFIG.pool, tentative_timeout_s=3, learning_phase=False)
    swarm = swarm_of(2, config)
    address = lease(swarm, 0)
    swarm.run_for(LEASE_S + 1)
    (kept,) = (known for known in swarm.nodes[0].leases() if known.address == address)
    assert kept.state == "kept"
    swarm.run_for(15)
    (kept,) = (known for known in swarm.nodes[0].leases() if known.address == address)
    assert kept.state == "expired"


def test_a_kept_address_is_offered_to_its_client_immediately() -> None:
    swarm = swarm_of(2)
    address = lease(swarm, 0)
    swarm.run_for(LEASE_S + 1)
    (offer,) = swarm.client_sends(0, message(c.DISCOVER, xid=9))
    assert offer.yiaddr == address
    assert lease(swarm, 0) == address


def test_a_release_frees_a_kept_address() -> None:
    swarm = swarm_of(2)
    address = lease(swarm, 0)
    swarm.run_for(LEASE_S + 1)
    swarm.client_sends(0, message(c.RELEASE, xid=10, ciaddr=address), source=address)
    swarm.run_for(0.1)  # the release is replicated
    assert state_of(swarm, address) == "released"


def state_of(swarm: VirtualSwarm, address: int) -> str:
    (state,) = (known.state for known in swarm.nodes[0].leases() if known.address == address)
    return state


def test_a_released_address_is_kept_until_the_replicas_confirm() -> None:
    """An unreachable replica may still renew the lease."""
    swarm = swarm_of(3)
    address = lease(swarm, 0)
    swarm.run_for(1)
    swarm.stopped.update((1, 2))
    swarm.client_sends(0, message(c.RELEASE, xid=10, ciaddr=address), source=address)
    swarm.run_for(20)
    assert state_of(swarm, address) == "kept"
    (offer,) = swarm.client_sends(0, message(c.DISCOVER, xid=11))
    assert offer.yiaddr == address, "the same client may have the address"
    (refusal,) = swarm.client_sends(0, message(c.REQUEST, client=2, xid=12, o50=address))
    assert refusal.message_type == c.NAK
    for node in (1, 2):
        swarm.feed(0, e.DeclarePeerDown(swarm.addresses[node]))
    swarm.run_for(LEASE_S + 30)
    assert state_of(swarm, address) in ("released", "expired"), "eventually freed"


def test_an_address_declined_beyond_the_cap_is_kept_until_the_replicas_confirm() -> None:
    """Beyond the cap, a DECLINE counts as a RELEASE."""
    swarm = swarm_of(3)
    for _ in range(Conflicts().declines_per_client):
        swarm.client_sends(0, message(c.DECLINE, o50=lease(swarm, 0)))
    address = lease(swarm, 0)
    swarm.run_for(1)
    swarm.stopped.update((1, 2))
    swarm.client_sends(0, message(c.DECLINE, o50=address))
    swarm.run_for(20)
    assert swarm.nodes[0].statistics()["dhcp.drop.too-many-declines"] == 1
    assert state_of(swarm, address) == "kept"


def test_a_replicas_later_grant_overrides_a_release_it_missed() -> None:
    swarm = swarm_of(2)
    address = lease(swarm, 0)
    swarm.run_for(2)
    swarm.cut = lambda sender, receiver: True
    swarm.client_sends(0, message(c.RELEASE, xid=10, ciaddr=address), source=address)
    assert rediscover(swarm, 1, address, 11) is not None
    swarm.cut = lambda sender, receiver: False
    swarm.run_for(45)  # the unreachable replica is probed again
    (offer,) = swarm.client_sends(0, message(c.DISCOVER, client=2, xid=12, o50=address))
    assert offer.yiaddr != address
    assert renew(swarm, 1, address, 13) == LEASE_S


def test_a_grant_that_overrides_a_release_reaches_the_other_replicas() -> None:
    """Any replica may become the owner."""
    swarm = swarm_of(3)
    address = lease(swarm, 0)
    swarm.run_for(2)
    swarm.cut = lambda sender, receiver: {sender, receiver} == {0, 1}
    swarm.client_sends(0, message(c.RELEASE, xid=10, ciaddr=address), source=address)
    assert rediscover(swarm, 1, address, 11) is not None
    swarm.run_for(2)
    assert swarm.disks[2].leases[address].state == "leased"


def test_an_address_released_at_a_replica_is_free() -> None:
    swarm = swarm_of(3)
    address = lease(swarm, 0)
    swarm.run_for(2)
    swarm.client_sends(1, message(c.RELEASE, xid=10, ciaddr=address), source=address)
    swarm.run_for(5)
    assert state_of(swarm, address) == "released"
    assert rediscover(swarm, 2, address, 11) == LEASE_S


def test_the_replica_set_survives_a_restart() -> None:
    swarm = swarm_of(2)
    address = lease(swarm, 0)
    swarm.run_for(1)
    swarm.cut = lambda sender, receiver: True
    swarm.restart(0)
    swarm.run_for(2)
    swarm.client_sends(0, message(c.RELEASE, xid=10, ciaddr=address), source=address)
    swarm.run_for(30)
    assert state_of(swarm, address) == "kept"


@pytest.mark.parametrize("peers", [1, 2])
def test_without_replicas_an_expired_lease_still_has_a_grace_period(peers: int) -> None:
    """The client may have received the ACK late, or have a slow clock."""
    config = NodeConfig(CONFIG.pool, tentative_timeout_s=3, learning_phase=False, replicas=0)
    swarm = swarm_of(peers, config)
    address = lease(swarm, 0)
    swarm.run_for(LEASE_S + 1)
    assert state_of(swarm, address) == "kept"
    swarm.run_for(10)
    assert state_of(swarm, address) == "expired"


def test_a_restarted_owner_keeps_a_lease_that_expired_during_its_outage() -> None:
    """Replicas may have renewed the lease."""
    swarm = swarm_of(3)
    address = lease(swarm, 0)
    swarm.run_for(10)
    crash(swarm, 0)
    swarm.run_for(LEASE_S + 50)
    swarm.restart(0)
    swarm.run_for(5)
    found = [known.state for known in swarm.nodes[0].leases() if known.address == address]
    assert found == ["leased"], "not every renewal is written"
    others = {lease(swarm, 0, client) for client in range(2, 20)}
    assert address not in others


def test_a_restarted_owner_keeps_a_lease_that_a_now_dead_replica_renewed() -> None:
    """The owner's store shows no valid claim, and the replica cannot be queried."""
    swarm = swarm_of(2)
    address = lease(swarm, 0)
    swarm.run_for(1)
    crash(swarm, 0)
    swarm.run_for(LEASE_S / 2)
    assert renew(swarm, 1, address, 20) == LEASE_S, "from a replica"
    crash(swarm, 1)
    swarm.run_for(LEASE_S / 2 + 30)
    swarm.restart(0)
    swarm.run_for(20)
    assert state_of(swarm, address) in ("leased", "kept"), "not every renewal is written"
    assert address not in {lease(swarm, 0, client) for client in range(2, 20)}
    assert renew(swarm, 0, address, 21) == LEASE_S, "the original client can renew"


def test_an_owner_that_lost_its_store_sends_no_nak() -> None:
    swarm = swarm_of(3)
    address = lease(swarm, 0)
    swarm.run_for(5)
    crash(swarm, 0)
    assert renew(swarm, 1, address, 20) == LEASE_S, "from a replica"
    swarm.restart(0, Disk())
    before = len(swarm.answers)
    renew(swarm, 1, address, 21)
    assert c.NAK not in {answer.message.message_type for answer in swarm.answers[before:]}


def test_a_replica_grants_nothing_under_an_expired_claim() -> None:
    """Another node may have claimed the block, so the client waits for the takeover."""
    swarm = swarm_of(3)
    address = lease(swarm, 0)
    swarm.run_for(5)
    crash(swarm, 0)
    keep_renewing(swarm, 1, address, LEASE_S)
    swarm.run_for(CLAIM_LIFETIME_S - LEASE_S)
    before = len(swarm.answers)
    swarm.client_sends(1, message(c.REQUEST, xid=30, ciaddr=address), source=address)
    swarm.run_for(20)
    granted = [a for a in swarm.answers[before:] if a.message.message_type == c.ACK]
    blocks = [view for view in swarm.nodes[1].block_views(swarm.now) if view.index == CONFIG.pool.index_of(address)]
    assert not granted or blocks[0].owner != swarm.nodes[0].view().node_id


def test_a_kept_address_is_handed_over_on_stop() -> None:
    swarm = swarm_of(3)
    address = lease(swarm, 0)
    swarm.run_for(LEASE_S + 1)
    swarm.feed(0, e.Stop())
    swarm.run_for(10)
    states = [known.state for node in swarm.nodes[1:] for known in node.leases() if known.address == address]
    assert states == ["expired"]
    assert all(node._components.leases.binding(address) for node in swarm.nodes[1:])


def test_a_node_without_the_lease_forwards_the_renewal_to_a_replica() -> None:
    swarm = swarm_of(8)
    address = lease(swarm, 0)
    swarm.run_for(5)
    crash(swarm, 0)
    assert [renew(swarm, node, address, 40 + node) for node in range(1, 8)] == [LEASE_S] * 7


def test_no_replica_renews_for_a_client_that_does_not_hold_the_address() -> None:
    swarm = swarm_of(8)
    address = lease(swarm, 0)
    swarm.run_for(5)
    crash(swarm, 0)
    before = len(swarm.answers)
    for node in range(1, 8):
        swarm.client_sends(node, message(c.REQUEST, client=9, xid=60 + node, ciaddr=address), source=address)
        swarm.run_for(5)
    assert {answer.message.message_type for answer in swarm.answers[before:]} <= {c.NAK}
    assert not swarm.duplicates


def test_a_replica_that_boots_first_after_a_power_cut_renews_no_longer_than_a_claim_lasts() -> None:
    """Its stored row outlasts the owner's claim, so it waits for its own takeover."""
    swarm = swarm_of(3)
    address = lease(swarm, 0)
    swarm.run_for(5)
    index = CONFIG.pool.index_of(address)
    (claimed_until,) = [x.expires_at for x in swarm.nodes[0]._components.table.ours.values() if x.index == index]
    swarm.stopped.update(range(3))
    swarm.run_until(claimed_until - LEASE_S / 2)
    swarm.restart(1)
    swarm.restart(2)
    swarm.run_for(2)
    assert renew(swarm, 1, address, 30) is None
    swarm.run_for(10)
    assert any(index in node.own_blocks(swarm.now) for node in swarm.nodes[1:])
    assert renew(swarm, 1, address, 31) == LEASE_S
