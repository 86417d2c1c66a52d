"""The DHCP client state machine shared by the simulator and the testbed."""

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


class RecordingClient(LeaseClient[str]):
    """A client that records its messages and its next timer."""

    def __init__(self) -> None:
        super().__init__(b"\x02\0\0\0\0\1".ljust(16, b"\0"), random.Random(1))
        self.sent: list[tuple[Message, bool]] = []
        self.wakes_at = math.inf

    def send(self, message: Message, *, is_unicast: bool) -> None:
        self.sent.append((message, is_unicast))

    def wake_at(self, instant: float) -> None:
        self.wakes_at = instant

    def sleep(self) -> float:
        """Fire the client's next timer and return its time."""
        now, self.wakes_at = self.wakes_at, math.inf
        assert now < math.inf, "no timer is set"
        self.wake(now)
        return now

    def asked(self) -> tuple[int | None, int, int, bool]:
        """Return (type, option 50, ciaddr, is unicast) of the last message."""
        message, is_unicast = self.sent[-1]
        return message.message_type, message.requested_address or 0, message.ciaddr, is_unicast


def answer(client: RecordingClient, kind: int, now: float, address: int = ADDRESS) -> None:
    options = {c.OPT_MESSAGE_TYPE: bytes((kind,)), c.OPT_SERVER_ID: SERVER.to_bytes(4, "big")}
    if kind != c.NAK:
        options[c.OPT_LEASE_TIME] = LEASE_S.to_bytes(4, "big")
    request = client.sent[-1][0]
    client.receive(
        Message(op=c.BOOTREPLY, xid=request.xid, yiaddr=address if kind != c.NAK else 0, options=options), now, "server"
    )


def bound(now: float = 0.0) -> RecordingClient:
    client = RecordingClient()
    client.discover(now)
    answer(client, c.OFFER, now)
    answer(client, c.ACK, now)
    assert (client.state, client.address) == (ClientState.BOUND, ADDRESS)
    return client


def test_a_client_requests_the_offered_address() -> None:
    client = RecordingClient()
    client.discover(0.0)
    assert client.asked() == (c.DISCOVER, 0, 0, False)
    answer(client, c.OFFER, 0.1)
    assert client.asked() == (c.REQUEST, ADDRESS, 0, False)
    assert client.sent[-1][0].server_identifier == SERVER


def test_a_client_renews_then_rebinds_then_expires() -> None:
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
    assert client.asked() == (c.DISCOVER, ADDRESS, 0, False), "requests its previous address"


def test_retransmissions_back_off_exponentially() -> None:
    client = RecordingClient()
    client.discover(0.0)
    instants = [0.0, *(client.sleep() for _ in range(7))]
    delays = [later - earlier for earlier, later in itertools.pairwise(instants)]
    assert delays == pytest.approx([4, 8, 16, 32, 64, 64, 64], abs=1.0)


@pytest.mark.parametrize("state", [ClientState.REBOOTING, ClientState.REQUESTING])
def test_an_unanswered_request_falls_back_to_discover(state: ClientState) -> None:
    client = bound()
    client.begin(state, 10.0)
    while client.state is state:
        client.sleep()
    assert client.asked() == (c.DISCOVER, ADDRESS, 0, False)


def test_after_a_nak_the_client_requests_no_particular_address() -> None:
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


def test_a_reply_with_an_old_xid_is_ignored() -> None:
    client = bound()
    request = client.sent[-1][0]
    client.begin(ClientState.RENEWING, 50.0)
    late = {c.OPT_MESSAGE_TYPE: bytes((c.NAK,))}
    client.receive(Message(op=c.BOOTREPLY, xid=request.xid, options=late), 50.0, "server")
    assert (client.state, client.address) == (ClientState.RENEWING, ADDRESS)


def test_the_testbed_client_records_expiry_on_time() -> None:
    """The retransmission interval must not delay the expiry."""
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
