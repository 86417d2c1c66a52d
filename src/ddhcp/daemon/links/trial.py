"""The packets of ``ddhcpctl check``: ask each link's DHCP servers as a client would, and try routers and DNS servers.

DHCPINFORM and Information-request ask for options alone, so no server sets an address aside. They leave by a packet
socket, which needs no client port, and which sees replies that this machine's firewall drops.
"""

from __future__ import annotations

import contextlib
import os
import selectors
import socket
import struct
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from ipaddress import IPv6Address, ip_address
from typing import Final, NamedTuple

from ...core import dotted
from ...dhcp import MIN_REPLY, DecodeError, Message, parse_udp_frame, udp_frame
from ...dhcp import constants as c
from ...system.clock import boot_time
from .arp_probe import own_address_near, parse_sender, probe_frame
from .interfaces import Interface, get_interface

ATTEMPTS: Final = 3
REPEAT_S: Final = 0.5
DNS_WAIT_S: Final = 2.0  # a resolver with a cold cache takes longer than a DHCP server
MAX_LINKS: Final = 256  # each takes a descriptor; further ones are not tried
MAX_RESOLVERS: Final = 64
MAX_ROUTERS: Final = 512
MAX_ANSWERS: Final = 16  # per link
DNS_PORT: Final = 53
_SILENT: Final = "does not answer"

_ETH_P_IP: Final = 0x0800
_ETH_P_ARP: Final = 0x0806
_ETH_P_IPV6: Final = 0x86DD
_MAX_FRAME_BYTES: Final = 9216
_UDP: Final = struct.Struct("!HHHxx")
_UDP6_AT: Final = 54  # after the Ethernet and IPv6 headers
_ALL_DHCP6_SERVERS: Final = IPv6Address("ff02::1:2").packed  # RFC 8415 7.1
_DNS_HEADER: Final = struct.Struct("!HHH6x")  # id, flags, questions (RFC 1035 4.1.1)
_DNS_QUESTION: Final = b"\x07example\x03com\0\0\1\0\1"  # A, IN; a name reserved for such uses (RFC 2606)
_IS_RESPONSE, _WANTS_RECURSION, _CAN_RECURSE, _RCODE = 0x8000, 0x0100, 0x0080, 0xF
_NOERROR, _NXDOMAIN, _REFUSED = 0, 3, 5

Sender = tuple[str, str]  # of a reply: its source address, and its server identifier or DUID


class Link(NamedTuple):
    """One address family on a client interface."""

    name: str
    is_ipv6: bool


class Examination(NamedTuple):
    """The links on which to ask, the addresses of the DNS servers, and each router's interface and address."""

    links: list[Link]
    resolvers: list[str]
    routers: list[tuple[str, str]]


@dataclass(slots=True)
class Results:
    """Who has answered on each link that could be tried, and why clients cannot use each DNS server, or "".

    ``routers``: whether each that could be asked has answered.
    """

    answers: dict[Link, list[Sender]]
    resolvers: dict[str, str]
    began_at: float = 0.0
    routers: dict[str, bool] = field(default_factory=dict)


def examine(wanted: Examination) -> Results:
    """Send the trial requests and collect the replies. Blocks for ``DNS_WAIT_S`` at most."""
    results = Results({}, {})
    with contextlib.ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())
        sends: list[Callable[[], object]] = []
        for link in wanted.links[:MAX_LINKS]:
            with contextlib.suppress(OSError):  # it has just gone down, which the status reports
                sends += _ask_link(link, results, stack, selector)
        for address in wanted.resolvers[:MAX_RESOLVERS]:
            sends += _ask_resolver(address, results, stack, selector)
        with contextlib.suppress(OSError):
            sends += _ask_routers(wanted.routers[:MAX_ROUTERS], results, stack, selector)
        results.began_at = boot_time()
        for attempt in range(1, ATTEMPTS + 1):
            for send in sends:
                with contextlib.suppress(OSError):
                    send()
            _receive(selector, results.began_at + attempt * REPEAT_S, lambda: True)
        _receive(selector, results.began_at + DNS_WAIT_S, lambda: _SILENT in results.resolvers.values())
    return results


def _receive(selector: selectors.BaseSelector, until: float, is_waiting: Callable[[], bool]) -> None:
    while is_waiting() and (left_s := until - boot_time()) > 0:
        for key, _ in selector.select(left_s):
            with contextlib.suppress(OSError):
                key.data()


# --- DHCP -----------------------------------------------------------------------------------------


def _ask_link(
    link: Link, results: Results, stack: contextlib.ExitStack, selector: selectors.BaseSelector
) -> Iterator[Callable[[], object]]:
    interface, xid = get_interface(link.name), int.from_bytes(os.urandom(3))
    if interface is None or not interface.mac or not (interface.link_local if link.is_ipv6 else interface.ipv4):
        return
    sock = stack.enter_context(socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, 0))
    sock.bind((link.name, _ETH_P_IPV6 if link.is_ipv6 else _ETH_P_IP))
    frame, read = (_request6(interface, xid), _sender6) if link.is_ipv6 else (_request4(interface, xid), _sender4)
    senders = results.answers[link] = []

    def receive() -> None:
        with contextlib.suppress(DecodeError):
            sender = read(sock.recv(_MAX_FRAME_BYTES), xid)
            if sender is not None and sender not in senders and len(senders) < MAX_ANSWERS:
                senders.append(sender)

    selector.register(sock, selectors.EVENT_READ, receive)
    yield partial(sock.send, frame)


