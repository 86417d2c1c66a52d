"""Reservations while partners fail, start or lose each other."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.policy import Policy, Reservation
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.failover_steps import either, health, pair, release
from support.repetitions import repeated_after
from support.roaming_helpers import message
from support.virtual_lan import FIRST_SERVER, LEASE_S, VirtualLan, mac


def host(client, address):
    return Reservation((mac(client),), address=address)


def reserving(*hosts):
    return Policy(reservations=tuple(Reservation(address=x, hardware_addresses=(mac(client),)) for client, x in hosts))


@either
def test_the_survivor_serves_every_reservation(a, b):
    wanted = {500 + n: 0x0A000096 + 32 * n for n in range(4)}
    lan, _ = pair(10, policy=Policy(reservations=tuple(host(*each) for each in wanted.items())))
    lan.stopped.add(a)
    assert {lan.boot(client) for client in wanted} == {LEASE_S}
    assert {client: lan.held[client] for client in wanted} == wanted
    lan.restart(a)
    lan.run_for(60)
    assert all(lan.storing(address) == [0, 1] for address in wanted.values())


def test_a_reservation_made_in_a_partition_does_not_take_an_address_that_the_peer_leased():
    lan, _ = pair(4)
    lan.partition()
    (client,) = lan.arrive(1, at=1)
    policy = Policy(reservations=(replace(host(500, lan.held[client]), is_shared=True),))
    lan.feed(0, e.Reconfigure(replace(lan.nodes[0].config, policy=policy)))
    lan.run_for(70)
    assert lan.boot(500, at=0), "it gets another address meanwhile"
    assert not lan.duplicates


@either
def test_a_reserved_host_is_served_after_its_server_died_while_releasing_it(a, b):
    address = 0x0A0000F0
    lan = VirtualLan(policy=reserving((900, address)))
    assert lan.boot(900, a)
    lan.run_for(30)
    lan.cut = lambda sender, receiver: sender == b  # its agreement to end the lease is lost
    release(lan, 900, a)
    assert lan.disks[b].leases[address].has_agreed
    lan.kill(a)
    assert (lan.boot(900), lan.held[900]) == (LEASE_S, address)


@pytest.mark.slow
@either
def test_a_reservation_is_served_in_a_block_that_the_dead_partner_never_replicated(a, b):
    hosts = {900 + block: 0x0A000090 + 32 * block for block in range(16)}
    lan = VirtualLan(pool=Pool(0x0A000000, 22, 32), policy=reserving(*hosts.items()), heartbeat_s=5)
    lan.cut = lambda sender, receiver: sender == b  # it still hears the claims
    lan.run_for(20)
    assert all(lan.boot(client, a) for client in hosts)
    lan.run_for(30)
    lan.kill(a)
    assert lan.renew(hosts) == {LEASE_S}
    lan.partition(False)
    lan.restart(a)
    lan.run_for(30)
    assert lan.renew(hosts, a) == {LEASE_S}
    assert lan.held == hosts


@pytest.mark.first_case_quick
@either
@pytest.mark.parametrize("dynamic", [10, 200], ids=["addresses to borrow", "full pool"])
def test_a_reserved_host_that_boots_during_a_resynchronisation_is_offered_its_address(a, b, dynamic):
    address = 0x0A0000F0
    lan = VirtualLan(policy=reserving((900, address), (901, address + 1)))
    assert lan.boot(901, b)
    lan.arrive(dynamic)
    lan.answers.clear()
    lan.feed(a, e.ClockStoodStill(5))
    for client in (900,) if dynamic == 10 else (899, 900):
        request = Message(xid=client, chaddr=mac(client).ljust(16, b"\0"), options={53: bytes((c.DISCOVER,))})
        lan.feed(a, e.DhcpReceived("client0", request.encode(), 0, lan.client_link(a).address))
    lan.run_for(2)
    assert {x.message.yiaddr for x in lan.answers if x.message.xid == 900} == {address}


def test_a_reservation_passes_to_another_host_once_the_first_has_moved():
    address = 0x0A0000F0
    lan = VirtualLan(policy=reserving((900, address)))
    lan.boot(900)
    for number, node in enumerate(lan.nodes):
        lan.feed(number, e.Reconfigure(replace(node.config, policy=reserving((901, address)))))
    lan.run_for(2)
    lan.release(address)  # the first host starts anew
    lan.boot(900)
    lan.run_for(2)
    lan.boot(901)
    assert lan.held[901] == address != lan.held[900]


@pytest.mark.slow
@either
def test_the_survivor_announces_blocks_that_were_claimed_for_reservations(a, b):
    hosts = {900 + block: 0x0A000090 + 32 * block for block in range(16)}
    lan = VirtualLan(pool=Pool(0x0A000000, 22, 32), policy=reserving(*hosts.items()))
    assert all(lan.boot(client, a) for client in hosts)
    lan.run_for(10)
    claimed = lan.nodes[a].own_blocks(lan.now)
    lan.kill(a)
    assert claimed <= lan.nodes[b].own_blocks(lan.now)


@pytest.mark.slow
@pytest.mark.parametrize("seed", repeated_after(2, range(4)))
def test_reserved_leases_are_replicated_although_messages_cross_the_claims_of_their_blocks(seed):
    hosts = {900 + block: 0x0A000090 + 32 * block for block in range(16)}
    lan = VirtualLan(pool=Pool(0x0A000000, 22, 32), policy=reserving(*hosts.items()), seed=seed)
    lan.jitter_s = 2.0
    assert all(lan.boot(client, 0) or lan.boot(client, 0) for client in hosts)
    lan.jitter_s = 0.0
    lan.run_for(120)
    assert health(lan, 0) == health(lan, 1) == (0, ["up"])
    assert all(x.lost_at is None for disk in lan.disks for each in disk.replica_sets.values() for x in each.members)


@pytest.mark.slow
def test_the_first_claim_of_a_block_that_is_stored_for_a_reservation_is_no_loss_to_its_replicas():
    hosts = {900 + block: 0x0A000090 + 32 * block for block in range(16)}
    lan = VirtualLan(3, pool=Pool(0x0A000000, 22, 32), policy=reserving(*hosts.items()))
    for client in hosts:
        assert lan.exchange(c.DISCOVER, client, at=client % 3).yiaddr == hosts[client]
    lan.run_for(60)
    members = [x for disk in lan.disks for replicas in disk.replica_sets.values() for x in replicas.members]
    assert {member.lost_at for member in members} == {None}


def test_a_duplicate_of_an_acknowledged_reboot_gets_no_nak_while_the_reservations_differ():
    lan = VirtualLan()
    (client,) = lan.arrive(1, at=0)
    lan.feed(1, e.Reconfigure(replace(lan.nodes[1].config, policy=reserving((client, FIRST_SERVER + 20)))))
    lan.run_for(60)
    options = {c.OPT_MESSAGE_TYPE: bytes((c.REQUEST,)), c.OPT_REQUESTED_ADDRESS: lan.held[client].to_bytes(4, "big")}
    request = Message(xid=1000, chaddr=mac(client).ljust(16, b"\0"), options=options)
    lan.answers.clear()
    for _ in range(2):
        lan.client_sends(1, request)
    lan.run_for(3)
    assert {each.message.message_type for each in lan.answers} == {c.ACK}


def test_a_reserved_host_that_asks_while_both_servers_start_gets_its_address():
    address = 0x0A000026  # outside the range
    lan, _ = pair(4, policy=reserving((900, address)))
    for number in (0, 1):
        lan.restart(number)
    lan.run_for(0.5)
    lan.answers.clear()
    for number in (0, 1):
        lan.client_sends(number, message(c.DISCOVER, 900))
    lan.run_for(20)
    assert {answer.message.yiaddr for answer in lan.answers} == {address}


def test_a_rebind_that_was_left_to_a_differing_partner_in_vain_gets_a_nak_before_the_lease_ends():
    lan = VirtualLan()
    (client,) = lan.arrive(1, at=0)
    address = lan.held[client]
    for number, node in enumerate(lan.nodes):
        lan.feed(number, e.Reconfigure(replace(node.config, policy=reserving((500 + number, address)))))
    rebind = Message(ciaddr=address, chaddr=mac(client).ljust(16, b"\0"))
    rebind.options[c.OPT_MESSAGE_TYPE] = bytes((c.REQUEST,))
    lan.run_for(0.9 * LEASE_S)
    lan.answers.clear()
    for expected in ([], [c.NAK]):
        lan.client_sends(1, rebind)
        lan.run_for(3)
        assert [each.message.message_type for each in lan.answers] == expected
