"""Which way packets to an address leave, as the kernel says (rtnetlink(7))."""

from __future__ import annotations

import contextlib
import socket
import struct
import sys
from collections import OrderedDict
from dataclasses import dataclass
from typing import Final

from .interfaces import NetlinkClient, read_attributes

_RTM_GETROUTE, _RTM_NEWROUTE = 26, 24
_RTM_F_FIB_MATCH = 0x2000  # the answer is the entry of the routing table (Linux 4.13), not what follows from it
_ROUTE_INFO = struct.Struct("=BBBBBBBBI")  # rtmsg: family, two prefix lengths, TOS, table, protocol, scope, type, flags
_ATTRIBUTE = struct.Struct("=HH")
_RTA_DST, _RTA_OIF, _RTA_GATEWAY = 1, 4, 5
REMEMBERED_S: Final = 10.0  # how long an answer of the kernel holds
MAX_REMEMBERED: Final = 1024


@dataclass(slots=True, frozen=True)
class Route:
    """``index``: of the interface. ``gateway``: the next router, 0 if there is none. ``prefix_len``: of the network
    that the route is for; 0 for a default route."""

    index: int
    gateway: int
    prefix_len: int


def route_to(address: int) -> Route | None:
    """The route to an IPv4 address, None if there is none or the kernel does not say."""
    wanted = address.to_bytes(4, "big")
    question = _ROUTE_INFO.pack(socket.AF_INET, 32, 0, 0, 0, 0, 0, 0, _RTM_F_FIB_MATCH)
    question += _ATTRIBUTE.pack(_ATTRIBUTE.size + len(wanted), _RTA_DST) + wanted
    try:
        with contextlib.closing(NetlinkClient()) as kernel:
            answer = kernel.ask(_RTM_GETROUTE, 0, question)
    except OSError:
        return None
    for kind, body in answer:
        if kind == _RTM_NEWROUTE:
            found = dict(read_attributes(body, _ROUTE_INFO.size))
            index = int.from_bytes(found.get(_RTA_OIF, b""), sys.byteorder)
            return Route(index, int.from_bytes(found.get(_RTA_GATEWAY, b""), "big"), body[1])
    return None


class RouteLookup:
    """Where relays can be. Anybody can name a relay in a message; the answer would go another way."""

    def __init__(self) -> None:
        self._known: OrderedDict[int, tuple[float, Route | None]] = OrderedDict()

    def leads_elsewhere(self, address: int, index: int, now: float) -> bool:
        """Whether a route to ``address`` leaves by another interface than the one with this index. A default route says
        nothing: relays answer for their addresses on all their links."""
        at, route = self._known.get(address, (0.0, None))
        if not at or now - at > REMEMBERED_S:
            route = route_to(address)
            self._known.pop(address, None)
            self._known[address] = now, route
            if len(self._known) > MAX_REMEMBERED:
                self._known.popitem(last=False)
        return route is not None and route.prefix_len > 0 and route.index != index
