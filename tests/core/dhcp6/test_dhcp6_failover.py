"""DHCPv6 clients keep address and prefix through outages, moves and edits, by the rules of DHCPv4."""

from dataclasses import replace
from itertools import pairwise

import pytest

from ddhcp.core import events as e
from ddhcp.core.config import DEFAULT_LEAD_TIME_S
from ddhcp.core.policy import Policy, PrefixPool, Profile, Reservation, Subnet6
from ddhcp.dhcp6 import Message, Relay
from ddhcp.dhcp6 import constants as c
from ddhcp.sim.disk import Disk
from support.dhcp6 import NA, PD, SUBNET, Lan6, address, addresses, prefix, valid, withdrawn
from support.virtual_lan import LEASE_S, mac


def booted(lan, count, **settings):
    clients = [lan.client(**settings) for _ in range(count)]
    return {client: client.boot() for client in clients}


def assert_disjoint(clients):
    held = sorted((prefix(text) for client in clients for text in client.held), key=lambda each: each.first)
    assert not any(one.overlaps(other) for one, other in pairwise(held))


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("has_ipv4", [True, False])
@pytest.mark.parametrize("seed", range(3))
def test_clients_keep_everything_through_the_death_of_either_server(has_ipv4, seed):
    lan = Lan6(has_ipv4=has_ipv4, seed=seed)
    held = booted(lan, 12)
    assert len({client.server_id for client in held}) == 2
    assert {client.valid_s for client in held} == {LEASE_S}
    for dead in (0, 1):
        lan.kill(dead)
        assert {client: client.rebind() for client in held} == held
        assert {client.valid_s for client in held} == {LEASE_S}
        newcomers = booted(lan, 40)
        assert {(len(client.held), client.valid_s) for client in newcomers} == {(2, DEFAULT_LEAD_TIME_S)}
        held |= newcomers
        lan.start(dead)
    assert {client: client.boot() for client in held} == held
    assert_disjoint(held)


@pytest.mark.slow
def test_a_server_keeps_its_duid_and_an_empty_disk_is_refilled():
    lan = Lan6()
    held = booted(lan, 8)
    lan.kill(0)
    lan.restart(0, Disk())
    lan.run_for(30)
    lan.kill(1)
    assert {client: client.rebind() for client in held} == held
    lan.start(0, 1)
    assert {client: client.renew() for client in held} == held


@pytest.mark.slow
def test_the_halves_of_a_split_lan_grant_nothing_twice():
    lan = Lan6()
    lan.partition()
    lan.run_for(90)
    held = booted(lan, 50, at=0) | booted(lan, 50, at=1)
    assert {len(each) for each in held.values()} == {2}
    assert_disjoint(held)
    lan.partition(False)
    lan.run_for(90)
    for client in held:
        client.at = 1 - client.at
    assert {client: client.rebind() for client in held} == held


def test_a_broken_sync_cable_is_no_death_without_ipv4():
    lan = Lan6(has_ipv4=False, lease_time_s=300)
    lan.partition(splits_lan=False)
    lan.run_for(1500)
    assert not lan.logged("peer-declared-down")


def test_the_first_client_of_a_relayed_subnet_is_bound_once_despite_rapid_commit():
    lan = Lan6(policy=Policy(subnets6=(SUBNET, Subnet6(prefix("2001:db8:2::/64"))), rapid_commit=True))
    relays = [Relay(0, address("2001:db8:2::1"), address("fe80::99"))]
    held = booted(lan, 3, kinds=[NA], relays=relays, options={c.OPT_RAPID_COMMIT: b""})
    assert [client.reply.rapid_commit for client in held] == [False, True, True]
    assert sum(arguments[0] == "lease6" for _, arguments in lan.hooks) == len(held)


def test_the_first_rebind_of_a_relayed_subnet_does_not_bind_at_both_servers():
    lan = Lan6(policy=Policy(subnets6=(SUBNET, Subnet6(prefix("2001:db8:2::/64")))))
    client = lan.client(kinds=[NA], relays=[Relay(0, address("2001:db8:2::1"), address("fe80::99"))])
    answer = client.send(c.REBIND)
    assert answer.ias[0].status == c.STATUS_NO_BINDING
    client.server_id = answer.server_id
    assert client.send(c.REQUEST).ias[0].leases
    lan.run_for(5)
    assert sum(arguments[0] == "lease6" for _, arguments in lan.hooks) == 1


