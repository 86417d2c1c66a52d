"""Each server of a pair gets its share of a small range that a reload adds, and so can serve it alone."""

from dataclasses import replace
from itertools import dropwhile

import pytest

from ddhcp.core import Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.policy import AddressRange, Network, Policy, Subnet
from ddhcp.sim.disk import Disk
from support.virtual_lan import VirtualLan

FIRST = Subnet(Network(0x0A000000, 24))
SHARED_WITHIN_S = 1.0  # of the claim


class GrowingLan(VirtualLan):
    """Clients are on the link that was added last."""

    def __init__(self, seed):
        self.sent = []
        super().__init__(seed=seed, pool=Pool(0x0A000000, 24, 32), policy=Policy(subnets=(FIRST,)), heartbeat_s=5)

    def _perform(self, number, effect):
        if isinstance(effect, f.SendUnicast | f.SendMulticast):
            self.sent.append((number, effect))
        super()._perform(number, effect)

    def add_subnet(self, vlan):
        """Add a range of ten addresses on a new link, at one server after the other."""
        network, config = Network(0x0A630000 + (vlan << 8), 24), self.nodes[0].config
        subnet = Subnet(network, ranges=(AddressRange(network.prefix + 50, network.prefix + 59),))
        config = replace(config, policy=Policy(subnets=(*config.policy.subnets, subnet)))
        self.link = f"vlan{vlan}"
        for number in self.rng.sample((0, 1), 2):
            self.feed(number, e.Reconfigure(config))
            self.run_for(self.rng.random() / 3)
            link = e.ClientLink(self.link, network.prefix + 1 + number, 24, bytes((2, 0, 0, 2, vlan, number)))
            self.feed(number, e.ClientLinkUp(link))
            self.run_for(self.rng.random() / 2)

    def free_here(self, number):
        return self.nodes[number].subnets.views(self.now)[-1].usage.free_here


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("seed", range(6))
def test_either_server_serves_a_new_range_alone_soon_after_its_claim(seed):
    """The balancing of the previous range must not delay that of the next."""
    lan = GrowingLan(seed)
    for vlan in range(8):
        lan.add_subnet(vlan)
        give_up_at = lan.now + 10
        while not lan.free_here(0) + lan.free_here(1) and lan.now < give_up_at:
            lan.run_for(0.1)
        lan.run_for(SHARED_WITHIN_S)
        assert (lan.free_here(0), lan.free_here(1)) == (5, 5)
    lan.kill(seed % 2)
    assert len(lan.arrive(10)) == 5


@pytest.mark.parametrize("late", [0, 1])
def test_a_delayed_message_does_not_make_a_partner_forget_the_new_subnet(late):
    lan = GrowingLan(0)
    lan.sent.clear()
    lan.add_subnet(0)
    lan.run_for(5)
    for number, effect in list(lan.sent):
        if number == late:
            lan.feed(1 - late, e.SwarmReceived(effect.data, lan.addresses[late], isinstance(effect, f.SendMulticast)))
            lan.run_for(1)
            assert len(lan.nodes[1 - late].subnets.views(lan.now)[-1].servers) == 2


@pytest.mark.slow
def test_a_server_that_claims_for_its_partner_keeps_its_spare_addresses():
    """The shares of unclaimed blocks are uneven, and a client must not wait while one server makes up for that."""
    for bits in range(20, 24):
        lan = VirtualLan(pool=Pool(0x0A000000, bits, 32), spare_leases=4, learning_phase=False)
        for number in (0, 1):
            lan.restart(number, Disk())
        free = [[], []]
        for _ in range(300):
            lan.run_for(0.1)
            for number, node in enumerate(lan.nodes):
                free[number].append(node.subnets.free_here())
        assert all(min(dropwhile(lambda count: count < 4, each)) >= 4 for each in free)
