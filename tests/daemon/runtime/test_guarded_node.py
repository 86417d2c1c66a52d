"""The cost of exceptions in the core is bounded, and the operator's commands survive a rebuild."""

import contextlib
import logging
import math
from collections import Counter
from typing import Any

from ddhcp.core import events as e
from ddhcp.core.errors import InvariantError
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.daemon.runtime.guarded_node import REBUILD_EVERY_S, REBUILDS_IN_A_ROW, GuardedNode

FATAL = b"fatal"
PEER = b"\xfe\x80" + bytes(13) + b"\x02"


class FragileNode:
    """Packets that end in ``FATAL`` leave it inconsistent. ``handled``: the other events."""

    def __init__(self) -> None:
        self.handled: list[e.Event] = []
        self.is_consistent = True

    def handle(self, event: e.Event, now: float) -> list[Any]:
        if getattr(event, "data", b"").endswith(FATAL):
            self.is_consistent = False
            raise KeyError("a bug")
        self.handled.append(event)
        return []

    def check_invariants(self) -> None:
        if not self.is_consistent:
            raise InvariantError("half changed")

    def reset(self) -> None:
        self.is_consistent = True


def guarded() -> tuple[GuardedNode, FragileNode, Counter[str]]:
    node: Any = FragileNode()
    counters: Counter[str] = Counter()
    return GuardedNode(node, EventLog(logging.NullHandler(), logging.ERROR), counters), node, counters


def packet(client: int, end: bytes = b"") -> e.DhcpReceived:
    """A relayed packet: all have the same IP source."""
    return e.DhcpReceived("eth0", bytes(28) + client.to_bytes(6, "big") + bytes(206) + end, 0x0A000001, 0x0A000002)


def feed(guard: GuardedNode, event: e.Event, now: float) -> None:
    """Feed an event, check and rebuild as the loop does."""
    with contextlib.suppress(KeyError):
        guard.handle(event, now)
    guard.check(now)
    if guard.is_broken:
        guard.reset(now)


def test_a_repeated_packet_is_heard_ever_more_rarely_and_others_always() -> None:
    guard, node, counters = guarded()
    for second in range(3600):
        feed(guard, packet(1, FATAL), second)
        assert node.is_consistent
        feed(guard, packet(2), second)
    assert len(node.handled) == 3600
    assert 5 < counters["daemon.rebuilds"] <= 10


def test_a_peer_is_heard_again_before_it_would_count_as_failed() -> None:
    guard, node, _ = guarded()
    feed(guard, e.SwarmReceived(FATAL, PEER, False), 100.0)
    for now in (101.0, 105.0):
        feed(guard, e.SwarmReceived(b"hello", PEER, False), now)
    assert len(node.handled) == 1


def test_a_flood_from_changing_senders_gets_few_rebuilds_and_a_last_one_when_it_ends() -> None:
    guard, node, counters = guarded()
    for step in range(5950):
        feed(guard, packet(100 + step, FATAL), step / 10)
        feed(guard, packet(2), step / 10)
    assert len(node.handled) == 5950
    assert counters["daemon.rebuilds"] <= REBUILDS_IN_A_ROW + 600 / REBUILD_EVERY_S
    assert not node.is_consistent
    assert guard.check_at <= 595 + REBUILD_EVERY_S
    feed(guard, e.Wake(), guard.check_at)
    assert node.is_consistent
    assert guard.check_at == math.inf


def test_a_broken_node_gets_no_events_and_the_operators_commands_afterwards() -> None:
    guard, node, _ = guarded()
    before = [e.HoldAddress(7), e.SetOption(6, b"abcd"), e.HoldAddress(7, held=False), e.HoldAddress(8), e.Stop()]
    for event in before:
        guard.handle(event, 1.0)
    with contextlib.suppress(KeyError):
        guard.handle(packet(1, FATAL), 1.0)
    for later in (packet(2), e.Wake(), e.EndLease(9)):
        guard.handle(later, 1.0)
    assert node.handled == before
    assert guard.deadline(1.0) == math.inf
    assert guard.reset(1.0) == [e.SetOption(6, b"abcd"), e.HoldAddress(8), e.Stop(), e.EndLease(9)]
