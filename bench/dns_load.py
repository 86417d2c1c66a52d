"""Closed-loop load for a DNS server: keep a fixed number of queries for the benchmark's names in flight."""

import socket
import struct
import time
from itertools import count, islice

from bench.configurations import DNS_PORT, DOMAIN, NAMES, host
from bench.lan_servers import Servers
from bench.network import HOSTS
from bench.servers import ADDRESS

RETRY_S = 0.5
WARM_UP_S = 1.0  # uses up the CPU time that an idle ddhcp may spend beyond its share
_HEAD = struct.pack(">HHHHH", 0x0100, 1, 0, 0, 0)  # after the ID: recursion desired, one question
_A_IN = b"\0\0\1\0\1"  # the root label, type A, class IN
_IDS = 1 << 16
_IP_PKTINFO = 8
_SERVER = (str(ADDRESS.ip), DNS_PORT)


def _question(name: str) -> bytes:
    return _HEAD + b"".join(bytes((len(label),)) + label for label in f"{name}.{DOMAIN}".encode().split(b".")) + _A_IN


class _Queries:
    """Asks for all names in turn. The ID of a query selects its name, so that each answer can be checked."""

    def __init__(self, end: socket.socket) -> None:
        self._socket = end
        self._hosts = [(_question(name), socket.inet_aton(address)) for name, address in map(host, range(NAMES))]
        # ddhcp limits the rate of each source address.
        self._sources = [[(socket.IPPROTO_IP, _IP_PKTINFO, bytes(4) + each.packed * 2)] for each in HOSTS.hosts()]
        self._ids = (number % _IDS for number in count())

    def send(self, queries: int) -> None:
        for number in islice(self._ids, queries):
            query = number.to_bytes(2, "big") + self._hosts[number % NAMES][0]
            self._socket.sendmsg([query], self._sources[number % len(self._sources)], 0, _SERVER)

    def is_answered(self) -> bool:
        """Receive a reply, and return whether it has the right address. Raises OSError if none comes."""
        reply = self._socket.recv(512)
        return reply.endswith(self._hosts[int.from_bytes(reply[:2], "big") % NAMES][1])

    def probe(self) -> bool:
        time.sleep(RETRY_S)
        try:
            self.send(1)
            return self.is_answered()
        except OSError:
            return False


def measure(servers: Servers, window: int, seconds: float) -> dict[str, float]:
    """Return the rate of correct answers, and the server's CPU time for each. Raises OSError."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as end:
        end.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("ll", 0, int(RETRY_S * 1e6)))
        queries = _Queries(end)
        servers.wait_until(queries.probe, "a DNS answer")
        queries.send(window)
        _run(servers, queries, window, min(seconds, WARM_UP_S))
        return _run(servers, queries, window, seconds)


def _run(servers: Servers, queries: _Queries, window: int, seconds: float) -> dict[str, float]:
    done = failed = retries = 0
    cpu_s, began = servers.cpu_s(), time.perf_counter()
    while (taken_s := time.perf_counter() - began) < seconds:
        try:
            is_right = queries.is_answered()
        except BlockingIOError:
            retries += window
            queries.send(window)
            continue
        done, failed = done + is_right, failed + (not is_right)
        queries.send(1)
    cpu_us = (servers.cpu_s() - cpu_s) * 1e6 / max(1, done)
    return {"done": done, "failed": failed, "retries": retries, "per_s": done / taken_s, "server_cpu_us": cpu_us}