def test_only_one_server_commits_rapidly():
    lan = Lan6(policy=Policy(subnets6=(SUBNET,), rapid_commit=True))
    held = booted(lan, 10, options={c.OPT_RAPID_COMMIT: b""})
    assert all(client.reply.rapid_commit for client in held)
    assert sum(arguments[0] == "lease6" for _, arguments in lan.hooks) == 2 * len(held)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("lease_s", [300, LEASE_S])
@pytest.mark.parametrize("at", [0, 1])
def test_both_partners_know_the_next_hop_of_a_prefix_whoever_allocates_it(at, lease_s):
    lan = Lan6(lease_time_s=lease_s)
    client = lan.client(kinds=[PD], at=0)
    held = client.boot()
    client.send(c.RELEASE)
    lan.run_for(5)
    client.at = at
    assert client.boot() == held
    lan.run_for(3)
    for disk in lan.disks:
        (binding,) = [x.ipv6 for x in disk.leases.values() if x.state == "leased"]
        assert ([binding.text], binding.next_hop, binding.mac) == (held, address("fe80::1:1"), mac(1))


@pytest.mark.slow
def test_relayed_clients_outlive_a_restart_and_a_death():
    far = Subnet6(prefix("2001:db8:2::/64"), prefix_pools=(PrefixPool(prefix("2001:db8:2000::/48"), 56),))
    lan, relays = Lan6(policy=Policy(subnets6=(far,))), [Relay(0, address("2001:db8:2::1"), address("fe80::9"), {})]
    held = booted(lan, 6, relays=relays)
    lan.run_for(10)
    lan.kill(0)
    lan.start(0)
    lan.kill(1)
    assert {client: client.rebind() for client in held} == held
    paths = [[replace(relays[0], peer_address=address("fe80::100") + number)] for number in range(60)]
    assert {len(lan.client(relays=each).boot()) for each in paths} == {2}


class Mesh6(Lan6):
    def client_link(self, number):
        return super().client_link(0)

    def client_link6(self, number):
        return super().client_link6(0)


@pytest.mark.slow
@pytest.mark.parametrize("has_ipv4", [True, False])
def test_a_roaming_client_keeps_everything(has_ipv4):
    lan = Mesh6(7, has_ipv4=has_ipv4)
    lan.run_for(60)
    client = lan.client(at=0)
    held = client.boot()
    assert len(held) == 2
    for client.at in range(1, 7):
        assert client.rebind() == client.renew() == client.boot() == held
    lan.run_for(30)  # a forwarded release that follows a grant at once may be older than it
    assert [each.status for each in client.send(c.RELEASE).ias] == [c.STATUS_SUCCESS] * 2
    lan.run_for(5)
    assert not any(row.state == "leased" for disk in lan.disks for row in disk.leases.values())


EDITS = {
    "range": replace(SUBNET, ranges=(addresses("2001:db8:1::100", "2001:db8:1::1ff"),)),
    "pool": replace(SUBNET, prefix_pools=(PrefixPool(prefix("2001:db8:2000::/48"), 56),)),
    "network": replace(SUBNET, network=prefix("2001:db8:2::/64"), interface="client0"),
}


@pytest.mark.first_case_quick
@pytest.mark.parametrize("edit", EDITS)
@pytest.mark.parametrize("first", [0, 1])
def test_an_edit_replaces_what_it_outdates_in_one_exchange(edit, first):
    lan = Lan6()
    before = booted(lan, 8)
    for number in (first, 1 - first):
        lan.edit(number, subnets6=(EDITS[edit],))
        assert {len(client.renew()) for client in before} == {2}
    changed = 1 if edit == "pool" else 0
    for client, held in before.items():
        assert client.held[changed] != held[changed]
        assert client.held[1 - changed] == held[1 - changed]
        assert client.renew() == client.held
        assert not withdrawn(client.reply)
    lan.run_for(5)
    assert sum(row.state == "leased" for row in lan.disks[0].leases.values()) == 2 * len(before)


