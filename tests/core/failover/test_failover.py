"""Outages of servers on one LAN, judged by what the clients are told."""

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.config import DEFAULT_LEAD_TIME_S as LEAD_S
from ddhcp.core.config import NEVER
from ddhcp.core.policy import INFINITE_LEASE_S, Network, Policy, Subnet
from ddhcp.core.state.replica_sets import JOINING
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.sim.disk import Disk
from support.failover_steps import either, health, pair, release
from support.roaming_helpers import message
from support.virtual_lan import FIRST_SERVER, LEASE_S, RANGE_SIZE, VirtualLan, mac

DOWN_S = 2 * LEASE_S + 100
ALL = 1000  # more clients than addresses


@pytest.mark.parametrize("lease_s", [300, 7 * 86400, INFINITE_LEASE_S])
def test_a_healthy_pair_grants_the_full_time_at_once_and_stores_it_twice(lease_s):
    lan, _ = pair(10, lease_time_s=lease_s)
    assert set(lan.granted.values()) == {lease_s}
    assert all(lan.storing(address) == [0, 1] for address in lan.held.values())
    lan.run_for(250)
    assert health(lan, 0) == health(lan, 1) == (0, ["up"])


@pytest.mark.parametrize("lease_s", [300, 7 * 86400])
def test_a_death_is_noticed_within_15_seconds(lease_s):
    lan, _ = pair(10, lease_time_s=lease_s, heartbeat_s=5)
    lan.kill(0)
    assert health(lan, 1) == (10, ["unreachable"])


@pytest.mark.first_case_quick
@either
@pytest.mark.parametrize(
    ("lease_s", "heartbeat_s"), [(20, 5), (LEASE_S, 60), pytest.param(7 * 86400, 6000, marks=pytest.mark.slow)]
)
def test_the_survivor_renews_at_full_length_for_good(a, b, lease_s, heartbeat_s):
    lan = VirtualLan(lease_time_s=lease_s, heartbeat_s=heartbeat_s)
    clients = lan.arrive(8)
    lan.stopped.add(a)
    assert lan.keep_renewing(clients, 4 * lease_s + 200) == {lease_s}
    assert health(lan, b) == (8, ["unreachable"])


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@either
@pytest.mark.parametrize("has_carrier", [True, False])
def test_the_survivor_serves_after_its_own_restart(a, b, has_carrier):
    lan, clients = pair(30)
    lan.kill(a)
    lan.restart(b, has_carrier=has_carrier)
    assert lan.keep_renewing(clients, LEASE_S) == {LEASE_S}
    assert health(lan, b) == (30, ["unreachable"])
    assert len(lan.arrive(20)) == 20
    assert lan.keep_renewing(clients, DOWN_S) == {LEASE_S}


@pytest.mark.slow
@either
def test_the_survivor_serves_without_carrier_on_the_sync_cable(a, b):
    lan, clients = pair(5, peer_down_after_s=DOWN_S)
    lan.feed(b, e.ServerLinkDown())
    lan.kill(a)
    assert lan.keep_renewing(clients, DOWN_S + LEASE_S) == {LEASE_S}
    assert len(lan.arrive(ALL)) == RANGE_SIZE - 5


@pytest.mark.first_case_quick
@either
@pytest.mark.parametrize("count", [0, 56, 110])
def test_after_a_clean_restart_a_survivor_has_all_leases_and_its_share(a, b, count):
    lan, clients = pair(count)
    lan.renew(clients)
    lan.feed(a, e.Stop())
    lan.run_for(5)
    lan.restart(a)
    lan.run_for(20)
    lan.kill(b)
    assert lan.renew(clients) <= {LEASE_S}
    assert 0.4 <= len(lan.arrive(ALL)) / (RANGE_SIZE - count) <= 0.6


@either
def test_leases_from_a_partition_are_short_until_they_are_replicated(a, b):
    lan, _ = pair(4)
    lan.partition(splits_lan=False)
    clients = lan.arrive(6, at=a)
    assert {lan.granted[client] for client in clients} == {LEAD_S}
    lan.restart(a)
    assert lan.renew(clients, at=a) == {LEAD_S}
    lan.partition(False)
    lan.run_for(70)
    lan.kill(a)
    assert lan.renew(clients) == {LEASE_S}


