"""What a grant writes, and when the replicas learn of it."""

from dataclasses import replace

import pytest

from ddhcp.core import effects as f
from ddhcp.core.bindings.client_request import Applicant, ClientRequest
from ddhcp.core.policy import AddressRange, Limits, Policy, Reservation
from ddhcp.core.state.ledger_encoding import read_ledger
from ddhcp.core.state.terms import LONGEST
from ddhcp.dhcp import Message, keys
from ddhcp.dhcp import constants as c
from ddhcp.swarm import command_of
from ddhcp.swarm import constants as wire
from support import roaming_helpers as mesh
from support.dhcp6 import NA, PD, Lan6
from support.virtual_lan import LEASE_S, VirtualLan, mac


def recorded(swarm, number: int) -> list[f.Effect]:
    """Return a list that receives the further effects of one node."""
    effects = []
    perform = swarm._perform

    def record(node, effect):
        if node == number:
            effects.append(effect)
        perform(node, effect)

    swarm._perform = record
    return effects


def only(kind: type, effects: list[f.Effect]) -> list:
    return [each for each in effects if isinstance(each, kind)]


def with_client(servers: int = 2, **settings) -> tuple[VirtualLan, int]:
    """Return servers of which the first has leased an address to client 1 half a minute ago, and that address."""
    lan = VirtualLan(servers, **settings)
    lan.arrive(1, at=0)
    lan.run_for(30)
    return lan, lan.held[1]


def renew(lan: VirtualLan, options: dict[int, bytes], client: int = 1) -> None:
    """Renew client 1's address at the first server, and let less time pass than a batch of renewals waits."""
    options = {c.OPT_MESSAGE_TYPE: bytes((c.REQUEST,))} | options
    lan.client_sends(0, Message(chaddr=mac(client).ljust(16, b"\0"), ciaddr=lan.held[1], options=options))
    lan.run_for(0.9)


def test_an_ack_follows_the_row_of_its_address_and_waits_for_it() -> None:
    lan = VirtualLan(1)
    effects = recorded(lan, 0)
    lan.arrive(1)
    ack = only(f.SendDhcp, effects)[-1]
    (row,) = only(f.SaveLease, effects[: effects.index(ack)])
    assert (ack.durable, ack.binding, row.lease.address) == (True, lan.held[1], lan.held[1])
    assert row.lease.expires_at == pytest.approx(lan.answers[-1].at + lan.granted[1])


@pytest.mark.parametrize("kinds", [(NA,), (NA, PD)])
def test_a_dhcpv6_reply_waits_for_the_rows_of_all_its_bindings(kinds: tuple[int, ...]) -> None:
    lan = Lan6(1)
    effects = recorded(lan, 0)
    assert lan.client(kinds=kinds).boot()
    reply = only(f.SendDhcp6, effects)[-1]
    rows = [each.lease for each in only(f.SaveLease, effects[: effects.index(reply)])]
    assert [row.binding6.next_hop != 0 for row in rows] == [True] * len(kinds)
    assert (reply.durable, reply.binding) == (True, rows[0].address if len(kinds) == 1 else None)


def test_an_owner_confirms_a_forwarded_renewal_and_release_only_after_the_commit() -> None:
    swarm = mesh.claimed(2, replace(mesh.CONFIG, replicas=0))
    address = mesh.lease(swarm, 0)
    effects = recorded(swarm, 0)
    mesh.replies_to(swarm, 1, mesh.message(c.REQUEST, ciaddr=address), 1)
    assert swarm.nodes[0].inspect.sighting(address).node == swarm.addresses[1]
    mesh.replies_to(swarm, 1, mesh.message(c.RELEASE, ciaddr=address, o54=mesh.SERVER_ID), 1)
    waits = {command_of(each.data): (each.durable, each.binding) for each in only(f.SendUnicast, effects)}
    assert waits[wire.LEASEACK] == (True, address)
    assert waits[wire.SURRENDER_ACK] == (True, None)


