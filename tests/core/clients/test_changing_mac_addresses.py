"""A phone changes its private MAC address, and its reservation knows it by the name that it sends."""

from dataclasses import replace

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.effects import SendUnicast
from ddhcp.core.policy import Conflicts, Policy, Probe, Reservation
from ddhcp.dhcp import constants as c
from ddhcp.swarm import LEASEACK, LEASENAK, RENEWLEASE, SwarmCodec
from support.roaming_helpers import lease, replies_to
from support.segment import SERVER, Segment, address, chaddr_of, discover, mac, request
from support.virtual_lan import VirtualLan
from support.virtual_swarm import VirtualSwarm

FIXED = address("10.0.0.200")
NAME = b"Pixel-8"
BY_NAME = Reservation(hostnames=(NAME.lower(),), address=FIXED)
BY_MAC_AND_NAME = replace(BY_NAME, hardware_addresses=(mac(1),))
both_kinds = pytest.mark.parametrize("host", [BY_NAME, BY_MAC_AND_NAME], ids=["name", "mac-and-name"])


def connect(swarm, node, client, name=NAME):
    """Return the address that a client gets from one node."""
    ((_, offered, _),) = replies_to(swarm, node, discover(client, xid=client, o12=name), 3)
    selection = request(client, xid=client, o12=name, o50=offered, o54=swarm.client_link(node).address)
    assert [kind for kind, _, _ in replies_to(swarm, node, selection, 3)] == [c.ACK]
    return offered


@both_kinds
@pytest.mark.parametrize("servers", [(0, 1, 0), (1, 1, 0)])
def test_the_phone_keeps_its_address_and_the_partner_raises_no_alarm(host, servers):
    lan = VirtualLan(policy=Policy(reservations=(host,)))
    for client, server in enumerate(servers, 1):
        lan.release(FIXED)  # the former MAC address is gone
        assert connect(lan, server, client) == FIXED
        lan.run_for(20)
    assert not lan.logged("addresses-contested")
    assert [node.inspect.record(FIXED).chaddr[:6] for node in lan.nodes] == [mac(3)] * 2


@pytest.mark.parametrize("with_phone", [0, 1])
def test_a_stranger_and_the_phone_on_one_address_still_raise_the_alarm(with_phone):
    lan = VirtualLan(policy=Policy(reservations=(replace(BY_NAME, hardware_addresses=(mac(9),)),)))
    lan.expects_duplicates = True
    lan.partition()
    lan.run_for(70)
    assert connect(lan, 1 - with_phone, 9, b"laptop") == connect(lan, with_phone, 2) == FIXED
    lan.reconfigure(policy=Policy(reservations=(BY_MAC_AND_NAME,)))
    lan.partition(False)
    lan.run_for(120)
    assert lan.logged("addresses-contested") == {0, 1}


def with_phone(**policy):
    segment = Segment(Policy(reservations=(BY_NAME,), **policy))
    assert segment.lease(2, o12=NAME) == FIXED
    segment.pass_time(20)
    return segment


def test_a_namesake_does_not_take_the_address_while_the_phone_answers():
    segment = with_phone()
    segment.answers_for = lambda asked: mac(2) if asked == FIXED else None
    assert segment.send(discover(3, o12=NAME), wait_s=1)[0].address != FIXED
    assert segment.ask(request(2, ciaddr=FIXED, o12=NAME)).kind == c.ACK


def test_a_namesake_takes_nothing_unprobed_or_by_a_renewal():
    assert with_phone(conflicts=Conflicts(probe=Probe.NEVER)).lease(3, o12=NAME) != FIXED
    assert with_phone().ask(request(3, ciaddr=FIXED, o12=NAME)).kind == c.NAK


def test_the_phone_takes_neither_a_namesakes_offer_nor_a_strangers_lease():
    segment = Segment(Policy(reservations=(BY_NAME,)))
    assert segment.ask(discover(2, o12=NAME)).address == FIXED
    assert segment.ask(request(3, o12=NAME, o50=FIXED, o54=SERVER)).kind == c.NAK
    segment = Segment()
    taken = segment.lease(9, o12=b"laptop")
    segment.feed(e.Reconfigure(replace(segment.config, policy=Policy(reservations=(replace(BY_NAME, address=taken),)))))
    assert segment.send(discover(2, o12=NAME), wait_s=1)[0].address != taken


