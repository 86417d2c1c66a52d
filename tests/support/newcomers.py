"""Outages after which a server may not know all leases, and what new clients get then."""

from ddhcp.core import events as e
from ddhcp.core.policy import Policy, Reservation
from ddhcp.core.pool import Pool
from support.virtual_lan import LEASE_S, VirtualLan, mac

NEW = 2


def after_unheard_leases(survivor, block_size=8):
    """Return a LAN on which the survivor's partner has claimed blocks unheard, and has died."""
    lan, old = VirtualLan(pool=Pool(0x0A000080, 25, block_size)), 1 - survivor
    lan.arrive(4)
    lan.partition()
    lan.run_for(30)
    assert len(lan.arrive(25, at=old)) > 12
    lan.kill(old)
    lan.partition(False)
    return lan


def perform(lan, survivor, steps):
    """Carry out the steps of a replacement. "kill" and "stop" concern the survivor, and "restart" the new server."""
    old = 1 - survivor
    actions = {
        "retire": lambda: lan.retire(old, at=survivor),
        "join": lan.join,
        "slow-join": lambda: lan.join(unconfigured_s=700),
        "restart": lambda: lan.start(NEW),
        "clean-restart": lambda: (lan.stop(NEW), lan.start(NEW)),
        "kill": lambda: lan.kill(survivor),
        "stop": lambda: lan.stop(survivor),
        "survivor-down": lambda: lan.declare_down(survivor, at=NEW),
        "survivor-retired": lambda: lan.retire(survivor, at=NEW),
        "wait": lambda: lan.run_for(700),
        "old-down": lambda: lan.declare_down(old, at=NEW),
        "end-wait": lambda: lan.feed(NEW, e.EndWaits()),
    }
    for step in steps.split():
        actions[step]()
        lan.run_for(20)


def shown_as_withheld(lan, server):
    views = {x: lan.nodes[server].inspect.waits.at(x, lan.now) for x in range(0x0A000081, 0x0A0000FF)}
    return {address: view for address, view in views.items() if view}


def after_service_alone(survivor):
    """Return a LAN on which the survivor was off while its partner granted leases of full length, and died."""
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8))
    lan.arrive(4)
    lan.stop(survivor)
    assert lan.renew(lan.arrive(60)) == {LEASE_S}
    lan.kill(1 - survivor)
    lan.start(survivor)
    lan.run_for(120)
    return lan


def reserve(lan, addresses):
    """Reserve each address for a new host on the running servers, and return the hosts with their addresses."""
    hosts = dict(enumerate(addresses, 900))
    policy = Policy(reservations=tuple(Reservation((mac(host),), address=x) for host, x in hosts.items()))
    lan.reconfigure(policy=policy)
    lan.run_for(20)
    return hosts
