"""A hold follows the stored terms of the lost server. No restart, join, edit or new disk shortens it."""

import zlib
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import AddressRange, ClientClass, Network, Policy, Profile, Reservation, Subnet
from ddhcp.core.pool import Pool
from ddhcp.core.state.ledger import MAX_ROWS
from ddhcp.core.state.ledger_encoding import read_ledger, write_ledger
from ddhcp.daemon.api.failover_commands import retire_peer
from ddhcp.daemon.health.waits import wait_rows
from ddhcp.store.backup import rollback_rows
from ddhcp.swarm.sync import Sync
from support.newcomers import NEW, after_service_alone, after_unheard_leases, perform, reserve
from support.virtual_lan import LEASE_S, RANGE_SIZE, VirtualLan, mac

LEAD_S = 600


def pair(**settings):
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8), **settings)
    lan.arrive(4)
    return lan


def free(lan):
    return sorted(set(range(0x0A000081, 0x0A0000FF)).difference(lan.held.values()))


def takeover_text(lan, server):
    rows = wait_rows(lan.nodes[server].inspect.redundancy(lan.now))
    return next(row["text"] for row in rows if row["addresses"] == "partners-free")


def last_wait_s(lan, server):
    return max((wait.ends_s for wait in lan.nodes[server].inspect.redundancy(lan.now).waits), default=0)


def assert_no_duplicate(lan):
    lan.arrive(RANGE_SIZE)
    assert lan.duplicates == []


def reinstall(lan, server):
    lan.restart_with_new_disk(server, lan.shared_config())
    lan.run_for(30)


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("survivor", "steps"), [(0, ""), (1, "retire"), (0, "retire join kill survivor-down")])
def test_a_new_disk_does_not_end_the_hold_for_leases_that_were_granted_alone(survivor, steps):
    lan = after_service_alone(survivor)
    perform(lan, survivor, steps)
    reinstall(lan, 1 - survivor)
    lan.run_for(LEAD_S + 100)
    assert_no_duplicate(lan)
    waits_s = [last_wait_s(lan, server) for server in lan.running()]
    assert 0.8 * LEASE_S < min(waits_s) <= max(waits_s) < LEASE_S
    lan.run_for(1.1 * LEASE_S)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE


@pytest.mark.slow
@pytest.mark.parametrize("lost", [0, 1])
def test_retiring_covers_a_server_that_has_run_unheard_since_its_clean_stop(lost):
    lan = pair(lease_time_s=900)
    lan.stop(lost)
    lan.run_for(500)
    lan.partition()
    lan.start(lost)
    assert lan.renew(list(lan.held), at=lost) == {900}
    lan.kill(lost)
    lan.partition(False)
    lan.retire(lost, at=1 - lost)
    reinstall(lan, lost)
    lan.run_for(LEAD_S + 50)
    assert_no_duplicate(lan)


def long_leases_for(clients):
    profile = Profile(lease_time_s=LEASE_S)
    return Policy(classes=(ClientClass("long", mac_prefixes=tuple(map(mac, clients)), profile=profile),))


@pytest.mark.first_case_quick
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("cure", ["reinstall", "peer-down"])
def test_the_timer_of_a_subnet_frees_no_longer_lease_that_was_granted_alone(survivor, cure):
    lost = 1 - survivor
    lan = pair(lease_time_s=300, policy=long_leases_for([900]))
    lan.stop(survivor)
    lan.reconfigure(policy=long_leases_for(range(30)))
    assert lan.renew(list(lan.held)) == {LEASE_S}
    assert len(lan.arrive(20)) == 20
    lan.kill(lost)
    lan.start(survivor)
    lan.run_for(1500)
    if cure == "reinstall":
        reinstall(lan, lost)
    else:
        lan.declare_down(lost, at=survivor)
    lan.run_for(LEAD_S + 100)
    assert_no_duplicate(lan)


@pytest.mark.slow
def test_merging_a_subnet_into_one_with_short_leases_does_not_shorten_the_hold(monkeypatch):
    monkeypatch.setattr("support.virtual_lan.FIRST_SERVER", 0x0A000102)
    ranges = (AddressRange(0x0A000181, 0x0A0001FE),)
    guests = Subnet(Network(0x0A000000, 24), profile=Profile(lease_time_s=300))
    home = Subnet(Network(0x0A000100, 24), ranges=ranges)
    lan = VirtualLan(pool=Pool(0x0A000180, 25, 8), policy=Policy(subnets=(guests, home)))
    lan.arrive(4)
    lan.stop(0)
    assert lan.renew(lan.arrive(60)) == {LEASE_S}
    lan.kill(1)
    lan.start(0)
    lan.run_for(120)
    lan.declare_down(1, at=0)
    lan.reconfigure(policy=Policy(subnets=(Subnet(Network(0x0A000000, 23), ranges=ranges),)))
    lan.run_for(700)
    assert_no_duplicate(lan)