def mesh(host, *, is_everywhere=False, is_announced=True):
    """Return a mesh that reserves an address of node 0. Unless it ``is_everywhere``, node 1 has just dropped that."""
    config = NodeConfig(Pool(0x0A000000, 24, 32), lease_time_s=60, replicas=0)
    swarm = VirtualSwarm(2, config)
    swarm.run_for(30)
    reserved = lease(swarm, 0, 9)
    swarm.run_for(70)
    policy = Policy(reservations=(replace(host, address=reserved),), trusts_option_82=True)
    for node in (0, 1):
        swarm.feed(node, e.Reconfigure(replace(config, policy=policy)))
    swarm.run_for(5)
    if not is_everywhere:
        swarm.cut = lambda sender, receiver: not is_announced
        swarm.feed(1, e.Reconfigure(config))
        swarm.run_for(2)
        swarm.cut = lambda sender, receiver: False
    return swarm, reserved


@pytest.mark.parametrize("host", [BY_NAME, BY_MAC_AND_NAME, Reservation((mac(1),))], ids=["name", "both", "mac"])
@pytest.mark.parametrize("is_announced", [False, True])
@pytest.mark.parametrize("is_leased", [False, True])
@pytest.mark.parametrize("sent", [{}, {"o12": b"laptop"}], ids=["nameless", "named"])
def test_a_stranger_gains_nothing_through_a_node_that_lacks_the_reservation(host, is_announced, is_leased, sent):
    swarm, reserved = mesh(host, is_announced=is_announced)
    if is_leased:
        assert connect(swarm, 0, 1) == reserved
    assert replies_to(swarm, 1, request(8, ciaddr=reserved, **sent), 0.1) == [(c.NAK, 0, None)]


@pytest.mark.parametrize(("host", "is_announced"), [(BY_MAC_AND_NAME, True), (Reservation((mac(1),)), False)])
def test_a_node_that_lacks_the_reservation_offers_the_address_to_no_stranger(host, is_announced):
    swarm, reserved = mesh(host, is_announced=is_announced)
    ((_, offered, _),) = replies_to(swarm, 1, discover(8, o50=reserved), 3)
    assert offered != reserved


@pytest.mark.parametrize(
    ("host", "sent"),
    [
        (BY_MAC_AND_NAME, {"o12": NAME}),
        (Reservation(client_ids=(b"\0id",)), {"o61": b"\0id"}),
        (Reservation(duids=(b"\0\3duid",)), {"o61": b"\xff\0\0\0\1\0\3duid"}),
        (Reservation(circuit_ids=(b"p7",)), {"o82": b"\1\2p7"}),
    ],
)
def test_the_host_gets_its_address_through_another_node(host, sent):
    swarm, reserved = mesh(host, is_everywhere=True)
    assert replies_to(swarm, 1, discover(2, **sent), 3)[0][1] == reserved
    assert replies_to(swarm, 1, request(2, o50=reserved, o54=SERVER, **sent), 1)[0][:2] == (c.ACK, reserved)


@both_kinds
@pytest.mark.parametrize(("client", "answer"), [(2, LEASEACK), (8, LEASENAK)], ids=["phone", "stranger"])
def test_through_a_classic_node_only_the_phone_regains_its_address(host, client, answer):
    """ddhcpd forwards no name, so the name in the ended lease counts."""
    segment = Segment(Policy(reservations=(host,)), lease_time_s=60)
    segment.send(discover(2, o12=NAME), wait_s=4)
    segment.meet_classic_node()
    assert segment.lease(2, o12=NAME) == FIXED
    segment.pass_time(30)
    segment.meet_classic_node()
    pool = segment.config.pool
    codec = SwarmCodec(b"c" * 8, pool.prefix, pool.prefix_len, pool.block_size)
    renewal = codec.lease_message(RENEWLEASE, FIXED.to_bytes(4, "big"), 7, 0, chaddr_of(client))
    sent = segment.feed(e.SwarmReceived(renewal, b"\xfe\x80" + b"c" * 14, False))
    assert [codec.decode(each.data)[1].command for each in sent if isinstance(each, SendUnicast)] == [answer]
