"""Measure the core's CPU time per exchange and memory per lease, without I/O, and print them as JSON."""

import argparse
import dataclasses
import gc
import ipaddress
import json
import random
import statistics
import sys
import time
import tracemalloc
from collections.abc import Sequence
from itertools import chain

from bench.frames import FRAME_SIZE, SLOT_SIZE, ClientFrames
from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.effects import Effect, ProbeAddress, SendDhcp
from ddhcp.core.records import StoredBlock, StoredLease
from ddhcp.swarm import SwarmCodec

LEASE_TIME_S = 3600
ARRIVAL_S = 0.001  # from one new client to the next
PERSIST_CLAIMS_S = 10.0  # time for the node to persist its peers' claims
CLIENTS = 40  # per round; with spare leases and predicted demand they fit into half of a /24
RENEWALS = 5  # per client
LOWER_QUARTILE = 0.25
_MAC = b"\x02\0\0\0\0\x01"
_ADDRESS = b"\xfe\x80" + bytes(13)
_PAYLOAD_AT = 42  # offset in an Ethernet frame
_YIADDR = slice(16, 20)
_START = 1000.0
_BROADCAST = 0xFFFFFFFF


Found = dict[str, str | int | float]
StoredState = tuple[tuple[StoredBlock, ...], tuple[StoredLease, ...]]


class TimedNode:
    """A node core in virtual time whose event handling is timed.

    Its ``peers`` own blocks in the upper half of the pool. :meth:`settle` makes it claim ``spares`` addresses.
    """

    def __init__(self, pool: Pool, peers: int, spares: int, remembered: StoredState = ((), ())) -> None:
        self.pool = pool
        self.server_id = pool.prefix + 1
        self.now = _START
        config = NodeConfig(
            pool=pool, tentative_timeout_s=2, spare_leases=0, learning_phase=False, lease_time_s=LEASE_TIME_S
        )
        self._wanting = dataclasses.replace(config, spare_leases=spares)
        self.node = Node(config, random.Random(1))
        link = e.ClientLink("client0", self.server_id, pool.prefix_len, _MAC)
        for event in (e.ClientLinkUp(link), e.Start(*remembered), e.ServerLinkUp(_MAC, _ADDRESS + b"\x01")):
            self.node.handle(event, self.now)
        half = pool.block_count // 2
        for peer in range(peers):
            node_id = b"\x06" + peer.to_bytes(5, "big") + b"\0\0"
            codec = SwarmCodec(node_id, pool.prefix, pool.prefix_len, pool.block_size)
            data = codec.update_claim([(half + peer % half, 60000)])
            self.node.handle(e.SwarmReceived(data, b"\xfe\x80" + bytes(6) + node_id, True), self.now)
        self.elapse(PERSIST_CLAIMS_S)

    def settle(self, free: int) -> int:
        """Run timers until the node has ``free`` free addresses; return the CPU nanoseconds. Raises RuntimeError."""
        taken, _ = self._handle(e.Reconfigure(self._wanting))
        for _ in range(10_000):
            if self.node.statistics()["ddhcp.leases.free"] >= free:
                return taken
            at = self.node.deadline()
            if at is None:
                break
            self.now = max(self.now, at)
            taken += self._handle(e.Wake())[0]
        raise RuntimeError("the node claims no blocks")

    def _handle(self, event: e.Event) -> tuple[int, list[Effect]]:
        """Handle an event, and return the CPU nanoseconds and the effects. ARP probes find no conflict."""
        began = time.thread_time_ns()
        effects = self.node.handle(event, self.now)
        taken = time.thread_time_ns() - began
        for probe in [effect for effect in effects if isinstance(effect, ProbeAddress)]:
            more_ns, more = self._handle(e.AddressProbed(probe.link, probe.address, False))
            taken, effects = taken + more_ns, effects + more
        return taken, effects

    def elapse(self, seconds: float) -> int:
        """Advance virtual time and run the due timers; return the CPU nanoseconds."""
        self.now += seconds
        taken = 0
        while (at := self.node.deadline()) is not None and at <= self.now:
            taken += self._handle(e.Wake())[0]
        return taken

    def timed(self, payload: bytes, destination: int = _BROADCAST) -> tuple[int, bytes]:
        """Handle one DHCP request, and return the CPU nanoseconds and the reply."""
        taken, effects = self._handle(e.DhcpReceived("client0", payload, 0, destination))
        return taken, next(effect.payload for effect in effects if isinstance(effect, SendDhcp))


