"""Claiming and probing run ahead of a burst of new clients with default settings, and only then."""

from collections import Counter
from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.clients.conflicts.probe_sender import BATCH
from ddhcp.core.clients.conflicts.probed_addresses import MIN_STOCK, PROBES_PER_CLIENT, REPROBE_S
from ddhcp.core.policy import DEFAULT_PROBE_TIMEOUT_S, Network, Policy, Probe, Subnet
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.virtual_lan import FIRST_SERVER, VirtualLan, mac

PREFIX = 0x0A000000
RELAYED = 0x0A630000
STEP_S = 0.01


class Site(VirtualLan):
    """Servers whose probes take their full time, and clients that never retransmit."""

    def __init__(self, servers=1, prefix_len=16, *, is_mesh=False, is_subnet=False, is_relayed=False, **conflicts):
        self.prefix_len, self.is_mesh = prefix_len, is_mesh
        self.probes, self.came_at, self.waited_s, self.offers = [], {}, {}, {}
        self.giaddr, self.in_use = RELAYED + 1 if is_relayed else 0, set()
        subnets = (Subnet(Network(PREFIX, prefix_len)),) if is_subnet or is_relayed else ()
        policy = Policy(
            subnets=subnets + (Subnet(Network(RELAYED, 24), relays=(Network(RELAYED + 1, 32),)),) * is_relayed
        )
        policy = replace(policy, conflicts=replace(policy.conflicts, **conflicts))
        super().__init__(servers, pool=Pool(PREFIX, prefix_len, 32), policy=policy)

    def client_link(self, number):
        if self.is_mesh:
            return e.ClientLink("client0", FIRST_SERVER, self.prefix_len, mac(0))
        return e.ClientLink("client0", FIRST_SERVER + number, self.prefix_len, super().client_link(number).mac)

    def _perform(self, number, effect):
        if isinstance(effect, f.ProbeAddress):
            self.probes.append((effect.address, self.now))
            if effect.address in self.in_use:
                self.feed(number, e.AddressProbed(effect.link, effect.address, True, mac(7777)))
        else:
            super()._perform(number, effect)

    def _broadcast(self, kind, client, options):
        message = Message(xid=client, chaddr=mac(client).ljust(16, b"\0"), options={53: bytes((kind,)), **options})
        message.giaddr = self.giaddr
        for number in range(1 if self.is_mesh else len(self.nodes)):
            to = FIRST_SERVER + number if self.giaddr else 0xFFFFFFFF
            self.feed(number, e.DhcpReceived("client0", message.encode(), self.giaddr, to))

    def serve(self, count, per_step, seconds, hint=0):
        for _ in range(round(seconds / STEP_S)):
            for client in range(len(self.came_at) + 1, min(count, len(self.came_at) + per_step) + 1):
                self.came_at[client] = self.now
                self._broadcast(c.DISCOVER, client, {50: hint.to_bytes(4, "big")} if hint else {})
            self.run_for(STEP_S)
            while self.answers:
                answer = self.answers.pop(0)
                reply, client = answer.message, answer.message.xid
                if reply.message_type == c.ACK:
                    self.waited_s[client] = answer.at - self.came_at[client]
                elif self.offers.setdefault(client, answer) is answer:
                    self._broadcast(c.REQUEST, client, {50: reply.yiaddr.to_bytes(4, "big"), 54: reply.options[54]})
        assert len({self.offers[client].message.yiaddr for client in self.waited_s}) == count

    def settled(self):
        """Have a lone server look for others, which it does when it hears its first client."""
        self._broadcast(c.RELEASE, 9999, {})
        self.run_for(1)
        return self

    def assert_offers_were_probed(self):
        probed_at = dict(reversed(self.probes))
        assert all(probed_at[x.message.yiaddr] + DEFAULT_PROBE_TIMEOUT_S <= x.at for x in self.offers.values())

    def blocks(self):
        return len(self.nodes[0].own_blocks(self.now))


@pytest.mark.first_case_quick
@pytest.mark.parametrize("is_subnet", [False, True])
@pytest.mark.parametrize("servers", [1, 2])
def test_200_clients_at_once_are_bound_after_little_more_than_one_probe(servers, is_subnet):
    site = Site(servers, is_subnet=is_subnet).settled()
    site.serve(200, 200, 0.25)
    assert len(site.probes) <= MIN_STOCK * servers + PROBES_PER_CLIENT * 200
    site.assert_offers_were_probed()


