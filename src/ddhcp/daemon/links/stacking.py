"""Find out what an interface is built on: the ports of a bridge, the parent of a VLAN (rtnetlink(7)).

The uses concern mesh networks: recognising batman-adv below the server interface, finding the veth device that carries
a client bridge's address, and naming a wrong wiring.
"""

from __future__ import annotations

import contextlib
import errno
import socket
import struct
import sys
from dataclasses import dataclass

from .interfaces import NetlinkClient, read_attributes

_RTM_NEWLINK = 16
_RTM_GETLINK = 18
_NLM_F_DUMP = 0x300
_IFLA_LINK = 5
_IFLA_MASTER = 10
_IFLA_LINKINFO = 18
_IFLA_LINK_NETNSID = 37
_IFLA_INFO_KIND = 1
_LINK_INFO = struct.Struct("=BxHiII")  # ifinfomsg: family, hardware type, index, flags, changed flags
_INDEX_ATTRIBUTE = struct.Struct("=HHI")  # length, type, index
_BATMAN = b"batadv\0"
_BRIDGE = b"bridge\0"
_VETH = b"veth\0"
_ON_A_PARENT = (b"vlan\0", b"macvlan\0", b"ipvlan\0")


@dataclass(slots=True, frozen=True)
class _Device:
    index: int
    kind: bytes
    linked: int  # the index of its parent or veth peer; 0 if there is none in this network namespace
    master: int  # the index of the device whose port it is, or 0


def is_on_batman(index: int) -> bool:
    """Return whether an interface is batman-adv's, or a bridge or VLAN on top of it. Raises OSError."""
    with contextlib.closing(NetlinkClient()) as kernel:
        devices = _device(kernel, index)
        while devices:  # the kernel allows no cycle
            device = devices.pop()
            if device.kind == _BATMAN:
                return True
            if device.kind == _BRIDGE:
                devices += _ports(kernel, device.index)
            elif device.kind in _ON_A_PARENT and device.linked:
                devices += _device(kernel, device.linked)
    return False


def master_of(index: int) -> tuple[str, str]:
    """Return the kind and name of the device that has an interface as its port, or two empty texts. Raises OSError."""
    with contextlib.closing(NetlinkClient()) as kernel:
        masters = [each for port in _device(kernel, index) if port.master for each in _device(kernel, port.master)]
    if not masters:
        return "", ""
    return masters[0].kind.rstrip(b"\0").decode(), socket.if_indextoname(masters[0].index)


def plugged_into(bridge: int) -> list[str]:
    """Return the names of this host's veth devices whose other end is a port of ``bridge``. Raises OSError."""
    with contextlib.closing(NetlinkClient()) as kernel:
        peers = {port.linked for port in _ports(kernel, bridge) if port.kind == _VETH}
    return [name for index, name in socket.if_nameindex() if index in peers]


def _device(kernel: NetlinkClient, index: int) -> list[_Device]:
    """Return the device with this index as a list of one, or an empty list if it is gone."""
    try:
        return _read(kernel.request(_RTM_GETLINK, 0, _LINK_INFO.pack(socket.AF_UNSPEC, 0, index, 0, 0)))
    except OSError as error:
        if error.errno == errno.ENODEV:
            return []
        raise


def _ports(kernel: NetlinkClient, bridge: int) -> list[_Device]:
    query = _LINK_INFO.pack(socket.AF_UNSPEC, 0, 0, 0, 0)
    query += _INDEX_ATTRIBUTE.pack(_INDEX_ATTRIBUTE.size, _IFLA_MASTER, bridge)
    return _read(kernel.request(_RTM_GETLINK, _NLM_F_DUMP, query))


def _read(answer: list[tuple[int, bytes]]) -> list[_Device]:
    devices = []
    for body in (body for kind, body in answer if kind == _RTM_NEWLINK):
        attributes = dict(read_attributes(body, _LINK_INFO.size))
        kind = dict(read_attributes(attributes.get(_IFLA_LINKINFO, b""), 0)).get(_IFLA_INFO_KIND, b"")
        linked = b"" if _IFLA_LINK_NETNSID in attributes else attributes.get(_IFLA_LINK, b"")
        master = int.from_bytes(attributes.get(_IFLA_MASTER, b""), sys.byteorder)
        devices.append(_Device(_LINK_INFO.unpack_from(body)[2], kind, int.from_bytes(linked, sys.byteorder), master))
    return devices
