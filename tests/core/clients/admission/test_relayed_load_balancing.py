"""Servers in different networks split the new clients of the relayed subnets that they both serve."""

from dataclasses import replace
from itertools import count

import pytest

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.clients.admission.load_balancing import DEFER_S, MAX_MISSED, RETRY_EVERY
from ddhcp.core.policy import Network, Policy, Subnet
from ddhcp.dhcp import constants as c
from support.segment import address, discover, request
from support.virtual_swarm import VirtualSwarm

HALL, OFFICE = address("10.20.0.1"), address("10.30.0.1")
HALL_SUBNET, OFFICE_SUBNET = (
    Subnet(Network(relay - 1, 22), routers=(relay,), relays=(Network(relay, 32),)) for relay in (HALL, OFFICE)
)
CONFIG = NodeConfig(Pool(0x0A000000, 22, 32), lease_time_s=7200, policy=Policy(subnets=(HALL_SUBNET, OFFICE_SUBNET)))
AT_ONCE_S = 0.4
BOTH = (0, 1)


class Sites(VirtualSwarm):
    """Each server has a client link of its own. ``boot`` is a new client whose relay forwards to some servers."""

    def __init__(self, servers=2):
        super().__init__(servers, CONFIG)
        self._clients = count(1)
        self.run_for(30)
        for relay in (HALL, OFFICE):  # the first clients of a subnet wait for a block
            for number in range(servers):
                self.forward(discover(60000 + number, giaddr=relay), [number])
        self.run_for(30)
        self.boot(8, range(servers))
        self.boot(8, range(servers), OFFICE)

    def client_link(self, number):
        return e.ClientLink("client0", 0x0A000001 + (number << 8), 24, b"\x02\0\0\0\x02" + bytes((number,)))

    def forward(self, message, servers):
        for number in servers:
            if number not in self.stopped:
                self.client_sends(number, message, source=message.giaddr)

    def boot(self, clients, servers=BOTH, relay=HALL):
        """Return for each new client the servers that made an offer, and whether it had to wait for the first."""
        return [self._boot_client(next(self._clients), servers, relay) for _ in range(clients)]

    def _boot_client(self, client, servers, relay):
        self.answers.clear()
        self.forward(discover(client, giaddr=relay), servers)
        self.run_for(AT_ONCE_S)
        has_waited = not self.answers
        if has_waited:
            self.run_for(DEFER_S)
        offer = self.answers[0].message
        self.forward(request(client, giaddr=relay, o50=offer.yiaddr, o54=offer.server_identifier), servers)
        self.run_for(2 * DEFER_S)
        assert [x.message.yiaddr for x in self.answers if x.message.message_type == c.ACK] == [offer.yiaddr]
        return [x.node for x in self.answers if x.message.message_type == c.OFFER], has_waited


def waits(results):
    return sum(has_waited for _, has_waited in results)


def assert_split(results, servers=BOTH):
    assert not waits(results)
    assert all(len(offers) == 1 for offers, _ in results), "all servers prefer the same one"
    for number in servers:
        assert sum(offers == [number] for offers, _ in results) > len(results) / len(servers) / 2


@pytest.mark.slow
@pytest.mark.parametrize("servers", [2, 3])
def test_each_relayed_client_gets_one_offer_at_once(servers):
    assert_split(Sites(servers).boot(48, range(servers)), range(servers))


@pytest.mark.slow
@pytest.mark.parametrize("pause_s", [0, 120], ids=["in a row", "between heartbeats"])
def test_a_relay_that_forwards_to_one_server_delays_few_clients(pause_s):
    sites, results = Sites(), []
    for _ in range(8):
        results += sites.boot(4, [0])
        sites.run_for(pause_s)
    assert waits(results) == MAX_MISSED
    assert_split(sites.boot(24, relay=OFFICE))


@pytest.mark.slow
def test_the_split_resumes_when_the_relay_forwards_to_both_again():
    """Even though the server that has stopped deferring wins every race."""
    sites = Sites()
    assert waits(sites.boot(16, [0])) == MAX_MISSED
    assert not waits(sites.boot(3 * RETRY_EVERY))
    assert_split(sites.boot(24))


@pytest.mark.slow
def test_the_split_resumes_as_soon_as_a_client_selects_the_partner():
    sites = Sites()
    sites.boot(16, [0])
    sites.forward(discover(5000, giaddr=HALL), [0])
    sites.forward(request(5000, giaddr=HALL, o50=HALL + 900, o54=sites.client_link(1).address), [0])
    assert_split(sites.boot(24))


@pytest.mark.slow
def test_a_dead_partner_delays_few_clients_and_gets_its_share_when_it_returns():
    sites = Sites()
    sites.stopped.add(1)
    assert waits(sites.boot(16)) == MAX_MISSED
    sites.run_for(30)
    assert not waits(sites.boot(16, relay=OFFICE)), "it is known to be unreachable"
    sites.restart(1)
    sites.run_for(30)
    assert_split(sites.boot(24))


def test_a_partner_that_has_shut_down_delays_no_client():
    sites = Sites()
    sites.feed(1, e.Stop())
    sites.run_for(4)
    assert not waits(sites.boot(16))


@pytest.mark.slow
def test_a_partner_is_not_awaited_in_a_subnet_that_it_does_not_serve():
    sites = Sites()
    sites.nodes[1] = Node(replace(CONFIG, policy=Policy(subnets=(HALL_SUBNET,))), sites.rng)
    sites.restart(1)
    sites.run_for(30)
    assert not waits(sites.boot(16, relay=OFFICE))
    assert_split(sites.boot(24))


@pytest.mark.slow
def test_a_partner_that_answers_every_client_delays_none():
    """An earlier release never defers a relayed client, and neither does a server that has given up on this one."""
    sites = Sites()
    sites.boot(16, [1])
    results = sites.boot(24, [1, 0])
    assert not waits(results)
    assert {tuple(offers) for offers, _ in results} == {(1,), (1, 0)}


@pytest.mark.slow
def test_a_relayed_selection_does_not_put_the_partner_on_the_local_link():
    sites = Sites()
    sites.boot(1, [0], relay=0)
    sites.boot(16)
    assert not waits(sites.boot(16, [0], relay=0))


def test_a_device_that_asks_in_two_subnets_at_once_gets_both_offers():
    sites = Sites()
    sites.answers.clear()
    for client in range(1000, 1008):
        for relay in (HALL, OFFICE):
            sites.forward(discover(client, giaddr=relay), [0])
    sites.run_for(AT_ONCE_S)
    assert len(sites.answers) < 16
    sites.run_for(DEFER_S)
    assert len({(x.message.chaddr, x.message.giaddr) for x in sites.answers}) == 16
