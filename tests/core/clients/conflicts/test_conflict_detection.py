"""ARP conflict detection: addresses that hosts use without a lease, probing in advance, and proxy ARP."""

import random

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.clients.conflicts.probed_addresses import MIN_STOCK, REPROBE_S
from ddhcp.core.policy import Conflicts, Network, Policy
from ddhcp.dhcp import constants as c
from support.segment import SERVER, Segment, address, discover, mac, request, say

SMALL, LARGE = Pool(address("10.0.0.0"), 28, 16), Pool(address("10.0.0.0"), 25, 128)
PRINTER = b"\x02\xee\0\0\0\1"
RELAY = address("10.9.0.1")
ROUND_S = REPROBE_S + 5  # until the whole stock has been probed again


def states(segment: Segment) -> dict[int, str]:
    return {lease.address: lease.state for lease in segment.node.leases()}


def test_a_new_client_is_offered_a_pre_probed_address_without_delay():
    segment = Segment(pool=LARGE)
    for client in range(1, MIN_STOCK // 2):
        assert segment.ask(discover(client), wait_s=0).kind == c.OFFER


def test_addresses_that_answer_arp_are_not_leased():
    """Static hosts and clients of a previous server have no lease in the store."""
    used = {LARGE.prefix + n: PRINTER[:5] + bytes((n,)) for n in range(2, 90) if n % 3}
    segment = Segment(pool=LARGE)
    segment.answers_for = used.get
    segment.pass_time(ROUND_S)
    got = [segment.lease(client) for client in range(1, 40)]
    assert not used.keys() & set(got)
    assert len(set(got)) == 39


def test_a_host_found_by_arp_may_lease_the_address_it_uses():
    """After the store was lost, clients send RENEWING, INIT-REBOOT and DISCOVER messages."""
    clients = {LARGE.prefix + 10 + n: mac(n) for n in range(1, 60)}
    segment = Segment(pool=LARGE)
    segment.answers_for = clients.get
    segment.pass_time(ROUND_S)
    for client in range(60, 90):
        segment.lease(client)  # new clients make the node probe more addresses
    assert "declined" in states(segment).values()
    for bound, hardware in clients.items():
        how = bound % 3
        fields = {"ciaddr": bound} if how else {"o50": bound}
        if how == 2:
            assert segment.ask(discover(hardware, o50=bound)).address == bound
            fields = {"o50": bound, "o54": SERVER}
        answer = segment.ask(request(hardware, **fields))
        assert (answer.kind, answer.address) == (c.ACK, bound)


def test_a_conflict_detected_after_the_offer_causes_a_nak():
    """A printer is switched on after its address was probed."""
    segment = Segment(pool=SMALL)
    segment.pass_time(60)
    segment.answers_for = lambda asked: PRINTER if asked == segment.replies[-1].address else None
    segment.feed(e.DhcpReceived("client0", discover(1).encode(), 0, 0xFFFFFFFF))
    offered = segment.replies[-1].address
    segment.feed(e.AddressProbed("client0", offered, True, PRINTER))
    assert segment.ask(request(1, o50=offered, o54=SERVER)).kind == c.NAK
    segment.answers_for = lambda asked: None
    assert segment.lease(1) != offered


def test_probe_conflicts_do_not_count_towards_the_clients_decline_limit():
    used = {SMALL.prefix + n: PRINTER[:5] + bytes((n,)) for n in range(2, 14)}
    segment = Segment(pool=SMALL)
    segment.answers_for = used.get
    segment.pass_time(ROUND_S)
    assert segment.lease(1) == SMALL.prefix + 14
    assert {lease.chaddr[:6] for lease in segment.node.leases() if lease.state == "declined"} <= set(used.values())


def test_conflicting_addresses_are_probed_again_when_the_pool_is_exhausted():
    used = {SMALL.prefix + n: PRINTER[:5] + bytes((n,)) for n in range(2, 15)}
    segment = Segment(pool=SMALL)
    segment.answers_for = used.get
    segment.pass_time(ROUND_S)
    assert segment.send(discover(1)) == []
    del used[SMALL.prefix + 5]
    segment.pass_time(61)
    assert segment.lease(1) == SMALL.prefix + 5


def test_a_declined_address_is_reused_when_the_pool_is_exhausted():
    segment = Segment(Policy(conflicts=Conflicts(max_declined_share=1)), pool=Pool(SMALL.prefix, 30, 4), replicas=0)
    bound = segment.lease(1)
    segment.send(say(c.DECLINE, 1, o50=bound))
    assert segment.lease(2) == bound


def test_a_relayed_client_does_not_wait_for_an_arp_probe():
    segment = Segment(Policy(relays=(Network(RELAY),)), pool=LARGE)
    for client in range(1, 20):
        assert segment.ask(discover(client, giaddr=RELAY), wait_s=0).kind == c.OFFER


def test_an_idle_network_gets_few_probes():
    segment = Segment(pool=LARGE)
    segment.effects.clear()
    segment.pass_time(3600)
    assert sum(isinstance(effect, f.ProbeAddress) for effect in segment.effects) <= MIN_STOCK * 3600 / REPROBE_S


# -- proxy ARP -----------------------------------------------------------------------------------------------


def test_proxy_arp_does_not_exhaust_the_pool():
    segment = Segment(pool=SMALL)
    segment.answers_for = lambda asked: PRINTER
    segment.pass_time(ROUND_S)
    got = {segment.lease(client) for client in range(1, 14)}
    assert len(got) == 13
    (told,) = segment.logged("proxy-arp")
    assert told == {"mac": PRINTER.hex(":").upper(), "link": "client0"}


def test_a_real_conflict_is_detected_despite_proxy_arp():
    segment = Segment(pool=SMALL)
    segment.answers_for = lambda asked: PRINTER
    segment.pass_time(ROUND_S)
    segment.answers_for = lambda asked: mac(77) if asked == SMALL.prefix + 9 else PRINTER
    segment.pass_time(ROUND_S)
    got = {segment.lease(client) for client in range(1, 13)}
    assert SMALL.prefix + 9 not in got


def test_a_host_with_several_addresses_is_not_mistaken_for_proxy_arp():
    own = {LARGE.prefix + n for n in range(1, 13)}
    segment = Segment(pool=LARGE)
    segment.answers_for = lambda asked: PRINTER if asked in own else None
    segment.pass_time(ROUND_S)
    assert not own & {segment.lease(client) for client in range(1, 60)}
    assert not segment.logged("proxy-arp")


def test_a_host_found_by_arp_can_lease_its_address_after_a_restart():
    segment = Segment(pool=SMALL)
    segment.answers_for = lambda asked: mac(5) if asked == SMALL.prefix + 5 else None
    segment.pass_time(ROUND_S)
    segment.lease(9)  # only blocks with leases are restored
    rows = {x.lease.address: x.lease for x in segment.effects if isinstance(x, f.SaveLease)}
    blocks = {x.block.index: x.block for x in segment.effects if isinstance(x, f.SaveBlock)}
    again = Segment(pool=SMALL)
    again.node = Node(NodeConfig(SMALL, learning_phase=False), random.Random(1))
    again.now = segment.now
    for event in (e.ClientLinkUp(again.link), e.Start(tuple(blocks.values()), tuple(rows.values()))):
        again.feed(event)
    assert states(again)[SMALL.prefix + 5] == "declined"
    assert again.ask(request(5, ciaddr=SMALL.prefix + 5)).kind == c.ACK