@pytest.mark.first_case_quick
@either
@pytest.mark.parametrize("is_empty", [True, False], ids=["empty", "snapshot"])
def test_a_lost_disk_is_refilled_and_survives_the_peers_death(a, b, is_empty):
    lan, clients = pair(10)
    disk = Disk() if is_empty else lan.disks[a].copy()
    clients += lan.arrive(20)
    lan.kill(a)
    lan.restart(a, disk)
    lan.run_for(15)
    clients += lan.arrive(30)
    assert len(clients) == 60
    lan.kill(b)
    assert lan.renew(clients) == {LEASE_S}
    lan.run_for(LEAD_S)
    assert lan.arrive(ALL)
    assert not lan.duplicates


@either
@pytest.mark.parametrize("is_empty", [True, False], ids=["empty", "snapshot"])
@pytest.mark.slow
@pytest.mark.first_case_in_ci
def test_what_only_a_lost_disk_knew_is_waited_out(a, b, is_empty):
    """A new lease runs for the lead time, a renewal for the lease time."""
    lan = VirtualLan()
    disk = Disk() if is_empty else lan.disks[a].copy()
    clients = lan.arrive(10)
    lan.run_for(LEASE_S - 100)
    lan.partition()
    assert lan.renew(clients, at=a) == {LEASE_S}
    assert lan.arrive(10, at=a)
    lan.restart(a, disk)
    lan.partition(False)
    for wait_s in (20, 300, LEAD_S, LEASE_S / 2):
        lan.run_for(wait_s)
        lan.arrive(ALL)
    assert not lan.duplicates
    lan.run_for(2 * LEASE_S)
    assert len(lan.arrive(ALL)) == RANGE_SIZE


@pytest.mark.slow
@either
def test_peer_down_yields_free_addresses_after_the_lead_time_and_expired_ones_after_a_lease(a, b):
    lan, clients = pair(10, peer_down_after_s=NEVER)
    lan.run_for(LEASE_S - 100)
    lan.partition()
    lan.renew(clients, at=a)
    lan.arrive(10, at=a)
    lan.kill(a)
    lan.feed(b, e.DeclarePeerDown(lan.addresses[a]))
    new = lan.arrive(ALL)
    lan.restart(b)
    lan.run_for(15)
    assert lan.renew(new) == {LEAD_S}  # the other may return too soon to know that it was replaced
    lan.keep_renewing(new, LEAD_S)
    assert lan.renew(new) == {LEASE_S}
    new += lan.arrive(ALL)
    assert len(new) == RANGE_SIZE - 10
    lan.run_for(15)
    lan.keep_renewing(new, LEASE_S)
    assert len(lan.arrive(ALL)) == 10
    assert not lan.duplicates


@pytest.mark.slow
@either
def test_a_server_that_was_declared_down_returns_with_its_old_disk(a, b):
    lan, _ = pair(20)
    lan.kill(a)
    lan.run_for(DOWN_S + 2 * LEASE_S)
    clients = lan.arrive(80)
    lan.restart(a)
    lan.run_for(30)
    assert health(lan, a) == health(lan, b) == (0, ["up"])
    lan.kill(b)
    assert lan.renew(clients) == {LEASE_S}
    assert len(lan.arrive(ALL)) >= 18
    assert not lan.duplicates


@pytest.mark.slow
@pytest.mark.parametrize("splits_lan", [True, False], ids=["never", "heard on the LAN"])
def test_a_long_partition_gives_no_duplicate(splits_lan):
    lan, clients = pair(10, peer_down_after_s=NEVER if splits_lan else None)
    lan.partition(splits_lan=splits_lan)
    for side in (0, 1):
        assert lan.keep_renewing(clients, 2 * DOWN_S, at=side) == {LEASE_S}
    assert len(lan.arrive(ALL, at=0) + lan.arrive(ALL, at=1)) == RANGE_SIZE - 10
    assert not lan.duplicates


