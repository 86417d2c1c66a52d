"""Flood the daemon with malformed packets, and check that it keeps serving clients.

The packets are mutated DHCP and peer messages, or random bytes. The sender waits for the daemon after each batch, so
that socket buffers do not overflow. The daemon's bounded client tables are filled first, so that later memory growth
indicates a leak.

Usage: python -m bench.flood [--packets 1000000] [--seed 1] [--debug]
"""

import argparse
import errno
import json
import random
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass
from pathlib import Path

from bench.kills import Load, Tally, daemon
from bench.network import CLIENTS_END, realms
from bench.servers import ADDRESS
from ddhcp import swarm
from ddhcp.control_protocol.classic_responses import parse_statistics
from ddhcp.control_protocol.protocol import Command, Request
from ddhcp.ctl.connection import CtlError, ask
from ddhcp.dhcp import Message, udp_frame
from ddhcp.dhcp import constants as c
from ddhcp.testbed import kernel, layout
from ddhcp.testbed.network import Network
from ddhcp.testbed.waiting import wait_until

BATCH_SIZE = 500  # packets per link; fewer than the daemon's socket buffers hold
PATIENCE_S = 60.0  # for leases and block claims
LOST_AFTER_S = 3.0  # unread packets count as lost after this long without progress
BUSY_TRIES, BUSY_S = 100, 0.1
CLIENTS_AFTER = 20  # clients that must be served after the flood
WARM_UP_CLIENTS = 8_500  # more than any client table holds (docs/reference/limits.md)
WARM_UP = 0.1  # fraction of the packets sent before the memory baseline is taken
NODE_ADDRESS = "fe80::2/64"  # source address on the server link
_MACS = 64
_BROADCAST_MAC = b"\xff" * 6
_READ = ("dhcp.recv_pkg", "mcast.recv_pkg", "direct.recv_pkg")
_POOL = ADDRESS.network
_FOREIGN_ADDRESS = b"\xc0\xa8\xb2\x14"  # an address outside the served network
_BLOCK_SIZE = 64  # as configured by bench.kills.daemon


@dataclass(slots=True)
class Outcome:
    """The results of a flood test.

    ``read``: packets that the daemon read. ``rss_kib``, ``rss_after_kib``: memory after warm-up and at the end.
    ``exceptions``: those caught by the event loop. ``served``: clients that got a lease afterwards.
    """

    packets: int = 0
    read: int = 0
    alive: bool = False
    rss_kib: int = 0
    rss_after_kib: int = 0
    exceptions: int = 0
    served: int = 0
    seconds: float = 0.0
    log_bytes: int = 0

    def problems(self) -> list[str]:
        """Return the reasons why the flood test failed; empty if it passed."""
        found = []
        if not self.alive:
            found.append("the daemon exited")
        if self.exceptions:
            found.append(f"{self.exceptions} exceptions")
        if self.served < CLIENTS_AFTER:
            found.append(f"only {self.served} of {CLIENTS_AFTER} clients were served after the flood")
        return found


class Malformed:
    """A seeded generator of malformed packets."""

    def __init__(self, seed: int) -> None:
        self._rng = random.Random(seed)
        self._dhcp = list(_client_messages())
        self._swarm = list(_node_messages())

    def client(self) -> bytes:
        """Return a malformed DHCP message."""
        return self._mutate(self._rng.choice(self._dhcp))

    def node(self) -> bytes:
        """Return a malformed peer message."""
        return self._mutate(self._rng.choice(self._swarm))

    def new_client(self, number: int) -> tuple[bytes, bytes]:
        """Return a new client's DISCOVER, and its REQUEST for an address on the wrong network."""
        chaddr = (b"\x02\xdf" + number.to_bytes(4, "big")).ljust(16, b"\0")
        elsewhere = {c.OPT_MESSAGE_TYPE: bytes((c.REQUEST,)), c.OPT_REQUESTED_ADDRESS: _FOREIGN_ADDRESS}
        return (
            Message(xid=number, chaddr=chaddr, options={c.OPT_MESSAGE_TYPE: bytes((c.DISCOVER,))}).encode(),
            Message(xid=number, chaddr=chaddr, options=elsewhere).encode(),
        )

    def _mutate(self, data: bytes) -> bytes:
        rng = self._rng
        if rng.random() < 0.05:
            return rng.randbytes(rng.randrange(600))
        value = bytearray(data)
        for _ in range(rng.randint(1, 6)):
            at = rng.randrange(len(value) + 1)
            match rng.randrange(5):
                case 0 | 1 if at < len(value):
                    value[at] = rng.choice((0, 1, 0x7F, 0xFF, rng.randrange(256)))
                case 2:
                    del value[at : at + rng.randint(1, 16)]
                case 3:
                    value[at:at] = rng.randbytes(rng.randint(1, 16))
                case _:
                    value[at:at] = value[at : at + rng.randint(1, 64)]
        return bytes(value[:1400])


