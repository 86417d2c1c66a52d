"""A server that has forgotten holds back, and no wait is longer than the leases of its addresses."""

from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import INFINITE_LEASE_S, Policy, Profile, Reservation
from ddhcp.core.pool import Pool
from ddhcp.dhcp import constants as c
from support.virtual_lan import FIRST_SERVER, LEASE_S, RANGE_SIZE, VirtualLan, mac

ENDLESS = Policy(
    reservations=(Reservation((mac(900),), address=0x0A0000FE, profile=Profile(lease_time_s=INFINITE_LEASE_S)),)
)


class FaultyLan(VirtualLan):
    """``damaged``: the servers whose next start finds a corrupt store. A deaf server gets no ARP reply either."""

    damaged = frozenset()

    def feed(self, number, event):
        if isinstance(event, e.Start) and number in self.damaged:
            event, self.damaged = replace(event, is_damaged=True), self.damaged - {number}
        return super().feed(number, event)

    def _on_beacon(self, effect):
        lacks_arp = effect.source - FIRST_SERVER in self.deaf and effect.mac is None
        if not lacks_arp:
            super()._on_beacon(effect)

    def deafen(self, number):
        self.deaf, self.cut = {number}, lambda sender, receiver: True

    def start_empty(self, number, *, is_damaged=False):
        self.disks[number] = type(self.disks[number])()
        self.damaged = {number} if is_damaged else set()
        self.start(number)

    def waits(self, number):
        return {each.reason: each.ends_s for each in self.nodes[number].inspect.redundancy(self.now).waits}


def after_a_power_cut(off_s, **settings):
    lan = FaultyLan(**settings)
    clients = lan.arrive(20)
    lan.run_for(30)
    lan.stopped.update((0, 1))
    lan.run_for(off_s)
    return lan, clients


@pytest.mark.first_case_quick
@pytest.mark.parametrize("restarts", [False, True])
def test_a_server_with_a_corrupt_store_neither_allocates_nor_refuses_until_its_partner_has_booted(restarts):
    lan, clients = after_a_power_cut(10)
    lan.start_empty(0, is_damaged=True)
    if restarts:
        lan.start(0)
    assert list(lan.waits(0)) == ["forgotten"]
    assert lan.arrive(1) == []
    assert lan.exchange(c.REQUEST, clients[0], options=[(50, lan.held[clients[0]])]) is None
    lan.start(1)
    assert lan.reboot(clients) == {LEASE_S}
    assert len(lan.arrive(20)) == 20
    assert "forgotten" not in lan.waits(0)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("quiet_s", [0, 1000])
@pytest.mark.parametrize("evidence", ["damage", "named peer", "beacon"])
def test_a_server_that_has_forgotten_leaves_new_clients_to_a_partner_for_as_long_as_that_serves(evidence, quiet_s):
    lan = FaultyLan(heartbeat_s=2)
    lan.arrive(60)
    lan.partition(splits_lan=evidence != "beacon")
    lan.kill(0)
    lan.start_empty(0, is_damaged=evidence == "damage")
    if evidence == "named peer":
        lan.feed(0, e.PeersNamed((bytes(10) + b"\xff\xff\x0a\2\0\2",)))
    lan.run_for(quiet_s)
    for _ in range(10):
        assert lan.arrive(1)
        lan.run_for(60)
    assert not [lease for lease in lan.nodes[0].leases() if lease.state == "leased"]


@pytest.mark.slow
def test_a_forgotten_partner_comes_first_even_if_it_offers_last():
    lan = FaultyLan(heartbeat_s=2)
    lan.arrive(60)
    offer = lan.exchange(c.DISCOVER, 999, at=0)  # which server 1 misses
    lan.exchange(c.REQUEST, 999, options=[(50, offer.yiaddr), (54, offer.server_identifier)])
    lan.partition(splits_lan=True)
    lan.kill(0)
    lan.start_empty(0, is_damaged=True)
    lan.run_for(1000)
    assert len(lan.arrive(10)) == 10
    assert not [lease for lease in lan.nodes[0].leases() if lease.state == "leased"]


