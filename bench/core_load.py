"""Measure the core's CPU time per new client under the load of the throughput benchmark, without I/O.

Usage: python -m bench.core_load [--clients N] [--rounds N] [--profile] [SETUP ...]. The events of one run in virtual
time are recorded, and replayed to fresh nodes, so that only the cores are timed. Equal digests mean equal effects.
"""

import argparse
import cProfile
import gc
import hashlib
import math
import pstats
import random
import struct
import time
from collections import deque
from dataclasses import dataclass, replace

from bench import clients6
from bench.frames import mac
from ddhcp.core import Node
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.daemon.core_config import node_config, pool_network
from ddhcp.daemon.process.memory import GC_THRESHOLDS
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.settings.loader import parse
from ddhcp.swarm import Key, KeyRing

IN_FLIGHT = 64
MESSAGE_S = 50e-6  # virtual time per client message
SETTLE_S = 70.0  # for the nodes to meet and claim their spare addresses
MAX_RUN_S = 600.0
_LINK = "eth0"
_SERVER, _GIADDR = 0x0A4D0001, 0x0A4E0001
_LINK_LOCAL, _SERVER6 = 0xFE80 << 112, 0x20010DB8 << 96 | 1
_SETTINGS = 'network = "10.77.0.0/16"\ndhcp.lease-time = 3600\n'
_RELAYED = """[[subnet]]\nnetwork = "10.77.0.0/16"\nreservations-only = true
[[subnet]]\nnetwork = "10.78.0.0/16"\nrelays = "10.78.0.1"\nrouters = "10.78.0.1"\n"""
_IPV6 = '[[subnet]]\nnetwork = "2001:db8::/64"\nranges = "2001:db8::1:0-2001:db8::1:ffff"\n'

Step = tuple[int, e.Event | None, float]  # a node's number, its event or None for a query of its deadline, the time


@dataclass(frozen=True, slots=True)
class Setup:
    """The number of servers on the link, and the kind of their clients."""

    servers: int
    is_relayed: bool = False
    is_ipv6: bool = False

    def nodes(self) -> list[Node]:
        """Create the servers' cores, with the same random numbers each time."""
        text = _SETTINGS + _RELAYED * self.is_relayed + _IPV6 * self.is_ipv6
        settings, key = parse(text.encode(), "bench.toml"), Key.derive(bytes(range(32)))
        config = replace(node_config(settings, pool_network(settings, [])), keys=KeyRing(key, (key,)))
        return [Node(config, random.Random(number)) for number in range(self.servers)]


SETUPS = {
    "one": Setup(1),
    "pair": Setup(2),
    "one-relayed": Setup(1, is_relayed=True),
    "pair-relayed": Setup(2, is_relayed=True),
    "one6": Setup(1, is_ipv6=True),
    "pair6": Setup(2, is_ipv6=True),
}