@pytest.mark.parametrize("first", [0, 1])
def test_while_a_renumbering_spreads_each_server_confirms_only_its_own_prefix(first):
    lan = Lan6()
    old = lan.client(kinds=[NA], at=1 - first)
    old.boot()
    lan.edit(first, subnets6=(EDITS["network"],))
    new = lan.client(kinds=[NA], at=first)
    new.boot()
    for client in (old, new):
        client.at = None
        client.send(c.CONFIRM)
        assert [reply.status for _, reply in lan.answers6] == [c.STATUS_SUCCESS]
    lan.edit(subnets6=(EDITS["network"],))
    assert old.send(c.CONFIRM).status == c.STATUS_NOT_ON_LINK


@pytest.mark.parametrize("first", [0, 1])
def test_a_renumbered_server_does_not_free_what_its_partner_extends_at_a_rebind(first):
    lan = Lan6()
    client = lan.client(kinds=[NA], at=first)
    (held,) = client.boot()
    lan.edit(first, subnets6=(EDITS["network"],))
    client.send(c.REBIND)  # the partner's copy is late
    lan.run_for(5)
    assert withdrawn(lan.answers6[0][1]) == [held]
    assert held in {x.binding6.text for x in lan.disks[1 - first].leases.values() if x.state == "leased"}


@pytest.mark.parametrize("first", [0, 1])
def test_a_prefix_that_the_partner_extended_just_before_its_own_edit_stays_leased(first):
    lan = Lan6()
    client = lan.client(kinds=[PD], at=first)
    (held,) = client.boot()
    lan.edit(first, subnets6=(EDITS["pool"],))
    rebind = Message(c.REBIND, 1, {c.OPT_CLIENT_ID: client.duid}, client.ias).encode()
    for number in (0, 1):
        lan.feed(number, e.Dhcp6Received("client0", rebind, address("fe80::9"), c.CLIENT_PORT, True))
    lan.edit(1 - first, subnets6=(EDITS["pool"],))
    assert held in {x.binding6.text for x in lan.disks[first].leases.values() if x.state == "leased"}


@pytest.mark.parametrize("at", [0, 1])
def test_a_prefix_that_both_servers_have_cut_from_a_pool_is_not_left_to_the_other(at):
    lan = Lan6()
    lan.edit(subnets6=(replace(SUBNET, prefix_pools=(PrefixPool(prefix("2001:db8:2000::/54"), 56),)),))
    client = lan.client(kinds=[PD], at=1 - at)
    (held,) = client.boot()
    halves = map(prefix, ("2001:db8:2000::/55", "2001:db8:2000:200::/55"))  # in one block
    rest = next(half for half in halves if not half.overlaps(prefix(held)))
    lan.edit(subnets6=(replace(SUBNET, prefix_pools=(PrefixPool(rest, 56),)),))
    client.at = at
    client.send(c.REBIND)
    assert [withdrawn(reply) for _, reply in lan.answers6] == [[held]]


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(("old", "new"), [(56, 60), (60, 56)])
@pytest.mark.parametrize("first", [0, 1])
def test_prefixes_of_a_new_length_overlap_no_running_delegation(old, new, first):
    def subnet(length):
        return replace(SUBNET, prefix_pools=(PrefixPool(prefix("2001:db8:1000::/52"), length),))

    lan = Lan6(policy=Policy(subnets6=(subnet(old),)))
    clients = [*booted(lan, 10, kinds=[PD])]
    lan.edit(first, subnets6=(subnet(new),))
    clients += [*booted(lan, 3, kinds=[PD], at=0), *booted(lan, 3, kinds=[PD], at=1)]
    lan.edit(1 - first, subnets6=(subnet(new),))
    lan.start(first)
    clients += booted(lan, 20, kinds=[PD])
    assert_disjoint(clients)
    del clients[16:]
    lan.run_for(LEASE_S / 2)
    for client in clients:
        client.renew()
    lan.run_for(LEASE_S / 2 + 600)
    assert {prefix(text).length for client in clients for text in client.renew() or client.boot()} == {new}
    assert all(client.held for client in clients)
    assert_disjoint(clients)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("before", [(SUBNET,), ()])
