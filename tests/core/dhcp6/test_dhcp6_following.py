"""A subnet ::/64 follows the prefixes of its interface, on one server and on a pair."""

import math
from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.clients.dhcp6.link_prefixes import MAX_IN_USE, MAX_RETIRED
from ddhcp.core.ipv6.prefix import address_text
from ddhcp.core.policy import ClientClass, Policy, Profile, Reservation
from ddhcp.dhcp6 import constants as c
from support.dhcp6 import FOLLOWED, NA, PD, SUBNET, FollowingLan, address, addresses, prefix, withdrawn
from support.virtual_lan import LEASE_S, mac

OLD, NEW, LOCAL = "2001:db8:1::", "2001:db8:2::", "fd00:1::"
PRINTER = Reservation((mac(1),), address6=9)


def lifetimes(client):
    """Return the prefix, preferred and valid lifetime of each address in the latest Reply."""
    leases = [lease for each in client.reply.ias for lease in each.leases]
    return [(address_text(x.address >> 64 << 64), x.preferred_s, x.valid_s) for x in leases]


def preferred(client):
    return [network for network, preferred_s, _ in lifetimes(client) if preferred_s]


@pytest.mark.first_case_quick
@pytest.mark.parametrize("servers", [1, 2])
def test_clients_move_to_a_new_prefix_and_the_old_one_runs_out(servers):
    lan = FollowingLan(servers, reservations=(PRINTER,))
    printer, *others = clients = [lan.client(kinds=[NA]) for _ in range(7)]
    assert printer.boot() == [OLD + "9"]
    assert all(client.boot() and preferred(client) == [OLD] for client in others)
    lan.set_prefixes({OLD: (0, 600), NEW: (math.inf, math.inf)})
    assert printer.send(c.CONFIRM).status == c.STATUS_NOT_ON_LINK
    for client in clients:
        client.renew()
        (new, *full), (old, preferred_s, valid_s) = lifetimes(client)
        assert (new, full, old, preferred_s) == (NEW, [LEASE_S, LEASE_S], OLD, 0)
        assert 500 < valid_s <= 600
    assert printer.held == [NEW + "9", OLD + "9"]
    assert printer.send(c.CONFIRM).status == c.STATUS_SUCCESS
    held = {client: client.held for client in clients}
    assert {client: client.rebind() for client in clients} == held
    lan.set_prefixes({NEW: (math.inf, math.inf)})
    assert printer.send(c.CONFIRM).status == c.STATUS_NOT_ON_LINK
    for client, (new, old) in held.items():
        assert (client.renew(), withdrawn(client.reply)) == ([new], [old])
    assert len({client.held[0] for client in clients}) == len(clients)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("dead_for_s", [0, 20, 7200])
@pytest.mark.parametrize("dead", [0, 1])
def test_clients_follow_while_one_server_is_dead_and_keep_their_addresses_when_it_returns(dead, dead_for_s):
    lan = FollowingLan(2, reservations=(PRINTER,))
    clients = [lan.client(kinds=[NA]) for _ in range(8)]
    assert all(client.boot() for client in clients)
    lan.kill(dead)
    lan.run_for(dead_for_s)
    lan.set_prefixes({NEW: (math.inf, math.inf)})
    held = {client: client.rebind() for client in clients}
    assert [preferred(client) for client in clients] == [[NEW]] * len(clients)
    assert held[clients[0]] == [NEW + "9"]
    lan.start(dead)
    lan.run_for(30)
    lan.kill(1 - dead)
    assert {client: client.rebind() for client in clients} == held


def test_the_only_server_left_follows_a_prefix_that_changed_while_it_was_off_too():
    lan = FollowingLan(2)
    client = lan.client(kinds=[NA])
    old = client.boot()
    lan.kill(0)
    lan.kill(1)
    lan.set_prefixes({NEW: (math.inf, math.inf)})
    lan.start(1)
    assert client.rebind()
    assert (preferred(client), withdrawn(client.reply)) == ([NEW], old)


@pytest.mark.parametrize("servers", [1, 2])
def test_an_old_address_is_deprecated_although_its_client_no_longer_names_it(servers):
    lan = FollowingLan(servers)
    client = lan.client(kinds=[NA])
    client.boot()
    lan.set_prefixes({OLD: (0, 600), NEW: (math.inf, math.inf)})
    client.ias[0].leases = []
    client.renew()
    assert [(network, bool(preferred_s)) for network, preferred_s, _ in lifetimes(client)] == [
        (NEW, True),
        (OLD, False),
    ]


@pytest.mark.first_case_quick
@pytest.mark.parametrize("dead", [0, 1])
def test_an_address_that_has_run_out_does_not_come_back_with_the_partner(dead):
    lan = FollowingLan(2, reservations=(PRINTER,))
    printer = lan.client(kinds=[NA])
    printer.boot()
    lan.run_for(20)
    lan.kill(dead)
    lan.set_prefixes({OLD: (0, 10 * LEASE_S), NEW: (math.inf, math.inf)})
    for _ in range(2):
        printer.rebind()
        lan.run_for(0.52 * LEASE_S)
    del printer.ias[0].leases[1:]
    lan.start(dead)
    for number in (0, 1):
        printer.at = number
        assert printer.rebind() == [NEW + "9"]


