"""Ask the DHCPv4 servers on a link as a new client would, without requesting a lease."""

from __future__ import annotations

import contextlib
import os
import socket
from collections.abc import Sequence
from functools import partial
from ipaddress import IPv4Address
from typing import Final

from ...core import dotted
from ...dhcp import MIN_REPLY, DecodeError, Message, parse_udp_frame, udp_frame
from ...dhcp import constants as c
from ...primitives.identifiers import NO_ADDRESS
from .interfaces import Interface
from .questions import Action, Questions, ignore
from .taps import BYTE, HALF, open_tap

DISCOVERS: Final = 2
DISCOVER_WAIT_S: Final = 2.0  # after each; dnsmasq pings an address for three seconds before it offers it
MAX_SERVERS: Final = 16  # per link
_ETH_P_IP: Final = 0x0800
_ETHERNET_HEADER: Final = bytes(12) + _ETH_P_IP.to_bytes(2)
_MAX_PACKET_BYTES: Final = 9216
_TO_CLIENTS: Final = ((BYTE, 9, socket.IPPROTO_UDP, True), (HALF, 22, c.CLIENT_PORT, True))  # no IP options

Sender = tuple[str, str]  # of a reply: its source address, and its server identifier or DUID


def find_dhcp_servers(interfaces: Sequence[Interface]) -> dict[str, list[IPv4Address]]:
    """Return, by interface, the servers that offer this machine a lease.

    An interface that could not be asked, as it went down, is left out.
    """
    found: dict[str, list[Sender]] = {each.name: [] for each in interfaces}
    with contextlib.closing(Questions()) as questions:
        for each in (each for each in interfaces if each.mac):
            leave_out = partial(found.pop, each.name, None)
            try:
                found[each.name] = ask_servers(questions, each, c.DISCOVER, leave_out)
            except OSError:
                leave_out()
        questions.ask(DISCOVERS, DISCOVER_WAIT_S)
    return {name: sorted({IPv4Address(server) for _, server in senders}) for name, senders in found.items()}


def ask_servers(questions: Questions, interface: Interface, kind: int, on_error: Action = ignore) -> list[Sender]:
    """Add a DHCPDISCOVER or DHCPINFORM to ``questions``. The returned list fills as servers reply. Raises OSError.

    A packet socket needs no port 68, which a DHCP client may hold, and sees replies that the firewall drops.
    """
    xid, expected = int.from_bytes(os.urandom(4)), c.OFFER if kind == c.DISCOVER else c.ACK
    tap = open_tap(interface.name, _TO_CLIENTS, _MAX_PACKET_BYTES, sees_outgoing=False, protocol=_ETH_P_IP)
    senders: list[Sender] = []
    questions.listen(tap, lambda: note_sender(senders, _sender(tap.recv(_MAX_PACKET_BYTES), xid, expected)), on_error)
    destination = (interface.name, _ETH_P_IP, 0, 0, c.BROADCAST_MAC)
    questions.add(partial(tap.sendto, _request(interface, kind, xid), destination), on_error)
    return senders


def note_sender(senders: list[Sender], sender: Sender | None) -> None:
    """Add the sender of a reply to those of its link, unless it is known or they are too many."""
    if sender is not None and sender not in senders and len(senders) < MAX_SERVERS:
        senders.append(sender)


def _request(interface: Interface, kind: int, xid: int) -> bytes:
    """Return an IP packet from 0.0.0.0, so that firewalls treat even a DHCPINFORM like a new client's broadcast."""
    ciaddr = interface.ipv4[0] if kind == c.INFORM and interface.ipv4 is not None else NO_ADDRESS
    payload = Message(
        xid=xid, ciaddr=ciaddr, chaddr=interface.mac.ljust(c.CHADDR_SIZE, b"\0"),
        flags=0 if ciaddr else c.FLAG_BROADCAST, options={c.OPT_MESSAGE_TYPE: bytes((kind,))},
    ).encode().ljust(MIN_REPLY, b"\0")  # fmt: skip
    frame = udp_frame(interface.mac, c.BROADCAST_MAC, 0, c.BROADCAST_ADDRESS, c.CLIENT_PORT, c.SERVER_PORT, payload)
    return frame[len(_ETHERNET_HEADER) :]


def _sender(packet: bytes, xid: int, expected: int) -> Sender | None:
    datagram = parse_udp_frame(_ETHERNET_HEADER + packet)
    if datagram is None:
        return None
    try:
        reply = Message.decode(datagram.payload)
    except DecodeError:
        return None
    is_ours = reply.xid == xid and reply.message_type == expected
    return (dotted(datagram.source), dotted(reply.server_identifier or datagram.source)) if is_ours else None
