"""Every path to an address applies the same checks, at a single server and in a pair."""

from dataclasses import replace

import pytest

from ddhcp.core.policy import Network, Policy, Reservation, Subnet
from ddhcp.dhcp import constants as c
from support.segment import address
from support.virtual_lan import mac
from support.watched_lan import BOOTP, WatchedLan

RELAY = address("10.0.5.1")
BEHIND_RELAY = Policy(subnets=(Subnet(Network(address("10.0.5.0"), 24), relays=(Network(RELAY),)),))
VICTIM, FORGER = 1, 2
alone_and_paired = pytest.mark.parametrize("servers", [1, 2])
on_link_and_relayed = pytest.mark.parametrize("way", [{}, {"giaddr": RELAY}], ids=["on-link", "relayed"])


def released(servers, way):
    lan = WatchedLan(servers, policy=BEHIND_RELAY)
    held = lan.join(VICTIM, **way) or lan.join(VICTIM, **way)
    lan.tell(c.RELEASE, VICTIM, ciaddr=held, **way)
    return lan, held


@alone_and_paired
@on_link_and_relayed
@pytest.mark.parametrize("field", ["o50", "ciaddr"])
def test_a_forged_release_and_a_request_do_not_take_an_address_in_use(servers, way, field):
    lan, held = released(servers, way)
    lan.users[held] = VICTIM
    for at in [None, *range(servers)]:
        assert lan.kinds(c.REQUEST, FORGER, at, **{field: held}, **way) == {c.NAK}
    assert lan.kinds(c.REQUEST, VICTIM, ciaddr=held, **way) == {c.ACK}


@alone_and_paired
@on_link_and_relayed
def test_a_released_address_that_nobody_uses_goes_to_a_client_that_asks_for_it(servers, way):
    lan, held = released(servers, way)
    lan.release(held)
    assert lan.kinds(c.REQUEST, FORGER, o50=held, **way) == {c.ACK}


@on_link_and_relayed
@pytest.mark.parametrize(("servers", "at"), [(1, 0), (2, 0), (2, 1)])
@pytest.mark.parametrize(("users", "answer"), [((), c.ACK), ((9,), c.NAK)], ids=["unused", "static-host"])
def test_the_former_address_of_a_rebooting_client_is_probed(servers, at, way, users, answer):
    lan, held = released(servers, way)
    lan.run_for(60)
    lan.users.update((held, user) for user in users)
    assert lan.kinds(c.REQUEST, VICTIM, at, o50=held, **way) == {answer}
    assert (lan.join(VICTIM, wish=held, **way) == held) is (answer == c.ACK)


def test_behind_a_relay_a_rebooting_host_may_answer_for_its_reserved_address():
    reserved = RELAY + 9
    lan = WatchedLan(1, policy=replace(BEHIND_RELAY, reservations=(Reservation((mac(1),), address=reserved),)))
    assert lan.join(1, giaddr=RELAY) == reserved
    lan.tell(c.RELEASE, 1, ciaddr=reserved, giaddr=RELAY)
    lan.users[reserved] = 1
    assert lan.kinds(c.REQUEST, 1, o50=reserved, giaddr=RELAY) == {c.ACK}


@pytest.mark.parametrize("at", [0, 1])
def test_a_rebooting_unknown_client_does_not_get_the_address_of_a_static_device(at):
    lan = WatchedLan(2)
    static = lan.join(1) ^ 1
    lan.users[static] = 9
    assert lan.kinds(c.REQUEST, 2, at, o50=static) == {c.NAK}


def test_bootp_does_not_give_out_a_reserved_address_that_is_still_leased_to_another_client():
    lan = WatchedLan(1)
    held = lan.join(1)
    lan.edit(Policy(reservations=(Reservation((mac(2),), address=held),)))
    assert lan.tell(BOOTP, 2) == []
    lan.tell(c.RELEASE, 1, ciaddr=held)
    assert [reply.yiaddr for reply in lan.tell(BOOTP, 2)] == [held]


@alone_and_paired
@pytest.mark.parametrize("how", ["o50", "ciaddr", "wish"])
def test_the_clients_of_a_previous_server_keep_their_addresses(servers, how):
    lan = WatchedLan(servers)
    formers = [address("10.0.0.130") + step for step in range(0, 124, 9)]
    lan.users.update({former: client for client, former in enumerate(formers, 1)} if how == "ciaddr" else {})
    for client, former in enumerate(formers, 1):
        if how == "wish":
            assert lan.join(client, wish=former) == former
        else:
            assert lan.kinds(c.REQUEST, client, **{how: former}) == {c.ACK}
    assert lan.duplicates == []


@alone_and_paired
@on_link_and_relayed
def test_a_guest_with_its_hosts_hardware_address_is_another_client(servers, way):
    lan = WatchedLan(servers, policy=BEHIND_RELAY)
    usual, other = {"o61": b"\1" + mac(1), **way}, {"o61": b"\1" + mac(77), **way}
    host = lan.join(1, **usual) or lan.join(1, **usual)
    assert lan.kinds(c.REQUEST, 1, o50=host, **other) == {c.NAK}
    guest = lan.join(1, wish=host, **other)
    assert guest not in (0, host)
    assert lan.kinds(c.REQUEST, 1, ciaddr=host, **way) == {c.ACK}, "a renewal may omit the identifier"
    assert (lan.join(1, **usual), lan.join(1, **way), lan.join(1, **other)) == (host, host, guest)


@alone_and_paired
def test_a_lease_stored_under_the_hardware_address_learns_the_identifier_and_keeps_its_details(servers):
    """Earlier releases stored a client that sent 01 and its MAC like one without an identifier."""
    lan = WatchedLan(servers, policy=BEHIND_RELAY)
    fields = {"giaddr": RELAY, "o12": b"host", "o82": b"\1\1x"}
    held = lan.join(1, **fields) or lan.join(1, **fields)
    assert lan.kinds(c.REQUEST, 1, 0, ciaddr=held, to=lan.client_link(0).address, o61=b"\1" + mac(1)) == {c.ACK}
    for disk in lan.disks:
        assert (disk.leases[held].hostname, disk.leases[held].relay_info) == (b"host", b"\1\1x")
    assert lan.join(1, giaddr=RELAY, o61=b"\0guest") not in (0, held)


@pytest.mark.first_case_quick
@alone_and_paired
def test_clients_without_a_hardware_address_are_not_one_device(servers):
    lan = WatchedLan(servers, policy=BEHIND_RELAY)
    infiniband = {"giaddr": RELAY, "htype": 32, "hlen": 0, "chaddr": bytes(16)}
    lan.join(1, giaddr=RELAY)
    got = [lan.join(0, o61=b"\xff" + bytes((number,)) * 8, **infiniband) for number in range(70)]
    assert len(set(got) - {0}) == 70
