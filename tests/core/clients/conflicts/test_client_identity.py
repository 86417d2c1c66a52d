"""Several client identifiers behind one MAC address, and duplicate client identifiers on several hosts."""

import pytest

from ddhcp.core import Pool
from ddhcp.core.policy import Limits, Policy, Reservation
from ddhcp.dhcp import FqdnPolicy
from ddhcp.dhcp import constants as c
from support.segment import SERVER, Segment, address, discover, mac, request

SMALL, LARGE = Pool(address("10.0.0.0"), 28, 16), Pool(address("10.0.0.0"), 25, 128)
SHARED = b"\xff\0\0\0\1\0\2\0\0\xab\x11template"


def identifier(number: int) -> bytes:
    return b"\xff\0\0\0\1\0\2\0\0\xab\x11" + bytes((number,)) * 8


def holders(segment: Segment) -> dict[int, bytes]:
    return {lease.address: lease.identity for lease in segment.node.leases() if lease.state == "leased"}


# -- one hardware address, many identifiers ------------------------------------------------------------------


def test_containers_behind_one_hardware_address_have_an_address_each():
    """As with ipvlan. The host sends no identifier and keeps its own address."""
    segment = Segment(pool=LARGE)
    segment.answers_for = lambda asked: mac(1) if asked in holders(segment) else None
    got = [segment.lease(1)] + [segment.lease(1, o61=b"\0box%d" % n) for n in range(40)]
    assert len(set(got)) == 41
    assert segment.lease(1, o61=b"\0box7") == got[8]


def test_a_container_is_not_told_the_reserved_name_of_its_host():
    host = Reservation(hardware_addresses=(mac(1),), address=LARGE.prefix + 100, hostname=b"nas")
    segment = Segment(Policy(reservations=(host,)), pool=LARGE, fqdn_policy=FqdnPolicy(publishes=True))
    assert segment.lease(1, o61=SHARED) == host.address
    segment.answers_for = lambda asked: mac(1) if asked == host.address else None
    guest = segment.lease(1, o61=b"\0box")
    fqdn = b"\0\0\0box"
    of_host = segment.ask(request(1, ciaddr=host.address, o61=SHARED, o81=fqdn), source=host.address)
    assert of_host.message.options[c.OPT_HOSTNAME] == b"nas"
    assert b"nas" in of_host.message.options[c.OPT_FQDN]
    for sent in ({}, {"o81": fqdn}):
        ack = segment.ask(request(1, ciaddr=guest, o61=b"\0box", **sent), source=guest)
        assert ack.kind == c.ACK
        assert not any(b"nas" in value for value in ack.message.options.values())


def test_a_host_is_told_its_name_while_a_stranger_has_its_address():
    host = Reservation(hardware_addresses=(mac(1),), address=LARGE.prefix + 100, hostname=b"nas")
    segment = Segment(Policy(reservations=(host,)), pool=LARGE)
    segment.answers_for = lambda asked: mac(2) if asked == host.address else None
    offer = segment.ask(discover(1), wait_s=1)
    assert offer.address != host.address
    assert offer.message.options[c.OPT_HOSTNAME] == b"nas"


def test_a_machine_with_a_new_identifier_at_each_start_always_gets_an_address():
    """At the per-MAC limit, the host's least recently used address is reassigned."""
    segment = Segment(Policy(limits=Limits(identities_per_mac=4)), lease_time_s=43200)
    got = []
    for boot in range(12):
        got.append(segment.lease(1, o61=identifier(boot)))
        segment.pass_time(60)
    assert got[4:8] == got[:4]
    assert len(set(got)) == 4
    assert len(holders(segment)) == 4


def test_the_per_mac_limit_does_not_evict_a_client_that_answers_arp():
    segment = Segment(Policy(limits=Limits(identities_per_mac=4)))
    active = segment.lease(1, o61=identifier(0))
    segment.answers_for = lambda asked: mac(1) if asked == active else None
    for boot in range(1, 12):
        assert segment.lease(1, o61=identifier(boot)) != active
    assert holders(segment)[active] == b"\0" + identifier(0)


