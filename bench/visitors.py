"""Measure a mesh node's memory while visitors come and go, and other nodes are replaced. Time is simulated."""

import argparse
import platform
import tempfile
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from tests.support.object_sizes import reachable_bytes
from tests.support.virtual_swarm import VirtualSwarm

from bench.machine import imported_build
from bench.sections import paragraph, publish, table
from ddhcp.core import NodeConfig, Pool, events
from ddhcp.daemon.names.config import NamesConfig
from ddhcp.daemon.names.exchange import NameExchange
from ddhcp.daemon.names.leases import LocalLeases
from ddhcp.daemon.names.service import NameService
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.primitives.identifiers import Address
from ddhcp.sim.disk import Disk
from ddhcp.swarm import Key, KeyRing

NODES = 4  # the first is measured, and the last is replaced
AT_A_TIME = 200
FIRST_VISITORS = 1000
ATTEMPTS = 30
RETRY_S = 4.0
KEY = Key.derive(b"the key of the visited mesh")
CONFIG = NodeConfig(Pool(Address(0x0A000000), 17, 4), tentative_timeout_s=15, keys=KeyRing(KEY, (KEY,)))
SERVER = Address(0x0A000001)


def _message(kind: int, visitor: int, options: dict[int, bytes], ciaddr: int = 0) -> Message:
    mac = b"\x06" + visitor.to_bytes(5, "big")
    own = {c.OPT_MESSAGE_TYPE: bytes([kind]), c.OPT_CLIENT_ID: b"\1" + mac, c.OPT_HOSTNAME: b"visitor-%d" % visitor}
    return Message(xid=visitor, chaddr=mac.ljust(16, b"\0"), ciaddr=Address(ciaddr), options=own | options)


class VisitedMesh(VirtualSwarm):
    """A mesh whose first node writes a hosts file. ``visitors`` and ``replaced`` count the devices and nodes so far."""

    def __init__(self, directory: Path) -> None:
        self.visitors = self.replaced = 0
        super().__init__(NODES, CONFIG)
        self._exchanges = [self._exchange(number) for number in range(NODES)]
        self.on_memo = self._receive_memo
        inline: Any = SimpleNamespace(call=lambda work, done: done(work()), call_soon=lambda work: None)
        self._names = NameService(
            NamesConfig(file=directory / "hosts"), self.nodes[0], self._exchanges[0], store=directory / "store",
            request_queue=inline, log=inline, clock=lambda: self.now,
        )  # fmt: skip
        self.run_for(CONFIG.block_timeout_s)

    def client_link(self, number: int) -> events.ClientLink:
        return events.ClientLink(self.link, SERVER, 16, b"\x02\0\0\0\0\x01")

    def server_mac(self, number: int) -> bytes:
        return b"\x02" + self.addresses[number][-5:]

    def _receive_memo(self, number: int, memo: Any) -> None:
        self._exchanges[number].receive(memo, self.now)

    def _exchange(self, number: int) -> NameExchange:
        def send(memo: events.SendMemo) -> None:
            self.feed(number, memo)

        node = self.nodes[number]
        return NameExchange(node, LocalLeases(node, lambda _: b"", lambda: self.now), send, lambda: True)

    def replace_node(self) -> None:
        """Let the last node fail for good, and start one with another identity."""
        self.replaced += 1
        self.addresses[-1] = b"\xfe\x80" + (NODES + self.replaced).to_bytes(14, "big")
        self.restart(NODES - 1, Disk())
        self._exchanges[-1] = self._exchange(NODES - 1)
        self.run_for(CONFIG.block_timeout_s)

    def visit(self, count: int) -> None:
        """Let devices get a lease, renew it and leave. Raises RuntimeError if one gets no lease, or no name."""
        visitors = range(self.visitors, self.visitors + count)
        self.visitors += count
        leases: dict[int, int] = {}
        for _ in range(ATTEMPTS):
            if len(leases) < count:
                offers = self._ask([_message(c.DISCOVER, each, {}) for each in visitors if each not in leases])
                leases |= self._ask([self._request(*offer) for offer in offers.items()])
        for _ in range(ATTEMPTS):
            self._update_names()
            if len(leases) == count and all(self._names.name_at(leases[each]) == f"visitor-{each}" for each in leases):
                break
        else:
            raise RuntimeError(f"visitors from {visitors[0]} on lack names; {len(leases)} of {count} have a lease")
        self.run_for(CONFIG.lease_time_s / 3)
        self._ask([_message(c.REQUEST, each, {}, address) for each, address in leases.items()])
        self.run_for(CONFIG.lease_time_s)
        self.logs.clear()
        self.hooks.clear()

    @staticmethod
    def _request(visitor: int, address: int) -> Message:
        choice = {c.OPT_REQUESTED_ADDRESS: address.to_bytes(4, "big"), c.OPT_SERVER_ID: SERVER.to_bytes(4, "big")}
        return _message(c.REQUEST, visitor, choice)

    def _ask(self, messages: list[Message]) -> dict[int, int]:
        """Send each visitor's message to its node, and return the addresses in the replies by visitor."""
        self.answers.clear()
        for message in messages:
            self.client_sends(message.xid % NODES, message)
        self.run_for(RETRY_S)
        return {each.message.xid: each.message.yiaddr for each in self.answers if each.message.yiaddr}

    def _update_names(self) -> None:
        for exchange in self._exchanges:
            exchange.notices.run(self.now)
        self._names.run(self.now)
        self.run_for(RETRY_S)
        self._names.publish()

    def row(self) -> list[str]:
        """Return the counts so far, and the first node's memory without and with its names."""
        sizes = (reachable_bytes(root, without=[self]) for root in (self.nodes[0], self._names))
        return [f"{self.visitors:,}", f"{self.replaced:,}", *(f"{size / 1e6:.1f}" for size in sizes)]


def measure(visitors: int, replaced: int, directory: Path) -> str:
    """Return the section of RESULTS.md."""
    mesh = VisitedMesh(directory)
    rows = []
    while mesh.visitors < visitors:
        mesh.visit(min(AT_A_TIME, visitors - mesh.visitors))
        while mesh.replaced < replaced * mesh.visitors // visitors:
            mesh.replace_node()
        if mesh.visitors in (FIRST_VISITORS, visitors // 2, visitors):
            rows.append(mesh.row())
    note = paragraph(
        f"The figures are for {imported_build()} and Python {platform.python_version()} on {platform.machine()}."
    )
    return f"{table(['visitors', 'replaced nodes', 'the core, MB', 'with a hosts file, MB'], rows)}\n\n{note}"


def main() -> None:
    """Print the figures."""
    parser = argparse.ArgumentParser(prog="python -m bench.visitors", description=__doc__)
    parser.add_argument("--visitors", type=int, default=50_000, help="default: %(default)s")
    parser.add_argument("--replaced", type=int, default=500, help="nodes (default %(default)s)")
    parser.add_argument("--write", action="store_true", help="also write the figures into bench/RESULTS.md")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="ddhcp-visitors-") as name:
        publish("visitors", measure(options.visitors, options.replaced, Path(name)), writes=options.write)


if __name__ == "__main__":
    main()
