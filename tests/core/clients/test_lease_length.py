"""An offer and its ACK have the same length, and ``explain`` says which limit has decided it."""

import pytest

from ddhcp.console.durations import duration
from ddhcp.core import events as e
from ddhcp.daemon.api.explain import decision_fields
from ddhcp.dhcp import constants as c
from support.virtual_lan import LEASE_S, RANGE_SIZE, VirtualLan, mac

CLIENT = 500


def raise_lease_time_alone(lan):
    lan.stop(1)
    lan.feed(0, e.SetOption(c.OPT_LEASE_TIME, (2 * LEASE_S).to_bytes(4, "big")))


@pytest.mark.parametrize(
    ("servers", "prepare", "options", "seconds", "words"),
    [
        (2, lambda lan: None, [], LEASE_S, "configured lease time"),
        (2, lambda lan: None, [(51, 1000)], 1000, "client requested"),
        (2, lambda lan: lan.kill(1), [], 600, "failover.lead-time"),
        (2, raise_lease_time_alone, [], LEASE_S, "longer lease time"),
        (1, lambda lan: lan.arrive(RANGE_SIZE - 3), [], 120, "few addresses"),
    ],
)
def test_offer_and_ack_agree_on_length_and_reason(servers, prepare, options, seconds, words):
    lan = VirtualLan(servers)
    prepare(lan)
    offer = lan.exchange(c.DISCOVER, CLIENT, 0, options=options)
    ack = lan.exchange(c.REQUEST, CLIENT, 0, options=[*options, (50, offer.yiaddr), (54, offer.server_identifier)])
    assert (offer.lease_time_s, ack.lease_time_s) == (seconds, seconds)
    decisions = lan.nodes[0].decisions.of(mac(CLIENT).ljust(16, b"\0"))
    (why,) = {decision_fields(each, lan.now)["why"] for each in decisions[-2:]}
    assert why.startswith(f"for {duration(seconds)}, ")
    assert words in why
