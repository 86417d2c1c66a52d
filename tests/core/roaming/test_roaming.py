"""Roaming: a client keeps its address at other nodes, even if the owner is unreachable."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.safeguards import Safeguard
from ddhcp.dhcp import constants as c
from ddhcp.swarm import (
    LEASEACK,
    LEASENAK,
    RENEWLEASE,
    Extension,
    LeaseMessage,
    Redirect,
    SwarmCodec,
    decode,
    write_extension,
)
from support.roaming_helpers import CONFIG, POOL, SERVER_ID, chaddr, claimed, lease, message, replies_to, sent
from support.virtual_swarm import VirtualSwarm

NO_REPLICAS = replace(CONFIG, replicas=0)
HELLO = 32
CLASSIC = b"\xfe\x80" + bytes(13) + b"\x99"


# -- renewals ------------------------------------------------------------------------------------


def test_a_crashed_owners_client_renews_for_as_long_as_its_lease_runs() -> None:
    swarm = claimed(3)
    address = lease(swarm, 0)
    swarm.run_for(1)
    swarm.stopped.add(0)
    swarm.run_for(100)
    ((kind, granted, seconds),) = replies_to(swarm, 1, message(c.REQUEST, xid=9, ciaddr=address), 0.6)
    assert (kind, granted) == (c.ACK, address)
    assert seconds is not None
    assert seconds == 300
    swarm.run_for(445)
    ((kind, granted, seconds),) = replies_to(swarm, 1, message(c.REQUEST, xid=10, ciaddr=address), 0.6)
    assert (kind, granted) == (c.ACK, address)
    assert seconds is not None
    assert seconds == 300
    for xid in range(11, 15):  # far beyond the owner's last claim
        swarm.run_for(seconds - 10)
        ((kind, granted, seconds),) = replies_to(swarm, 1, message(c.REQUEST, xid=xid, ciaddr=address), 2)
        assert (kind, granted) == (c.ACK, address)
    assert swarm.duplicates == []


def test_client_moved_is_not_logged_for_the_next_holder_of_an_address() -> None:
    swarm = claimed(2, NO_REPLICAS)
    address = lease(swarm, 0)
    ((kind, _, _),) = replies_to(swarm, 1, message(c.REQUEST, xid=9, ciaddr=address), 1)
    assert kind == c.ACK
    assert swarm.nodes[0].inspect.place(address) == swarm.addresses[1]
    swarm.client_sends(0, message(c.RELEASE, xid=10, ciaddr=address))
    swarm.release(address)
    ((_, offered, _),) = replies_to(swarm, 0, message(c.DISCOVER, client=2, xid=11, o50=address), 1)
    assert offered == address
    request = message(c.REQUEST, client=2, xid=11, o50=address, o54=SERVER_ID)
    effects = swarm.feed(0, e.DhcpReceived("client0", request.encode(), 0, 0xFFFFFFFF))
    events = [effect.event for effect in effects if isinstance(effect, f.Log)]
    assert "lease-granted" in events
    assert "client-moved" not in events


def test_a_renewal_across_a_partition_is_not_longer_than_the_owner_holds_the_address() -> None:
    """A partition gives no address to two clients (M7)."""
    swarm = claimed(3)
    address = lease(swarm, 0)
    swarm.run_for(1)
    swarm.cut = lambda sender, receiver: (sender == 0) != (receiver == 0)
    swarm.run_for(50)
    ((kind, _, seconds),) = replies_to(swarm, 2, message(c.REQUEST, xid=9, ciaddr=address), 1)
    assert kind == c.ACK
    assert seconds is not None
    (owned,) = swarm.nodes[0].leases()
    swarm.run_for(seconds - 10)
    assert owned.expires_at < swarm.now, "only the renewal that the owner has not seen is still running"
    ((_, offered, _),) = replies_to(swarm, 0, message(c.DISCOVER, client=2, xid=20, o50=address), 1)
    assert offered != address
    swarm.cut = lambda sender, receiver: False
    swarm.run_for(1)
    ((kind, _, seconds),) = replies_to(swarm, 2, message(c.REQUEST, xid=10, ciaddr=address), 1)
    assert (kind, seconds) == (c.ACK, CONFIG.lease_time_s)  # the owner is back


def test_a_crashed_owners_client_gets_its_address_at_a_node_without_a_replica() -> None:
    swarm = claimed(8)
    address = lease(swarm, 0)
    swarm.run_for(1)
    swarm.stopped.add(0)
    non_replicas = [number for number in range(1, 8) if number not in swarm.storing(address)]
    assert non_replicas
    for xid, number in enumerate(non_replicas, 100):
        offers = replies_to(swarm, number, message(c.DISCOVER, xid=xid, o50=address), 0.3)
        assert [(kind, offered) for kind, offered, _ in offers] == [(c.OFFER, address)]
        selecting = message(c.REQUEST, xid=xid, o50=address, o54=SERVER_ID)
        assert [(kind, granted) for kind, granted, _ in replies_to(swarm, number, selecting, 2)] == [(c.ACK, address)]
    assert swarm.duplicates == []


def test_a_replica_naks_another_clients_request() -> None:
    swarm = claimed(3)
    address = lease(swarm, 0, 1)
    swarm.run_for(1)
    swarm.stopped.add(0)
    assert replies_to(swarm, 1, message(c.REQUEST, 2, 9, o50=address), 10) == [(c.NAK, 0, None)]


def test_a_release_reaches_the_replicas() -> None:
    swarm = claimed(3)
    address = lease(swarm, 0, 1)
    swarm.client_sends(0, message(c.RELEASE, 1, ciaddr=address, o54=SERVER_ID))
    swarm.run_for(1)
    swarm.stopped.add(0)
    assert replies_to(swarm, 1, message(c.REQUEST, 1, 9, o50=address), 10) == []


def test_without_replication_a_silent_owners_leases_are_not_renewed() -> None:
    swarm = claimed(3, replace(CONFIG, without=frozenset({Safeguard.REPLICATION})))
    address = lease(swarm, 0)
    swarm.run_for(1)
    swarm.stopped.add(0)
    assert replies_to(swarm, 1, message(c.REQUEST, xid=9, ciaddr=address), 10) == []


@pytest.mark.parametrize("is_ours", [True, False])
def test_a_misdirected_renewal_is_redirected_only_for_ddhcp_peers(is_ours: bool) -> None:
    swarm = claimed(2)
    address = lease(swarm, 0)
    codec = SwarmCodec(bytes(8), POOL.prefix, POOL.prefix_len, POOL.block_size)
    if is_ours:
        from ddhcp.core.membership.discovery import CAPABILITIES
        from ddhcp.swarm import Hello

        hello = codec.write(Hello(False, CAPABILITIES, b"whatever"))
        swarm.feed(1, e.SwarmReceived(hello, CLASSIC, False))
    ask = codec.lease_message(RENEWLEASE, address.to_bytes(4, "little"), 5, 0, chaddr(1))
    effects = swarm.feed(1, e.SwarmReceived(ask, CLASSIC, False))
    answers = [codec.decode(x.data)[1] for x in effects if hasattr(x, "destination")]
    answers = [x for x in answers if not (isinstance(x, Extension) and x.command == HELLO)]
    assert not [x for x in answers if isinstance(x, LeaseMessage) and x.command in (LEASEACK, LEASENAK)]
    redirect = write_extension(Redirect(address, 5, chaddr(1), swarm.addresses[0]))[2]
    assert [getattr(x, "payload", None) for x in answers] == ([redirect] if is_ours else [])


def test_the_replicas_are_asked_if_a_redirect_names_a_node_that_never_answers() -> None:
    swarm = claimed(8)
    address = lease(swarm, 0)
    swarm.run_for(1)
    swarm.stopped.add(0)
    visited = next(number for number in range(1, 8) if number not in swarm.storing(address))
    assert not replies_to(swarm, visited, message(c.REQUEST, xid=9, ciaddr=address), 0.1)
    redirect = swarm.nodes[0]._components.context.codec.write(Redirect(address, 9, chaddr(1), CLASSIC))
    effects = swarm.feed(visited, e.SwarmReceived(redirect, swarm.addresses[0], False))
    assert CLASSIC in [each.destination for each in effects if isinstance(each, f.SendUnicast)]
    swarm.run_for(2)
    assert (swarm.answers[-1].message.xid, swarm.answers[-1].message.yiaddr) == (9, address)


def test_a_starting_node_asks_no_replicas_while_the_owners_are_about_to_answer() -> None:
    swarm = VirtualSwarm(3, replace(CONFIG, learning_phase=True))
    swarm.run_for(1)
    replies_to(swarm, 0, message(c.REQUEST, ciaddr=POOL.prefix + 40), 1)
    assert not swarm.nodes[0]._components.context.counters.get("direct.send_renewlease")


def test_a_lease_from_a_classic_owner_is_limited_to_the_classic_lease_time() -> None:
    """ddhcpd echoes any requested lease time but applies its own."""
    swarm = claimed(1, replace(NO_REPLICAS, lease_time_s=7200))
    codec = SwarmCodec(b"\1" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size)
    free = next(index for index in range(POOL.block_count) if index not in swarm.nodes[0].own_blocks(swarm.now))
    swarm.feed(0, e.SwarmReceived(codec.update_claim([(free, 600)]), CLASSIC, True))
    wanted = POOL.first_address(free) + 5
    swarm.client_sends(0, message(c.REQUEST, xid=9, o50=wanted))
    echo = codec.lease_message(LEASEACK, wanted.to_bytes(4, "little"), 9, 7200, chaddr(1))
    swarm.feed(0, e.SwarmReceived(echo, CLASSIC, False))
    (ack,) = (answer.message for answer in swarm.answers)
    assert (ack.message_type, ack.yiaddr, ack.lease_time_s) == (c.ACK, wanted, 300)


@pytest.mark.parametrize("began_at", [1000.0, 100.0])
def test_a_freshly_started_node_sends_no_leasenak_to_an_unidentified_peer(began_at: float) -> None:
    """The node may have lost the block together with its store."""
    node = Node(CONFIG, random.Random(1))
    node.handle(e.Start(), began_at)
    node.handle(e.ServerLinkUp(b"\x02" + bytes(5), b"\xfe\x80" + bytes(13) + b"\x01"), 1000.0)
    while (at := node.deadline()) is not None and at < 1060:
        node.handle(e.Wake(), at)
    codec = SwarmCodec(b"\x01" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size)
    question = codec.lease_message(RENEWLEASE, bytes((10, 0, 15, 5)), 9, 300, chaddr(1))
    refused = []
    for now in (1060.0, 1100.0, 1140.0, 1180.0, 1220.0):
        effects = node.handle(e.SwarmReceived(question, CLASSIC, False), now)
        messages = [decode(x.data)[1] for x in effects if isinstance(x, f.SendUnicast)]
        refused.append([m.command for m in messages if isinstance(m, LeaseMessage)] == [LEASENAK])
    is_new = began_at == 1000.0
    assert refused == ([False] * 4 + [True] if is_new else [True] * 5), "classic after four HELLOs"


def swarm_with_stale_owner() -> tuple[VirtualSwarm, int]:
    """Return three nodes and an address whose block moved from node 0 to node 1 unnoticed by node 2."""
    swarm = claimed(3, NO_REPLICAS)
    address = lease(swarm, 0)
    index = POOL.index_of(address)
    swarm.run_for(30)
    swarm.cut = lambda sender, receiver: receiver == 2
    winner = swarm.nodes[1]
    winner._components.own_blocks.take_over(index, swarm.now)
    winner._components.own_blocks._announcer.announce_twice(swarm.now)
    for effect in winner._context.take_effects():
        swarm._perform(1, effect)
    swarm.run_for(1)
    assert index not in swarm.nodes[0]._components.table.ours
    swarm.cut = lambda sender, receiver: False
    return swarm, address


def test_a_release_sent_to_a_former_owner_reaches_the_new_one() -> None:
    swarm, address = swarm_with_stale_owner()
    swarm.client_sends(2, message(c.RELEASE, ciaddr=address, o54=SERVER_ID))
    swarm.run_for(1)
    assert [stored.state for stored in swarm.nodes[1].leases() if stored.address == address] == ["released"]


def test_a_renewal_sent_to_a_former_owner_reaches_the_new_one() -> None:
    swarm, address = swarm_with_stale_owner()
    answers = replies_to(swarm, 2, message(c.REQUEST, xid=9, ciaddr=address), 0.5)
    assert [(kind, granted) for kind, granted, _ in answers] == [(c.ACK, address)]


# -- DISCOVER ------------------------------------------------------------------------------------


def test_a_replica_offers_the_current_address_without_option_50() -> None:
    swarm = claimed(3)
    address = lease(swarm, 0)
    swarm.run_for(1)
    ((kind, offered, _),) = replies_to(swarm, 1, message(c.DISCOVER, xid=30), 0.29)
    assert (kind, offered) == (c.OFFER, address)
    ((kind, granted, _),) = replies_to(swarm, 1, message(c.REQUEST, xid=30, o50=address, o54=SERVER_ID), 0.5)
    assert (kind, granted) == (c.ACK, address)
    assert sent(swarm, "direct.send_locate") <= 1, "only for the initial lease"


def test_a_replica_offers_the_current_address_after_the_owner_crashed() -> None:
    swarm = claimed(3)
    address = lease(swarm, 0)
    swarm.run_for(1)
    swarm.stopped.add(0)
    ((kind, offered, _),) = replies_to(swarm, 1, message(c.DISCOVER, xid=30), 0.29)
    assert (kind, offered) == (c.OFFER, address)
    ((kind, granted, _),) = replies_to(swarm, 1, message(c.REQUEST, xid=30, o50=address, o54=SERVER_ID), 0.7)
    assert (kind, granted) == (c.ACK, address)


# -- RELEASE and DECLINE -------------------------------------------------------------------------


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("kind", "state"), [(c.RELEASE, "released"), (c.DECLINE, "declined")])
def test_release_and_decline_reach_the_owner_despite_packet_loss(kind: int, state: str) -> None:
    for seed in range(10):
        swarm = claimed(2, seed=seed)
        address = lease(swarm, 0)
        swarm.run_for(10)  # a grant within the message delay of a RELEASE may be the later one
        swarm.loss = 0.4
        if kind == c.RELEASE:
            swarm.client_sends(1, message(kind, ciaddr=address, o54=SERVER_ID))
        else:
            swarm.client_sends(1, message(kind, o50=address, o54=SERVER_ID))
        swarm.run_for(3)
        swarm.loss = 0.0
        swarm.run_for(6)
        assert [stored.state for stored in swarm.nodes[0].leases()] == [state]


def test_forwarded_release_and_decline_from_another_client_are_ignored() -> None:
    swarm = claimed(2)
    address = lease(swarm, 0, 1)
    swarm.client_sends(1, message(c.RELEASE, 2, ciaddr=address, o54=SERVER_ID))
    swarm.client_sends(1, message(c.DECLINE, 2, o50=address, o54=SERVER_ID))
    swarm.run_for(5)
    assert [stored.state for stored in swarm.nodes[0].leases()] == ["leased"]


@pytest.mark.parametrize("kind", [c.RELEASE, c.DECLINE])
def test_an_address_released_or_declined_during_a_partition_is_not_reallocated(kind: int) -> None:
    """The member on the other side may still renew it."""
    swarm = claimed(2)
    address = lease(swarm, 0)
    swarm.run_for(1)
    swarm.cut = lambda sender, receiver: True
    given_back = message(c.RELEASE, ciaddr=address) if kind == c.RELEASE else message(c.DECLINE, o50=address)
    given_back.options[c.OPT_SERVER_ID] = SERVER_ID.to_bytes(4, "big")
    swarm.client_sends(1, given_back)
    for node in (0, 1):
        assert replies_to(swarm, node, message(c.REQUEST, 2, 9 + node, o50=address), 10) == [(c.NAK, 0, None)]


def test_a_declined_address_renewed_at_a_partitioned_replica_stays_leased() -> None:
    """The replica missed the DECLINE, so the client holds a valid lease."""
    swarm = claimed(3)
    address = lease(swarm, 0)
    swarm.run_for(1)
    swarm.cut = lambda sender, receiver: (sender == 0) != (receiver == 0)
    swarm.client_sends(0, message(c.DECLINE, o50=address, o54=SERVER_ID))
    ((kind, granted, _),) = replies_to(swarm, 1, message(c.REQUEST, xid=9, ciaddr=address), 1)
    assert (kind, granted) == (c.ACK, address)
    swarm.cut = lambda sender, receiver: False
    swarm.run_for(20)
    for node in (1, 0):
        ((kind, granted, _),) = replies_to(swarm, node, message(c.REQUEST, xid=20 + node, ciaddr=address), 1)
        assert (kind, granted) == (c.ACK, address)


def test_forwarding_a_release_to_a_dead_owner_stops_after_five_attempts() -> None:
    swarm = claimed(2, NO_REPLICAS)
    address = lease(swarm, 0)
    swarm.run_for(1)
    swarm.stopped.add(0)
    swarm.client_sends(1, message(c.RELEASE, ciaddr=address, o54=SERVER_ID))
    swarm.run_for(20)
    statistics = swarm.nodes[1].statistics()
    assert statistics["direct.send_surrender"] == 5
    assert statistics["swarm.surrenders_unanswered"] == 1


def test_an_unselected_anycast_gateway_withdraws_its_offer() -> None:
    """Both gateways have the same server identifier."""
    swarm = claimed(2)
    offers = [replies_to(swarm, node, message(c.DISCOVER), 1)[0][1] for node in (0, 1)]
    for node in (0, 1):
        swarm.client_sends(node, message(c.REQUEST, o50=offers[0], o54=0x0A000001))
    swarm.run_for(1)
    held = [(lease.address, lease.state) for node in swarm.nodes for lease in node.leases()]
    assert held == [(offers[0], "leased")]


def test_an_owner_that_cannot_commit_lets_no_peer_offer_its_address():
    swarm = claimed(2, replace(CONFIG, replicas=0))
    held = lease(swarm, 0)
    swarm.feed(0, e.StoreHealth(False))
    ((kind, offered, _),) = replies_to(swarm, 1, message(c.DISCOVER, o50=held), 1)
    assert kind == c.OFFER
    assert swarm.nodes[1].config.pool.index_of(offered) in swarm.nodes[1].own_blocks(swarm.now)
