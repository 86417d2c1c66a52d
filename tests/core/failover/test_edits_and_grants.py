"""What servers with different configurations, or with different news of a client, owe that client."""

from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import AddressRange, Policy
from ddhcp.dhcp import constants as c
from support.failover_steps import LEAD_S, POOL, SIZE
from support.watched_lan import WatchedLan


def without(address):
    """Return a policy whose range is the larger part of the pool beside an address."""
    above, below = AddressRange(address + 1, POOL.prefix + SIZE), AddressRange(POOL.prefix + 1, address - 1)
    return Policy(ranges=(above if address < POOL.prefix + 30 else below,))


def test_a_shorter_ack_for_the_same_request_does_not_shorten_the_binding():
    lan = WatchedLan(1, pool=POOL)
    (client,) = lan.arrive(1)
    lan.feed(0, e.Reconfigure(replace(lan.nodes[0].config, lease_time_s=300)))
    assert lan.renew([client]) == {300}  # the client has taken the first ACK, and ignores this one
    lan.run_for(1000)
    assert lan.held[client] not in {lan.held[other] for other in lan.arrive(SIZE)}


def test_a_server_with_another_range_leaves_a_client_to_the_partner_whose_renewal_it_has_missed():
    lan = WatchedLan(pool=POOL, lease_time_s=300)
    (client,) = lan.arrive(1, at=1)
    lan.run_for(200)
    lan.renew_by_unicast([client], at=0)
    lan.restart(0)  # before it has passed the renewal on
    address = lan.held[client]
    lan.edit(without(address), at=1)
    lan.run_for(95)
    assert lan.kinds(c.REQUEST, client, o50=address) == {c.ACK}


@pytest.mark.parametrize("edited", [0, 1])
def test_a_server_with_another_range_leaves_a_client_to_the_partner_on_whose_behalf_it_has_granted(edited):
    lan = WatchedLan(pool=POOL)
    address = lan.exchange(c.DISCOVER, 1, at=edited).yiaddr
    assert lan.join(1, at=1 - edited, wish=address) == address
    lan.edit(without(address), at=edited)
    assert lan.kinds(c.REQUEST, 1, o50=address) == {c.ACK}


def test_a_server_with_another_range_learns_at_once_that_its_client_has_moved_to_the_partner():
    lan = WatchedLan(pool=POOL, lease_time_s=300)
    (client,) = lan.arrive(1, at=1)
    address = lan.held[client]
    lan.edit(without(address), at=1)
    lan.run_for(100)
    assert lan.renew_by_unicast([client], at=0) == {300}
    lan.run_for(3)
    assert lan.kinds(c.REQUEST, client, o50=address) == {c.ACK}


@pytest.mark.slow
def test_the_share_of_one_of_four_partners_is_usable_a_lead_time_after_it_is_declared_down():
    lan = WatchedLan(4, pool=replace(POOL, block_size=2), spare_leases=1)
    lan.kill(3)
    lan.declare_down(3, at=0)
    lan.run_for(LEAD_S + 30)
    assert len(lan.arrive(SIZE)) == SIZE