@pytest.mark.slow
def test_after_a_wrong_declaration_one_client_keeps_each_address():
    lan, _ = pair(1, peer_down_after_s=DOWN_S)
    lan.expects_duplicates = True
    lan.partition()
    lan.run_for(DOWN_S + 2 * LEASE_S)
    clients = lan.arrive(70, at=0) + lan.arrive(70, at=1)
    assert lan.duplicates
    lan.partition(False)
    lan.run_for(90)
    for side in (0, 1):
        kept = [lan.held[client] for client in clients if lan.renew([client], at=side) != {0}]
        assert sorted(kept) == sorted({lan.held[client] for client in clients})
    assert len(lan.arrive(ALL)) == RANGE_SIZE - len(kept)


def test_a_member_that_agreed_to_an_end_does_not_renew():
    lan, (client,) = pair(1)
    lan.cut = lambda sender, receiver: sender == 1
    lan.exchange(c.RELEASE, client, 0, ciaddr=lan.held[client])
    lan.partition()
    lan.restart(1)
    assert lan.renew([client], at=1) == {0}
    assert lan.renew([client], at=0) == {LEASE_S}
    lan.partition(False)
    lan.run_for(70)
    lan.kill(0)
    assert lan.renew([client]) == {LEASE_S}


def test_a_server_that_cannot_commit_does_not_offer():
    lan, _ = pair(4)
    lan.feed(0, e.StoreHealth(False))
    assert lan.exchange(c.DISCOVER, 500, 0) is None
    assert len(lan.arrive(10)) == 10
    lan.feed(0, e.StoreHealth(True))
    assert lan.arrive(1, at=0)


@pytest.mark.slow
@pytest.mark.parametrize("keeps_disk", [True, False], ids=["new interface", "new machine"])
def test_a_server_with_another_address_takes_the_place_of_the_old_one(keeps_disk):
    lan, clients = pair(30, peer_down_after_s=DOWN_S)
    lan.kill(0)
    lan.addresses[0] = b"\xfe\x80" + bytes(13) + b"\x55"
    lan.restart(0, None if keeps_disk else Disk())
    lan.run_for(30)
    lan.kill(1)
    assert lan.keep_renewing(clients, DOWN_S + 2 * LEASE_S) == {LEASE_S}
    assert len(lan.arrive(ALL)) == RANGE_SIZE - 30
    assert not lan.duplicates


@pytest.mark.slow
def test_the_last_of_three_servers_renews_everything():
    lan, clients = pair(20, servers=3, peer_down_after_s=DOWN_S)
    lan.kill(0)
    clients += lan.arrive(20)
    assert set(lan.granted.values()) == {LEASE_S}
    lan.kill(1)
    assert lan.keep_renewing(clients, DOWN_S + 2 * LEASE_S) == {LEASE_S}
    assert len(lan.arrive(ALL)) == RANGE_SIZE - 40


@either
def test_a_range_within_one_block_is_shared(a, b):
    lan = VirtualLan(pool=Pool(0x0A000080, 28, 16))
    lan.kill(a)
    assert len(lan.arrive(ALL)) == 7


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("servers", "replicas"), [(3, 1), (5, 2)])
def test_partners_that_store_different_blocks_stop_passing_addresses(servers, replicas):
    lan = VirtualLan(servers, replicas=replicas)
    assert len(lan.arrive(30)) == 30
    lan.run_for(120)
    before = [dict(disk.leases) for disk in lan.disks]
    lan.run_for(60)
    assert [disk.leases for disk in lan.disks] == before


def replaced_pair():
    """Return a pair whose server 0 was declared down and replaced by another machine."""
    lan, clients = pair(60)
    lan.kill(0)
    former, lan.addresses[0] = lan.addresses[0], b"\xfe\x80" + bytes(13) + b"\x55"
    lan.restart(0, Disk())
    lan.run_for(30)
    lan.feed(1, e.DeclarePeerDown(former))
    lan.run_for(3)
    return lan, clients