def _request4(interface: Interface, xid: int) -> bytes:
    """Return a DHCPINFORM from 0.0.0.0, so that firewalls treat it like a new client's broadcast."""
    assert interface.ipv4 is not None
    payload = Message(
        xid=xid, ciaddr=interface.ipv4[0], chaddr=interface.mac.ljust(c.CHADDR_SIZE, b"\0"),
        options={c.OPT_MESSAGE_TYPE: bytes((c.INFORM,))},
    ).encode().ljust(MIN_REPLY, b"\0")  # fmt: skip
    return udp_frame(interface.mac, c.BROADCAST_MAC, 0, c.BROADCAST_ADDRESS, c.CLIENT_PORT, c.SERVER_PORT, payload)


def _sender4(frame: bytes, xid: int) -> Sender | None:
    datagram = parse_udp_frame(frame)
    if datagram is None or datagram.destination_port != c.CLIENT_PORT:
        return None
    reply = Message.decode(datagram.payload)
    is_ours = reply.xid == xid and reply.message_type == c.ACK
    return (dotted(datagram.source), dotted(reply.server_identifier or datagram.source)) if is_ours else None


def _request6(interface: Interface, xid: int) -> bytes:
    from ... import dhcp6  # a DHCPv4 server does not load it
    from .dhcp6.raw_sender import ipv6_packet

    assert interface.link_local is not None
    c6 = dhcp6.constants
    options = {c6.OPT_CLIENT_ID: b"\0\3\0\1" + interface.mac, c6.OPT_ELAPSED_TIME: bytes(2)}  # DUID-LL (RFC 8415 11.4)
    payload = dhcp6.Message(c6.INFORMATION_REQUEST, xid, options).encode()
    datagram = _UDP.pack(c6.CLIENT_PORT, c6.SERVER_PORT, _UDP.size + len(payload)) + payload
    ethernet = b"\x33\x33" + _ALL_DHCP6_SERVERS[-4:] + interface.mac + _ETH_P_IPV6.to_bytes(2)  # RFC 2464 7
    return ethernet + ipv6_packet(interface.link_local, _ALL_DHCP6_SERVERS, socket.IPPROTO_UDP, datagram)


def _sender6(frame: bytes, xid: int) -> Sender | None:
    from ... import dhcp6

    if len(frame) < _UDP6_AT + _UDP.size or frame[20] != socket.IPPROTO_UDP:
        return None
    _, port, size = _UDP.unpack_from(frame, _UDP6_AT)
    if port != dhcp6.constants.CLIENT_PORT:
        return None
    reply = dhcp6.Message.decode(frame[_UDP6_AT + _UDP.size : _UDP6_AT + size])
    is_ours = reply.xid == xid and reply.kind == dhcp6.constants.REPLY
    return (str(IPv6Address(frame[22:38])), reply.server_id[: dhcp6.MAX_DUID].hex()) if is_ours else None


# --- routers --------------------------------------------------------------------------------------


def _ask_routers(
    routers: list[tuple[str, str]], results: Results, stack: contextlib.ExitStack, selector: selectors.BaseSelector
) -> Iterator[Callable[[], object]]:
    """Ask by ARP as a client would. Many routers ignore an echo request."""
    kind = socket.SOCK_RAW | socket.SOCK_NONBLOCK
    sock = stack.enter_context(socket.socket(socket.AF_PACKET, kind, socket.htons(_ETH_P_ARP)))
    asked = set()

    def receive() -> None:
        frame, (name, *_) = sock.recvfrom(_MAX_FRAME_BYTES)
        if (sender := parse_sender(frame, b"")) is not None and (name, dotted(sender[0])) in asked:
            results.routers[dotted(sender[0])] = True

    selector.register(sock, selectors.EVENT_READ, receive)
    for name, router in routers:
        interface, address = get_interface(name), int(ip_address(router))
        if interface is None or not interface.mac or not (own := own_address_near(interface, address)):
            continue
        results.routers[router] = address in [each[0] for each in (interface.ipv4, *interface.more_ipv4) if each]
        asked.add((name, router))
        if not results.routers[router]:
            yield partial(sock.sendto, probe_frame(interface.mac, address, own), (name, _ETH_P_ARP))


# --- DNS ------------------------------------------------------------------------------------------


def _ask_resolver(
    address: str, results: Results, stack: contextlib.ExitStack, selector: selectors.BaseSelector
) -> Iterator[Callable[[], object]]:
    parsed, number = ip_address(address), int.from_bytes(os.urandom(2))
    if parsed.is_loopback or parsed.is_unspecified or parsed.is_multicast:
        results.resolvers[address] = "is no address that clients can reach"
        return
    if parsed.is_link_local:  # it means something else on each link
        return
    results.resolvers[address] = _SILENT
    try:
        family = socket.AF_INET if parsed.version == 4 else socket.AF_INET6
        sock = stack.enter_context(socket.socket(family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK))
        sock.connect((address, DNS_PORT))
    except OSError:
        results.resolvers[address] = "has no route"
        return

    def receive() -> None:
        reply = sock.recv(_MAX_FRAME_BYTES).ljust(_DNS_HEADER.size, b"\0")
        its_number, flags, _ = _DNS_HEADER.unpack_from(reply)
        if its_number == number and flags & _IS_RESPONSE and results.resolvers[address]:
            results.resolvers[address] = _fault(flags)

    selector.register(sock, selectors.EVENT_READ, receive)
    yield partial(sock.send, _DNS_HEADER.pack(number, _WANTS_RECURSION, 1) + _DNS_QUESTION)


def _fault(flags: int) -> str:
    if flags & _RCODE == _REFUSED or not flags & _CAN_RECURSE:
        return "refuses to resolve outside names"
    return "" if flags & _RCODE in (_NOERROR, _NXDOMAIN) else "fails to resolve outside names"
