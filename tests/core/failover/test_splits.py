"""By default a split of any length gives no address twice, and a survivor serves without an operator."""

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.bindings.late_ends import KEPT_FOR_S
from ddhcp.core.policy import AddressRange, Network, Policy, Reservation, Subnet, Subnet6
from ddhcp.dhcp import constants as c
from support.dhcp6 import NA, SUBNET, Lan6, addresses
from support.dhcp6 import address as address6
from support.failover_steps import LEAD_S, either, notice
from support.virtual_lan import VirtualLan, mac
from support.watched_lan import WatchedLan

HOUR_S = 3600
SIZE = 30
EXPIRED_S = HOUR_S + 300
STRANGER = 999


def site(kind=VirtualLan, **settings):
    return kind(**{"pool": Pool(0x0A000080, 27, 8), "lease_time_s": HOUR_S, "heartbeat_s": 120, **settings})


def policy(last, *hosts):
    subnet = Subnet(Network(0x0A000000, 24), ranges=(AddressRange(0x0A000081, last),))
    return Policy(subnets=(subnet,), reservations=hosts)


def split(lan):
    lan.partition()
    notice(lan)


def let_leases_end(lan):
    lan.run_for(LEAD_S + 60)


def regulars(lan, count):
    """Let devices come twice, and leave."""
    devices = lan.arrive(count)
    lan.run_for(EXPIRED_S)
    assert are_served_at(lan, devices, None)
    lan.run_for(EXPIRED_S)
    return devices


def kept(lan):
    """Return how many addresses the running servers count as kept."""
    return {room.kept for number in lan.running() for room in lan.nodes[number].subnets.room.ipv4(lan.now)}


def are_served_at(lan, devices, at):
    had = {device: lan.held[device] for device in devices}
    return all(lan.boot(device, at) and lan.held[device] == had[device] for device in devices)


# --- no duplicate -----------------------------------------------------------------------------------


@pytest.mark.slow
def test_partners_do_not_declare_each_other_down():
    lan = site()
    lan.arrive(4)
    split(lan)
    lan.run_for(12 * HOUR_S)
    assert (lan.phases(0), lan.phases(1)) == (["interrupted"], ["interrupted"])
    assert len(lan.arrive(SIZE, at=0)) + len(lan.arrive(SIZE, at=1)) == SIZE - 4


@either
@pytest.mark.parametrize("restarts", [False, True])
def test_a_device_that_changes_sides_is_not_believed(a, b, restarts):
    lan = site()
    split(lan)
    (roamer,) = lan.arrive(1, at=a)
    if restarts:
        lan.kill(b)
        lan.forget_absence(b)
        lan.start(b)
        lan.run_for(120)
    assert lan.renew([roamer], at=b) == lan.reboot([roamer], at=b) == {0}
    left = lan.held[roamer]
    assert lan.exchange(c.DISCOVER, roamer, b, options=[(50, left)]).yiaddr != left


def test_a_server_that_is_back_in_a_split_gives_no_stranger_a_lease_that_has_ended_there():
    lan = site()
    (resident,) = lan.arrive(1)
    lan.run_for(30)
    split(lan)
    lan.kill(1)
    lan.keep_renewing([resident], 2 * HOUR_S, at=0)
    lan.start(1)
    lan.run_for(120)
    lan.held[STRANGER] = lan.held[resident]
    assert lan.renew([STRANGER], at=1) == {0}


