"""Lease replication in a mesh: who stores what, and how records travel."""

from collections import Counter
from dataclasses import replace

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.replication.replica_selection import MESH_REBOOT_S
from ddhcp.core.safeguards import Safeguard
from ddhcp.dhcp import constants as c
from ddhcp.sim.disk import Disk
from ddhcp.swarm import HeardClaim, Hearsay, SwarmCodec
from ddhcp.swarm import sync as wire
from ddhcp.swarm.sync import AddressRecord, BlockSection, Sync
from support.replicated_swarm import CONFIG, POOL, SERVER_ID, chaddr, crash, lease, message, offered
from support.virtual_swarm import VirtualSwarm

LEASE_S = CONFIG.lease_time_s


def claimed(count: int, config: NodeConfig = CONFIG, **faults: float) -> VirtualSwarm:
    swarm = VirtualSwarm(count, config, **faults)
    swarm.run_for(config.tentative_timeout_s + 1)
    return swarm


def last(swarm: VirtualSwarm) -> tuple[int, int | None, int]:
    answer = swarm.answers[-1]
    return answer.node, answer.message.message_type, answer.message.yiaddr


def sent_kinds(swarm: VirtualSwarm) -> Counter[str]:
    """How many messages of each kind all nodes have sent."""
    total: Counter[str] = Counter()
    for node in swarm.nodes:
        total.update(
            {k: v for k, v in node.statistics().items() if ".send_" in k and "pkg" not in k and "byte" not in k}
        )
    return total


def leased_on_disk(swarm: VirtualSwarm, node: int) -> dict[int, bytes]:
    return {row.address: row.chaddr for row in swarm.disks[node].leases.values() if row.state == "leased"}


@pytest.mark.parametrize(("count", "wanted"), [(0, 0), (1, 1), (2, 2), (9, 4)])
def test_a_lease_is_on_the_disks_of_k_peers_at_once(count: int, wanted: int) -> None:
    swarm = claimed(5, replace(CONFIG, replicas=count))
    address = lease(swarm, 0)
    swarm.run_for(0.1)
    assert len(swarm.storing(address)) == 1 + wanted
    for number in swarm.storing(address):
        row = swarm.disks[number].leases[address]
        assert (row.chaddr, row.expires_at) == (chaddr(1), pytest.approx(swarm.now + LEASE_S, abs=2))


def test_without_replication_nothing_is_sent() -> None:
    swarm = claimed(3, replace(CONFIG, without=frozenset({Safeguard.REPLICATION})))
    address = lease(swarm, 0)
    swarm.run_for(1)
    assert swarm.storing(address) == [0]
    assert sent_kinds(swarm)["direct.send_sync"] == 0


def test_nothing_is_sent_while_no_lease_changes() -> None:
    swarm = claimed(4)
    for client in range(1, 20):
        lease(swarm, client % 4, client)
    swarm.run_for(5)
    before = sent_kinds(swarm)
    swarm.run_for(280)
    assert set(sent_kinds(swarm) - before) == {"mcast.send_updateclaim"}


def test_renewals_share_a_message() -> None:
    swarm = claimed(3)
    addresses = [lease(swarm, 0, client) for client in range(1, 11)]
    swarm.run_for(100)
    before = sent_kinds(swarm)["direct.send_sync"]
    for client, address in enumerate(addresses, 1):
        swarm.client_sends(0, message(c.REQUEST, client, 50, ciaddr=address))
        swarm.run_for(1)
    renewed_at = swarm.now
    swarm.run_for(0.8 * (LEASE_S - 100))
    assert sent_kinds(swarm)["direct.send_sync"] - before == 2, "one segment for each replica"
    for node in swarm.nodes[1:]:
        assert min(row.expires_at for row in node.inspect.leases(0, 99, copies=True)[0]) > renewed_at + 0.9 * LEASE_S


def test_releases_and_declines_are_replicated() -> None:
    swarm = claimed(3)
    released, declined = lease(swarm, 0, 1), lease(swarm, 0, 2)
    swarm.client_sends(0, message(c.RELEASE, 1, ciaddr=released, o54=SERVER_ID))
    swarm.client_sends(0, message(c.DECLINE, 2, o50=declined, o54=SERVER_ID))
    swarm.run_for(1)
    for disk in swarm.disks:
        assert {row.address: row.state for row in disk.leases.values()} == {released: "released", declined: "declined"}