@pytest.mark.parametrize("end", [lambda lan: lan.run_for(110), lambda lan: lan.feed(0, e.EndWaits())])
def test_a_first_server_serves_although_its_named_partner_is_not_installed(end):
    lan = FaultyLan(1)
    lan.feed(0, e.PeersNamed((bytes(10) + b"\xff\xff\x0a\2\0\2",)))
    end(lan)
    assert len(lan.arrive(5)) == 5
    lan.start(0)
    assert len(lan.arrive(5)) == 5


@pytest.mark.slow
def test_a_server_whose_frames_are_lost_leaves_all_clients_to_the_partner_that_has_declared_it_down():
    lan = FaultyLan(peer_down_after_s=300)
    clients = lan.arrive(10, at=0)
    lan.deafen(1)
    lan.run_for(1000)
    assert lan.renew_by_unicast(clients, at=0) == {0}, "the partner would not learn of these renewals"
    assert lan.renew(clients) == {LEASE_S}
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - len(clients)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("then", ["", "restart", "verdict, restart"])
@pytest.mark.parametrize("end", ["time", "repair"])
def test_a_server_that_was_replaced_unheard_allows_for_the_leases_of_its_dead_partner(then, end):
    lan = FaultyLan(peer_down_after_s=300)
    lan.deafen(1)
    lan.run_for(1000)
    clients = lan.arrive(RANGE_SIZE - 10)
    lan.run_for(10)
    lan.kill(1)
    if "verdict" in then:
        lan.run_for(130)
        lan.declare_down(1, at=0)
    if "restart" in then:
        lan.start(0)
    lan.run_for(330)  # until the partner is declared down, and its clients are believed
    assert lan.arrive(5) == []
    assert 0.9 * LEASE_S < lan.waits(0)["taken-over"] < 1.1 * LEASE_S
    assert 0 not in lan.renew(clients[:20]), "the partner's clients keep their addresses"
    if end == "repair":
        lan.deaf, lan.cut = (), lambda sender, receiver: False
        lan.start(1)
    lan.run_for(20 if end == "repair" else 1.1 * LEASE_S)
    assert "taken-over" not in lan.waits(0)
    assert len(lan.arrive(5, at=0)) == 5


@pytest.mark.slow
def test_that_wait_outlasts_the_return_of_the_partner_with_an_empty_disk():
    lan = FaultyLan(peer_down_after_s=300)
    lan.arrive(5)
    lan.deafen(1)
    lan.run_for(1000)
    lan.arrive(RANGE_SIZE - 10)
    lan.kill(1)
    lan.deaf, lan.cut = (), lambda sender, receiver: False
    lan.start_empty(1)
    lan.run_for(20)
    assert lan.arrive(5) == []
    assert "taken-over" in lan.waits(0)


def test_a_partner_that_hears_no_client_either_does_not_silence_the_server_that_does():
    lan = FaultyLan(peer_down_after_s=1200)
    clients = lan.arrive(10, at=0)
    lan.deafen(1)
    for _ in range(10):
        lan.run_for(300)
        assert lan.renew(clients, at=0) == {LEASE_S}
    assert len(lan.arrive(RANGE_SIZE, at=0)) == RANGE_SIZE - len(clients)


@pytest.mark.slow
def test_an_infinite_reservation_prolongs_no_wait():
    lan = FaultyLan(policy=ENDLESS)
    lan.arrive(20)
    assert lan.boot(900) == INFINITE_LEASE_S
    lan.run_for(30)
    lan.stopped.update((0, 1))
    lan.run_for(1000)
    lan.start(0)
    assert lan.boot(900) == INFINITE_LEASE_S
    lan.declare_down(1, at=0)
    assert LEASE_S < lan.waits(0)["served-alone"] < 1.1 * LEASE_S
    lan.run_for(1.1 * LEASE_S)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 1


