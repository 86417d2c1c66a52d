"""Every path to an address applies the same checks, at a single server and in a pair."""

import pytest

from ddhcp.core.policy import Network, Policy, Reservation, Subnet
from ddhcp.dhcp import constants as c
from support.segment import address
from support.virtual_lan import mac
from support.watched_lan import BOOTP, WatchedLan

RELAY = address("10.0.5.1")
BEHIND_RELAY = Policy(subnets=(Subnet(Network(address("10.0.5.0"), 24), relays=(Network(RELAY),)),))
VICTIM, FORGER = 1, 2
alone_and_paired = pytest.mark.parametrize("servers", [1, 2])
on_link_and_relayed = pytest.mark.parametrize("way", [{}, {"giaddr": RELAY}], ids=["on-link", "relayed"])


def released(servers, way):
    lan = WatchedLan(servers, policy=BEHIND_RELAY)
    held = lan.join(VICTIM, **way) or lan.join(VICTIM, **way)
    lan.tell(c.RELEASE, VICTIM, ciaddr=held, **way)
    return lan, held


@alone_and_paired
@on_link_and_relayed
@pytest.mark.parametrize("field", ["o50", "ciaddr"])
def test_a_forged_release_and_a_request_do_not_take_an_address_in_use(servers, way, field):
    lan, held = released(servers, way)
    lan.users[held] = VICTIM
    for at in [None, *range(servers)]:
        assert lan.kinds(c.REQUEST, FORGER, at, **{field: held}, **way) == {c.NAK}
    assert lan.kinds(c.REQUEST, VICTIM, ciaddr=held, **way) == {c.ACK}


@alone_and_paired
@on_link_and_relayed
def test_a_released_address_that_nobody_uses_goes_to_a_client_that_asks_for_it(servers, way):
    lan, held = released(servers, way)
    assert lan.kinds(c.REQUEST, FORGER, o50=held, **way) == {c.ACK}


@pytest.mark.parametrize("at", [0, 1])
def test_a_rebooting_stranger_does_not_get_the_address_of_a_static_device(at):
    lan = WatchedLan(2)
    static = lan.join(1) ^ 1
    lan.users[static] = 9
    assert lan.kinds(c.REQUEST, 2, at, o50=static) == {c.NAK}


def test_bootp_does_not_give_out_a_reserved_address_that_is_still_leased_to_another_client():
    lan = WatchedLan(1)
    held = lan.join(1)
    lan.edit(Policy(reservations=(Reservation((mac(2),), address=held),)))
    assert lan.tell(BOOTP, 2) == []
    lan.tell(c.RELEASE, 1, ciaddr=held)
    assert [reply.yiaddr for reply in lan.tell(BOOTP, 2)] == [held]
