"""What docs/how-to/security.md promises about the hosts on a client link holds for DHCPv6, row by row."""

import tracemalloc
from dataclasses import replace

import pytest

from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.bindings.lease_time import FIRST_LEASE_S
from ddhcp.core.clients.admission.rate_limits import INFORM_BURST
from ddhcp.core.clients.dhcp6 import transactions
from ddhcp.core.policy import Limits, Policy, PrefixPool, Reservation, Subnet6
from ddhcp.core.priorities import NEW, RENEWING
from ddhcp.dhcp6 import Ia, Message, Relay
from ddhcp.dhcp6 import constants as c
from support.dhcp6 import NA, PD, SUBNET, Lan6, address, addresses, prefix, valid
from support.virtual_lan import LEASE_S, mac

SMALL = replace(SUBNET, ranges=(addresses("2001:db8:1::100", "2001:db8:1::10f"),))
RELAY = "2001:db8:5::1"
FAR = Subnet6(
    prefix("2001:db8:5::/64"), relays=(prefix(RELAY),), prefix_pools=(PrefixPool(prefix("2001:db8:5000::/48"), 56),)
)
PORT_7 = Reservation(circuit_ids=(b"port7",), prefix6=prefix("2001:db8:ff00:100::/56"))


def make_lan(*subnets6, servers=1, **policy):
    return Lan6(servers, policy=Policy(subnets6=subnets6 or (SUBNET,), **policy))


def duid(number):
    return b"\0\2" + number.to_bytes(8, "big")


def datagram(request, host=1, **fields):
    return e.Dhcp6Received("client0", request.encode(), address("fe80::1:0") + host, 546, True, mac(host), **fields)


def answers(lan, events):
    return sum(isinstance(each, f.SendDhcp6) for event in events for each in lan.feed(0, event))


def times_logged(lan, event):
    return sum(line.event == event for _, line in lan.logs)


def inventing_duids(lan, count, first=0, **settings):
    """Return the clients of one machine that have got a prefix."""
    clients = [lan.client(kinds=[PD], duid=duid(first + number), **settings) for number in range(count)]
    for client in clients:
        client.mac = mac(200)
    return [client for client in clients if client.boot()]


@pytest.mark.parametrize("servers", [1, 2])
@pytest.mark.parametrize(
    "relays", [(), [Relay(0, address("2001:db8:1::fe"), address("fe80::77"))]], ids=["link", "relay"]
)
def test_one_machine_holds_a_limited_number_of_leases(servers, relays):
    lan = make_lan(servers=servers, limits=Limits(identities_per_mac=6))
    held = inventing_duids(lan, 14, relays=relays)
    assert len(held) == 6
    assert all(client.renew() for client in held)
    assert len(lan.client().boot()) == 2
    held[0].send(c.RELEASE)
    lan.run_for(30)
    assert len(inventing_duids(lan, 3, 100, relays=relays)) == 1


def test_the_limit_of_a_machine_outlasts_a_restart():
    lan = make_lan(limits=Limits(identities_per_mac=3))
    assert len(inventing_duids(lan, 3)) == 3
    lan.kill(0)
    lan.start(0)
    assert not inventing_duids(lan, 1, 100)


def test_the_last_quarter_of_a_pool_is_first_leased_for_two_minutes():
    lan = make_lan(SMALL)
    clients = [lan.client(kinds=[NA]) for _ in range(16)]
    assert all(client.boot() for client in clients)
    assert (clients[0].valid_s, clients[-1].valid_s) == (LEASE_S, FIRST_LEASE_S)
    lan.run_for(60)
    clients[-1].renew()
    assert clients[-1].valid_s == LEASE_S


@pytest.mark.parametrize("kind", [c.RELEASE, c.DECLINE])
def test_another_machine_cannot_end_a_lease_with_its_duid(kind):
    lan = make_lan()
    victim = lan.client(kinds=[NA])
    victim.boot()
    forger = lan.client(duid=victim.duid)
    forger.server_id, forger.ias = victim.server_id, victim.ias
    assert forger.send(kind).ias[0].status == c.STATUS_NO_BINDING
    assert not lan.logged("dhcp6-lease-released") | lan.logged("dhcp6-address-declined")


def test_a_client_regains_a_lease_after_a_forged_release_and_a_late_decline_ends_none():
    lan = make_lan()
    victim = lan.client(kinds=[NA])
    held = victim.boot()
    lan.run_for(60)
    victim.send(c.DECLINE)
    assert victim.renew() == held
    victim.send(c.RELEASE)
    assert lan.client(kinds=[NA]).boot() != held
    assert victim.renew() == held


def test_declines_cannot_empty_a_pool():
    """As when a host answers duplicate address detection for every address."""
    lan = make_lan(SMALL)
    for client in [lan.client(kinds=[NA]) for _ in range(20)]:
        assert client.boot()
        client.send(c.DECLINE)
        client.send(c.RELEASE)
    assert lan.logged("dhcp6-address-declined")
    assert lan.logged("dhcp6-too-many-declines")


