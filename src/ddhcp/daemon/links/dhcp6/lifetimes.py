"""Read the lifetimes of this host's IPv6 addresses over rtnetlink(7).

A subnet ``::/64`` follows whichever prefix the router advertises on a link. This host's own address in that prefix has
the prefix's lifetimes, so they tell the core how long leases there may last.
"""

from __future__ import annotations

import contextlib
import math
import socket
import struct
from typing import Final

from ..interfaces import NetlinkClient, read_attributes

_RTM_NEWADDR = 20
_RTM_GETADDR = 22
_NLM_F_DUMP: Final = 0x300
_IFA_ADDRESS = 1
_IFA_LOCAL = 2
_IFA_CACHEINFO = 6
_ADDRESS_INFO: Final = struct.Struct("=B3xi")  # of ifaddrmsg: family, index
_CACHE_INFO: Final = struct.Struct("=II")  # of ifa_cacheinfo: the seconds for which it stays preferred, and valid
_FOREVER: Final = 0xFFFFFFFF

Ends = dict[tuple[int, int], tuple[float, float]]  # (preferred until, valid until) by (interface index, address)


def address_ends(now: float) -> Ends:
    """Return until when each address is preferred and valid, by interface index and address. Raises OSError."""
    with contextlib.closing(NetlinkClient()) as kernel:
        answer = kernel.request(_RTM_GETADDR, _NLM_F_DUMP, _ADDRESS_INFO.pack(socket.AF_INET6, 0))
    ends: Ends = {}
    for body in (body for kind, body in answer if kind == _RTM_NEWADDR):
        attributes = dict(read_attributes(body, _ADDRESS_INFO.size))
        address = int.from_bytes(attributes.get(_IFA_LOCAL) or attributes[_IFA_ADDRESS], "big")
        lifetimes = _CACHE_INFO.unpack_from(attributes.get(_IFA_CACHEINFO, b"\xff" * _CACHE_INFO.size))
        preferred_until, valid_until = (math.inf if seconds == _FOREVER else now + seconds for seconds in lifetimes)
        _, index = _ADDRESS_INFO.unpack_from(body)
        ends[index, address] = preferred_until, valid_until
    return ends
