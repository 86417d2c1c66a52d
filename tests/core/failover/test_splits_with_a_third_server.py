"""A pair is split, and a third server stores its leases without serving its clients."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.policy import Policy
from ddhcp.sim.topology import Segment
from support.failover_steps import notice
from support.virtual_lan import VirtualLan

NET = 0x0A000000
ANNEX = NET + 256
SIZE = 16
LEASE_S = 600
THIRD = 2
SEGMENTS = [Segment(prefix, range(prefix + 16, prefix + 16 + SIZE), LEASE_S, range(0)) for prefix in (NET, ANNEX)]
LONG_S = 9 * LEASE_S + 3600  # the third server is declared down, and then dropped from the replica sets


class Site(VirtualLan):
    def __init__(self):
        policy = Policy(subnets=tuple(segment.subnet() for segment in SEGMENTS))
        super().__init__(3, pool=Pool(NET, 23, 16), policy=policy, lease_time_s=LEASE_S, heartbeat_s=120)
        self.arrive(1)
        self.run_for(30)

    def client_link(self, number):
        link = super().client_link(number)
        return replace(link, address=ANNEX + 2) if number == THIRD else link

    def cut_off(self, number):
        self.cut = lambda sender, receiver: number in (sender, receiver)
        self.is_lan_split = True
        notice(self)


def test_a_lease_that_a_third_server_has_passed_on_is_not_reused():
    lan = Site()
    lan.cut_off(1)
    (roamer,) = lan.arrive(1, at=0)
    lan.run_for(30)
    lan.cut_off(0)
    assert lan.storing(lan.held[roamer]) == [0, 1, THIRD]
    lan.stopped.add(THIRD)
    lan.feed(0, e.DeclarePeerDown(lan.addresses[THIRD]))
    assert 0 not in lan.keep_renewing([roamer], LONG_S, at=1)
    assert lan.held[roamer] not in {lan.held[each] for each in lan.arrive(SIZE, at=0)}


def test_a_survivor_reuses_its_addresses_once_the_third_server_is_down_too():
    lan = Site()
    lan.cut_off(0)
    lan.run_for(4 * LEASE_S)
    served = len(lan.arrive(SIZE, at=0))
    lan.run_for(2 * LEASE_S)
    assert len(lan.arrive(SIZE, at=0)) == served > 0


@pytest.mark.slow
def test_a_third_server_does_not_declare_a_partner_down_for_the_other():
    lan = Site()
    roamers = lan.arrive(4, at=0)
    lan.run_for(30)
    lan.cut_off(1)
    assert 0 not in lan.keep_renewing(roamers, LONG_S, at=1)
    assert not {lan.held[each] for each in roamers} & {lan.held[each] for each in lan.arrive(SIZE, at=0)}
