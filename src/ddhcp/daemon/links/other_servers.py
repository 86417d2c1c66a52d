"""Looks for other DHCP servers on a link, by sending a DHCPDISCOVER and collecting the offers."""

from __future__ import annotations

import secrets
import select
import socket
import time
from ipaddress import IPv4Address

from ...dhcp import MIN_REPLY, DecodeError, Message, parse_udp_frame, udp_frame
from ...dhcp import constants as c
from .interfaces import Interface

LISTEN_S = 4.0  # dnsmasq pings an address for three seconds before it offers it
RESEND_S = 2.0
MAX_SERVERS = 8
_ETH_P_IP = 0x0800
_MAX_FRAME_BYTES = 9216


def find_dhcp_servers(interface: Interface) -> list[IPv4Address]:
    """Return the addresses of the servers that offer this machine a lease. None is requested. Raises OSError."""
    if not interface.mac:
        return []
    xid = secrets.randbits(32)
    discover = Message(
        xid=xid, chaddr=interface.mac.ljust(c.CHADDR_SIZE, b"\0"), flags=c.FLAG_BROADCAST,
        options={c.OPT_MESSAGE_TYPE: bytes((c.DISCOVER,))},
    ).encode().ljust(MIN_REPLY, b"\0")  # fmt: skip
    frame = udp_frame(interface.mac, c.BROADCAST_MAC, 0, c.BROADCAST_ADDRESS, c.CLIENT_PORT, c.SERVER_PORT, discover)
    found: set[IPv4Address] = set()
    # A packet socket needs no port 68, which a DHCP client may hold, and sees offers that a firewall drops.
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0) as link:
        link.bind((interface.name, _ETH_P_IP))
        send_at = time.monotonic()
        until = send_at + LISTEN_S
        while (now := time.monotonic()) < until and len(found) < MAX_SERVERS:
            if now >= send_at:
                link.send(frame)
                send_at = now + RESEND_S
            is_readable = select.select([link], [], [], min(send_at, until) - now)[0]
            if is_readable and (server := _offering_server(link.recv(_MAX_FRAME_BYTES), xid)):
                found.add(IPv4Address(server))
    return sorted(found)


def _offering_server(frame: bytes, xid: int) -> int | None:
    datagram = parse_udp_frame(frame)
    if datagram is None or datagram.destination_port != c.CLIENT_PORT:
        return None
    try:
        message = Message.decode(datagram.payload)
    except DecodeError:
        return None
    is_ours = message.xid == xid and message.message_type == c.OFFER
    return message.server_identifier or datagram.source if is_ours else None