class Run:
    """Servers on a lossless link, and clients that accept the first offer.

    ``steps``: what the nodes were fed. ``waits_s``: for each bound client, the time since its first message.
    ``idle_s``: the time in which the servers had nothing to do.
    """

    def __init__(self, setup: Setup) -> None:
        self.setup, self.now = setup, 1000.0
        self.steps: list[Step] = []
        self.waits_s: list[float] = []
        self.idle_s = 0.0
        self.digest = hashlib.sha256()
        self._nodes = setup.nodes()
        self._queue: deque[tuple[int, e.Event]] = deque()
        self._began_at: dict[int, float] = {}  # by unbound client
        self._offered: set[int] = set()
        for number in range(setup.servers):
            self.start(number)
        self.pause(SETTLE_S)

    def start(self, number: int) -> None:
        """Start a server, with an empty store."""
        own_mac = bytes((2, 0, 0, 0, 0, number + 1))
        self._feed(number, e.ClientLinkUp(e.ClientLink(_LINK, _SERVER + number, 16, own_mac)))
        if self.setup.is_ipv6:
            link = e.ClientLink6(_LINK, own_mac, _LINK_LOCAL + number + 1, ((_SERVER6 + number, 64),))
            self._feed(number, e.ClientLink6Up(link))
        self._feed(number, e.Start())
        self._feed(number, e.ServerLinkUp(own_mac, _address(number)))

    def pause(self, seconds: float) -> None:
        """Let time pass without new clients."""
        ends_at = self.now + seconds
        while self.now < ends_at:
            self._turn(ends_at)

    def bind(self, clients: range, in_flight: int, *, with_hints: bool = False) -> None:
        """Bind new clients, of which at most ``in_flight`` wait at a time. Raises RuntimeError.

        ``with_hints``: each asks for an address of its own in the middle of the range.
        """
        waiting, ends_at = deque(clients), self.now + MAX_RUN_S
        while waiting or self._began_at:
            while waiting and len(self._began_at) < in_flight:
                client = waiting.popleft()
                self._began_at[client] = self.now
                self._send(client, self._hint(client) if with_hints else {})
            self._turn()
            if self.now > ends_at:
                raise RuntimeError(f"{len(waiting) + len(self._began_at)} clients got no lease")

    def _hint(self, client: int) -> dict[int, bytes]:
        if self.setup.is_ipv6:
            address = (_SERVER6 + 0x18000 + client).to_bytes(16, "big")
            return {3: struct.pack(">IIIHH", 1, 0, 0, 5, 24) + address + bytes(8)}  # IA_NA with an IA Address
        address4 = (_GIADDR if self.setup.is_relayed else _SERVER) + 0x8000 + client
        return {c.OPT_REQUESTED_ADDRESS: address4.to_bytes(4, "big")}

    def _turn(self, until: float = math.inf) -> None:
        """Do what one iteration of the daemon's loop does: handle the queued datagrams, then the due timers."""
        if not self._queue:
            wakes_at = max(self.now, min(until, *map(self._deadline, range(self.setup.servers))))
            self.idle_s, self.now = self.idle_s + wakes_at - self.now, wakes_at
        for _ in range(len(self._queue)):
            number, event = self._queue.popleft()
            self.now += MESSAGE_S * (number == 0 and not isinstance(event, e.SwarmReceived))
            self._feed(number, event)
        for number in range(self.setup.servers):
            if self._deadline(number) <= self.now:
                self._feed(number, e.Wake())

    def _deadline(self, number: int) -> float:
        self.steps.append((number, None, self.now))
        deadline = self._nodes[number].deadline(self.now)
        return math.inf if deadline is None else deadline

    def _feed(self, number: int, event: e.Event) -> None:
        self.steps.append((number, event, self.now))
        for effect in self._nodes[number].handle(event, self.now):
            self.digest.update(repr(effect).encode())
            if isinstance(effect, f.SendUnicast | f.SendMulticast) and self.setup.servers > 1:
                is_multicast = isinstance(effect, f.SendMulticast)
                self._queue.append((1 - number, e.SwarmReceived(effect.data, _address(number), is_multicast)))
            elif isinstance(effect, f.SendDhcp) and effect.payload[0] == c.BOOTREPLY:
                reply = Message.decode(effect.payload)
                selection = {
                    c.OPT_REQUESTED_ADDRESS: reply.yiaddr.to_bytes(4, "big"),
                    c.OPT_SERVER_ID: reply.options[54],
                }
                self._on_reply(reply.xid, selection, is_offer=reply.message_type == c.OFFER)
            elif isinstance(effect, f.SendDhcp6) and effect.port == clients6.CLIENT_PORT:
                selection = {
                    code: value for code, value in clients6.options_of(effect.payload, 4).items() if code in (2, 3)
                }
                client = int.from_bytes(effect.payload[1:4], "big")
                self._on_reply(client, selection, is_offer=effect.payload[0] == clients6.ADVERTISE)

    def _on_reply(self, client: int, selection: dict[int, bytes], *, is_offer: bool) -> None:
        if not is_offer:
            self.waits_s.append(self.now - self._began_at.pop(client))
        elif client not in self._offered:
            self._offered.add(client)
            self._send(client, selection)

    def _send(self, client: int, selection: dict[int, bytes]) -> None:
        """Send a client's first message, or its request if ``selection`` names a server."""
        for number in range(self.setup.servers):
            event = _message6(client, selection) if self.setup.is_ipv6 else self._message(number, client, selection)
            self._queue.append((number, event))

    def _message(self, number: int, client: int, selection: dict[int, bytes]) -> e.Event:
        options = {c.OPT_MESSAGE_TYPE: bytes((c.REQUEST if c.OPT_SERVER_ID in selection else c.DISCOVER,)), **selection}
        options[c.OPT_PARAMETER_LIST] = bytes((c.OPT_SUBNET_MASK, c.OPT_ROUTER, c.OPT_DNS, c.OPT_LEASE_TIME))
        giaddr = _GIADDR if self.setup.is_relayed else 0
        message = Message(xid=client, chaddr=mac(client).ljust(16, b"\0"), giaddr=giaddr, options=options)
        return e.DhcpReceived(_LINK, message.encode(min_size=300), giaddr, _SERVER + number if giaddr else 0xFFFFFFFF)