def test_a_replica_confirms_a_record_only_after_the_commit() -> None:
    lan = VirtualLan()
    effects = recorded(lan, 1)
    lan.arrive(1, at=0)
    after_row = effects[effects.index(only(f.SaveLease, effects)[-1]) :]
    segments = [each for each in only(f.SendUnicast, after_row) if command_of(each.data) == wire.SYNC]
    assert {(each.durable, each.binding) for each in segments} == {(True, None)}


@pytest.mark.parametrize("server", [0, 1], ids=["sender", "receiver"])
def test_new_terms_are_stored_before_they_are_sent_or_confirmed(server: int) -> None:
    lan, _ = with_client()
    effects = recorded(lan, server)
    lan.set_lease_time(2 * LEASE_S, [0])
    lan.run_for(1)
    segment = next(each for each in only(f.SendUnicast, effects) if command_of(each.data) == wire.SYNC)
    node = only(f.SaveNode, effects[: effects.index(segment)])[-1].node
    ledger = read_ledger(node.ledger, node.address, lan.now)
    assert {row.terms.seconds[LONGEST] for row in (ledger.own, *ledger.rows.values())} == {LEASE_S, 2 * LEASE_S}
    assert (segment.durable, segment.binding) == (True, None)


def test_a_loss_is_stored_although_no_partner_is_left_to_be_told() -> None:
    lan, _ = with_client()
    lan.kill(1)
    declared_at = lan.now
    lan.declare_down(1, at=0)
    node = lan.disks[0].node
    (row,) = read_ledger(node.ledger, node.address, node.ledger_at).rows.values()
    assert row.lost_at() == pytest.approx(declared_at)


def test_a_server_hands_over_only_after_it_has_stored_that_it_resigns() -> None:
    lan, _ = with_client()
    effects = recorded(lan, 0)
    lan.stop(0)
    resigned = next(each for each in only(f.SaveNode, effects) if each.node.has_resigned)
    later = only(f.SendUnicast, effects[effects.index(resigned) :])
    assert {each.durable for each in later if command_of(each.data) == wire.HELLO} == {True}


def test_a_plain_renewal_is_neither_written_nor_replicated_at_once() -> None:
    lan, address = with_client()
    effects = recorded(lan, 0)
    before = lan.nodes[1].inspect.record(address).expires_at
    renew(lan, {})
    assert only(f.SaveLease, effects) == []
    assert lan.nodes[1].inspect.record(address).expires_at == before
    lan.run_for(16)
    assert lan.nodes[1].inspect.record(address).expires_at > before + 25


@pytest.mark.parametrize(
    ("options", "field", "value"), [({12: b"tv"}, "hostname", b"tv"), ({81: b"\1\0\0tv"}, "fqdn_flags", 1)]
)
def test_a_renewal_with_new_details_is_stored_at_both_servers_at_once(options: dict, field: str, value: object) -> None:
    lan, address = with_client()
    generation = lan.disks[0].leases[address].generation
    for _ in range(3):  # the later ones find their details in the lease
        renew(lan, options)
        rows = [disk.leases[address] for disk in lan.disks]
        assert [(getattr(row, field), row.generation) for row in rows] == [(value, generation)] * 2


def test_a_name_in_a_discover_is_stored_with_the_next_grant() -> None:
    lan, address = with_client(1)
    options = {c.OPT_MESSAGE_TYPE: bytes((c.DISCOVER,)), 12: b"tv"}
    lan.client_sends(0, Message(chaddr=mac(1).ljust(16, b"\0"), options=options))
    lan.exchange(c.DISCOVER, 1)
    for _ in range(3):
        renew(lan, {})
    row = lan.disks[0].leases[address]
    assert (row.hostname, row.fqdn_flags, row.ipv6) == (b"tv", -1, None)


@pytest.mark.parametrize("servers", [1, 2])
@pytest.mark.parametrize("discovers", [False, True])
def test_a_grant_that_may_follow_a_release_elsewhere_gets_a_new_stamp(servers: int, discovers: bool) -> None:
    lan, address = with_client(servers)
    before = [disk.leases[address] for disk in lan.disks]
    if discovers:
        lan.exchange(c.DISCOVER, 1, 0)
        renew(lan, {})
    else:
        lan.reboot([1], at=0)
        lan.run_for(0.5)
    assert (lan.disks[0].leases[address].stamp != before[0].stamp) == (servers > 1)
    assert (lan.disks[-1].leases[address].peer_stamps != before[-1].peer_stamps) == (servers > 1)