@pytest.mark.first_case_quick
@either
@pytest.mark.parametrize("address", [0x0A000084, 0x0A0000A3])  # in a block that is stored, and in one that is not
@pytest.mark.parametrize(("is_noticed", "restarts"), [(False, False), (True, True)])
def test_a_range_that_grows_over_a_former_reservation_in_a_split_spares_its_host(a, b, address, restarts, is_noticed):
    lan = site(policy=policy(0x0A000082, Reservation((mac(STRANGER),), address=address)))
    lan.partition()
    if is_noticed:
        notice(lan)
    lan.reconfigure([a], policy=policy(0x0A000082))
    notice(lan)
    assert lan.boot(STRANGER, at=b)
    if restarts:
        lan.start(a)
        lan.run_for(120)
    lan.reconfigure([a], policy=policy(0x0A0000A7))
    lan.run_for(20)
    assert lan.held[STRANGER] == address
    assert address not in {lan.held[each] for each in lan.arrive(40, at=a)}
    lan.partition(False)
    lan.reconfigure(policy=policy(0x0A0000A7))
    lan.run_for(EXPIRED_S)
    assert len(lan.arrive(40)) == 39


@either
def test_a_partner_that_is_last_heard_just_after_an_edit_may_have_missed_it(a, b):
    address = 0x0A0000A3
    lan = site(policy=policy(0x0A000082, Reservation((mac(STRANGER),), address=address)))
    lan.reconfigure([a], policy=policy(0x0A000082))
    lan.run_for(1)
    lan.arrive(1, at=b)
    split(lan)
    assert lan.boot(STRANGER, at=b)
    lan.reconfigure([a], policy=policy(0x0A0000A7))
    lan.run_for(20)
    assert lan.held[STRANGER] == address
    assert address not in {lan.held[each] for each in lan.arrive(40, at=a)}


@pytest.mark.first_case_quick
@either
@pytest.mark.parametrize("last", ["104", "11c"])
@pytest.mark.parametrize(("is_noticed", "restarts"), [(False, False), (True, True)])
def test_an_ipv6_range_spares_that_host_too(a, b, last, is_noticed, restarts):
    def subnets(end):
        return (Subnet6(SUBNET.network, ranges=(addresses("2001:db8:1::100", f"2001:db8:1::{end}"),)),)

    reserved = f"2001:db8:1::{last}"
    lan = Lan6(policy=Policy(subnets6=subnets("101")), lease_time_s=HOUR_S)
    host = lan.client(kinds=(NA,), at=b)
    lan.edit(reservations=(Reservation(duids=(host.duid,), address6=address6(reserved)),))
    lan.run_for(30)
    lan.partition()
    if is_noticed:
        notice(lan)
    lan.edit(a, reservations=())
    notice(lan)
    assert host.boot() == [reserved]
    if restarts:
        lan.start(a)
        lan.run_for(120)
    lan.edit(a, subnets6=subnets("11f"))
    lan.run_for(20)
    assert [reserved] not in [lan.client(kinds=(NA,), at=a).boot() for _ in range(32)]
    lan.partition(False)
    lan.edit(reservations=(), subnets6=subnets("11f"))
    lan.run_for(EXPIRED_S)
    assert all(lan.client(kinds=(NA,)).boot() for _ in range(32))


@pytest.mark.parametrize("cut", [split, VirtualLan.partition])
def test_an_address_that_leaves_the_range_in_a_split_goes_to_no_host_while_the_partner_leases_it(cut):
    lan = site(policy=policy(0x0A00009E))
    cut(lan)
    lan.reconfigure([0], policy=policy(0x0A000081))
    notice(lan)
    taken = max(lan.held[device] for device in lan.arrive(SIZE, at=1))
    lan.reconfigure([0], policy=policy(0x0A000081, Reservation((mac(STRANGER),), address=taken)))
    lan.run_for(20)
    lan.boot(STRANGER, at=0)
    assert lan.held.get(STRANGER) != taken


@pytest.mark.parametrize("address", [0x0A000084, 0x0A00008B, 0x0A000093, 0x0A00009B])
def test_an_address_that_left_the_range_before_a_split_goes_to_a_host_at_once(address):
    lan = site(policy=policy(0x0A00009E))
    lan.reconfigure(policy=policy(0x0A000081))
    lan.run_for(300)
    split(lan)
    lan.reconfigure([0], policy=policy(0x0A000081, Reservation((mac(STRANGER),), address=address)))
    assert lan.boot(STRANGER, at=0)
    assert lan.held[STRANGER] == address