def _message6(client: int, selection: dict[int, bytes]) -> e.Event:
    options = {
        1: b"\0\3\0\1" + mac(client),
        8: bytes(2),
        6: struct.pack(">HH", 23, 82),
        3: struct.pack(">III", 1, 0, 0),
    }
    data = struct.pack(">I", (clients6.REQUEST if 2 in selection else clients6.SOLICIT) << 24 | client)
    data += b"".join(struct.pack(">HH", code, len(value)) + value for code, value in (options | selection).items())
    return e.Dhcp6Received(_LINK, data, _LINK_LOCAL + 0x100, clients6.CLIENT_PORT, True, mac(client))


def _address(number: int) -> bytes:
    return (_LINK_LOCAL + number + 1).to_bytes(16, "big")


def replay(nodes: list[Node], steps: list[Step]) -> None:
    """Feed recorded events to nodes."""
    for number, event, now in steps:
        if event is None:
            nodes[number].deadline(now)
        else:
            nodes[number].handle(event, now)


def measure(setup: Setup, clients: int, rounds: int, profile: cProfile.Profile | None = None) -> tuple[float, str]:
    """Return the CPU microseconds of all servers per new client in the fastest round, and a digest of the effects."""
    run = Run(setup)
    idle = len(run.steps)
    run.bind(range(clients), IN_FLIGHT)
    before, timed, fastest_ns = run.steps[:idle], run.steps[idle:], math.inf
    for _ in range(rounds):
        nodes = setup.nodes()
        replay(nodes, before)
        gc.collect()
        gc.freeze()
        began = time.thread_time_ns()
        if profile is None:
            replay(nodes, timed)
        else:
            profile.runcall(replay, nodes, timed)
        fastest_ns = min(fastest_ns, time.thread_time_ns() - began)
        gc.unfreeze()
    return fastest_ns / clients / 1000, run.digest.hexdigest()[:12]


def main() -> None:
    """Run the benchmark and print one line for each setup."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("setups", metavar="SETUP", nargs="*", default=list(SETUPS), help=", ".join(SETUPS))
    parser.add_argument("--clients", type=int, default=10_000, metavar="N")
    parser.add_argument("--rounds", type=int, default=3, metavar="N")
    parser.add_argument("--profile", action="store_true", help="also list the dearest functions, in pure Python")
    arguments = parser.parse_args()
    if unknown := [name for name in arguments.setups if name not in SETUPS]:
        parser.error(f"{unknown[0]} is not one of {', '.join(SETUPS)}")
    gc.set_threshold(*GC_THRESHOLDS)
    for name in arguments.setups:
        profile = cProfile.Profile() if arguments.profile else None
        cost_us, digest = measure(SETUPS[name], arguments.clients, arguments.rounds, profile)
        print(f"{name:12} {cost_us:7.1f} µs per client, effects {digest}", flush=True)
        if profile is not None:
            pstats.Stats(profile).sort_stats("tottime").print_stats(40)


if __name__ == "__main__":
    main()
