"""The DHCP client that the simulator and the test network share, against a server of a few lines."""

from __future__ import annotations

import itertools
import math
import random

import pytest

from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.dhcp_client import ClientState, LeaseClient
from ddhcp.testbed.dhcpclient import DhcpClient

SERVER, ADDRESS, OTHER = 0x0A000001, 0x0A000010, 0x0A000011
LEASE_S = 100


class Recorded(LeaseClient[str]):
    """A client whose messages and wake-ups the test carries."""

    def __init__(self) -> None:
        super().__init__(b"\x02\0\0\0\0\1".ljust(16, b"\0"), random.Random(1))
        self.sent: list[tuple[Message, bool]] = []
        self.wakes_at = math.inf

    def send(self, message: Message, *, is_unicast: bool) -> None:
        self.sent.append((message, is_unicast))

    def wake_at(self, instant: float) -> None:
        self.wakes_at = instant

    def sleep(self) -> float:
        """Wait until the client does something; when that was."""
        now, self.wakes_at = self.wakes_at, math.inf
        assert now < math.inf, "it waits for ever"
        self.wake(now)
        return now

    def asked(self) -> tuple[int | None, int, int, bool]:
        """The last message: its type, which address it names in option 50 and in ciaddr, and whether it is unicast."""
        message, is_unicast = self.sent[-1]
        return message.message_type, message.requested_address or 0, message.ciaddr, is_unicast


def answer(client: Recorded, kind: int, now: float, address: int = ADDRESS) -> None:
    options = {c.OPT_MESSAGE_TYPE: bytes((kind,)), c.OPT_SERVER_ID: SERVER.to_bytes(4, "big")}
    if kind != c.NAK:
        options[c.OPT_LEASE_TIME] = LEASE_S.to_bytes(4, "big")
    request = client.sent[-1][0]
    client.receive(
        Message(op=c.BOOTREPLY, xid=request.xid, yiaddr=address if kind != c.NAK else 0, options=options), now, "server"
    )


def bound(now: float = 0.0) -> Recorded:
    client = Recorded()
    client.discover(now)
    answer(client, c.OFFER, now)
    answer(client, c.ACK, now)
    assert (client.state, client.address) == (ClientState.BOUND, ADDRESS)
    return client


def test_a_client_asks_for_what_it_was_offered() -> None:
    client = Recorded()
    client.discover(0.0)
    assert client.asked() == (c.DISCOVER, 0, 0, False)
    answer(client, c.OFFER, 0.1)
    assert client.asked() == (c.REQUEST, ADDRESS, 0, False)
    assert client.sent[-1][0].server_identifier == SERVER


def test_a_lease_is_renewed_then_rebound_then_over() -> None:
    client = bound()
    assert client.sleep() == LEASE_S / 2
    assert client.asked() == (c.REQUEST, 0, ADDRESS, True)
    asked = [client.sleep() for _ in range(3)]
    while client.state is not ClientState.REBINDING:
        asked.append(client.sleep())
    assert asked == sorted(asked)
    assert client.asked() == (c.REQUEST, 0, ADDRESS, False)
    while client.address:
        now = client.sleep()
    assert LEASE_S <= now < LEASE_S + 4
    assert client.asked() == (c.DISCOVER, ADDRESS, 0, False), "it would like to have the same again"


def test_unanswered_questions_are_repeated_ever_later() -> None:
    client = Recorded()
    client.discover(0.0)
    instants = [0.0, *(client.sleep() for _ in range(7))]
    delays = [later - earlier for earlier, later in itertools.pairwise(instants)]
    assert delays == pytest.approx([4, 8, 16, 32, 64, 64, 64], abs=1.0)


@pytest.mark.parametrize("state", [ClientState.REBOOTING, ClientState.REQUESTING])
def test_whoever_gets_no_answer_starts_over(state: ClientState) -> None:
    client = bound()
    client.begin(state, 10.0)
    while client.state is state:
        client.sleep()
    assert client.asked() == (c.DISCOVER, ADDRESS, 0, False)


def test_a_refused_client_asks_for_any_address() -> None:
    client = bound()
    client.begin(ClientState.REBOOTING, 10.0)
    answer(client, c.NAK, 10.0)
    assert client.address == 0
    assert client.sleep() == 11.0
    assert client.asked() == (c.DISCOVER, 0, 0, False)


def test_a_declined_address_is_not_asked_for_again() -> None:
    client = bound()
    client.decline(1.0)
    assert client.asked()[:2] == (c.DECLINE, ADDRESS)
    assert client.sleep() == 11.0
    assert client.asked() == (c.DISCOVER, 0, 0, False)


def test_answers_to_others_and_to_what_was_asked_before_change_nothing() -> None:
    client = bound()
    request = client.sent[-1][0]
    client.begin(ClientState.RENEWING, 50.0)
    late = {c.OPT_MESSAGE_TYPE: bytes((c.NAK,))}
    client.receive(Message(op=c.BOOTREPLY, xid=request.xid, options=late), 50.0, "server")
    assert (client.state, client.address) == (ClientState.RENEWING, ADDRESS)


def test_a_client_of_the_test_network_notes_in_time_that_its_lease_ended() -> None:
    """It repeats its questions every few seconds, whatever is left of the lease."""
    client = DhcpClient(b"\x02\0\0\0\0\1", random.Random(1))
    client.start(0.0)
    for kind in (c.OFFER, c.ACK):
        options = {c.OPT_MESSAGE_TYPE: bytes((kind,)), c.OPT_LEASE_TIME: LEASE_S.to_bytes(4, "big")}
        client.handle(Message(op=c.BOOTREPLY, xid=client.xid, yiaddr=ADDRESS, options=options), b"\2" * 6, 0.0)
    assert [change.reason for change in client.changes] == ["BOUND"]
    while (now := client.deadline()) is not None and client.address:
        client.poll(now)
    assert [(change.reason, change.at) for change in client.changes] == [("BOUND", 0.0), ("EXPIRE", LEASE_S)]
    assert len(client.outbox) > 8