@pytest.mark.parametrize("servers", [1, 2])
def test_the_first_client_of_a_relayed_subnet_waits_for_claim_and_probe_at_once(servers):
    site = Site(servers, is_relayed=True).settled()
    site.probes.clear()
    site.serve(1, 1, 0.25)
    site.assert_offers_were_probed()
    assert len(site.probes) <= PROBES_PER_CLIENT


@pytest.mark.parametrize("servers", [1, 2])
@pytest.mark.parametrize("hint", [PREFIX + 0x8001, RELAYED + 100], ids=["attached", "relayed"])
def test_a_requested_address_is_probed_while_its_block_is_claimed(servers, hint):
    site = Site(servers, is_relayed=hint > RELAYED).settled()
    site.run_for(site.nodes[0].config.block_timeout_s)
    site.serve(1, 1, 0.25, hint)
    site.assert_offers_were_probed()
    assert site.offers[1].message.yiaddr == hint


def test_one_client_does_not_hasten_a_claim_while_a_classic_owner_could_be_unknown():
    site = Site().settled()
    site.serve(1, 1, 2, PREFIX + 0x8001)
    assert site.waited_s[1] >= 1.5 - STEP_S


def test_an_address_that_answers_during_the_claim_is_not_offered():
    site = Site(is_relayed=True).settled()
    site.in_use = {RELAYED + number for number in range(256) if number % 32 < 4}
    site.serve(10, 10, 2)
    site.assert_offers_were_probed()
    assert site.in_use & {address for address, _ in site.probes}
    assert site.in_use.isdisjoint(offer.message.yiaddr for offer in site.offers.values())


def test_probes_during_a_claim_keep_to_the_configured_rate():
    site = Site(is_relayed=True, probes_per_s=10).settled()
    site.serve(20, 20, 5)
    times = [at for _, at in site.probes]
    assert all(later - at >= 1 - 1e-6 for at, later in zip(times, times[10:], strict=False))


@pytest.mark.parametrize("probe", [Probe.NEVER, Probe.REUSED])
def test_no_address_is_probed_during_a_claim_unless_new_ones_are_probed(probe):
    site = Site(is_relayed=True, probe=probe).settled()
    site.serve(1, 1, 0.15)
    assert site.probes == []


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("is_subnet", [False, True])
def test_a_sustained_burst_is_soon_served_without_delay_and_probes_are_paced(is_subnet):
    site = Site(is_subnet=is_subnet)
    began = site.now
    site.serve(3000, 20, 1.6)
    assert max(site.waited_s[client] for client in range(1500, 3001)) < 2 * STEP_S
    assert max(Counter(at for _, at in site.probes if at > began + 0.75).values()) <= 2 * BATCH


def test_a_waiting_client_speeds_up_a_claim_that_began_for_spares():
    site = Site(3, is_mesh=True)
    site.serve(40, 1, 2.5)
    assert max(site.waited_s.values()) < 2


def test_after_a_burst_a_node_releases_spare_blocks_and_reduces_probing():
    site = Site()
    assert (site.blocks(), len(site.probes)) == (1, MIN_STOCK)
    site.serve(200, 200, 1)
    assert site.blocks() > 20
    site.probes.clear()
    site.run_for(10 * REPROBE_S)
    assert site.blocks() <= 9
    assert len(site.probes) <= 10 * MIN_STOCK


@pytest.mark.slow
def test_a_mesh_node_claims_few_extra_blocks_and_keeps_the_inquiry_interval():
    site = Site(3, is_mesh=True)
    site.serve(200, 200, 3)
    assert site.blocks() <= 2 * 200 / 32 + 2
    assert max(site.waited_s.values()) >= 1.5 - STEP_S


@pytest.mark.parametrize("is_subnet", [False, True])
def test_a_burst_leaves_most_of_a_small_range_unclaimed(is_subnet):
    site = Site(prefix_len=24, is_subnet=is_subnet)
    site.serve(40, 40, 2)
    assert site.blocks() <= 3


@pytest.mark.first_case_quick
@pytest.mark.parametrize("survivor", [0, 1])
def test_after_a_burst_either_partner_has_a_fair_share_of_a_small_range(survivor):
    site = Site(2, prefix_len=24)
    site.serve(100, 100, 3)
    site.run_for(30)
    site.kill(1 - survivor)
    assert all(site.boot(client) for client in range(1000, 1055))