# --- a survivor reuses what it has leased alone -----------------------------------------------------


def crash(lan):
    lan.start(0)


def restart(lan):
    lan.stop(0)
    lan.start(0)


def step_the_clock(lan):
    lan.feed(0, e.ClockStoodStill(60.0))
    lan.run_for(20)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("mishap", [lambda lan: None, crash, restart, step_the_clock])
def test_a_survivor_reuses_its_addresses(mishap):
    lan = site()
    lan.kill(1)
    share = len(lan.arrive(SIZE))
    mishap(lan)
    lan.run_for(HOUR_S)
    assert len(lan.arrive(SIZE)) == share >= SIZE / 3


def test_a_survivor_reuses_an_address_that_it_has_found_in_use():
    lan = site(WatchedLan)
    lan.kill(1)
    lan.users = dict.fromkeys(range(0x0A000081, 0x0A00009F), STRANGER)
    assert not lan.arrive(1)
    assert lan.logged("address-in-use")
    lan.users = {}
    lan.run_for(lan.nodes[0].config.policy.conflicts.probation_s + HOUR_S)
    assert not [row for row in lan.disks[0].leases.values() if row.state == "declined"]


@pytest.mark.parametrize("is_ack_lost", [False, True])
def test_a_lease_that_the_partner_may_have_stored_is_not_reused_after_a_restart(is_ack_lost):
    lan = site()
    split(lan)
    (device,) = lan.arrive(1, at=0)
    lan.cut = lambda sender, receiver: is_ack_lost and sender == 1 and bool(lan.storing(lan.held[device])[1:])
    lan.run_for(140)
    assert lan.storing(lan.held[device]) == [0, 1]
    split(lan)
    lan.start(0)
    lan.keep_renewing([device], 2 * HOUR_S, at=1)
    assert lan.held[device] not in {lan.held[each] for each in lan.arrive(SIZE, at=0)}


def test_a_partner_that_has_declared_this_server_down_may_have_believed_its_clients():
    lan = site()
    split(lan)
    (roamer,) = lan.arrive(1, at=0)
    lan.declare_down(0, at=1)
    assert lan.renew([roamer], at=1) != {0}
    lan.partition(splits_lan=False)
    lan.run_for(2 * LEAD_S)
    assert lan.nodes[0].inspect.record(lan.held[roamer]).state == "kept"


def test_a_host_that_has_got_its_address_on_both_sides_keeps_it_when_one_side_drops_the_reservation():
    lan = site()
    lan.run_for(130)
    leases = lan.nodes[0]._components.leases
    address = next(x for x in range(0x0A000081, 0x0A00009F) if leases.is_available_to(x, b"", b""))
    lan.reconfigure(policy=Policy(reservations=(Reservation((mac(STRANGER),), address=address),)))
    lan.run_for(130)
    split(lan)
    assert lan.boot(STRANGER, at=0) == lan.boot(STRANGER, at=1) == HOUR_S
    lan.reconfigure([0], policy=Policy())
    lan.keep_renewing([STRANGER], 2 * HOUR_S, at=1)
    assert address not in {lan.held[each] for each in lan.arrive(SIZE, at=0)}


# --- regulars ---------------------------------------------------------------------------------------


@pytest.mark.first_case_quick
@either
def test_either_side_serves_all_regulars_after_a_weekend(a, b):
    lan = site(heartbeat_s=HOUR_S, lead_time_s=HOUR_S)
    devices = regulars(lan, 22)
    lan.run_for(2 * 86400)
    split(lan)
    assert are_served_at(lan, devices, a)
    assert lan.arrive(1, at=b)


