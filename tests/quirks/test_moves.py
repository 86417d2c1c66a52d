"""A client that misses its NAKs still moves to its reservation, and one that cannot move is not refused all day."""

from dataclasses import replace

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.policy import Policy, Reservation
from ddhcp.dhcp import constants as c
from support.roaming_helpers import lease, message, replies_to
from support.segment import address, discover, request
from support.virtual_lan import FIRST_SERVER, VirtualLan
from support.virtual_swarm import VirtualSwarm

RESERVED = address("10.0.0.200")
CLIENT_ID = b"\xff\x0a\x0b\x0c\x0d\x01"


def send(lan, message, wait_s=3):
    """Broadcast a message, and return the replies."""
    lan.answers.clear()
    for number in lan.running():
        lan.client_sends(number, message, source=message.ciaddr)
    lan.run_for(wait_s)
    return [answer.message for answer in lan.answers]


def start_over(lan, server, *, always=None, **only_in_request):
    """Return the address that the client gets from a server."""
    always = always or {}
    lan.answers.clear()
    lan.client_sends(server, discover(**always))
    lan.run_for(3)
    offered = lan.answers[0].message.yiaddr
    (ack,) = send(lan, request(o50=offered, o54=FIRST_SERVER + server, **always, **only_in_request))
    return ack.yiaddr


@pytest.mark.parametrize("wait_s", [3, 0.5], ids=["default", "beyond-the-rate-of-naks"])
def test_q26_udhcpc_is_refused_until_it_starts_over_although_its_server_is_dead(wait_s):
    lan = VirtualLan()
    before = start_over(lan, 0, always={"o61": CLIENT_ID})
    reserved = before + 1
    lan.reconfigure(policy=Policy(reservations=(Reservation(client_ids=(CLIENT_ID,), address=reserved),)))
    lan.run_for(70)
    lan.kill(0)
    replies = [reply for _ in range(20) for reply in send(lan, request(ciaddr=before, o61=CLIENT_ID), wait_s)]
    assert {reply.message_type for reply in replies} == {c.NAK}
    assert start_over(lan, 1, always={"o61": CLIENT_ID}) == reserved


def test_q26_the_naks_go_on_while_another_node_confirms_each_time_that_the_reserved_address_is_free():
    mesh = VirtualSwarm(2, NodeConfig(Pool(address("10.0.0.0"), 20, 32), replicas=0))
    mesh.run_for(30)
    before = lease(mesh, 0, 1)
    host = Reservation(hostnames=(b"lamp",), address=lease(mesh, 1, 2) + 1)
    for number, node in enumerate(mesh.nodes):
        mesh.feed(number, e.Reconfigure(replace(node.config, policy=Policy(reservations=(host,)))))
    for xid in range(3, 8):
        replies = replies_to(mesh, 0, message(c.REQUEST, 1, xid, ciaddr=before, o12=int.from_bytes(b"lamp", "big")), 3)
        assert [kind for kind, _, _ in replies] == [c.NAK]


@pytest.mark.parametrize("servers", [(0, 0), (0, 1)], ids=["one-server", "in-turn"])
def test_q27_a_client_whose_discover_misses_its_reservation_loses_its_address_twice_and_then_hourly(servers):
    lan = VirtualLan(policy=Policy(reservations=(Reservation(hostnames=(b"lamp",), address=RESERVED),)))
    held = start_over(lan, 0, o12=b"lamp")
    server = losses = 0
    for _ in range(30):  # 75 minutes
        lan.run_for(150)
        lan.answers.clear()
        lan.client_sends(server, request(ciaddr=held, o12=b"lamp"), source=held, destination=FIRST_SERVER + server)
        lan.run_for(3)
        if lan.answers[0].message.message_type == c.NAK:
            losses += 1
            server = servers[losses % 2]
            held = start_over(lan, server, o12=b"lamp")
    assert 3 <= losses <= 3 * len(set(servers))
