"""Looks for other DHCP servers on links, by sending a DHCPDISCOVER and collecting the offers."""

from __future__ import annotations

import contextlib
import secrets
import selectors
import socket
import time
from collections.abc import Sequence
from ipaddress import IPv4Address

from ...dhcp import MIN_REPLY, DecodeError, Message, parse_udp_frame, udp_frame
from ...dhcp import constants as c
from .dhcp6.taps import BYTE, HALF, open_tap
from .interfaces import Interface

LISTEN_S = 4.0  # dnsmasq pings an address for three seconds before it offers it
RESEND_S = 2.0
MAX_SERVERS = 8  # per link
_ETH_P_IP = 0x0800
_ETHERNET_HEADER = bytes(12) + _ETH_P_IP.to_bytes(2)
_MAX_PACKET_BYTES = 9216
_TO_CLIENTS = ((BYTE, 9, socket.IPPROTO_UDP, True), (HALF, 22, c.CLIENT_PORT, True))  # replies have no IP options


def find_dhcp_servers(interfaces: Sequence[Interface]) -> dict[str, list[IPv4Address]]:
    """Return, by interface, the servers that offer this machine a lease. None is requested.

    An interface that could not be asked, as it went down, is left out.
    """
    xid = secrets.randbits(32)
    found: dict[str, set[IPv4Address]] = {each.name: set() for each in interfaces}
    with contextlib.ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())
        for each in (each for each in interfaces if each.mac):
            try:
                # A packet socket needs no port 68, which a DHCP client may hold, and sees offers that a firewall drops.
                tap = open_tap(each.name, _TO_CLIENTS, _MAX_PACKET_BYTES, sees_outgoing=False, protocol=_ETH_P_IP)
                selector.register(stack.enter_context(tap), selectors.EVENT_READ, (tap, each))
            except OSError:
                del found[each.name]
        send_at = time.monotonic()
        until = send_at + LISTEN_S
        while (now := time.monotonic()) < until and selector.get_map():
            is_due = now >= send_at
            send_at = now + RESEND_S if is_due else send_at
            keys = selector.get_map().values() if is_due else [x for x, _ in selector.select(min(send_at, until) - now)]
            for tap, each in [key.data for key in keys]:
                try:
                    if is_due:
                        tap.sendto(_discover(each, xid), (each.name, _ETH_P_IP, 0, 0, c.BROADCAST_MAC))
                    elif (server := _offering_server(tap, xid)) and len(found[each.name]) < MAX_SERVERS:
                        found[each.name].add(IPv4Address(server))
                except OSError:
                    selector.unregister(tap)
                    del found[each.name]
    return {name: sorted(servers) for name, servers in found.items()}


def _discover(interface: Interface, xid: int) -> bytes:
    """Return a DHCPDISCOVER as an IP packet."""
    discover = Message(
        xid=xid, chaddr=interface.mac.ljust(c.CHADDR_SIZE, b"\0"), flags=c.FLAG_BROADCAST,
        options={c.OPT_MESSAGE_TYPE: bytes((c.DISCOVER,))},
    ).encode().ljust(MIN_REPLY, b"\0")  # fmt: skip
    frame = udp_frame(interface.mac, c.BROADCAST_MAC, 0, c.BROADCAST_ADDRESS, c.CLIENT_PORT, c.SERVER_PORT, discover)
    return frame[len(_ETHERNET_HEADER) :]


def _offering_server(tap: socket.socket, xid: int) -> int | None:
    datagram = parse_udp_frame(_ETHERNET_HEADER + tap.recv(_MAX_PACKET_BYTES))
    if datagram is None:
        return None
    try:
        message = Message.decode(datagram.payload)
    except DecodeError:
        return None
    is_ours = message.xid == xid and message.message_type == c.OFFER
    return message.server_identifier or datagram.source if is_ours else None