@pytest.mark.slow
def test_end_wait_ends_that_hold():
    lan = after_service_alone(0)
    reinstall(lan, 1)
    lan.expects_duplicates = True  # the risk of ending the wait
    for server in (0, 1):
        lan.feed(server, e.EndWaits())
    lan.run_for(30)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4


@pytest.mark.slow
def test_the_hold_ends_when_the_missing_leases_come_back():
    lan = after_service_alone(0)
    perform(lan, 0, "retire join")
    lan.start(1)
    lan.run_for(60)
    assert [last_wait_s(lan, server) for server in lan.running()] == [0, 0, 0]
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 64


@pytest.mark.slow
@pytest.mark.parametrize(
    "then",
    [lambda lan: lan.start(1), lambda lan: lan.stop(1), VirtualLan.join, lambda lan: reinstall(lan, 0)],
    ids=["restart", "stop", "join", "second-disk"],
)
def test_the_short_leases_of_a_lost_store_are_held_for_the_lead_time(then):
    lan = after_unheard_leases(0)
    reinstall(lan, 1)
    lan.run_for(40)
    assert 0 < last_wait_s(lan, 1) < LEAD_S
    then(lan)
    assert_no_duplicate(lan)


def test_a_rolled_back_store_is_held_like_a_lost_one():
    lan = pair()
    backup = lan.disks[1].copy()
    for _ in range(4):
        lan.arrive(1)
        lan.run_for(5)
    lan.stop(0)
    assert len(lan.arrive(60)) == 60
    lan.kill(1)
    lan.start(0)
    lan.restart(1, backup)
    lan.run_for(LEAD_S + 100)
    assert_no_duplicate(lan)


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("raised_at", [[1], [0, 1]])
def test_the_hold_follows_the_lease_time_of_the_lost_server(raised_at, restarts):
    lan = pair(lease_time_s=900)
    lan.set_lease_time(LEASE_S, raised_at)
    lan.run_for(5)
    lan.stop(0)
    assert lan.renew(lan.arrive(40)) == {LEASE_S}
    lan.kill(1)
    lan.start(0)
    lan.declare_down(1, at=0)
    lan.set_lease_time(60)
    if restarts:
        lan.start(0)
    lan.run_for(1200)
    assert last_wait_s(lan, 0) == pytest.approx(1.02 * LEASE_S - 1200, abs=30)
    assert_no_duplicate(lan)


def test_the_hold_follows_the_lead_time_of_the_lost_server():
    lan = after_unheard_leases(0)
    lan.reconfigure(lead_time_s=20)
    lan.run_for(1)
    lan.start(0)
    lan.declare_down(1, at=0)
    assert last_wait_s(lan, 0) == pytest.approx(LEAD_S, abs=15)
    lan.run_for(60)
    assert_no_duplicate(lan)


@pytest.mark.parametrize("restarts", [False, True])
def test_a_server_uses_higher_terms_only_once_its_partner_has_stored_them(restarts):
    lan = pair(lease_time_s=900)
    known = list(lan.held)
    lan.partition()
    lan.reconfigure([1], lease_time_s=LEASE_S, lead_time_s=800)
    if restarts:
        lan.start(1)
    assert lan.renew(known, at=1) == {900}
    assert lan.renew(lan.arrive(2, at=1), at=1) == {LEAD_S}
    lan.partition(False)
    lan.run_for(70)
    assert lan.renew(known, at=1) == {LEASE_S}
    lan.kill(0)
    assert lan.renew(lan.arrive(2)) == {800}


def test_a_class_lengthens_no_lease_in_the_seconds_before_a_cut_is_noticed():
    lan = pair(lease_time_s=900)
    clients = list(lan.held)
    longer = ClientClass("long", mac_prefixes=tuple(map(mac, clients)), profile=Profile(lease_time_s=LEASE_S))
    lan.reconfigure(policy=Policy(classes=(longer,)))
    lan.run_for(5)
    lan.partition()
    assert lan.renew(clients + clients, at=1) == {LEAD_S}