@pytest.mark.first_case_quick
@pytest.mark.parametrize("emptied", [0, 1])
def test_an_empty_disk_gets_a_block_that_needs_many_messages(emptied: int) -> None:
    swarm = claimed(2, replace(CONFIG, pool=Pool(0x0A000000, 20, 128)))
    held = {lease(swarm, 0, client): chaddr(client) for client in range(1, 110)}
    swarm.run_for(1)
    swarm.restart(emptied, Disk())
    swarm.run_for(3)
    assert leased_on_disk(swarm, emptied) == held


def test_an_unreachable_replica_is_replaced_and_the_surplus_leaves_when_it_returns() -> None:
    swarm = claimed(4, replace(CONFIG, lease_time_s=3600, lead_time_s=3600))
    address = lease(swarm, 0)
    swarm.run_for(1)
    gone = swarm.storing(address)[1]
    crash(swarm, gone)
    lease(swarm, 0, 2)
    swarm.run_for(MESH_REBOOT_S + 15)
    assert swarm.storing(address) == [0, 1, 2, 3]
    swarm.restart(gone)
    swarm.run_for(10)
    assert len(swarm.storing(address)) == 3
    before = sent_kinds(swarm)["direct.send_sync"]
    swarm.run_for(100)
    assert sent_kinds(swarm)["direct.send_sync"] == before


def test_a_dismissed_replica_is_taken_again_when_another_one_fails() -> None:
    swarm = claimed(4, replace(CONFIG, lease_time_s=3600, lead_time_s=3600))
    address = lease(swarm, 0)
    swarm.run_for(1)
    absent = swarm.storing(address)[1]
    crash(swarm, absent)
    lease(swarm, 0, 2)
    swarm.run_for(MESH_REBOOT_S + 15)
    swarm.restart(absent)
    swarm.run_for(10)
    crash(swarm, swarm.storing(address)[1])
    lease(swarm, 0, 3)
    swarm.run_for(MESH_REBOOT_S + 15)
    assert swarm.storing(address) == [0, 1, 2, 3]


def test_the_member_that_takes_a_block_over_restores_its_redundancy() -> None:
    swarm = claimed(4, replace(CONFIG, lease_time_s=3600, lead_time_s=3600))
    address = lease(swarm, 0)
    swarm.run_for(1)
    swarm.feed(0, e.Stop())
    swarm.run_for(MESH_REBOOT_S + 10)
    assert sum(POOL.index_of(address) in node.own_blocks(swarm.now) for node in swarm.nodes[1:]) == 1
    assert swarm.storing(address) == [0, 1, 2, 3]


def test_a_block_that_is_given_up_leaves_all_disks() -> None:
    tight = replace(CONFIG.pool, prefix_len=25)  # with room, the block would be kept for its absent client
    swarm = claimed(3, replace(CONFIG, pool=tight, spare_leases=0))
    swarm.client_sends(0, message(c.DISCOVER))
    swarm.run_for(5)
    lease(swarm, 0)
    swarm.run_for(1200)
    assert [disk.start_event().replica_sets + disk.start_event().leases for disk in swarm.disks] == [()] * 3


def test_a_block_that_a_non_member_had_meanwhile_is_held_when_it_is_adopted() -> None:
    """That node may have leased addresses of which nothing is known."""
    swarm = claimed(2)
    index = POOL.index_of(lease(swarm, 0))
    swarm.run_for(3)
    winner = SwarmCodec(b"\xff" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size)
    crash(swarm, 0)
    swarm.feed(1, e.SwarmReceived(winner.update_claim([(index, 60)]), STRANGER, True))
    swarm.run_for(100)
    (adopted,) = [log for _, log in swarm.logs if log.event == "block-adopted"]
    assert adopted.fields["held_seconds"]


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("seed", range(12))
def test_replicas_converge_despite_loss_and_reordering(seed: int) -> None:
    swarm = claimed(4, seed=seed)
    swarm.loss, swarm.jitter_s = swarm.rng.uniform(0, 0.4), swarm.rng.uniform(0, 0.5)
    held: dict[int, int] = {}
    for step in range(40):
        client = swarm.rng.randrange(1, 12)
        if client in held and swarm.rng.random() < 0.4:
            swarm.client_sends(0, message(c.RELEASE, client, 100 + step, ciaddr=held.pop(client), o54=SERVER_ID))
        else:
            held[client] = lease(swarm, 0, client)
        swarm.run_for(swarm.rng.random())
    swarm.loss = 0.0
    swarm.run_for(150)
    expected = {address: chaddr(client) for client, address in held.items()}
    assert [found for node in range(4) if (found := leased_on_disk(swarm, node))] == [expected] * 3