@pytest.mark.slow
@either
def test_an_earlier_failure_does_not_prolong_the_next_takeover(a, b):
    lan, clients = replaced_pair()
    lan.kill(a)
    lan.restart(b)
    lan.run_for(30)
    lan.feed(b, e.DeclarePeerDown(lan.addresses[a]))
    assert LEAD_S < lan.nodes[b].inspect.redundancy(lan.now).takeover_s < LEAD_S + 30
    lan.run_for(LEAD_S + 30)
    assert len(lan.arrive(ALL)) == RANGE_SIZE - len(clients)
    assert (lan.renew(clients), lan.duplicates) == ({LEASE_S}, [])


@pytest.mark.slow
def test_an_earlier_failure_does_not_prolong_the_recovery_of_a_lost_disk():
    lan, clients = replaced_pair()
    lan.restart(1, Disk())
    lan.run_for(LEAD_S + 60)
    assert len(lan.arrive(ALL)) == RANGE_SIZE - len(clients)
    assert not lan.duplicates


@pytest.mark.slow
def test_leases_that_two_lost_servers_shared_are_waited_out():
    lan, _ = pair(60, servers=3)
    lan.cut = lambda sender, receiver: 2 in (sender, receiver)
    assert len(lan.arrive(10, at=0)) == 10
    for number in (0, 1):
        lan.kill(number)
        lan.feed(2, e.DeclarePeerDown(lan.addresses[number]))
        lan.run_for(LEAD_S + 30)
    assert lan.arrive(ALL)
    assert not lan.duplicates


def test_a_partner_behind_a_one_way_link_is_not_taken_for_a_classic_node():
    week_s = 7 * 86400
    lan, clients = pair(5, lease_time_s=week_s)
    lan.cut = lambda sender, receiver: sender == 0
    lan.restart(0)
    for _ in range(10):
        lan.run_for(600)
        assert lan.renew(clients, at=0) == {week_s}


def test_a_client_that_reboots_behind_a_broken_sync_cable_gets_its_servers_offer_first():
    lan = VirtualLan(heartbeat_s=5)
    lan.partition(splits_lan=False)
    lan.run_for(30)
    clients = lan.arrive(12)
    before = dict(lan.held)
    assert {tuple(lan.storing(address)) for address in before.values()} == {(0,), (1,)}
    assert all(lan.boot(client) for client in clients)
    assert lan.held == before


@pytest.mark.first_case_quick
@either
def test_a_server_that_cannot_commit_takes_no_claim_over(a, b):
    lan, clients = pair(60)
    claimed = lan.nodes[a].own_blocks(lan.now)
    lan.feed(b, e.StoreHealth(False))
    lan.kill(a)
    assert claimed.isdisjoint(lan.nodes[b].own_blocks(lan.now))
    lan.feed(b, e.StoreHealth(True))
    assert lan.renew(clients) == {LEASE_S}
    lan.run_for(15)
    assert claimed <= lan.nodes[b].own_blocks(lan.now)


@pytest.mark.slow
@either
def test_a_server_that_was_paused_beyond_its_claims_allocates_nothing_that_was_taken_over(a, b):
    lan, clients = pair(4)
    lan.kill(a)
    lan.keep_renewing(clients, DOWN_S + 2 * LEAD_S)
    clients += lan.arrive(100)
    lan.stopped.remove(a)
    lan.arrive(5, at=a)
    assert not lan.duplicates
    assert 0 not in lan.renew(clients, at=a)


@pytest.mark.first_case_quick
@either
def test_a_client_that_released_during_an_outage_can_return_afterwards(a, b):
    lan, clients = pair(6)
    lan.kill(a)
    lan.keep_renewing(clients, 1.2 * LEASE_S)
    lan.run_for(600)
    for client in clients:
        release(lan, client, b)
    lan.restart(a)
    lan.run_for(60)
    assert lan.renew(clients) == {LEASE_S}


