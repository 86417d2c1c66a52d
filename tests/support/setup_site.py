"""A switch and clients for hosts that run ``ddhcp init`` and ``ddhcp join``."""

from collections.abc import Iterator
from ipaddress import IPv4Address
from pathlib import Path

import dns.message
import dns.query
import pytest

from ddhcp.dhcp import Message
from ddhcp.testbed.dhcpclient import DhcpClient, ServerReply
from support.hosts import TIMEOUT_S, Switch
from support.testbed.lan import new_clients

FIRST, SECOND = "192.168.1.2", "192.168.1.3"
# A stopping daemon closes its control socket before it releases its ports and its store.
AWAIT_EXIT = "while ddhcpctl status || find /run/ddhcp -name ddhcp.pid | grep -q .; do sleep 0.1; done"


class Client(DhcpClient):
    """A client that keeps the last reply."""

    reply: Message

    def receive(self, message: Message, now: float, source: ServerReply) -> None:
        self.reply = message
        super().receive(message, now, source)

    def option(self, code: int) -> str:
        return str(IPv4Address(self.reply.options[code]))


def clients(count: int, first: int = 0) -> list[Client]:
    return [each for each in new_clients(count, first, Client) if isinstance(each, Client)]


@pytest.fixture
def switch(isolated: None, tmp_path: Path) -> Iterator[Switch]:
    made = Switch(tmp_path)
    yield made
    made.close()


def resolve(name: str, server: str) -> list[int]:
    reply = dns.query.udp(dns.message.make_query(name, "A"), server, TIMEOUT_S, port=1053)
    return [int(IPv4Address(record.address)) for records in reply.answer for record in records]
