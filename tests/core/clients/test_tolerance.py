"""Oddities of real clients and relays are served as by other servers, and what a client is told agrees everywhere."""

from dataclasses import replace

import pytest

from ddhcp.core.policy import INFINITE_LEASE_S, Network, Policy, Profile, Reservation, Subnet
from ddhcp.dhcp import constants as c
from support.segment import Segment, address, discover, option
from support.virtual_lan import FIRST_SERVER, mac
from support.watched_lan import WatchedLan

RELAY, NEIGHBOUR, FIXED = address("10.0.5.1"), address("10.0.0.9"), address("10.0.0.200")
REMOTE = Subnet(Network(address("10.0.5.0"), 24), relays=(Network(RELAY),))
PORT = Reservation(circuit_ids=(b"port7",), address=FIXED)
alone_and_paired = pytest.mark.parametrize("servers", [1, 2])


def with_relayed_client(servers):
    lan = WatchedLan(servers, policy=Policy(subnets=(REMOTE,)))
    return lan, lan.join(1, giaddr=RELAY) or lan.join(1, giaddr=RELAY)


@alone_and_paired
@pytest.mark.parametrize("codes", [(50,), (54,), (50, 54)])
def test_a_renewal_may_carry_options_50_and_54(servers, codes):
    lan, held = with_relayed_client(servers)
    extra = {f"o{code}": held if code == 50 else FIRST_SERVER for code in codes}
    (ack,) = lan.tell(c.REQUEST, 1, 0, source=held, to=FIRST_SERVER, ciaddr=held, **extra)
    assert (ack.message_type, ack.ciaddr) == (c.ACK, held)
    assert held in [effect.address for effect in lan.sent]


@pytest.mark.parametrize("way", [{}, {"giaddr": RELAY}], ids=["on-link", "relayed"])
def test_the_survivor_answers_a_rebind_that_names_the_failed_server(way):
    lan = WatchedLan(2, policy=Policy(subnets=(REMOTE,)))
    held = lan.join(1, **way) or lan.join(1, **way)
    lan.kill(0)
    assert lan.kinds(c.REQUEST, 1, source=held, ciaddr=held, o50=held, o54=FIRST_SERVER, **way) == {c.ACK}


@alone_and_paired
@pytest.mark.parametrize("to", [c.BROADCAST_ADDRESS, address("10.0.0.255")])
def test_a_broadcast_rebind_on_the_wrong_link_is_refused(servers, to):
    lan, held = with_relayed_client(servers)
    assert lan.kinds(c.REQUEST, 1, source=held, to=to, ciaddr=held) == {c.NAK}


@alone_and_paired
def test_an_unlisted_relay_in_the_own_subnet_is_served_but_not_trusted(servers):
    lan = WatchedLan(servers, policy=Policy(subnets=(REMOTE,), reservations=(PORT,)))
    held = lan.join(1, giaddr=NEIGHBOUR, o82=option(1, b"port7") + option(5, RELAY.to_bytes(4, "big")))
    assert held in Network(address("10.0.0.128"), 25)
    assert held != FIXED
    assert lan.kinds(c.REQUEST, 1, 0, to=FIRST_SERVER, ciaddr=held) == {c.ACK}, "option 82 was not stored"
    for giaddr in ("10.0.0.0", "10.0.0.255", "10.0.5.9"):
        assert lan.tell(c.DISCOVER, 2, giaddr=address(giaddr)) == []


@alone_and_paired
@pytest.mark.parametrize("is_trusted", [True, False])
def test_option_82_from_a_switch_counts_if_it_is_trusted(servers, is_trusted):
    lan = WatchedLan(servers, policy=Policy(reservations=(PORT,), trusts_option_82=is_trusted))
    held = lan.join(1, o82=option(1, b"port7"))
    assert (held == FIXED) == is_trusted
    assert lan.kinds(c.REQUEST, 1, ciaddr=held) == {c.ACK}


@alone_and_paired
def test_an_inform_is_answered_in_a_subnet_without_ranges(servers):
    lan = WatchedLan(servers, policy=Policy(subnets=(replace(REMOTE, is_dynamic=False, routers=(RELAY,)),)))
    replies = lan.tell(c.INFORM, 1, ciaddr=RELAY + 5, giaddr=RELAY, o55=b"\3")
    assert [reply.options[3] for reply in replies] == [RELAY.to_bytes(4, "big")] * servers


@pytest.mark.parametrize("at", [0, 1], ids=["granter", "partner"])
def test_a_lease_query_reports_the_configured_timers_and_an_infinite_lease(at):
    forever = Reservation((mac(2),), address=FIXED, profile=Profile(lease_time_s=INFINITE_LEASE_S))
    timed = Reservation((mac(1),), profile=Profile(renewal_time_s=100, rebinding_time_s=200))
    lan = WatchedLan(2, policy=Policy(reservations=(forever, timed), leasequery_sources=(Network(NEIGHBOUR),)))

    def times(client):
        (reply,) = lan.tell(c.LEASEQUERY, 0, at, ciaddr=lan.join(client, 0), giaddr=NEIGHBOUR, o55=bytes((51, 58, 59)))
        return [int.from_bytes(reply.options.get(code, b""), "big") for code in (51, 58, 59)]

    assert times(1)[1:] == pytest.approx([97, 197], abs=3)
    assert times(2) == [INFINITE_LEASE_S, 0, 0]


@pytest.mark.parametrize(("configured", "sent"), [("255.255.255.255",) * 2, ("10.9.9.255", "10.0.0.255")])
def test_a_global_broadcast_address_applies_in_a_subnet_that_it_fits(configured, sent):
    options = {c.OPT_BROADCAST: address(configured).to_bytes(4, "big")}
    segment = Segment(Policy(subnets=(Subnet(Network(address("10.0.0.0"), 24)),)), options=options)
    offer = segment.ask(discover(o55=bytes((28,))), wait_s=3)
    assert offer.message.options[28] == address(sent).to_bytes(4, "big")


@pytest.mark.parametrize("is_of_host", [False, True], ids=["subnet", "reservation"])
@pytest.mark.parametrize(
    ("configured", "sent"),
    [
        ({1: "255.255.0.0"}, "10.0.255.255"),
        ({1: "255.255.255.128"}, None),
        ({1: "255.255.255.255"}, "10.0.0.255"),
        ({1: "255.255.0.0", 28: "10.0.0.255"}, "10.0.0.255"),
    ],
)
def test_the_default_broadcast_address_fits_the_mask_of_the_reply(is_of_host, configured, sent):
    profile = Profile(options={code: address(text).to_bytes(4, "big") for code, text in configured.items()})
    subnet = Subnet(Network(address("10.0.0.0"), 24), profile=Profile() if is_of_host else profile)
    request = discover(o55=bytes((1, 28)))
    hosts = (Reservation((request.chaddr[:6],), profile=profile),) if is_of_host else ()
    options = Segment(Policy(subnets=(subnet,), reservations=hosts)).ask(request, wait_s=3).message.options
    assert options[1] == profile.options[1]
    assert options.get(28) == (sent and address(sent).to_bytes(4, "big"))


@pytest.mark.parametrize("hostname", [b"rom", b"rom\0"])
def test_boot_options_end_in_one_nul(hostname):
    segment = Segment(options={66: b"tftp", 67: b"ipxe.efi"})
    options = segment.ask(discover(o12=hostname, o55=bytes((66, 67))), wait_s=1).message.options
    assert (options[66], options[67]) == (b"tftp\0" if hostname.endswith(b"\0") else b"tftp", b"ipxe.efi\0")