def test_a_dead_partner_is_not_shown_as_up_when_the_carrier_returns():
    lan, _ = pair(10)
    lan.feed(1, e.ServerLinkDown())
    lan.kill(0)
    lan.feed(1, e.ServerLinkUp(lan.nodes[1].view().node_id[:6], lan.addresses[1]))
    assert health(lan, 1) == (10, ["unreachable"])


@pytest.mark.first_case_quick
@either
def test_a_server_keeps_its_share_while_its_client_link_is_down(a, b):
    lan, _ = pair(80)
    lan.feed(b, e.ClientLinkDown("client0"))
    lan.run_for(30)
    lan.kill(a)
    lan.feed(b, e.ClientLinkUp(lan.client_link(b)))
    assert len(lan.arrive(ALL)) >= (RANGE_SIZE - 80) // 3


@pytest.mark.slow
@either
def test_the_partner_of_a_server_without_client_link_can_lease_the_whole_range(a, b):
    lan, _ = pair(80)
    lan.feed(b, e.ClientLinkDown("client0"))
    assert len(lan.arrive(ALL, at=a)) >= RANGE_SIZE - 80


@pytest.mark.parametrize("servers", [2, 3])
@pytest.mark.slow
def test_a_long_lease_expires_although_a_restart_made_its_replicas_differ(servers):
    week_s = 7 * 86400
    lan = VirtualLan(servers, lease_time_s=week_s, heartbeat_s=3600)
    (client,) = lan.arrive(1)
    lan.run_for(5000)
    lan.restart(1)
    lan.run_for(week_s - 5100)
    assert len(lan.storing(lan.held[client])) == servers
    lan.run_for(week_s / 20)
    assert {node.inspect.record(lan.held[client]).state for node in lan.nodes} == {"expired"}


@pytest.mark.slow
@pytest.mark.parametrize("lender", [0, 1])
def test_a_lent_address_stays_held_when_its_lender_sees_the_request_to_the_borrower(lender):
    """One of the two servers has the last free address."""
    lan, _ = pair(RANGE_SIZE - 1)
    offer = lan.exchange(c.DISCOVER, 500, 1 - lender)
    selection = [(50, offer.yiaddr), (54, offer.server_identifier)]
    request = Message(
        xid=1, chaddr=offer.chaddr, options={53: bytes((c.REQUEST,))} | {k: v.to_bytes(4, "big") for k, v in selection}
    )
    lan.client_sends(lender, request)
    lan.client_sends(
        lender, Message(xid=2, chaddr=mac(501).ljust(16, b"\0"), secs=9, options={53: bytes((c.DISCOVER,))})
    )
    lan.run_for(0.8)
    assert lan.exchange(c.REQUEST, 500, 1 - lender, options=selection).message_type == c.ACK


@either
def test_the_survivor_serves_after_a_step_of_its_wall_clock(a, b):
    lan, clients = pair(20)
    lan.kill(a)
    lan.feed(b, e.ClockStoodStill(30 * 86400))
    lan.run_for(30)
    assert lan.renew(clients) == {LEASE_S}
    assert len(lan.arrive(30)) == 30


@pytest.mark.slow
@either
def test_in_never_mode_a_returning_server_grants_no_expired_lease_before_it_has_compared(a, b):
    lan, (sleeper, *_) = pair(4, peer_down_after_s=NEVER)
    lan.kill(a)
    lan.feed(b, e.DeclarePeerDown(lan.addresses[a]))
    lan.run_for(1.8 * LEASE_S)
    assert lan.held[sleeper] in {lan.held[client] for client in lan.arrive(ALL)}
    lan.partition()
    lan.restart(a)
    lan.run_for(3)
    assert lan.reboot([sleeper], a) == {0}


@pytest.mark.slow
def test_servers_that_reach_each_other_only_through_a_third_do_not_rejoin_in_a_loop():
    lan = VirtualLan(3, lease_time_s=300, heartbeat_s=5)
    clients = lan.arrive(6)
    lan.is_lan_split, lan.cut = True, lambda sender, receiver: {sender, receiver} == {0, 2}
    for second in range(1600):
        assert second % 100 or lan.renew(clients) == {300}
        lan.run_for(1)
        assert all(member.rank < 20 for each in lan.disks[1].replica_sets.values() for member in each.members)
    assert lan.renew(clients) == {300}
    assert not lan.duplicates