def test_a_lease_of_a_mesh_is_replicated_from_its_first_grant_and_stamped_after_a_reboot() -> None:
    swarm = mesh.claimed(2)
    address = mesh.lease(swarm, 0)
    swarm.run_for(0.1)
    assert swarm.storing(address) == [0, 1]
    swarm.run_for(30)
    stamp = swarm.disks[0].leases[address].stamp
    mesh.replies_to(swarm, 0, mesh.message(c.REQUEST, o50=address), 1)
    assert swarm.disks[0].leases[address].stamp != stamp
    mesh.replies_to(swarm, 1, mesh.message(c.REQUEST, ciaddr=address), 0.5)
    assert swarm.nodes[0].inspect.sighting(address).node == swarm.addresses[1], "a move is told at once"
    assert [node.statistics().get("swarm.renewals_from_replica", 0) for node in swarm.nodes] == [0, 1]


def test_the_generation_grows_by_two_for_another_key_and_by_one_for_other_hardware() -> None:
    lan, address = with_client(1)
    lan.expects_duplicates = True  # one client changes its MAC address
    steps = []
    for options, client in (({61: b"identifier"}, 1), ({}, 1), ({61: b"identifier"}, 2)):
        generation = lan.disks[0].leases[address].generation
        renew(lan, options, client)
        steps.append(lan.disks[0].leases[address].generation - generation)
    assert steps == [2, 0, 1]
    assert [call[2] for _, call in lan.hooks if call[0] == "release"] == [mac(1).hex(":")]


@pytest.mark.parametrize(("after_s", "left_s"), [(1, LEASE_S), (20, LEASE_S - 20), (300, 600), (900, LEASE_S - 900)])
def test_only_a_timely_renewal_of_a_shorter_lease_ends_the_former_one(after_s: int, left_s: int) -> None:
    lan = VirtualLan(1)
    lan.arrive(1)
    lan.set_lease_time(600)
    assert lan.renew([1]) == {600}
    lan.run_for(after_s)
    assert lan.renew([1]) == {600}
    assert lan.nodes[0].inspect.record(lan.held[1]).expires_at - lan.now == pytest.approx(left_s, abs=5)


@pytest.mark.parametrize("discovers", [1, 2])
def test_an_offer_lasts_twelve_seconds_from_the_latest_discover(discovers: int) -> None:
    lan = VirtualLan(1)
    for _ in range(discovers):
        lan.run_for(5)
        address = lan.exchange(c.DISCOVER, 1).yiaddr
    assert lan.nodes[0].inspect.lease(address).expires_at - lan.now == pytest.approx(12, abs=1)


def test_a_client_that_moves_to_its_reservation_frees_its_old_address_at_both_servers() -> None:
    lan, address = with_client()
    lan.reconfigure(policy=Policy(reservations=(Reservation((mac(1),), address=address ^ 1),)))
    lan.run_for(1)
    assert lan.boot(1) or lan.boot(1)
    lan.run_for(5)
    assert lan.held[1] == address ^ 1
    assert [disk.leases[address].state for disk in lan.disks] == ["released"] * 2


def granting(lan: VirtualLan):
    return lan.nodes[0]._components._granting


def request_of(row, *, is_discover: bool = False) -> ClientRequest:
    request = ClientRequest(row.identity, row.chaddr, 0, None, LEASE_S, None)
    request.is_discover = is_discover
    request.is_selecting = not is_discover
    request.in_use = 0
    return request