@pytest.mark.slow
def test_a_host_gets_its_own_long_lease_time_only_with_a_replica():
    lan = pair(lease_time_s=900)
    profile = Profile(lease_time_s=20000)
    hosts = [Reservation((mac(host),), address=x, profile=profile) for host, x in enumerate(free(lan)[::20], 900)]
    lan.reconfigure(policy=Policy(reservations=tuple(hosts)))
    lan.run_for(140)
    assert lan.boot(900, at=1) == 20000
    lan.partition()
    assert {lan.boot(host, at=1) for host in range(901, 906)} <= {LEAD_S, 900}
    lan.kill(1)
    lan.retire(1, at=0)
    lan.reconfigure(policy=Policy())
    lan.run_for(1500)
    assert_no_duplicate(lan)


def test_hosts_get_the_addresses_that_a_partner_has_confirmed_a_second_before_its_death():
    lan = pair()
    hosts = dict(enumerate(free(lan)[::9], 900))
    lan.reconfigure(policy=Policy(reservations=tuple(Reservation((mac(x),), address=hosts[x]) for x in hosts)))
    lan.run_for(1)
    lan.kill(1)
    assert all(map(lan.boot, hosts))
    assert {host: lan.held[host] for host in hosts} == hosts


@pytest.mark.first_case_quick
@pytest.mark.parametrize("then", [lambda lan: lan.start(0), lambda lan: reinstall(lan, 1)], ids=["restart", "new-disk"])
def test_a_reservation_that_the_lost_store_never_had_takes_no_address_from_its_clients(then):
    lan = after_unheard_leases(0)
    hosts = reserve(lan, list(lan.held.values())[4::3])
    then(lan)
    for host in hosts:
        assert lan.boot(host) or lan.boot(host)
    assert lan.duplicates == []


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 1])
def test_a_replacement_that_joins_without_retire_serves_as_many_visitors_as_the_survivor_alone(survivor):
    served = []
    for joins in (False, True):
        lan = pair(lease_time_s=300, peer_down_after_s=3000, heartbeat_s=5)
        lan.kill(1 - survivor)
        lan.arrive(5)
        if joins:
            lan.join()
        lan.arrive(RANGE_SIZE)
        lan.run_for(350)
        served.append(len(lan.arrive(RANGE_SIZE)))
    assert served[1] >= served[0] > 30


@pytest.mark.slow
def test_servers_that_have_both_handed_over_are_held_for_the_lead_time_only():
    lan = pair()
    for old in (0, 1):
        lan.stop(old)
        lan.join()
    for old in (0, 1):
        lan.retire(old, at=NEW)
    lan.run_for(LEAD_S + 60)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4


def test_a_restored_server_tells_a_partner_that_was_stopped_before_the_backup_of_its_loss():
    lan = pair()
    lan.stop(0)
    backup = lan.disks[1].copy()
    assert len(lan.arrive(60)) == 60
    lan.kill(1)
    for row in list(rollback_rows(backup.start_event(), lan.now)):
        backup.apply(row)
    lan.start(0)
    lan.restart(1, backup)
    lan.run_for(LEAD_S + 100)
    assert_no_duplicate(lan)


@pytest.mark.slow
def test_a_full_ledger_forgets_its_oldest_losses_and_comes_to_rest():
    lan = pair()
    for number in range(MAX_ROWS + 4):
        reinstall(lan, number % 2)
    stored = [disk.node.ledger for disk in lan.disks]
    lan.run_for(LEAD_S + 100)
    assert [disk.node.ledger for disk in lan.disks] == stored
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4


@pytest.mark.slow
def test_the_terms_of_a_thousand_subnets_reach_the_partner_despite_loss():
    def subnets(first_s):
        networks = [Network(0x0A000000 + (number << 8), 24) for number in range(1000)]
        return Policy(
            subnets=tuple(Subnet(x, profile=Profile(lease_time_s=s)) for s, x in enumerate(networks, first_s))
        )

    lan = VirtualLan(pool=Pool(0x0A000000, 24, 32), policy=subnets(900))
    clients = lan.arrive(2)
    lan.loss = 0.2
    lan.reconfigure([1], policy=subnets(LEASE_S))
    lan.run_for(10)
    assert lan.renew(clients, at=1) == {LEASE_S}
    lan.kill(1)
    lan.forget_absence(0)
    lan.start(0)
    lan.declare_down(1, at=0)
    waits = lan.nodes[0].inspect.redundancy(lan.now).waits
    assert max(x.ends_s for x in waits if "10.0.0.0/24" in x.subnets) == pytest.approx(1.02 * LEASE_S, abs=10)