def test_restarts_do_not_keep_an_abandoned_lease_alive():
    lan, (client,) = pair(1, lease_time_s=3600)
    lan.kill(0)
    lan.run_for(3700)
    lan.restart(0)
    lan.run_for(3000)
    lan.restart(1)
    lan.run_for(1000)
    assert lan.storing(lan.held[client]) == []


@pytest.mark.parametrize("giaddr", [0, FIRST_SERVER + 10], ids=["on the link", "relayed"])
@pytest.mark.parametrize("code", [c.OPT_SERVER_ID, c.OPT_REQUESTED_ADDRESS])
def test_a_rebinding_client_that_names_its_dead_server_or_its_address_is_believed(code, giaddr):
    lan = VirtualLan(policy=Policy(subnets=(Subnet(Network(0x0A000000, 24), relays=(Network(0x0A000000, 24),)),)))
    lan.partition()
    (client,) = lan.arrive(1, at=1)
    lan.kill(1)
    lan.declare_down(1, at=0)
    address = lan.held[client]
    named = FIRST_SERVER + 1 if code == c.OPT_SERVER_ID else address
    options = {c.OPT_MESSAGE_TYPE: bytes((c.REQUEST,)), code: named.to_bytes(4, "big")}
    request = Message(xid=1000, chaddr=mac(client).ljust(16, b"\0"), ciaddr=address, giaddr=giaddr, options=options)
    lan.answers.clear()
    lan.client_sends(0, request, source=giaddr or address, destination=FIRST_SERVER if giaddr else c.BROADCAST_ADDRESS)
    lan.run_for(3)
    assert [(each.message.message_type, each.message.yiaddr) for each in lan.answers] == [(c.ACK, address)]


@pytest.mark.slow
def test_a_client_is_believed_if_its_server_died_while_the_survivor_was_joining_the_block():
    lan = VirtualLan(pool=Pool(0x0A000000, 24, 32))

    def is_joining():
        return any(x.state == JOINING for stored in lan.disks[1].replica_sets.values() for x in stored.members)

    lan.cut = lambda sender, receiver: is_joining()
    while not is_joining():
        assert lan.arrive(1, at=0)
    clients = lan.arrive(40, at=0)
    lan.kill(0)
    lan.run_for(180)  # until its last beacon no longer counts
    lan.declare_down(0, at=1)
    assert lan.renew(clients, at=1) == {LEAD_S}


def test_a_request_that_the_partner_forwards_late_does_not_displace_the_clients_next_one():
    lan = VirtualLan()
    lan.delay_s = 0.05
    offer = lan.exchange(c.DISCOVER, 1, at=1)
    lan.answers.clear()
    lan.client_sends(0, message(c.REQUEST, 1, 100, o50=offer.yiaddr))
    lan.client_sends(1, message(c.REQUEST, 1, 101, o50=offer.yiaddr, o54=offer.server_identifier))
    lan.run_for(1)
    assert (101, c.ACK) in [(answer.message.xid, answer.message.message_type) for answer in lan.answers]


@pytest.mark.parametrize("cut_off_s", [4, 14], ids=["unnoticed", "noticed"])
def test_a_server_borrows_from_a_partner_whose_claims_it_has_missed_at_its_start(cut_off_s: int) -> None:
    lan = VirtualLan(heartbeat_s=5.0)
    lan.arrive(4)
    lan.kill(0)
    lan.restart_with_new_disk(0)  # so that a wait withholds its own addresses
    lan.run_for(20)
    lan.partition()
    lan.stop(0)
    lan.restart(0)
    lan.run_for(cut_off_s)
    lan.partition(False)
    lan.run_for(15)
    assert lan.nodes[0].subnets.free_here() == 0
    assert lan.arrive(1, at=0)
