"""A client gets more than the lead time only if a replica has stored its present binding."""

from __future__ import annotations

import pytest

from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.virtual_lan import LEASE_S, VirtualLan, mac


def send(lan: VirtualLan, kind: int, offer: Message) -> None:
    """Send client 1's REQUEST or RELEASE of the offered address to server 0, and let only a moment pass."""
    options = {c.OPT_MESSAGE_TYPE: bytes((kind,)), 54: offer.options[54]}
    if kind == c.REQUEST:
        options[50] = offer.yiaddr.to_bytes(4, "big")
    ciaddr = offer.yiaddr if kind == c.RELEASE else 0
    lan.client_sends(0, Message(xid=offer.xid, chaddr=mac(1).ljust(16, b"\0"), ciaddr=ciaddr, options=options))
    lan.run_for(0.05)


@pytest.mark.parametrize("is_replicated", [False, True])
def test_a_replicas_confirmation_of_an_earlier_binding_does_not_count(is_replicated: bool) -> None:
    lan = VirtualLan()
    offer = lan.exchange(c.DISCOVER, 1, 0) or lan.exchange(c.DISCOVER, 1, 0)
    lan.delay_s = 0.15
    send(lan, c.REQUEST, offer)
    lan.cut = lambda sender, receiver: sender == 0 and not is_replicated
    send(lan, c.RELEASE, offer)
    send(lan, c.REQUEST, offer)
    lan.run_for(2)
    (ack,) = [answer.message for answer in lan.answers if answer.message.message_type == c.ACK]
    assert (ack.lease_time_s == LEASE_S) == is_replicated