def test_a_partner_that_learns_the_prefix_later_takes_nothing_away():
    lan = FollowingLan(2)
    clients = [lan.client(kinds=[NA]) for _ in range(8)]
    assert all(client.boot() for client in clients)
    lan.set_prefixes({NEW: (math.inf, math.inf)}, 0)
    moved = {client: client.held for client in clients if client.renew() and preferred(client) == [NEW]}
    assert moved
    assert {client: client.rebind() for client in moved} == moved
    lan.set_prefixes({NEW: (math.inf, math.inf)})
    assert all(client.renew() and preferred(client) == [NEW] for client in clients)
    assert {client: client.held for client in moved} == moved


def test_lifetimes_never_exceed_those_of_the_prefix():
    lan = FollowingLan(1, everyone=Profile(renewal_time_s=1000, rebinding_time_s=2000))
    lan.set_prefixes({OLD: (300, 2 * LEASE_S)})
    client = lan.client(kinds=[NA])
    client.boot()
    ((_, preferred_s, valid_s),) = lifetimes(client)
    assert client.reply.ias[0].t2_s < preferred_s <= 300 < valid_s == LEASE_S
    version = lan.nodes[0].config
    lan.set_prefixes({OLD: (400, 900)})
    assert lan.nodes[0].config is version, "an advertisement that only renews the prefix changes no subnet"
    client.renew()
    assert 380 < lifetimes(client)[0][1] <= 400 < lifetimes(client)[0][2] <= 900


def test_without_a_successor_the_address_is_deprecated_and_the_client_asks_again_soon():
    lan = FollowingLan(1)
    client = lan.client(kinds=[NA])
    held = client.boot()
    lan.set_prefixes({OLD: (0, 7200)})
    assert (client.renew(), preferred(client), client.reply.ias[0].t1_s) == (held, [], 60)
    assert lan.client(kinds=[NA]).boot() == []
    lan.set_prefixes({OLD: (3600, 7200)})
    assert (client.renew(), preferred(client)) == (held, [OLD])


def test_a_client_gets_an_address_in_each_prefix_and_keeps_its_local_one():
    lan = FollowingLan(2, reservations=(PRINTER,), followed6=(replace(FOLLOWED, prefix_pools=SUBNET.prefix_pools),))
    forever = (math.inf, math.inf)
    lan.set_prefixes({OLD: forever, LOCAL: forever})
    printer, router = lan.client(kinds=[NA]), lan.client(kinds=[NA, PD])
    assert printer.boot() == [OLD + "9", LOCAL + "9"]
    _, *kept = router.boot()
    lan.set_prefixes({NEW: forever, LOCAL: forever})
    assert printer.renew() == [NEW + "9", LOCAL + "9"]
    new, *others = router.renew()
    assert (address(new) in prefix(NEW + "/64"), others) == (True, kept)
    assert len(kept) == 2


def test_ranges_classes_and_name_servers_take_suffixes():
    phones = ClientClass("phones", mac_prefixes=(mac(2),), ranges6=(addresses("::a0", "::a0"),))
    resolver = Profile(options6={c.OPT_DNS_SERVERS: (0x53).to_bytes(16, "big")})
    subnet = replace(FOLLOWED, ranges=(addresses("::100", "::100"),), profile=resolver)
    lan = FollowingLan(1, followed6=(subnet,), classes=(phones,))
    lan.set_prefixes({NEW: (math.inf, math.inf)})
    laptop, phone = (lan.client(kinds=[NA], options={c.OPT_ORO: b"\0\x17"}) for _ in range(2))
    assert (laptop.boot(), phone.boot()) == ([NEW + "100"], [NEW + "a0"])
    assert laptop.reply.options[c.OPT_DNS_SERVERS] == address(NEW + "53").to_bytes(16, "big")


def test_an_edit_a_restart_and_a_flap_change_no_address():
    lan = FollowingLan(1)
    client, configured = lan.client(kinds=[NA]), Policy(followed6=(FOLLOWED,), reservations=(Reservation((mac(7),)),))
    held = client.boot()
    lan.feed(0, e.Reconfigure(replace(lan.nodes[0].config, policy=configured)))
    assert client.renew() == held
    lan.feed(0, e.ClientLink6Down("client0"))
    lan.feed(0, e.ClientLink6Up(lan.client_link6(0)))
    assert client.renew() == held
    lan.kill(0)
    lan.start(0)
    assert client.boot() == held
    lan.edit(subnets6=(SUBNET,))
    assert client.renew() == held, "the same prefix, written out"


@pytest.mark.slow
def test_any_number_of_prefixes_leaves_little_behind():
    lan = FollowingLan(2)
    client = lan.client(kinds=[NA])
    client.boot()
    for day in range(10, 40):
        lan.set_prefixes({f"2001:db8:{day}::": (math.inf, math.inf)})
        assert len(client.renew()) == 1
        lan.run_for(600)
    assert len(lan.nodes[0].config.policy.subnets6) == 1 + MAX_RETIRED
    assert max(len(node.own_blocks(lan.now)) for node in lan.nodes) < 20
    lan.set_prefixes({f"2001:db8:{day}::": (math.inf, math.inf) for day in range(30, 40)})
    assert client.held[0] in client.renew()
    assert len(client.held) == MAX_IN_USE
