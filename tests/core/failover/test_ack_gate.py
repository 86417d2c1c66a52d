"""A client gets more than the lead time only if a replica has stored its present binding."""

import pytest

from ddhcp.core import events as e
from ddhcp.core.state.internal_events import RecordsStored
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.swarm.sync import AddressRecord, BlockSection
from support.virtual_lan import LEASE_S, VirtualLan, mac


def offered(lan: VirtualLan) -> Message:
    return lan.exchange(c.DISCOVER, 1, 0) or lan.exchange(c.DISCOVER, 1, 0)


def granted(lan: VirtualLan) -> list[int]:
    return [answer.message.lease_time_s for answer in lan.answers if answer.message.message_type == c.ACK]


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
    offer = offered(lan)
    lan.delay_s = 0.15
    send(lan, c.REQUEST, offer)
    lan.cut = lambda sender, receiver: sender == 0 and not is_replicated
    send(lan, c.RELEASE, offer)
    send(lan, c.REQUEST, offer)
    lan.run_for(2)
    (seconds,) = granted(lan)
    assert (seconds == LEASE_S) == is_replicated


def test_the_ack_leaves_as_soon_as_a_replica_has_the_lease() -> None:
    lan = VirtualLan()
    offer = offered(lan)
    send(lan, c.REQUEST, offer)
    assert granted(lan) == [LEASE_S]
    assert lan.storing(offer.yiaddr) == [0, 1]
    assert not lan.disks[0].leases[offer.yiaddr].is_pending


def test_without_a_replica_ack_and_row_have_the_lead_time_until_one_confirms() -> None:
    lan = VirtualLan(lead_time_s=900)
    offer = offered(lan)
    lan.partition()
    for _ in range(11):  # retransmissions do not prolong the wait
        send(lan, c.REQUEST, offer)
    assert granted(lan) == []
    lan.run_for(0.1)
    row = lan.disks[0].leases[offer.yiaddr]
    assert granted(lan) == [900]
    assert (row.is_pending, row.granted_s, row.expires_at) == (True, 900, pytest.approx(lan.now + 900, abs=1))
    lan.partition(False)
    lan.run_for(10)
    assert not lan.disks[0].leases[offer.yiaddr].is_pending


@pytest.mark.parametrize(("wanted", "silent", "waits"), [(1, {2}, False), (2, set(), False), (2, {2}, True)])
def test_an_ack_waits_for_as_many_replicas_as_are_configured(wanted: int, silent: set[int], waits: bool) -> None:
    lan = VirtualLan(3, replicas_before_ack=wanted)
    offer = offered(lan)
    lan.stopped |= silent
    send(lan, c.REQUEST, offer)
    assert granted(lan) == ([] if waits else [LEASE_S])
    lan.run_for(1)
    assert granted(lan) == [LEASE_S], "one replica is enough for the full lease time"


@pytest.mark.parametrize("cause", ["release", "pause"])
def test_no_ack_follows_that_its_record_would_not_cover(cause: str) -> None:
    lan = VirtualLan()
    offer = offered(lan)
    lan.partition()
    send(lan, c.REQUEST, offer)
    if cause == "release":
        send(lan, c.RELEASE, offer)
    else:
        lan.now += 1.2
    lan.run_for(2)
    assert granted(lan) == []


@pytest.mark.parametrize("is_member", [False, True])
def test_only_a_members_confirmation_counts(is_member: bool) -> None:
    lan = VirtualLan()
    offer = offered(lan)
    lan.partition()
    send(lan, c.REQUEST, offer)
    unknown, section = (BlockSection(first, 0, b"", []) for first in (0x0A000100, offer.yiaddr))
    section.records.append(AddressRecord(offer.yiaddr, lan.disks[0].leases[offer.yiaddr].generation, b""))
    sender = lan.nodes[1].inspect.address if is_member else bytes(16)
    lan.nodes[0]._components.ack_gate.on_stored(RecordsStored(sender, [unknown, section]), lan.now)
    assert lan.nodes[0].inspect.record(offer.yiaddr).is_pending != is_member


def test_a_stopping_server_answers_without_waiting_for_a_silent_replica() -> None:
    lan = VirtualLan(lead_time_s=900)
    offer = offered(lan)
    lan.partition()
    lan.feed(0, e.Stop())
    send(lan, c.REQUEST, offer)
    lan.run_for(5)
    assert granted(lan) == [900]
