"""REQUEST in each client state: ACK, NAK or no reply. Brackets name Kea's equivalent tests."""

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core.policy import AddressRange, ClientClass, Policy
from ddhcp.dhcp import constants as c
from support.segment import EVERYBODY, POOL, SERVER, Segment, address, discover, mac, request
from support.virtual_swarm import VirtualSwarm

OTHER = address("192.0.2.7")


def test_d1_selecting_commits_the_lease_before_the_ack() -> None:
    """A lease is on disk before the ACK (RFC 2131 3.1 step 4, RFC 2131 2.1, H1)."""
    segment = Segment()
    offer = segment.ask(discover())
    segment.effects.clear()
    ack = segment.ask(request(o50=offer.address, o54=SERVER))
    assert (ack.kind, ack.address) == (c.ACK, offer.address)
    rows = [x for x in segment.effects if isinstance(x, f.SaveLease)]
    assert [row.lease.address for row in rows] == [offer.address]
    assert ack.effect.durable
    assert segment.effects.index(rows[0]) < segment.effects.index(ack.effect)


def test_d1_selecting_another_free_address_than_was_offered() -> None:
    """[selectingRequestNonMatchingAddress]"""
    segment = Segment()
    offered = segment.ask(discover()).address
    other = offered + 1 if POOL.index_of(offered + 1) == POOL.index_of(offered) else offered - 1
    assert segment.ask(request(o50=other, o54=SERVER)).kind == c.ACK
    assert segment.ask(discover(2, o50=offered)).address == offered


def test_d2_selecting_another_server_frees_the_offer_without_a_reply() -> None:
    """RFC 2131 4.3.2, M3. A NAK would make some clients restart indefinitely (Q3)."""
    segment = Segment()
    offered = segment.ask(discover()).address
    assert segment.send(request(o50=OTHER, o54=OTHER)) == []
    assert segment.ask(discover(2, o50=offered)).address == offered
    assert segment.why(1) == ("ignored", "other-server-chosen")


def test_d3_selecting_a_leased_address_gets_a_nak() -> None:
    """RFC 2131 3.1 step 4."""
    segment = Segment()
    taken = segment.lease(2)
    nak = segment.ask(request(1, o50=taken, o54=SERVER))
    assert (nak.kind, segment.why(1)) == (c.NAK, ("refused", "in-use"))


def test_d4_a_repeated_request_is_acknowledged_again() -> None:
    segment = Segment()
    offered = segment.ask(discover()).address
    first = segment.ask(request(o50=offered, o54=SERVER))
    second = segment.ask(request(o50=offered, o54=SERVER))
    assert (first.address, second.address) == (offered, offered)
    assert segment.count("ddhcp.blocks.ours") == 1
    assert [lease.state for lease in segment.node.leases()] == ["leased"]


@pytest.mark.parametrize("wanted", ["192.168.7.9", "10.0.1.5", "255.255.255.255", "127.0.0.1"])
def test_d5_init_reboot_on_the_wrong_network_gets_a_nak(wanted: str) -> None:
    """RFC 2131 3.2 step 2 [initRebootRequest]"""
    segment = Segment()
    assert segment.ask(request(o50=address(wanted))).kind == c.NAK
    assert segment.why(1) == ("refused", "wrong-network")


def test_d5_a_non_authoritative_server_ignores_the_wrong_network() -> None:
    """Authoritative mode is configurable (F9 [notAuthoritative])."""
    segment = Segment(Policy(authoritative=False))
    assert segment.send(request(o50=address("192.168.7.9"))) == []


def test_d6_init_reboot_of_a_known_client() -> None:
    """RFC 2131 4.3.2."""
    segment = Segment()
    bound = segment.lease()
    assert segment.ask(request(o50=bound)).kind == c.ACK
    other = bound + 1 if POOL.index_of(bound + 1) == POOL.index_of(bound) else bound - 1
    assert segment.ask(request(o50=other)).kind == c.NAK


def test_d6_a_non_authoritative_server_refuses_a_known_client_an_address_outside_its_class_range() -> None:
    """An address outside all ranges may be another server's, and so may any address of an unknown client."""
    ordinary, phones = (AddressRange(POOL.prefix + first, POOL.prefix + first + 31) for first in (64, 128))
    members = ClientClass("phones", mac_prefixes=(mac(1), mac(2)), ranges=(phones,))
    segment = Segment(Policy(authoritative=False, ranges=(ordinary,), classes=(members,)))
    segment.pass_time(10)
    assert phones.first <= segment.lease(1) <= phones.last
    assert segment.ask(request(1, o50=ordinary.first)).kind == c.NAK
    assert segment.send(request(1, o50=POOL.prefix + 200)) == []
    assert segment.send(request(2, o50=ordinary.first)) == []


def test_d7_init_reboot_of_an_unknown_client() -> None:
    """RFC 2131 4.3.2 requires silence. An authoritative server grants a free address instead [authoritative]."""
    segment = Segment()
    known = segment.ask(discover(9)).address
    wanted = POOL.first_address(POOL.index_of(known)) + 9
    assert segment.ask(request(2, o50=wanted)).kind == c.ACK
    silent = Segment(Policy(authoritative=False))
    assert silent.send(request(2, o50=wanted)) == []
    assert silent.why(2) == ("ignored", "unknown-client")