@pytest.mark.parametrize(("count", "expected"), [(SIZE // 2, 0), (SIZE // 2 + 1, SIZE // 2 + 1)])
def test_nothing_is_kept_unless_the_range_gets_over_half_full(count, expected):
    lan = site()
    regulars(lan, count)
    assert kept(lan) == {expected}


def test_a_restart_keeps_nothing_in_a_range_that_is_half_empty():
    lan = site()
    lan.arrive(14)
    lan.start(0, 1)
    lan.run_for(2 * EXPIRED_S)
    assert kept(lan) == {0}


@pytest.mark.slow
def test_kept_addresses_alone_do_not_count_as_a_full_range():
    lan = site(pool=Pool(0x0A000080, 26, 8), heartbeat_s=HOUR_S, lead_time_s=HOUR_S)
    daily = regulars(lan, 32)
    for day in range(5):
        lan.run_for(86400 - 2 * EXPIRED_S)
        for half in (daily[:16], daily[16:]):
            assert are_served_at(lan, half, None)
            lan.run_for(EXPIRED_S)
        assert kept(lan) == {32 if day < 3 else 0}


@pytest.mark.slow
def test_visitors_leave_their_addresses_to_the_survivor():
    lan = site()
    lan.keep_renewing(lan.arrive(20), 5 * HOUR_S)
    lan.run_for(EXPIRED_S)
    split(lan)
    assert len(lan.arrive(SIZE, at=0)) + len(lan.arrive(SIZE, at=1)) == SIZE


@pytest.mark.slow
def test_an_absent_regular_is_shown_and_counted_as_expired_until_its_binding_ends():
    lan = site(heartbeat_s=HOUR_S, lead_time_s=HOUR_S)
    address = lan.held[regulars(lan, 16)[0]]
    for node in lan.nodes:
        assert node.inspect.record(address).state == "expired"
        assert [(room.used, room.free, room.kept) for room in node.subnets.room.ipv4(lan.now)] == [(0, SIZE, 16)]
    assert lan.disks[0].leases[address].state != "expired"
    lan.run_for(KEPT_FOR_S)
    assert [disk.leases[address].state for disk in lan.disks] == ["expired", "expired"]


@pytest.mark.first_case_quick
@pytest.mark.parametrize("at", [None, 0, 1])
def test_absent_regulars_keep_no_new_device_waiting(at):
    lan = site()
    regulars(lan, 20)
    assert len(lan.arrive(SIZE, at)) == SIZE


@pytest.mark.slow
def test_partners_that_store_different_blocks_keep_no_new_device_waiting_either():
    lan = site(servers=3, replicas=1)
    regulars(lan, 24)
    assert len(lan.arrive(SIZE)) == SIZE


@pytest.mark.slow
@either
def test_a_clean_stop_hands_the_kept_addresses_over(a, b):
    lan = site()
    (resident, *_) = regulars(lan, 24)
    assert lan.boot(resident)
    lan.stop(b)
    assert lan.phases(a) == ["stopped"]
    lan.start(a)
    guests = lan.arrive(SIZE)
    assert len(guests) >= 23
    lan.kill(a)
    lan.start(b)
    lan.run_for(120)
    assert lan.renew([resident]) != {0}
    assert not {lan.boot(device) and lan.held[device] for device in range(2, 25)} & {lan.held[x] for x in guests}


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("servers", "order"), [(2, (0, 1)), (2, (1, 0)), (3, (0, 1, 2))])
def test_routine_restarts_cost_regulars_nothing(servers, order):
    lan = site(servers=servers)
    devices = regulars(lan, 22)
    for number in order:
        lan.stop(number)
        lan.run_for(60)
        assert kept(lan) == {0}
        lan.start(number)
        lan.run_for(60)
        assert kept(lan) == {22}
    split(lan)
    assert are_served_at(lan, devices, order[0])


@pytest.mark.slow
def test_an_address_that_was_reused_during_a_stop_is_not_kept_again():
    lan = site()
    regulars(lan, 22)
    lan.stop(1)
    guests = lan.arrive(20)
    lan.run_for(EXPIRED_S)
    assert are_served_at(lan, guests[:16], 0)
    lan.start(1)
    assert lan.renew(guests[:16], at=1) == {HOUR_S}
    assert {lan.nodes[1].inspect.is_kept(lan.held[guest]) for guest in guests} == {False}


@pytest.mark.slow
def test_a_kept_address_that_the_partner_has_not_stored_again_is_leased_for_the_lead_time():
    lan = site()
    (device, *_) = regulars(lan, 22)
    lan.stop(1)
    lan.cut = lambda sender, receiver: lan.nodes[0].inspect.is_kept(lan.held[device])
    lan.restart(1)
    lan.run_for(2)
    assert lan.nodes[0].inspect.is_kept(lan.held[device])
    assert lan.boot(device, at=0) == LEAD_S


@pytest.mark.slow
@pytest.mark.parametrize(("restarts", "wait_s"), [(False, LEAD_S), (True, HOUR_S)])
def test_the_wait_that_is_named_for_kept_addresses_is_the_real_one(restarts, wait_s):
    lan = site()
    regulars(lan, 20)
    lan.run_for(300)
    lan.kill(1)
    if restarts:
        lan.start(0)
        lan.run_for(120)
    named_s = lan.nodes[0].inspect.forecast.of_kept_addresses(lan.now).wait_s
    assert named_s == pytest.approx(wait_s, rel=0.05)
    lan.declare_down(1, at=0)
    lan.run_for(named_s - 60)
    assert kept(lan) == {20}
    lan.run_for(60)
    assert kept(lan) == {0}


@pytest.mark.slow
def test_a_reservation_takes_an_absent_regulars_address_at_once():
    lan = site()
    address = lan.held[regulars(lan, 16)[0]]
    lan.reconfigure(policy=Policy(reservations=(Reservation((mac(STRANGER),), address=address),)))
    lan.run_for(6)
    assert lan.boot(STRANGER)
    assert lan.held[STRANGER] == address


def test_peer_down_frees_the_addresses_of_absent_regulars_after_the_lead_time():
    lan = site()
    regulars(lan, 20)
    lan.run_for(300)
    split(lan)
    returned = lan.held[1]
    assert lan.boot(1, at=1) == LEAD_S
    lan.kill(1)
    lan.run_for(60)
    lan.renew([1], at=0)
    lan.declare_down(1, at=0)
    assert returned not in {lan.held[each] for each in lan.arrive(2)}
    let_leases_end(lan)
    assert len(lan.arrive(SIZE)) >= SIZE - 2


def test_a_moment_of_contact_does_not_show_that_a_lease_has_expired_at_the_partner():
    lan = site()
    (device,) = lan.arrive(1)
    lan.run_for(300)
    split(lan)
    lan.keep_renewing([device], 2 * HOUR_S, at=1)
    (partner,) = lan.nodes[0]._components.peers.partners.values()
    lan.cut = lambda sender, receiver: not partner.has_failed
    lan.run_for(140)
    lan.partition()
    assert lan.nodes[0].inspect.record(lan.held[device]).state == "kept"
    assert lan.renew([device], at=1) == {HOUR_S}
    lan.kill(1)
    lan.declare_down(1, at=0)
    let_leases_end(lan)
    assert len(lan.arrive(SIZE)) == SIZE - 1


def test_peer_down_waits_for_a_lease_that_expired_only_after_the_split():
    lan = site()
    (device,) = lan.arrive(1)
    lan.run_for(300)
    split(lan)
    lan.run_for(EXPIRED_S)
    assert lan.boot(device, at=1) == HOUR_S
    lan.kill(1)
    lan.declare_down(1, at=0)
    let_leases_end(lan)
    assert len(lan.arrive(SIZE)) == SIZE - 1
