"""One server grants what another cannot know, and that other server keeps its hands off the address."""

from ddhcp.core import Pool
from ddhcp.core.policy import Policy, Reservation
from support.virtual_lan import LEASE_S, VirtualLan, mac

POOL = Pool(0x0A000080, 28, 16)  # one block, which all servers store
ALL = 16
LEAD_S = 600
STRANGER = 500


def lan_with_a_client(servers=2, **settings):
    lan = VirtualLan(servers, pool=POOL, **settings)
    (client,) = lan.arrive(1)
    lan.run_for(30)
    return lan, client


def addresses_given(lan, at):
    """Let new clients take all that a server can give."""
    return {lan.held[client] for client in lan.arrive(ALL, at)}


def test_no_client_is_believed_while_the_partner_is_heard():
    lan, _ = lan_with_a_client()
    lan.partition(splits_lan=False)
    lan.run_for(90)
    (client,) = lan.arrive(1, at=1)
    lan.held[STRANGER] = lan.held[client]
    assert lan.renew([STRANGER], at=0) == {0}


def test_an_address_stays_bound_while_a_replica_may_renew_it():
    lan, _ = lan_with_a_client()
    (client,) = lan.arrive(1, at=0)
    lan.run_for(LEASE_S - 200)
    lan.partition()
    assert lan.renew([client], at=1) == {LEASE_S}
    lan.run_for(LEAD_S)
    given = addresses_given(lan, at=0)
    assert given
    assert lan.held[client] not in given


def test_an_expired_address_waits_for_the_renewals_of_a_lost_server():
    lan, client = lan_with_a_client()
    lan.run_for(LEASE_S - 200)
    lan.partition()
    assert lan.renew([client], at=1) == {LEASE_S}
    lan.kill(1)
    lan.declare_down(1, at=0)
    lan.run_for(2 * LEAD_S)
    given = addresses_given(lan, at=0)
    assert given
    assert lan.held[client] not in given


def test_only_the_senior_survivor_believes_a_client():
    lan, _ = lan_with_a_client(3)
    lan.partition()
    (client,) = lan.arrive(1, at=2)
    lan.kill(2)
    assert lan.renew([client]) == {0}
    for at in (0, 1):
        lan.declare_down(2, at)
    assert sorted(lan.renew([client], at) != {0} for at in (0, 1)) == [False, True]


def test_a_removed_reservation_keeps_its_address_for_an_unknown_lease():
    address = POOL.prefix + 5
    lan, _ = lan_with_a_client(policy=Policy(reservations=(Reservation((mac(STRANGER),), address=address),)))
    lan.partition()
    assert lan.boot(STRANGER, at=1) == LEASE_S
    lan.kill(1)
    lan.reconfigure(policy=Policy())
    lan.declare_down(1, at=0)
    lan.run_for(2 * LEAD_S)
    given = addresses_given(lan, at=0)
    assert given
    assert address not in given
