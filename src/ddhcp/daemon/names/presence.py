"""Find out whether a client is still on the network, by ARP or ICMP echo.

If several clients want one host name, the first user keeps it only while it is present. Example: a laptop moves from
cable to Wi-Fi. Its wired lease still runs, but that address no longer answers, so the name goes to the new one.
"""

from __future__ import annotations

import contextlib
import select
import socket
import threading
import time
from collections.abc import Callable, Mapping, Sequence

from ...core.effects import ProbeAddress
from ...primitives.identifiers import Address
from ..links.arp_probe import parse_sender, probe_frame
from ..links.icmp_probe import IcmpProber
from ..links.interfaces import Interface, interfaces_with_ipv4
from .messages import Presence, PresenceQuery

ATTEMPTS = 3
ATTEMPT_S = 0.7  # Wi-Fi clients that save power answer late
MIN_INTERVAL_S = 5.0  # between probes of one address
MAX_PROBED = 32  # addresses at a time; queries for others are repeated
MAX_RESULTS = 4096  # the oldest is forgotten
_ETH_P_ARP = 0x0806
_MAX_FRAME = 128

Probe = Callable[[Mapping[int, bytes]], set[int]]


class PresenceChecks:
    """Probes clients in a thread and remembers the results, so that all nodes that ask get the same answer.

    ``probe(macs by address)`` blocks, and returns the addresses that answered or raises OSError.
    """

    def __init__(self, probe: Probe) -> None:
        self._probe = probe
        self._lock = threading.Lock()
        self._results: dict[int, Presence] = {}
        self._queued: dict[int, tuple[bytes, float]] = {}  # MAC and time of the query, until the probe has ended

    def check(self, query: PresenceQuery, now: float) -> Presence | None:
        """Return a result that is recent enough, or start a probe and return None. Does not block."""
        with self._lock:
            result = self._results.get(query.address)
            if result is not None and result.mac == query.mac and result.probed_at >= query.since:
                return result
            is_due = result is None or now >= result.probed_at + MIN_INTERVAL_S
            if is_due and len(self._queued) < MAX_PROBED:
                if not self._queued:
                    threading.Thread(target=self._run, name="ddhcp-presence", daemon=True).start()
                self._queued.setdefault(query.address, (query.mac, now))
        return None

    def _run(self) -> None:
        has_more = True
        while has_more:
            with self._lock:
                batch = dict(self._queued)
            results = []
            with contextlib.suppress(OSError):  # without a result the holder keeps its name
                answered = self._probe({address: mac for address, (mac, _) in batch.items()})
                results = [Presence(address, mac, at, address in answered) for address, (mac, at) in batch.items()]
            with self._lock:
                for result in results:
                    self._results.pop(result.address, None)
                    self._results[result.address] = result
                while len(self._results) > MAX_RESULTS:
                    del self._results[next(iter(self._results))]
                self._queued = {address: query for address, query in self._queued.items() if address not in batch}
                has_more = bool(self._queued)


def probe_clients(interface_names: Sequence[str], macs: Mapping[int, bytes]) -> set[int]:
    """Return those addresses of ``macs`` that answer within about two seconds. Raises OSError."""
    interfaces = [each for each in interfaces_with_ipv4(interface_names) if each.is_up]
    if not interfaces:
        raise OSError("no client interface is up")
    silent = set(macs)
    with contextlib.ExitStack() as stack:
        icmp = stack.enter_context(contextlib.closing(IcmpProber()))
        links = {stack.enter_context(_arp_socket(each)): each for each in interfaces if each.mac}
        for attempts_left in reversed(range(ATTEMPTS)):
            for address in silent:
                senders = {link: _own_address_near(address, interface) for link, interface in links.items()}
                on_link = {link: sender for link, sender in senders.items() if sender}
                for link in on_link or links:  # an interface need not have an address in its clients' subnet
                    frame = probe_frame(links[link].mac, address, on_link.get(link, 0))
                    # Only the last attempt is broadcast, for a client behind a repeater that rewrites MAC addresses.
                    if attempts_left:
                        frame = macs[address] + frame[6:]  # replaces the Ethernet destination
                    link.send(frame)
                if not on_link:  # the client may be behind a relay agent
                    icmp.probe(ProbeAddress("", Address(address), ATTEMPTS * ATTEMPT_S), time.monotonic())
            icmp.flush()  # an address without a route stays silent
            deadline = time.monotonic() + ATTEMPT_S
            while silent and (left_s := deadline - time.monotonic()) > 0:
                silent -= _await_replies(links, icmp, left_s)
    return macs.keys() - silent


def _await_replies(links: Mapping[socket.socket, Interface], icmp: IcmpProber, timeout_s: float) -> set[int]:
    """Wait for the next ARP or ICMP packets, and return their senders' addresses."""
    poller = select.poll()  # select() refuses descriptors above 1023, which a server of many VLANs has
    for each in [link.fileno() for link in links] + [icmp.fileno()]:
        poller.register(each, select.POLLIN)
    ready = dict(poller.poll(timeout_s * 1000))
    answered: set[int] = {reply.address for reply in icmp.receive(time.monotonic())}
    for link, interface in links.items():
        if link.fileno() in ready and (sender := parse_sender(link.recv(_MAX_FRAME), interface.mac)):
            answered.add(sender[0])
    return answered


def _arp_socket(interface: Interface) -> socket.socket:
    link = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, 0)
    try:
        link.bind((interface.name, _ETH_P_ARP))
    except OSError:
        link.close()
        raise
    return link


def _own_address_near(address: int, interface: Interface) -> int:
    """Return the interface's own address in the subnet of ``address``, or 0."""
    for own, prefix_len in filter(None, (interface.ipv4, *interface.more_ipv4)):
        if not (own ^ address) >> (32 - prefix_len):  # the network bits are equal
            return own
    return 0