# -- what comes from outside ---------------------------------------------------------------------

STRANGER = b"\xfe\x80" + bytes(13) + b"\x77"


def receive(swarm: VirtualSwarm, number: int, index: int, address: int, *, addressee: bytes = b"") -> None:
    """Let node 0 receive segment ``number`` of a stranger, with one lease."""
    record = AddressRecord(address, 2, STRANGER)
    record.state, record.remaining_s, record.chaddr, record.identity = (
        wire.RECORD_LEASED,
        300,
        chaddr(number),
        b"\1%d" % number,
    )
    members = [(STRANGER, 0, 1, wire.NOT_LOST), (swarm.addresses[0], 1, 0, wire.NOT_LOST)]
    section = BlockSection(POOL.first_address(index), 7, STRANGER, members, wire.IS_USED)
    section.claim_s, section.records = 700, [record]
    segment = Sync(b"stranger", addressee or swarm.nodes[0]._context.incarnation, number, 1, 0, 1, 0, [section])
    codec = SwarmCodec(b"\x09" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size)
    swarm.feed(0, e.SwarmReceived(codec.write(segment), STRANGER, False))


def test_segments_are_applied_in_order() -> None:
    swarm, first = claimed(1), POOL.first_address(99)
    receive(swarm, 2, 99, first + 2)
    assert not leased_on_disk(swarm, 0)
    receive(swarm, 1, 99, first + 1)
    assert set(leased_on_disk(swarm, 0)) == {first + 1, first + 2}


def test_a_segment_for_an_earlier_incarnation_is_dropped() -> None:
    swarm = claimed(1)
    receive(swarm, 1, 99, POOL.first_address(99), addressee=b"previous")
    assert not leased_on_disk(swarm, 0)


def test_records_outside_their_block_or_the_pool_are_dropped() -> None:
    swarm = claimed(1)
    receive(swarm, 1, 60, POOL.first_address(50))
    receive(swarm, 2, 10**6, POOL.first_address(10**6))
    assert not leased_on_disk(swarm, 0)
    counters = swarm.nodes[0].statistics()
    assert (counters["swarm.drop.outside-pool"], counters["swarm.drop.replica-refused"]) == (1, 1)


def test_full_nodes_refuse_a_block_and_are_not_asked_again() -> None:
    swarm = claimed(4)
    for node in swarm.nodes[1:]:
        node._components.sync_receiver.capacity = 0
    address = lease(swarm, 0)
    swarm.run_for(200)
    assert swarm.storing(address) == [0]
    assert 3 <= sum(node.statistics().get("swarm.drop.replica-refused", 0) for node in swarm.nodes) <= 9
    assert swarm.nodes[0].inspect.redundancy(swarm.now).unreplicated == 1


# -- before the acknowledgement --------------------------------------------------------------------


def requested(swarm: VirtualSwarm, client: int = 1) -> int:
    """A client asks for the address it is offered; the answer may be on its way."""
    address = offered(swarm, 0, client)
    assert swarm.client_sends(0, message(c.REQUEST, client, o50=address, o54=SERVER_ID)) == []
    return address


def is_acked(swarm: VirtualSwarm, address: int) -> bool:
    return any(a.message.message_type == c.ACK and a.message.yiaddr == address for a in swarm.answers)


CAREFUL = replace(CONFIG, replicas_before_ack=1)


def test_an_ack_waits_for_a_replica_that_knows_the_lease() -> None:
    """Leases can be replicated before the ACK (M6)."""
    swarm = claimed(3, CAREFUL)
    address = requested(swarm)
    swarm.run_for(0.005)
    assert last(swarm) == (0, c.ACK, address)
    assert len(swarm.storing(address)) > 1
    assert "swarm.acks_unreplicated" not in swarm.nodes[0].statistics()


def test_one_repetition_is_waited_for_and_no_longer() -> None:
    swarm = claimed(3, CAREFUL)
    lease_before = requested(swarm, 1)
    swarm.run_for(1)
    swarm.cut = lambda sender, receiver: True
    address = requested(swarm, 2)
    assert address != lease_before
    swarm.run_for(0.59)
    assert not is_acked(swarm, address)
    swarm.run_for(0.02)
    assert is_acked(swarm, address)
    assert swarm.nodes[0].statistics()["swarm.acks_unreplicated"] == 1