@pytest.mark.parametrize("first", [0, 1])
def test_a_partner_stores_the_leases_of_a_pool_that_it_lacks(before, first):
    """The edit reaches the partner only after the death of the server that had it."""
    edited = replace(EDITS["pool"], prefix_pools=(PrefixPool(prefix("2001:db8:2000::/53"), 56),))
    lan = Lan6(policy=Policy(subnets6=before))
    lan.edit(first, subnets6=(edited,))
    lan.run_for(30)
    held = booted(lan, 5, kinds=[PD], at=first)
    assert {client.valid_s for client in held} == {LEASE_S}
    lan.kill(first)
    lan.edit(subnets6=(edited,))
    lan.declare_down(first, 1 - first)
    lan.run_for(2 * DEFAULT_LEAD_TIME_S)
    newcomers = booted(lan, 5, kinds=[PD])
    assert sum(map(len, newcomers.values())) == 3
    assert_disjoint([*held, *newcomers])
    for client in held:
        client.at = None
    assert {client: client.rebind() for client in held} == held


def test_a_server_that_leaves_delegation_to_its_partner_reports_the_router_that_asks_it_in_vain():
    lan = Lan6()
    lan.edit(1, subnets6=(replace(SUBNET, prefix_pools=(PrefixPool(prefix("2001:db8:1000::/40"), 60),)),))
    router = lan.client(kinds=[PD], at=0)
    for _ in range(4):
        assert router.boot() == []
        lan.run_for(15)
    assert not lan.nodes[0].service.view(lan.now, ipv6=True).is_ok


def test_servers_that_both_commit_rapidly_do_not_end_each_others_leases():
    """During a renumbering, each takes itself for the only server of its subnet."""
    lan = Lan6(policy=Policy(subnets6=(SUBNET,), rapid_commit=True))
    lan.edit(0, subnets6=(EDITS["network"],))
    lan.run_for(30)
    lan.client(options={c.OPT_RAPID_COMMIT: b""}).boot()
    lan.run_for(5)
    granted = {text for _, reply in lan.answers6 if reply.kind == c.REPLY for text in valid(reply, PD)}
    assert granted
    assert granted <= {x.binding6.text for x in lan.disks[0].leases.values() if x.state == "leased"}


def test_a_new_reservation_moves_its_host_and_the_present_address_can_be_reserved():
    lan = Lan6()
    stays, moves = lan.client(kinds=[NA]), lan.client(kinds=[NA])
    held, _ = stays.boot(), moves.boot()
    hosts = (
        Reservation((stays.mac,), address6=address(held[0])),
        Reservation((moves.mac,), address6=address("2001:db8:1::9")),
    )
    lan.edit(reservations=hosts)
    lan.run_for(10)
    assert stays.renew() == held
    assert moves.renew() == ["2001:db8:1::9"]


def test_ipv6_comes_and_goes_without_disturbing_ipv4():
    lan = Lan6(policy=Policy())
    clients = lan.arrive(5)
    lan.edit(subnets6=(SUBNET,))
    client = lan.client()
    held = client.boot()
    lan.edit(subnets6=())
    lan.start(0)
    assert lan.renew(clients) == {LEASE_S}
    assert client.rebind() == []
    lan.edit(subnets6=(SUBNET,))
    assert client.rebind() == held
    lan.feed(0, e.ClientLink6Down("client0"))
    assert client.rebind() == held


def with_pool(network, pool, length):
    return Subnet6(prefix(network), prefix_pools=(PrefixPool(prefix(pool), length),))


def test_an_added_pool_takes_nothing_from_the_clients_of_another():
    """The slots of these two pools have nearly the same low halves."""
    town = with_pool("2001:db8:1::/64", "2001:db8:ab00::/40", 56)
    lan = Lan6(policy=Policy(subnets6=(town,)))
    held = booted(lan, 20)
    lan.edit(subnets6=(town, with_pool("2001:db8:a:79::/64", "2001:db8:2400::/40", 56)))
    assert {client: client.renew() for client in held} == held


@pytest.mark.slow
def test_no_prefix_of_a_new_length_lies_in_one_that_is_still_held():
    """The slots of the /56s have low halves that the addresses of the second subnet have too."""
    other = Subnet6(prefix("2001:db8:a:9::/64"))
    for pool in ("2001:db8:2e00::/52", "2001:db8:2d00::/52"):
        lan = Lan6(policy=Policy(subnets6=(with_pool("2001:db8:1::/64", pool, 56), other)))
        old = booted(lan, 12, kinds=[PD])
        lan.edit(subnets6=(with_pool("2001:db8:1::/64", pool, 60), other))
        new = booted(lan, 20, kinds=[PD])
        assert [prefix(text).length for (text,) in (*old.values(), *new.values())] == [56] * 12 + [60] * 20
        assert_disjoint([*old, *new])