@pytest.mark.slow
def test_a_damaged_ledger_is_refused_or_read_but_raises_nothing():
    lan = after_service_alone(0)
    reinstall(lan, 1)
    node = lan.disks[0].node
    plain = zlib.decompress(node.ledger)
    assert len(read_ledger(node.ledger, node.address, 0.0).rows) == 2
    assert read_ledger(node.ledger[:-1], node.address, 0.0) is None
    size_in_0_7 = len(plain) - 4 - 3 * 8  # without the list of revisions
    for at in range(len(plain)):
        assert (read_ledger(zlib.compress(plain[:at]), node.address, 0.0) is None) == (at != size_in_0_7)
        found = read_ledger(zlib.compress(plain[:at] + b"\x7f\xff" + plain[at + 2 :]), node.address, 0.0)
        assert found is None or write_ledger(found, node.address, 0.0)


@pytest.mark.slow
def test_a_reinstall_after_a_handover_waits_only_the_lead_time_although_the_survivor_has_rebooted():
    lan = pair()
    lan.stop(1)
    lan.kill(0)
    lan.forget_absence(0)
    lan.start(0)
    reinstall(lan, 1)
    lan.run_for(LEAD_S + 30)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4


def test_the_advice_to_end_the_waits_names_every_lost_server():
    lan = pair()
    for server, name in enumerate(["cellar", "attic"]):
        lan.reconfigure([server], name=name)
    lan.stop(0)
    lan.kill(1)
    lan.start(0)
    perform(lan, 0, "retire join kill survivor-down restart")
    assert "missing from these stores: attic, cellar" in takeover_text(lan, NEW)


@pytest.mark.slow
def test_the_advice_to_end_the_waits_counts_the_former_store_of_a_server_that_is_lost_again():
    lan = after_service_alone(0)
    reinstall(lan, 1)
    lan.stopped.update((0, 1))
    lan.forget_absence(0)
    lan.start(0)
    lan.declare_down(1, at=0)
    text = takeover_text(lan, 0)
    assert "If this server lists every device" in text
    assert "former store" in text


def test_after_a_restore_no_server_takes_the_contact_of_the_lost_ones_for_a_reason_to_end_its_waits():
    lan = pair()
    backup = lan.disks[0].copy()
    lan.stopped.update((0, 1))
    for row in list(rollback_rows(backup.start_event(), lan.now)):
        backup.apply(row)
    lan.restart(0, backup)
    lan.run_for(30)
    perform(lan, 0, "retire join")
    for server in (0, NEW):
        assert "If this server lists every device" in takeover_text(lan, server)


def test_retire_on_a_replacement_says_that_the_survivor_may_shorten_its_wait():
    lan = pair()
    lan.kill(1)
    lan.join()
    evidence = SimpleNamespace(absentees=dict, latest={})
    answer = retire_peer(lan.nodes[NEW], partial(lan.feed, NEW), {"node": "fe80::2"}, evidence, lan.now)
    lan.run_for(10)
    assert last_wait_s(lan, NEW) < LEAD_S + 20 < answer["waits"][0]["ends_s"]
    assert "a shorter wait" in answer["takeover"]


@pytest.mark.slow
@pytest.mark.parametrize("then", [VirtualLan.join, lambda lan: reinstall(lan, 2)], ids=["join", "new-disk"])
def test_a_server_without_the_leases_is_not_the_missing_second_copy(then):
    lan = pair(servers=3, replicas=2)
    lan.cut, lan.is_lan_split = lambda sender, receiver: 0 in (sender, receiver), True
    lan.run_for(90)
    assert lan.renew(lan.arrive(60, at=1), at=1) == {LEASE_S}
    lan.stopped.update((1, 2))
    lan.partition(False)
    for lost in (1, 2):
        lan.declare_down(lost, at=0)
    then(lan)
    lan.run_for(LEAD_S + 100)
    assert_no_duplicate(lan)


@pytest.mark.interpreted
def test_a_rolled_back_partner_consents_to_nothing_before_it_knows_of_its_loss():
    """After the survivor's restart, the old disk can acknowledge the ledger before it is told the commit sequence."""
    lan = pair()
    backup = lan.disks[1].copy()
    for _ in range(4):
        lan.arrive(1)
        lan.run_for(40)
    lan.stopped.update((0, 1))
    lan.restart(1, backup)
    lan.restart(0)
    survivor, rolled_back = (node._components for node in lan.nodes)
    (channel,) = survivor.channels.all()
    send = survivor.context.send_extension

    def is_believed():
        return not survivor.channels.may_be_unaware_of_loss(channel.peer, rolled_back.context.incarnation)

    def send_all_but_the_news(destination, message, durable=False):
        send(destination, replace(message, seen=0) if isinstance(message, Sync) else message, durable)

    survivor.context.send_extension = send_all_but_the_news
    lan.run_for(1)
    assert channel.has_ledger
    assert not is_believed()
    survivor.context.send_extension = send
    lan.run_for(70)
    assert lan.logged("store-outdated") == {1}
    assert is_believed()
