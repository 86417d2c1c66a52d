"""After an edit of the configuration, a client has a valid address after one refusal at most."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.policy import AddressRange, ClientClass, Network, Policy, Reservation, Subnet
from ddhcp.dhcp import constants as c
from support.repetitions import repeated_after
from support.segment import address
from support.virtual_lan import FIRST_SERVER, mac
from support.watched_lan import WatchedLan

LOW = AddressRange(address("10.0.0.130"), address("10.0.0.169"))
HIGH = AddressRange(address("10.0.0.200"), address("10.0.0.239"))


@pytest.mark.parametrize("servers", [1, 2])
def test_clients_move_to_a_changed_range(servers):
    lan = WatchedLan(servers, policy=Policy(ranges=(LOW,)))
    clients = lan.arrive(10)
    lan.edit(Policy(ranges=(HIGH,)))
    assert lan.renew(clients) == {0}
    assert all(lan.boot(client) for client in clients)
    assert all(lan.held[client] in HIGH for client in clients)


@pytest.mark.parametrize("servers", [1, 2])
def test_a_host_whose_reservation_is_removed_gets_an_address_of_the_range(servers):
    lan = WatchedLan(servers, policy=Policy(ranges=(LOW,), reservations=(Reservation((mac(1),), address=HIGH.first),)))
    assert lan.boot(1)
    assert lan.held[1] == HIGH.first
    lan.edit(Policy(ranges=(LOW,)))
    assert lan.renew([1]) == {0}
    assert lan.boot(1)
    assert lan.held[1] in LOW


@pytest.mark.first_case_quick
@pytest.mark.parametrize("field", ["o50", "ciaddr"])
def test_a_server_that_returns_with_the_old_range_leaves_the_new_leases_to_its_partner(field):
    lan = WatchedLan(2, policy=Policy(ranges=(LOW,)))
    lan.kill(1)
    lan.edit(Policy(ranges=(AddressRange(LOW.first, HIGH.last),)), at=0)
    outside = {client: lan.held[client] for client in lan.arrive(60) if lan.held[client] not in LOW}
    assert outside
    lan.restart(1)
    for wait_s in (0, 30):
        lan.run_for(wait_s)
        for client, held in outside.items():
            assert lan.kinds(c.REQUEST, client, **{field: held}) == {c.ACK}
    lan.kill(0)
    assert lan.kinds(c.REQUEST, client, **{field: held}) == {c.NAK}, "nobody else is left to answer"


def test_a_new_member_of_a_class_moves_to_its_range_when_it_restarts():
    lan = WatchedLan(1, policy=Policy(ranges=(LOW,)))
    held = lan.join(1)
    lan.edit(Policy(ranges=(LOW,), classes=(ClientClass("phones", mac_prefixes=(mac(1),), ranges=(HIGH,)),)))
    lan.run_for(30)
    assert lan.kinds(c.REQUEST, 1, ciaddr=held) == {c.ACK}
    assert lan.kinds(c.REQUEST, 1, o50=held) == {c.NAK}
    assert lan.join(1, wish=held) in HIGH


@pytest.mark.parametrize("servers", [1, 2])
@pytest.mark.parametrize("is_rebooting", [False, True])
def test_a_member_moves_to_a_class_range_of_which_no_block_is_claimed(servers, is_rebooting):
    remote, relay = Network(address("10.9.0.0"), 24), address("10.9.0.1")
    subnet = Subnet(remote, ranges=(AddressRange(relay + 9, relay + 29),), relays=(Network(relay),))
    phones = ClientClass("phones", mac_prefixes=(mac(1),), ranges=(AddressRange(relay + 199, relay + 219),))
    lan = WatchedLan(servers, policy=Policy(subnets=(subnet,)), pool=Pool(0x0A000080, 25, 32).including([remote.span]))
    held = lan.join(1, giaddr=relay)
    lan.edit(Policy(subnets=(subnet,), classes=(phones,)))
    if is_rebooting:
        assert lan.kinds(c.REQUEST, 1, o50=held, giaddr=relay) == {c.NAK}
    assert lan.join(1, wish=held, giaddr=relay) in phones.ranges[0]


@pytest.mark.first_case_quick
@pytest.mark.parametrize("after_s", [0, 0.3, 1, 2, 3])
@pytest.mark.parametrize("at", [0, 1])
def test_a_member_gets_no_ordinary_address_while_the_partners_divide_a_new_class_range(after_s, at):
    one_block = AddressRange(address("10.0.0.224"), address("10.0.0.240"))
    lan = WatchedLan(policy=Policy(ranges=(LOW,)))
    policy = Policy(ranges=(LOW,), classes=(ClientClass("phones", mac_prefixes=(mac(1), mac(2)), ranges=(one_block,)),))
    for number in (0, 1):
        lan.feed(number, e.Reconfigure(replace(lan.nodes[number].config, policy=policy)))
    offers = lan.tell(c.DISCOVER, 2, 1 - at, wait_s=after_s) + lan.tell(c.DISCOVER, 1, at, wait_s=0.1)
    offers += lan.tell(c.DISCOVER, 1, at, wait_s=8)
    assert {offer.yiaddr in one_block for offer in offers} == {True}


def test_a_member_gets_an_ordinary_address_while_the_rest_of_its_range_is_at_a_dead_partner():
    small = AddressRange(address("10.0.0.224"), address("10.0.0.227"))
    lan = WatchedLan(policy=Policy(ranges=(LOW,), classes=(ClientClass("a", mac_prefixes=(b"\2",), ranges=(small,)),)))
    lan.arrive(1)
    lan.run_for(10)
    lan.kill(1)
    assert len(lan.arrive(5)) == 5


@pytest.mark.parametrize("servers", [1, 2])
def test_a_client_in_a_class_range_moves_to_a_new_reservation_when_it_renews(servers):
    policy = Policy(ranges=(LOW,), classes=(ClientClass("phones", mac_prefixes=(mac(1),), ranges=(HIGH,)),))
    lan = WatchedLan(servers, policy=policy)
    held = lan.join(1)
    assert held in HIGH
    lan.edit(replace(policy, reservations=(Reservation((mac(1),), address=LOW.last + 5),)))
    assert c.NAK in lan.kinds(c.REQUEST, 1, ciaddr=held) | lan.kinds(c.REQUEST, 1, ciaddr=held)
    assert lan.join(1) == LOW.last + 5


CLIENTS = range(1, 9)


def random_policy(rng, held):
    """Return a policy, and for each client the addresses that it allows."""
    first = address("10.0.0.130") + rng.randrange(60)
    common = AddressRange(first, first + rng.randrange(24, 40))
    special = AddressRange(address("10.0.0.232"), address("10.0.0.250"))
    members = rng.sample(CLIENTS, rng.choice([0, 3]))
    candidates = sorted({*held.values(), common.first, address("10.0.0.252")})
    reserved = dict(zip(rng.sample(CLIENTS, rng.randrange(3)), rng.sample(candidates, 2), strict=False))
    policy = Policy(
        ranges=(common,),
        classes=(ClientClass("some", mac_prefixes=tuple(map(mac, members)), ranges=(special,)),) if members else (),
        reservations=tuple(Reservation((mac(client),), address=each) for client, each in reserved.items()),
    )
    if rng.random() < 0.5:
        policy = replace(policy, ranges=(), subnets=(Subnet(Network(address("10.0.0.0"), 24), ranges=(common,)),))

    def allowed(client):
        ranges = [common, special] if client in members else [common]
        dynamic = {each for span in ranges for each in range(span.first, span.last + 1)} - {*reserved.values()}
        return dynamic | {reserved.get(client)}

    return policy, {client: allowed(client) for client in CLIENTS}


@pytest.mark.slow
@pytest.mark.parametrize("servers", [1, 2])
@pytest.mark.parametrize("seed", repeated_after(2, range(6)))
def test_after_any_edit_a_client_has_a_valid_address_after_one_refusal_at_most(servers, seed):
    rng = random.Random(seed)
    lan = WatchedLan(servers, seed=seed)
    held = {client: lan.join(client) for client in CLIENTS}
    for _ in range(5):
        policy, allowed = random_policy(rng, held)
        lan.edit(policy)
        if rng.random() < 0.3:
            lan.restart(rng.randrange(servers))
        lan.run_for(30)
        for client in rng.sample(CLIENTS, len(CLIENTS)):
            at = rng.randrange(servers)
            way = rng.choice(
                [
                    {"o50": held[client]},
                    {"ciaddr": held[client]},
                    {"ciaddr": held[client], "at": at, "to": FIRST_SERVER + at},
                ]
            )
            kinds = lan.kinds(c.REQUEST, client, **way)
            assert kinds
            if c.NAK in kinds:
                lan.release(held[client])
                held[client] = lan.join(client, wish=rng.choice([0, held[client]]))
            assert held[client] in allowed[client]
            assert len(set(held.values())) == len(held)


def test_a_server_does_not_keep_borrowing_an_address_that_only_its_partner_may_lease():
    lan = WatchedLan(2, policy=Policy(ranges=(LOW,)))
    held = lan.join(1)
    lan.edit(Policy(ranges=(AddressRange(held, held),)), at=0)
    assert lan.tell(c.DISCOVER, 2, at=0) == []
    assert lan.nodes[0].statistics()["direct.send_locate"] < 10


HOSTS = tuple(Reservation((mac(100 + n),), address=LOW.first + n) for n in range(0, 40, 4))
ANOTHER = Reservation((mac(99),), address=HIGH.last)


@pytest.mark.parametrize("survivor", [0, 1])
def test_hosts_keep_their_reservations_in_a_range_when_another_is_added_during_an_outage(survivor):
    lan = WatchedLan(2, policy=Policy(ranges=(LOW,), reservations=HOSTS))
    assert len(lan.arrive(20)) == 20
    lan.kill(1 - survivor)
    lan.edit(Policy(ranges=(LOW,), reservations=(*HOSTS, ANOTHER)), at=survivor)
    lan.edit(Policy(ranges=(LOW, HIGH), reservations=(*HOSTS, ANOTHER)), at=survivor)
    assert [lan.join(100 + n) for n in range(0, 40, 4)] == [host.address for host in HOSTS]


def test_an_address_that_is_reserved_anew_beyond_a_partition_goes_to_one_host():
    lan = WatchedLan(2, policy=Policy(ranges=(LOW,), reservations=HOSTS))
    assert len(lan.arrive(20)) == 20
    lan.partition()
    lan.run_for(80)
    others = tuple(Reservation((mac(200 + n),), address=LOW.first + n) for n in range(0, 40, 4))
    lan.edit(Policy(ranges=(LOW,), reservations=others), at=0)
    granted = {lan.join(200 + n, 0) for n in range(0, 40, 4)} & {host.address for host in HOSTS}
    assert len(granted) < len(HOSTS), "those that the partner allocates are left to it"


def test_a_host_that_boots_with_a_free_address_gets_its_reservation_while_partners_differ():
    host = Reservation((mac(100),), address=HIGH.first)
    lan = WatchedLan(2, policy=Policy(ranges=(LOW,), reservations=(host,)))
    taken = {lan.held[client] for client in lan.arrive(4)}
    lan.edit(Policy(ranges=(LOW,), reservations=(host, ANOTHER)), at=0)
    free = next(x for x in range(LOW.first, LOW.last) if x not in taken)
    assert lan.kinds(c.REQUEST, 100, o50=free) == {c.NAK}
    assert lan.join(100) == host.address


@pytest.mark.parametrize("servers", [1, 2])
def test_quick_moves_between_reservations_leave_no_lease_behind(servers):
    lan = WatchedLan(servers, policy=Policy(ranges=(LOW,)))
    assert lan.boot(1)
    for reserved in (HIGH.first, LOW.last, HIGH.last, None):
        former = lan.held[1]
        hosts = (Reservation((mac(1),), address=reserved),) if reserved else ()
        lan.edit(Policy(ranges=(LOW,), reservations=hosts))
        lan.run_for(6)
        assert lan.reboot([1]) == {0}
        assert lan.boot(1)
        lan.run_for(1)
        assert lan.held[1] != former
        assert {disk.leases[former].state for disk in lan.disks} == {"released"}