def test_one_machine_gets_a_limited_number_of_answers_to_solicits():
    lan = make_lan(limits=Limits(identities_per_mac=0, discover_burst=10))
    assert lan.client().boot()  # a server looks for others before it answers its first client
    solicits = [datagram(Message(c.SOLICIT, 1, {c.OPT_CLIENT_ID: duid(x)}, [Ia(NA, 1)])) for x in range(20)]
    assert answers(lan, solicits) == 10
    other = lan.client()
    other.mac = mac(2)
    assert other.boot()


def test_hosts_without_a_lease_get_a_limited_number_of_information_replies():
    lan = make_lan()
    assert lan.client().boot()
    request = Message(c.INFORMATION_REQUEST, 1)
    assert answers(lan, [datagram(request, host) for host in range(2, 2 * INFORM_BURST)]) == INFORM_BURST
    assert answers(lan, [datagram(request, 1)]) == 1


def test_only_the_holder_of_a_lease_has_priority():
    lan = make_lan()
    client = lan.client()
    client.boot()
    renewals = [Message(c.REBIND, 1, {c.OPT_CLIENT_ID: each}, client.ias) for each in (client.duid, duid(9))]
    assert [lan.nodes[0].place_of(datagram(each), lan.now)[0] for each in renewals] == [RENEWING, NEW]


@pytest.mark.slow
def test_waiting_solicits_take_little_memory(monkeypatch):
    monkeypatch.setattr(transactions, "MAX_OPEN_BYTES", 1 << 15)
    lan = make_lan(replace(SUBNET, ranges=(addresses("2001:db8:1::100", "2001:db8:1::100"),)))
    holder = lan.client(kinds=[NA])
    held = holder.boot()
    options = dict.fromkeys(range(1000, 1950), b"")
    flood = [datagram(Message(c.SOLICIT, 1, {1: duid(x), **options}, [Ia(NA, 1)]), x) for x in range(2, 152)]
    tracemalloc.start()
    try:
        answers(lan, flood)
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert lan.nodes[0].inspect.totals().ipv6.waiting == len(flood)
    assert peak < 2_000_000, "decoded, each message takes 70 kB"
    assert holder.renew() == held


def relayed(lan, link, source, *astray, port=b"port7"):
    """Return the prefix that a Relay-forward is advertised."""
    relay = Relay(0, address(link), address("fe80::77"), {c.OPT_INTERFACE_ID: port})
    request = Message(c.SOLICIT, 1, {c.OPT_CLIENT_ID: duid(1)}, [Ia(PD, 1)], [relay])
    lan.answers6.clear()
    lan.feed(
        0, e.Dhcp6Received("client0", request.encode(), address(source), 547, False, astray=tuple(map(address, astray)))
    )
    lan.run_for(4)
    return [each for _, answer in lan.answers6 for each in valid(answer, PD)]


def test_a_host_cannot_pose_as_a_relay_that_another_interface_leads_to():
    lan = make_lan(SUBNET, FAR, reservations=(PORT_7,))
    assert not relayed(lan, RELAY, "fe80::66", RELAY)
    assert not relayed(lan, "2001:db8:5::9", RELAY, RELAY)
    assert {line.fields["reason"] for _, line in lan.logs if line.event == "dhcp6-client-ignored"} == {
        "relay-elsewhere"
    }
    assert relayed(lan, RELAY, RELAY) == [str(PORT_7.prefix6)]


@pytest.mark.parametrize("policy", [{"relay_interfaces": ("client0",)}, {"relays6": (prefix("2001:db8:1::fe"),)}])
def test_an_asymmetric_route_can_be_allowed(policy):
    assert relayed(make_lan(SUBNET, FAR, **policy), RELAY, "2001:db8:1::fe", RELAY)


def test_an_unlisted_relay_on_the_link_selects_no_port_once_relays_are_listed():
    lan = make_lan(SUBNET, FAR, reservations=(PORT_7,))
    (got,) = relayed(lan, "2001:db8:1::66", "fe80::66")
    assert prefix(got).first in SUBNET.prefix_pools[0].prefix


def test_a_foreign_server_is_reported_once_and_a_partner_never():
    lan = make_lan(servers=2)
    assert len({client.server_id for client in [lan.client() for _ in range(8)] if client.boot()}) == 2
    assert not lan.logged("dhcp6-foreign-server")
    client = lan.client(kinds=[NA], at=0)
    client.boot()
    client.server_id, client.ias[0].leases[0].address = duid(666), address("2001:db8:1::bad")
    client.send(c.REQUEST), client.send(c.REQUEST)
    assert times_logged(lan, "dhcp6-foreign-server") == 1


@pytest.mark.parametrize(("senders", "reports"), [((1, 2, 2, 2), 0), ((1, 2, 1, 2, 1), 1)], ids=["new card", "clones"])
def test_machines_that_share_a_duid_are_reported(senders, reports):
    lan = make_lan()
    client = lan.client()
    for number in senders:
        client.mac = mac(number)
        assert client.boot()
    assert times_logged(lan, "dhcp6-duid-shared") == reports
