"""Sending datagrams on links that are down."""

from __future__ import annotations

import logging
import selectors
from collections.abc import Iterator

import pytest

from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.daemon.links.links import Links
from ddhcp.daemon.logs.event_log import EventLog


@pytest.fixture
def fed() -> list[e.Event]:
    """The events passed to the node."""
    return []


@pytest.fixture
def links(fed: list[e.Event]) -> Iterator[Links]:
    """The links of a node whose interfaces do not exist."""
    with selectors.DefaultSelector() as selector:
        links = Links(
            selector, EventLog(logging.NullHandler(), logging.ERROR), server_interface="no-such-link",
            client_interfaces=("nor-this",), counters={},
        )  # fmt: skip
        links.feed = lambda event, now: fed.append(event)
        yield links
        links.close()


def test_a_multicast_on_a_missing_link_is_reported_to_the_node(links: Links, fed: list[e.Event]) -> None:
    """Otherwise the node would rely on a claim that was never sent."""
    links.send(f.SendMulticast(b"claim", durable=True), 1.0)
    assert [type(event) for event in fed] == [e.SendFailed]


def test_a_unicast_on_a_missing_link_is_dropped_silently(links: Links, fed: list[e.Event]) -> None:
    links.send(f.SendUnicast(b"answer", bytes(16)), 1.0)
    links.send(f.SendDhcp("nor-this", b"offer", 1, 2, 68, None), 1.0)
    assert not fed