def unowned(segment: Segment) -> int:
    """Return an address in an unclaimed block."""
    return POOL.first_address((POOL.index_of(segment.lease()) + 1) % POOL.block_count) + 5


def test_d7_init_reboot_in_an_unclaimed_block_gets_a_nak_in_a_mesh() -> None:
    """A client from another network with the same prefix should not have to time out, nor tie up a block."""
    segment = Segment()
    segment.meet_classic_node()
    wanted = next(POOL.first_address(x) + 5 for x in range(7) if x not in segment.node.own_blocks(segment.now))
    nak = segment.ask(request(2, o50=wanted))
    assert (nak.kind, segment.why(2)) == (c.NAK, ("refused", "no-owner"))
    silent = Segment(Policy(authoritative=False))
    assert silent.send(request(2, o50=unowned(silent))) == []
    assert silent.why(2) == ("ignored", "owner-unknown")


def test_d8_clients_of_a_previous_server_keep_their_addresses() -> None:
    """The first renewal makes the node claim the block."""
    segment = Segment()
    theirs = unowned(segment)
    assert segment.send(request(2, ciaddr=theirs), source=theirs) == []
    segment.pass_time(5)
    assert segment.ask(request(2, ciaddr=theirs), source=theirs).address == theirs


@pytest.mark.parametrize("to", [SERVER, EVERYBODY], ids=["renewing", "rebinding"])
def test_d8_d9_renewing_and_rebinding(to: int) -> None:
    """RFC 2131 4.3.2: ciaddr is trusted, and the answer goes there (E3) [ciaddr]"""
    segment = Segment()
    bound = segment.lease()
    segment.pass_time(100)
    ack = segment.ask(request(ciaddr=bound), source=bound, to=to)
    assert (ack.kind, ack.address, ack.message.ciaddr, ack.message.lease_time_s) == (c.ACK, bound, bound, 300)
    assert (ack.effect.address, ack.effect.port, ack.effect.mac) == (bound, 68, None)


def test_d8_renewing_another_clients_address_gets_a_nak() -> None:
    segment = Segment()
    bound = segment.lease(2)
    assert {reply.kind for reply in segment.send(request(1, ciaddr=bound), source=bound, to=SERVER)} == {c.NAK}


def test_d8_a_non_authoritative_server_ignores_renewal_of_an_unknown_lease() -> None:
    """Authoritative mode is configurable (RFC 2131 4.3.2, F9)."""
    segment = Segment(Policy(authoritative=False))
    wanted = POOL.first_address(POOL.index_of(segment.ask(discover(9)).address)) + 9
    assert segment.send(request(1, ciaddr=wanted), source=wanted, to=SERVER) == []
    assert segment.send(request(1, ciaddr=wanted), source=wanted) == []


def test_d11_a_request_without_an_address_confirms_only_a_known_client() -> None:
    """[directClientNoCiaddr]"""
    segment = Segment()
    assert segment.send(request()) == []
    bound = segment.lease()
    assert segment.ask(request()).address == bound


def test_d13_a_selecting_request_with_ciaddr_is_accepted() -> None:
    """Ciaddr is ignored in states that forbid it (RFC 2131 4.3.2 requires ciaddr to be zero, A13)."""
    segment = Segment()
    offered = segment.ask(discover()).address
    ack = segment.ask(request(ciaddr=offered, o54=SERVER))
    assert (ack.kind, ack.address, ack.message.ciaddr) == (c.ACK, offered, 0)


def test_a_zero_server_identifier_counts_as_absent() -> None:
    """Some clients send 0.0.0.0 in RENEWING and INIT-REBOOT."""
    segment = Segment()
    bound = segment.lease()
    for fields in ({"ciaddr": bound}, {"o50": bound}):
        assert segment.ask(request(o54=0, **fields)).address == bound


def test_no_nak_is_sent_for_an_unowned_address_in_use_while_a_peer_is_unreachable():
    """The unreachable peer may have claimed the block."""
    pool = Pool(POOL.prefix, POOL.prefix_len, 4)
    swarm = VirtualSwarm(2, NodeConfig(pool, tentative_timeout_s=3))
    swarm.run_for(10)
    swarm.cut = lambda sender, receiver: sender == 0
    swarm.run_for(250)
    for client in range(20):  # node 1 misses the claims for these clients
        swarm.client_sends(0, discover(client, xid=client))
        swarm.run_for(4)
        swarm.client_sends(0, request(client, xid=client, o50=swarm.answers[-1].message.yiaddr, o54=SERVER))
    unheard = {pool.first_address(index) for index in swarm.nodes[0].own_blocks(swarm.now)}
    assert len(unheard) > 3
    for number, address_ in enumerate(unheard):
        swarm.client_sends(1, request(100 + number, xid=100 + number, ciaddr=address_ + 1))
    swarm.run_for(5)
    assert c.NAK not in [answer.message.message_type for answer in swarm.answers if answer.node == 1]