def _client_messages() -> Iterator[bytes]:
    pool = int(_POOL.network_address)
    for number in range(_MACS):
        chaddr = (b"\x02\xde\0\0\0" + bytes((number,))).ljust(16, b"\0")
        address = (pool + 300 + number).to_bytes(4, "big")
        for kind in (c.DISCOVER, c.REQUEST, c.REQUEST, c.RELEASE, c.DECLINE, c.INFORM):
            options = {
                c.OPT_MESSAGE_TYPE: bytes((kind,)),
                61: b"\0id" + bytes((number,)),
                12: b"host",
                55: b"\1\3\6\x79",
            }
            if kind != c.RELEASE:
                options[c.OPT_REQUESTED_ADDRESS] = address
            options |= {81: b"\4\0\0\4name\0", 82: b"\1\4abcd\2\2ef", 60: b"MSFT 5.0", 43: b"\1\2ab\3\1c"}
            ciaddr = int.from_bytes(address, "big") if kind == c.RELEASE else 0
            yield Message(xid=number, chaddr=chaddr, ciaddr=ciaddr, options=options).encode(min_size=300)


def _node_messages() -> Iterator[bytes]:
    for number in range(4):
        node_id = bytes((2, 0, 0, 0, number * 80, 0, 0, 0))
        codec = swarm.SwarmCodec(node_id, int(_POOL.network_address), _POOL.prefixlen, _BLOCK_SIZE)
        chaddr, index = b"\x02\xde".ljust(16, b"\0"), 900 + number
        address = int(_POOL.network_address) + index * _BLOCK_SIZE
        yield codec.update_claim([(index, 60), (index + 4, 300)])
        yield codec.inquire([index])
        for command in (swarm.RENEWLEASE, swarm.LEASEACK, swarm.LEASENAK, swarm.RELEASE):
            yield codec.lease_message(command, address.to_bytes(4, "big"), 1, 300, chaddr)
        for message in (
            swarm.Hello(True, 0xFF, bytes(8), "flood"), swarm.LookupMessage(address, 1, chaddr, b"\1\1"),
            swarm.Found(True, address, 1, chaddr, 60), swarm.Locate((swarm.WantedClient(1, chaddr, b"\1\1"),)),
            swarm.Redirect(address, 1, chaddr, bytes(16)), swarm.Surrender(address, 1, chaddr, b"\1\1"),
            swarm.SurrenderAck(address, 1, chaddr), swarm.Challenge(bytes(16), bytes(16), 0),
            swarm.Hearsay((swarm.HeardClaim(index, 60, node_id, bytes(16)),)),
        ):  # fmt: skip
            yield codec.write(message)