def test_a_node_alone_does_not_wait() -> None:
    swarm = claimed(1, CAREFUL)
    lease(swarm, 0)


def test_stopping_answers_those_who_wait() -> None:
    swarm = claimed(2, CAREFUL)
    requested(swarm, 1)
    swarm.run_for(1)
    swarm.cut = lambda sender, receiver: True
    address = requested(swarm, 2)
    swarm.feed(0, e.Stop())
    assert last(swarm) == (0, c.ACK, address)


@pytest.mark.slow
def test_a_killed_owners_last_lease_is_known_if_it_was_acknowledged() -> None:
    for seed in range(10):
        swarm = claimed(3, CAREFUL, seed=seed)
        requested(swarm, 1)
        swarm.run_for(2)
        swarm.loss = 0.5
        address = requested(swarm, 2)
        while not is_acked(swarm, address):
            swarm.run_for(0.001)
        crash(swarm, 0)
        if "swarm.acks_unreplicated" in swarm.nodes[0].statistics():
            continue
        known = set(swarm.storing(address)) - {0}
        assert known


def test_a_record_leaves_only_after_the_commit() -> None:
    """Otherwise a replica could renew a lease that its allocator forgets in a crash."""
    swarm = claimed(2)
    lease(swarm, 0)
    segments = [effect for effect in swarm.feed(0, e.Wake()) if isinstance(effect, f.SendUnicast)]
    assert [(effect.durable, effect.binding) for effect in segments] == [(True, None)]


def test_a_paused_replica_that_was_declared_down_catches_up_without_a_client() -> None:
    swarm = claimed(4)
    address = lease(swarm, 0)
    swarm.run_for(5)
    paused = swarm.storing(address)[-1]
    crash(swarm, paused)
    swarm.run_for(LEASE_S)
    for number in {0, 1, 2, 3} - {paused}:
        swarm.feed(number, e.DeclarePeerDown(swarm.addresses[paused]))
    swarm.client_sends(0, message(c.REQUEST, ciaddr=address))
    swarm.run_for(30)
    added = lease(swarm, 0, client=2)
    swarm.stopped.remove(paused)
    swarm.run_for(2)
    disk = swarm.disks[paused]
    is_stored = added in disk.leases and disk.leases[added].chaddr == chaddr(2)
    assert is_stored or address not in disk.leases, "it is up to date or has left the set"


def test_an_owner_serves_after_a_clock_step_although_a_peer_is_dead() -> None:
    swarm = claimed(3)
    address = lease(swarm, 0)
    swarm.run_for(5)
    crash(swarm, 2)
    swarm.feed(0, e.ClockStoodStill(86400))
    swarm.run_for(15)
    assert POOL.index_of(address) in swarm.nodes[0].own_blocks(swarm.now)


def test_a_rank_that_cannot_be_exceeded_is_refused() -> None:
    swarm = claimed(2)
    address = lease(swarm, 0)
    swarm.run_for(5)
    index = POOL.index_of(address)
    members = [(swarm.addresses[0], 0xFFFFFFFF, 2, wire.NOT_LOST)]
    section = BlockSection(POOL.first_address(index), swarm.disks[0].replica_sets[index].epoch, members[0][0], members)
    receiver, sender = (node._context for node in swarm.nodes)
    corrupt = Sync(sender.incarnation, receiver.incarnation, 1000, 1000, 0, 0, 0, [section])
    swarm.feed(0, e.SwarmReceived(sender.codec.write(corrupt), swarm.addresses[1], False))
    assert swarm.nodes[0].statistics()["swarm.drop.replica-refused"] == 1
    assert lease(swarm, 0) == address


def test_a_late_report_of_its_own_claim_does_not_close_a_block_that_a_node_released() -> None:
    swarm = claimed(2)
    (index,) = swarm.nodes[0].own_blocks(swarm.now)
    swarm.feed(0, e.Reconfigure(replace(CONFIG, spare_leases=0)))
    swarm.run_for(2 * CONFIG.needless_timeout_s + 300)
    report = Hearsay((HeardClaim(index, 60_000, swarm.nodes[0].view().node_id, swarm.addresses[0]),))
    swarm.feed(0, e.SwarmReceived(swarm.nodes[1]._context.codec.write(report), swarm.addresses[1], False))
    assert swarm.nodes[0].inspect.block(index, swarm.now) is None
