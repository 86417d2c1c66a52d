"""Steps and observations around a partner's outage on a virtual LAN."""

import pytest

from ddhcp.core import Pool
from ddhcp.core.config import DEFAULT_LEAD_TIME_S
from ddhcp.dhcp import constants as c
from support.virtual_lan import FIRST_SERVER, VirtualLan

POOL = Pool(0x0A000080, 26, 16)
SIZE = 62
LEAD_S = DEFAULT_LEAD_TIME_S
LONG_S = 3 * 3600
KEPT = 8  # free addresses, by a server that stops
either = pytest.mark.parametrize(("a", "b"), [(0, 1), (1, 0)])


def pair(count, **settings):
    lan = VirtualLan(**settings)
    clients = lan.arrive(count)
    assert len(clients) == count
    lan.run_for(20)
    return lan, clients


def health(lan, number):
    view = lan.nodes[number].inspect.redundancy(lan.now)
    return view.unreplicated, [peer.state for peer in view.peers]


def release(lan, client, at):
    lan.exchange(c.RELEASE, client, at, ciaddr=lan.held[client], options=[(54, FIRST_SERVER + at)])
    lan.release(lan.held[client])


def notice(lan):
    lan.run_for(lan.nodes[0].config.heartbeat_s + 15)


def waits(lan, number):
    view = lan.nodes[number].inspect.redundancy(lan.now)
    return max(view.recovering_s, view.takeover_s, view.unconfirmed_s)


def fills_the_range(lan, running):
    """Return whether new clients get all addresses that the running leases leave."""
    return len(lan.arrive(SIZE)) == SIZE - running


def take_over(lan, dead, survivor):
    """Kill a server, declare it down, and wait until the survivor has its free addresses."""
    lan.kill(dead)
    lan.declare_down(dead, at=survivor)
    lan.run_for(LEAD_S + 30)