def test_clients_that_answer_arp_may_exceed_the_per_mac_limit():
    segment = Segment(Policy(limits=Limits(identities_per_mac=4)))
    segment.answers_for = lambda asked: mac(1) if asked in holders(segment) else None
    assert len({segment.lease(1, o61=identifier(n)) for n in range(12)}) == 12


@pytest.mark.parametrize("limit", [4, 1000])
def test_changing_client_identifiers_do_not_exhaust_the_pool(limit):
    """Either the per-MAC limit applies, or addresses that do not answer ARP are reclaimed."""
    segment = Segment(Policy(limits=Limits(identities_per_mac=limit)), pool=SMALL)
    before = segment.lease(2)
    for n in range(100):
        wanted = SMALL.prefix + 1 + n % 14
        segment.send(request(1, o50=wanted, o61=identifier(n)), wait_s=0)
        segment.pass_time(1)
    assert len(holders(segment)) <= 1 + limit
    assert segment.ask(request(2, ciaddr=before), source=before).kind == c.ACK
    assert segment.ask(discover(3), wait_s=0.5).kind == c.OFFER


# -- one identifier, several machines ------------------------------------------------------------------------


def test_two_active_hosts_with_one_identifier_get_separate_addresses():
    segment = Segment()
    first = segment.lease(1, o61=SHARED)
    segment.answers_for = lambda asked: mac(1) if asked == first else None
    second = segment.lease(2, o61=SHARED)
    assert second != first
    (told,) = segment.logged("client-id-shared")
    assert (told["mac"], told["other"]) == (mac(2).hex(":").upper(), mac(1).hex(":").upper())
    for _ in range(3):  # the addresses are stable
        assert (segment.lease(1, o61=SHARED), segment.lease(2, o61=SHARED)) == (first, second)
        for client, bound in ((1, first), (2, second)):
            ack = segment.ask(request(client, ciaddr=bound, o61=SHARED), source=bound)
            assert (ack.kind, ack.address) == (c.ACK, bound)
    assert len(segment.logged("client-id-shared")) == 1


@pytest.mark.parametrize("reserved", [(1, 2), (1,), (2,)])
def test_clones_that_a_reservation_tells_apart_keep_their_leases(reserved):
    """They start together, so neither answers a probe."""
    hosts = tuple(Reservation(hardware_addresses=(mac(n),), address=LARGE.prefix + 100 + n) for n in reserved)
    segment = Segment(Policy(reservations=hosts), pool=LARGE)
    bound = {}
    for client in (1, 2):
        bound[client] = segment.ask(discover(client, o61=SHARED), wait_s=1).address
        assert segment.ask(request(client, o50=bound[client], o54=SERVER, o61=SHARED)).kind == c.ACK
    for client in (1, 2, 1):
        assert segment.ask(request(client, ciaddr=bound[client], o61=SHARED), source=bound[client]).kind == c.ACK
        segment.pass_time(10)
        assert sorted(holders(segment)) == sorted(bound.values())


def test_a_cloned_host_gets_a_nak_for_the_originals_address():
    """The cloned disk includes the lease, so the clone starts in INIT-REBOOT."""
    segment = Segment()
    first = segment.lease(1, o61=SHARED)
    segment.answers_for = lambda asked: mac(1) if asked == first else None
    assert segment.ask(request(2, o50=first, o61=SHARED)).kind == c.NAK
    assert segment.lease(2, o61=SHARED) != first


def test_a_host_with_a_new_mac_keeps_its_address():
    segment = Segment()
    first = segment.lease(1, o61=SHARED)
    assert segment.lease(2, o61=SHARED) == first
    segment.answers_for = lambda asked: mac(3) if asked == first else None
    assert segment.ask(request(3, ciaddr=first, o61=SHARED), source=first).kind == c.ACK, "the ARP reply is its own"
    assert not segment.logged("client-id-shared")


def test_a_client_that_sometimes_omits_its_identifier_keeps_one_address():
    """Q10: the firmware sends no identifier and the operating system does."""
    segment = Segment()
    first = segment.lease(1)
    assert segment.lease(1, o61=identifier(1)) == first
    assert segment.ask(request(1, ciaddr=first), source=first).kind == c.ACK
    assert segment.ask(request(1, o50=first, o54=SERVER, o61=identifier(1))).kind == c.ACK