def test_a_client_that_loses_its_prefix_in_a_full_pool_asks_again_soon():
    def subnet(length):
        return replace(SUBNET, prefix_pools=(PrefixPool(prefix("2001:db8:1000::/55"), length),))

    lan = Lan6(policy=Policy(subnets6=(subnet(56),)))
    clients = [*booted(lan, 2)]
    assert {len(client.held) for client in clients} == {2}
    lan.edit(subnets6=(subnet(60),))
    first = clients[0]
    assert len(first.renew()) == 1
    assert first.reply.ias[0].t1_s < 60
    withdrawal = first.reply.ias[1]
    assert ([each.valid_s for each in withdrawal.leases], withdrawal.status) == ([0], None)  # else dhclient ignores it
    lan.run_for(first.reply.ias[0].t1_s)
    first.renew()  # which shows that it has given up the old prefix
    lan.run_for(min(30, first.reply.ias[0].t1_s))
    assert prefix(first.renew()[1]).length == 60
    assert_disjoint(clients)


@pytest.mark.parametrize(("elapsed", "solicits"), [(100, 1), (0, 3)])
def test_a_router_that_keeps_soliciting_for_a_prefix_does_not_tie_up_the_last_addresses(elapsed, solicits):
    pool = PrefixPool(prefix("2001:db8:1000::/56"), 56)
    subnet = replace(SUBNET, ranges=(addresses("2001:db8:1::100", "2001:db8:1::101"),), prefix_pools=(pool,))
    lan = Lan6(policy=Policy(subnets6=(subnet,)))
    assert len(lan.client().boot()) == 2
    router = lan.client(options={c.OPT_ELAPSED_TIME: elapsed.to_bytes(2, "big")})
    for _ in range(solicits):
        assert router.send(c.SOLICIT) is not None
    assert [each for _, answer in lan.answers6 for each in valid(answer, NA)] != []
    assert len(lan.client(kinds=[NA]).boot()) == 1


def test_the_first_reply_to_a_rebind_has_the_replacement():
    lan = Lan6()
    clients = [*booted(lan, 8)]
    lan.edit(subnets6=(EDITS["pool"],))
    for client in clients:
        client.send(c.REBIND)
        assert len(valid(lan.answers6[0][1], PD)) == 1


def test_the_addresses_of_servers_are_not_leased():
    servers = Profile(options6={c.OPT_DNS_SERVERS: address("2001:db8:1::1").to_bytes(16, "big")})
    subnet = replace(SUBNET, ranges=(addresses("2001:db8:1::1", "2001:db8:1::5"),), profile=servers)
    held = booted(Lan6(policy=Policy(subnets6=(subnet,))), 4, kinds=[NA])
    assert sorted(held.values()) == [[], [], ["2001:db8:1::4"], ["2001:db8:1::5"]]


def test_a_reserved_host_that_keeps_naming_its_old_prefix_never_gets_it_back():
    lan = Lan6()
    client = lan.client(kinds=[PD])
    client.boot()
    lan.edit(reservations=(Reservation((client.mac,), prefix6=prefix("2001:db8:7::/48")),))
    for _ in range(5):
        lan.run_for(10)
        assert valid(client.send(c.REBIND), PD) == ["2001:db8:7::/48"]


def test_a_router_gets_another_prefix_while_its_reserved_one_overlaps_a_former_delegation():
    lan = Lan6(policy=Policy(subnets6=(with_pool("2001:db8:1::/64", "2001:db8:1000::/52", 56),)))
    holder, host = lan.client(kinds=[PD]), lan.client(kinds=[PD])
    reserved = replace(prefix(holder.boot()[0]), length=57)
    moved = with_pool("2001:db8:1::/64", "2001:db8:2000::/52", 57)
    lan.edit(subnets6=(moved,), reservations=(Reservation((host.mac,), prefix6=reserved),))
    assert len(host.boot()) == 1
    assert_disjoint([holder, host])
    holder.renew()
    assert reserved not in map(prefix, host.renew()), "the refusal may have been lost"
    assert holder.reply.ias[0].t1_s <= 30
    lan.run_for(30)
    holder.renew()
    lan.run_for(10)
    assert [prefix(text) for text in host.renew()] == [reserved]