def test_a_host_whose_infinite_reservation_is_in_use_gets_an_ordinary_lease():
    lan = FaultyLan(policy=ENDLESS)
    lan.boot(900)
    lan.exchange(c.DECLINE, 900, options=[(50, lan.held[900])])
    lan.release(lan.held[900])
    assert lan.boot(900) == LEASE_S


@pytest.mark.slow
@pytest.mark.parametrize("servers", [2, 3])
def test_servers_that_hand_over_before_they_get_a_new_disk_wait_for_nothing(servers):
    lan = FaultyLan(servers)
    clients = lan.arrive(30)
    for number in reversed(range(servers)):
        lan.stop(number)
        clients += lan.arrive(4)
        lan.start_empty(number)
    assert [lan.waits(number) for number in range(servers)] == [{}] * servers
    assert lan.reboot(clients) == {LEASE_S}
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 30 - 4 * servers


def test_a_server_that_has_served_since_its_handover_still_waits_after_losing_its_disk():
    lan = FaultyLan()
    lan.arrive(30)
    lan.stop(1)
    lan.partition(splits_lan=False)
    lan.start(1)
    lan.kill(1)
    lan.partition(False)
    lan.start_empty(1)
    assert "lost-store" in lan.waits(1)


def with_a_retired_partner():
    lan = FaultyLan()
    lan.arrive(5)
    lan.kill(1)
    lan.run_for(30)
    lan.retire(1, at=0)
    lan.run_for(2 * LEASE_S)
    return lan


def test_a_retired_server_that_returns_unheard_leaves_new_clients_alone():
    lan = with_a_retired_partner()
    lan.deafen(0)
    lan.start(1)
    lan.run_for(200)
    assert lan.arrive(5, at=1) == []
    assert len(lan.arrive(5, at=0)) == 5


@pytest.mark.slow
def test_the_replacement_of_a_retired_server_gets_no_more_beacons():
    lan = with_a_retired_partner()
    lan.start_empty(1)
    lan.run_for(30)
    beacons = []
    lan._on_beacon = beacons.append
    lan.run_for(LEASE_S)
    assert beacons == []
    assert len(lan.arrive(5, at=1)) == 5


@pytest.mark.parametrize("is_down", [False, True])
def test_hosts_that_are_reserved_in_the_share_of_a_dead_partner_get_other_addresses_meanwhile(is_down):
    lan = FaultyLan(pool=Pool(0x0A000080, 25, 8))
    lan.kill(1)
    if is_down:
        lan.declare_down(1, at=0)
    hosts = {900 + block: 0x0A000084 + 8 * block for block in range(16)}
    policy = Policy(reservations=tuple(Reservation((mac(host),), address=x) for host, x in hosts.items()))
    lan.feed(0, e.Reconfigure(replace(lan.nodes[0].config, policy=policy)))
    for host in hosts:
        assert lan.boot(host) or lan.boot(host)
    assert lan.held != hosts


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("verdict", [FaultyLan.declare_down, FaultyLan.retire])
def test_a_verdict_on_a_stopped_partner_withholds_nothing_that_it_has_handed_over(verdict, restarts):
    served = []
    for has_verdict in (False, True):
        lan = FaultyLan(pool=Pool(0x0A000080, 25, 8))
        lan.arrive(4)
        lan.stop(1)
        if has_verdict:
            verdict(lan, 1, at=0)
        if restarts:
            lan.start(0)
        assert ("stopped" in lan.phases(0)) != has_verdict
        served.append(len(lan.arrive(RANGE_SIZE)))
    assert served[1] >= served[0] > RANGE_SIZE * 3 // 4
    lan.partition()
    lan.start(1)
    lan.arrive(RANGE_SIZE, at=1)
    assert lan.duplicates == []