@pytest.mark.interpreted
@pytest.mark.parametrize(
    ("change", "servers", "is_discover", "is_released"),
    [
        ("none", None, False, False),
        ("reservation", None, False, True),
        ("range", None, False, True),
        ("reservation", [0], False, False),
        ("reservation", None, True, False),
    ],
)
def test_an_address_just_granted_is_freed_by_a_move_only_if_no_server_would_renew_it(
    change: str, servers: list[int] | None, is_discover: bool, is_released: bool
) -> None:
    lan, address = with_client()
    chosen = address ^ 1
    policies = {
        "none": Policy(),
        "reservation": Policy(reservations=(Reservation((mac(1),), address=chosen),)),
        "range": Policy(ranges=(AddressRange(chosen, chosen),)),
    }
    renew(lan, {})
    lan.reconfigure(servers, policy=policies[change])
    lan.run_for(10)
    granting(lan).bind(request_of(lan.disks[0].leases[address], is_discover=is_discover), chosen, lan.now)
    assert (lan.nodes[0].inspect.record(address).released_at is not None) == is_released


def with_ia() -> tuple[Lan6, object]:
    """Return a server with one IPv6 lease, and its row."""
    lan = Lan6(1)
    assert lan.client(kinds=(NA,)).boot()
    (row,) = lan.disks[0].leases.values()
    return lan, row


def test_an_ia_keeps_its_former_address_until_the_reply_grants_another() -> None:
    lan, row = with_ia()
    chosen = row.address ^ 1
    inspect = lan.nodes[0].inspect
    granting(lan).bind(Applicant(row.identity, row.chaddr, 0, None, LEASE_S, None), chosen, lan.now)
    assert inspect.record(chosen).ipv6.address == inspect.slots.prefix_at(chosen).first
    granting(lan).leave_former(row.address, chosen, keys.ia_identity(NA, 1, b"other"), lan.now)
    assert inspect.record(row.address).state == "leased"
    granting(lan).leave_former(row.address, chosen, row.identity, lan.now)
    assert inspect.record(row.address).state == "released"


def test_the_description_of_a_forwarded_grant_is_stored_once_and_prolongs_nothing() -> None:
    lan, row = with_ia()
    key = keys.ia_identity(NA, 1, b"whole duid")
    ipv6 = replace(row.ipv6, next_hop=9)
    for _ in range(2):
        granting(lan).describe(lan.nodes[0]._leases.at(row.address), key, ipv6, lan.now + 5)
    found = lan.nodes[0]._leases.row(row.address)
    assert (found.identity, found.ipv6.next_hop, found.generation) == (key, 9, row.generation + 1)
    assert (found.expires_at, found.granted_s, found.fqdn_flags) == (row.expires_at, row.granted_s, -1)


@pytest.mark.parametrize(("most", "is_reached"), [(0, False), (1, True), (2, False)])
def test_the_limit_of_identities_counts_the_leases_of_a_mac_address(most: int, is_reached: bool) -> None:
    lan, address = with_client(1, policy=Policy(limits=Limits(identities_per_mac=most)))
    scope = lan.nodes[0]._leases.plan.scope_at(address)
    assert granting(lan).has_max_identities(mac(1).ljust(16, b"\0"), scope) == is_reached


def test_a_lent_address_is_set_aside_as_long_as_an_offer() -> None:
    lan, address = with_client(1)
    granting(lan).lend(address ^ 1, keys.for_chaddr(mac(2)), mac(2).ljust(16, b"\0"), lan.now)
    assert lan.nodes[0].inspect.lease(address ^ 1).expires_at == lan.now + 12


def test_a_grant_without_an_offer_stores_the_name_and_cached_renewals_change_nothing() -> None:
    lan, address = with_client(1)
    lan.held[1] = address ^ 1
    for _ in range(4):
        renew(lan, {12: b"tv"}, client=2)
        row = lan.disks[0].leases[address ^ 1]
        assert (row.hostname, row.fqdn_flags) == (b"tv", -1)
        lan.run_for(30)


def test_the_offer_decides_that_a_first_lease_is_short() -> None:
    lan = VirtualLan(1, policy=Policy(ranges=(AddressRange(0x0A000090, 0x0A000097),)))
    clients = lan.arrive(8)
    assert (lan.granted[clients[0]], lan.granted[clients[-1]]) == (LEASE_S, 120)