class Costs:
    """Samples the core's CPU time per new lease and renewal, for one pool size and number of peers."""

    def __init__(self, pool: Pool, peers: int, clients: int) -> None:
        self.pool, self.peers, self.clients = pool, peers, clients
        self._new: list[list[int]] = []
        self._renewals: list[list[int]] = []
        self._claims: list[int] = []
        self._means: list[float] = []

    def measure(self) -> None:
        """Run one benchmark round: start a new node, bind all clients and renew their leases."""
        clients = self.clients
        timed_node, frames = TimedNode(self.pool, self.peers, clients + 2), ClientFrames(clients + 1)
        gc.collect()
        taken: list[int] = []
        besides = claims = timed_node.settle(clients + 2)
        timed_node.timed(_payload(frames, clients))  # warm up, so that periodic checks are not timed
        for client in range(clients):
            offered, reply = timed_node.timed(_payload(frames, client))
            address = int.from_bytes(reply[_YIADDR], "big")
            frames.request(client, address, timed_node.server_id)
            granted, _ = timed_node.timed(_payload(frames, client))
            taken.append(offered + granted)
            besides += timed_node.elapse(ARRIVAL_S)
            frames.renew(client, address, timed_node.server_id, _MAC)
        renewals: list[int] = []
        for turn in range(RENEWALS):
            for client in range(clients):
                frames.set_xid(client, len(self._new) * RENEWALS + turn + 1)
                renewals.append(timed_node.timed(_payload(frames, client), timed_node.server_id)[0])
        self._new.append(taken)
        self._renewals.append(renewals)
        self._claims.append(claims)
        self._means.append((sum(taken) + besides) / clients)

    def found(self) -> dict[str, float]:
        """Return the CPU microseconds per new lease and per renewal, as median and 99th percentile.

        ``new_mean_us`` includes claiming and announcing blocks. ``claim_us``: the total for the initial claims. Except
        for the 99th percentiles, each value is the lower quartile of the rounds, to filter out machine noise.
        """
        return {
            "new_us": _us(list(map(statistics.median, self._new)), LOWER_QUARTILE),
            "new_p99_us": _us(list(chain(*self._new)), 0.99),
            "new_mean_us": _us(self._means, LOWER_QUARTILE),
            "claim_us": _us(self._claims, LOWER_QUARTILE),
            "renew_us": _us(list(map(statistics.median, self._renewals)), LOWER_QUARTILE),
            "renew_p99_us": _us(list(chain(*self._renewals)), 0.99),
        }


def compare(networks: Sequence[str], block_bits: Sequence[int], peers: Sequence[int], rounds: int) -> list[Found]:
    """Measure the core's CPU time for each combination of network, block size and number of peers.

    Rounds are interleaved, so that changing machine load affects all cases alike.
    """
    cases = [
        (network, Costs(pool_of(network, bits), count, CLIENTS))
        for bits in block_bits
        for network in networks
        for count in peers
    ]
    for _ in range(rounds):
        for _, costs in cases:
            costs.measure()
    return [
        {"network": network, "block_size": costs.pool.block_size, "peers": costs.peers, **costs.found()}
        for network, costs in cases
    ]


def pool_of(network: str, block_bits: int) -> Pool:
    """The pool of a network, in blocks of 2^``block_bits`` addresses."""
    parsed = ipaddress.IPv4Network(network)
    return Pool(int(parsed.network_address), parsed.prefixlen, 1 << block_bits)


def memory(pool: Pool, leases: int) -> dict[str, float]:
    """Measure the memory per lease of a node that restores ``leases`` leases."""
    tracemalloc.start()
    before, _ = tracemalloc.get_traced_memory()
    timed_node = TimedNode(pool, 0, 0, stored(pool, leases, _START))
    gc.collect()
    after, _ = tracemalloc.get_traced_memory()
    if timed_node.node.statistics()["ddhcp.blocks.ours"] == 0:
        raise RuntimeError("the node restored no block")
    return {"bytes_per_lease": round((after - before) / leases, 1)}


def stored(pool: Pool, leases: int, now: float) -> StoredState:
    """Generate the stored block and lease records of a node with ``leases`` active leases."""
    ends = now + LEASE_TIME_S
    rows = []
    for number in range(leases):
        chaddr = b"\x02\xdd" + number.to_bytes(4, "big") + bytes(10)
        address = pool.prefix + 256 + number
        rows.append(StoredLease(address, b"\x01\x01" + chaddr[:6], chaddr, "leased", ends, b"", LEASE_TIME_S, ends))
    first, last = pool.index_of(pool.prefix + 256), pool.index_of(pool.prefix + 255 + leases)
    return tuple(StoredBlock(index, ends + 600) for index in range(first, last + 1)), tuple(rows)


def _payload(frames: ClientFrames, client: int) -> bytes:
    at = client * SLOT_SIZE
    return bytes(frames.buffer[at + _PAYLOAD_AT : at + FRAME_SIZE])


def _us(taken_ns: Sequence[float], share: float) -> float:
    return round(sorted(taken_ns)[int(share * (len(taken_ns) - 1))] / 1000, 2)


def main() -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(prog="node", description=__doc__)
    parser.add_argument("--network", nargs="+", default=["10.0.0.0/16"], metavar="PREFIX/LEN")
    parser.add_argument("--block-bits", type=int, nargs="+", default=[5], metavar="BITS")
    parser.add_argument("--peers", type=int, nargs="+", default=[10], metavar="N")
    parser.add_argument("--rounds", type=int, default=10, metavar="N", help="rounds per case")
    parser.add_argument("--leases", type=int, metavar="N", help="measure the memory of N leases instead")
    options = parser.parse_args()
    if options.leases:
        print(json.dumps(memory(pool_of(options.network[0], options.block_bits[0]), options.leases)))
    else:
        print(json.dumps(compare(options.network, options.block_bits, options.peers, options.rounds)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
