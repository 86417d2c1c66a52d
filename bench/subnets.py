"""Measure how a pair of servers scales with the number of relayed subnets.

Usage: python -m bench.subnets [--json] [COUNT ...]. Two cores run in virtual time, without sockets or a store. Times
are CPU times of one server; an exchange includes its replication to the other.
"""

import argparse
import gc
import json
import math
import random
import time
import tracemalloc
from collections import deque

from ddhcp.core import Node, NodeConfig, dotted
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.daemon.core_config import node_config, pool_network
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.settings.loader import parse

FIRST_SUBNET, SERVER = 0x0A100000, 0xC0000201
ADDRESSES = [b"\xfe\x80" + bytes(13) + bytes((number,)) for number in (1, 2)]
CLIENTS = 1000
CLIENT_GAP_S = 0.02
IDLE_S = 600


def configuration(count: int) -> NodeConfig:
    """Parse a file with ``count`` relayed /24 subnets."""
    text = 'dhcp.lease-time = "1d"\n'
    for network in range(FIRST_SUBNET, FIRST_SUBNET + (count << 8), 256):
        router = dotted(network + 1)
        text += f'[[subnet]]\nnetwork = "{dotted(network)}/24"\nrelays = "{router}"\nrouters = "{router}"\n'
    settings = parse(text.encode(), "bench.toml")
    return node_config(settings, pool_network(settings, []))


def _deadline(node: Node, now: float) -> float:
    deadline = node.deadline(now)
    return math.inf if deadline is None else deadline


class Pair:
    """Two nodes on a lossless link, with clients that accept every offer."""

    def __init__(self, count: int) -> None:
        self.count, self.now, self.sent_bytes = count, 1000.0, 0
        self.bound: set[bytes] = set()
        self.nodes = [Node(configuration(count), random.Random(number)) for number in (0, 1)]
        for number in (0, 1):
            self.feed(number, e.ClientLinkUp(e.ClientLink("uplink", SERVER + number, 24, bytes(6))))
            self.feed(number, e.Start())
        for number in (0, 1):
            self.feed(number, e.ServerLinkUp(bytes((2, 0, 0, 0, 0, number)), ADDRESSES[number]))

    def feed(self, number: int, event: e.Event) -> None:
        """Deliver an event and all messages that follow from it."""
        queue = deque([(number, event)])
        while queue:
            number, event = queue.popleft()
            for effect in self.nodes[number].handle(event, self.now):
                if isinstance(effect, f.SendUnicast | f.SendMulticast):
                    self.sent_bytes += len(effect.data)
                    is_multicast = isinstance(effect, f.SendMulticast)
                    queue.append((1 - number, e.SwarmReceived(effect.data, ADDRESSES[number], is_multicast)))
                elif isinstance(effect, f.SendDhcp) and effect.address != SERVER + 1 - number:
                    reply = Message.decode(effect.payload)
                    if reply.message_type == c.ACK:
                        self.bound.add(reply.chaddr)
                    elif reply.message_type == c.OFFER:
                        chosen = {50: reply.yiaddr.to_bytes(4, "big"), 54: reply.options[54]}
                        queue.append((number, relayed(c.REQUEST, reply.chaddr, reply.giaddr, chosen)))

    def run(self, seconds: float) -> None:
        """Advance the virtual time."""
        end = self.now + seconds
        while (due := min((_deadline(node, self.now), at) for at, node in enumerate(self.nodes)))[0] <= end:
            self.now = max(self.now, due[0])
            self.feed(due[1], e.Wake())
        self.now = end

    def lease(self, clients: range) -> None:
        """Bind new clients, spread over all subnets."""
        waiting = {(b"\2" + client.to_bytes(5, "big")).ljust(16, b"\0"): client for client in clients}
        for _ in range(20):
            for chaddr, client in waiting.items():
                self.feed(0, relayed(c.DISCOVER, chaddr, FIRST_SUBNET + (client % self.count << 8) + 1, {}))
                self.run(CLIENT_GAP_S)
            self.run(4)
            waiting = {chaddr: client for chaddr, client in waiting.items() if chaddr not in self.bound}
            if not waiting:
                return
        raise RuntimeError(f"{len(waiting)} clients got no lease")


def relayed(kind: int, chaddr: bytes, giaddr: int, options: dict[int, bytes]) -> e.DhcpReceived:
    """Build a client's message as a relay forwards it."""
    message = Message(xid=1, chaddr=chaddr, giaddr=giaddr, options={c.OPT_MESSAGE_TYPE: bytes((kind,)), **options})
    return e.DhcpReceived("uplink", message.encode(), giaddr, SERVER)


def measure(count: int, clients: int = CLIENTS) -> dict[str, float]:
    """Measure startup, memory, exchange and reload costs and idle traffic with ``count`` subnets."""
    gc.collect()
    started = time.process_time()
    Pair(count)
    figures = {"subnets": count, "start_ms": (time.process_time() - started) * 1e3 / 2}
    tracemalloc.start()
    pair = Pair(count)
    pair.run(70)
    pair.lease(range(count))
    gc.collect()
    figures["memory_mb"] = tracemalloc.get_traced_memory()[0] / 1e6 / 2
    tracemalloc.stop()
    started = time.process_time()
    pair.lease(range(count, count + clients))
    figures["exchange_us"] = (time.process_time() - started) * 1e6 / clients
    started = time.process_time()
    pair.feed(0, e.Reconfigure(configuration(count + 1)))
    figures["reload_ms"] = (time.process_time() - started) * 1e3
    pair.run(60)
    pair.sent_bytes = 0
    pair.run(IDLE_S)
    figures["idle_bytes_per_s"] = pair.sent_bytes / IDLE_S
    return {name: round(value, 2) for name, value in figures.items()}


def main() -> None:
    """Run the benchmark and print a table or JSON."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("counts", metavar="COUNT", type=int, nargs="*", default=[20, 200, 2000])
    parser.add_argument("--json", action="store_true", help="print JSON instead of a table")
    arguments = parser.parse_args()
    rows = [measure(count) for count in arguments.counts]
    if arguments.json:
        print(json.dumps(rows))
        return
    print("  ".join(rows[0]))
    for row in rows:
        print("  ".join(f"{value:>{len(name)}}" for name, value in row.items()))


if __name__ == "__main__":
    main()