def run(packets: int, seed: int, *, debug: bool, directory: Path, show_progress: bool = False) -> Outcome:
    """Start a daemon and flood it. Raises RuntimeError if it serves no clients at first, or if sending fails."""
    outcome, source = Outcome(packets=packets), Malformed(seed)
    with realms() as network:
        load = Load(CLIENTS_END, random.Random(seed), Tally(), count=CLIENTS_AFTER, release_share=0)
        clients = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
        clients.bind((CLIENTS_END, 0))
        to_node = _server_link(network)
        with clients, daemon(directory, "-L", *(["-vv"] if debug else [])) as process:
            if not load.serve_all(PATIENCE_S):
                raise RuntimeError("the daemon did not serve all clients before the flood")
            _fill_client_tables(clients, source, directory)
            began, before = time.monotonic(), _read_packets(directory)
            sent = 0
            for round_number in range(max(1, packets // (2 * BATCH_SIZE))):
                for _ in range(BATCH_SIZE):
                    clients.send(_frame(source.client()))
                    to_node(source.node(), bool(round_number % 2))
                sent += 2 * BATCH_SIZE
                outcome.read = _wait_until_read(directory, before + sent) - before
                if sent >= packets * WARM_UP and not outcome.rss_kib:
                    outcome.rss_kib = _rss_kib(process)
                if show_progress and sent % 100_000 < 2 * BATCH_SIZE:
                    print(f"{sent} packets, {_rss_kib(process)} KiB", file=sys.stderr, flush=True)
            outcome.seconds = round(time.monotonic() - began, 1)
            outcome.rss_after_kib = _rss_kib(process)
            for client in load.clients.values():
                client.drop()
            load.serve_all(PATIENCE_S)
            outcome.served = sum(client.address != 0 for client in load.clients.values())
            outcome.exceptions = _statistics(directory)["daemon.exceptions"]
            outcome.alive = process.poll() is None
            outcome.log_bytes = (directory / "log").stat().st_size
    return outcome


def _fill_client_tables(clients: socket.socket, source: Malformed, directory: Path) -> None:
    sent, before = 0, _read_packets(directory)
    for number in range(WARM_UP_CLIENTS):
        for payload in source.new_client(number):
            clients.send(_frame(payload))
            sent += 1
        if sent % BATCH_SIZE == 0:
            _wait_until_read(directory, before + sent)
    # The daemon allocates lease tables only once its block claims complete.
    wait_until(lambda: not _statistics(directory)["ddhcp.blocks.claiming"], PATIENCE_S, "block claims")


def _frame(payload: bytes) -> bytes:
    return udp_frame(b"\x02\xde\0\0\0\1", _BROADCAST_MAC, 0, c.BROADCAST_ADDRESS, 68, 67, payload)


def _server_link(network: Network) -> Callable[[bytes, bool], None]:
    """Return a function that sends a unicast or multicast peer datagram to the daemon."""
    link = layout.SWARM_BRIDGE
    subprocess.run(["ip", "address", "add", NODE_ADDRESS, "dev", link, "nodad"], check=True, capture_output=True)
    node, index = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM), socket.if_nametoindex(link)
    node.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, link.encode())
    node.bind((NODE_ADDRESS.partition("/")[0], 0, 0, index))
    to_group = (socket.inet_ntop(socket.AF_INET6, swarm.MULTICAST_GROUP), swarm.MULTICAST_PORT, 0, index)
    to_node = (network.realm(0).server_address, swarm.UNICAST_PORT, 0, index)

    def send(data: bytes, to_all: bool) -> None:
        for _ in range(BUSY_TRIES):
            try:
                node.sendto(data, to_group if to_all else to_node)
                return
            except OSError as error:
                # The kernel's neighbour table, one for all namespaces, may be full for a moment.
                if error.errno not in (errno.EINVAL, errno.ENOBUFS):
                    raise
                time.sleep(BUSY_S)
        raise RuntimeError(f"nothing can be sent to the server link for {BUSY_TRIES * BUSY_S:.0f} s")

    return send


def _statistics(directory: Path) -> dict[str, int]:
    found = parse_statistics(b"".join(ask(directory / "ctl", Request(Command.STATISTICS))).decode())
    return {name: value for name, value in found.items() if isinstance(value, int)}


def _read_packets(directory: Path) -> int:
    statistics = _statistics(directory)
    return sum(statistics[name] for name in _READ)


def _wait_until_read(directory: Path, wanted: int) -> int:
    """Wait until the daemon has read ``wanted`` packets or stalls, and return its packet count."""
    read, progress_at = 0, time.monotonic()
    while (now := _read_packets(directory)) < wanted and time.monotonic() < progress_at + LOST_AFTER_S:
        if now > read:
            read, progress_at = now, time.monotonic()
        time.sleep(0.02)
    return now


def _rss_kib(process: subprocess.Popen[bytes]) -> int:
    for line in Path(f"/proc/{process.pid}/status").read_text().splitlines():
        if line.startswith("VmRSS:"):
            return int(line.split()[1])
    return 0


def main() -> int:
    """Run the flood test and print the results; return 1 if the daemon failed it."""
    parser = argparse.ArgumentParser(prog="python -m bench.flood", description=__doc__.splitlines()[0])
    parser.add_argument("--packets", type=int, default=1_000_000, help="total for both links (default 1000000)")
    parser.add_argument("--seed", type=int, default=1, help="random seed (default 1)")
    parser.add_argument("--debug", action="store_true", help="enable debug logging")
    options = parser.parse_args()
    try:
        kernel.isolate()
        with tempfile.TemporaryDirectory(prefix="ddhcp-flood-") as place:
            outcome = run(options.packets, options.seed, debug=options.debug, directory=Path(place), show_progress=True)
    except (RuntimeError, OSError, CtlError, subprocess.CalledProcessError) as error:
        print(f"flood: {error}", file=sys.stderr)
        return 2
    problems = outcome.problems()
    print(json.dumps(asdict(outcome) | {"problems": problems}))
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
