"""Query and monitor network interfaces over rtnetlink(7).

The daemon needs very little of netlink, and a library would dominate its memory use and startup time.
"""

from __future__ import annotations

import contextlib
import errno
import socket
import struct
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Interface, IPv6Interface, ip_interface

from ...primitives.identifiers import Address

LINK_LOCAL = b"\xfe\x80"  # the first bytes of an IPv6 link-local address

_NETLINK_GET_STRICT_CHK = 12  # the kernel answers only for the interface asked for (Linux 4.20)
_SOL_NETLINK = 270
_RTMGRP_LINK = 0x1
_RTMGRP_IPV4_IFADDR = 0x10
_RTMGRP_IPV6_IFADDR = 0x100
_NLMSG_ERROR = 2
_NLMSG_DONE = 3
_RTM_NEWLINK = 16
_RTM_DELLINK = 17
_RTM_GETLINK = 18
_RTM_NEWADDR = 20
_RTM_GETADDR = 22
_NLM_F_REQUEST = 0x1
_NLM_F_DUMP_INTERRUPTED = 0x10
_NLM_F_DUMP = 0x300
_IFLA_ADDRESS = 1
_IFLA_IFNAME = 3
_IFLA_MTU = 4
_IFLA_LINK = 5
_IFLA_MASTER = 10
_IFLA_LINKINFO = 18
_IFLA_LINK_NETNSID = 37
_IFLA_INFO_KIND = 1
_IFA_ADDRESS = 1
_IFA_LOCAL = 2
_IFA_FLAGS = 8
_IFF_UP = 0x1
_IFF_RUNNING = 0x40
_IFA_F_TEMPORARY = 0x01
_IFA_F_NODAD = 0x02
_IFA_F_DADFAILED = 0x08
_IFA_F_TENTATIVE = 0x40
_HEADER = struct.Struct("=IHHII")  # nlmsghdr: length, type, flags, sequence number, port
_LINK_INFO = struct.Struct("=BxHiII")  # ifinfomsg: family, hardware type, index, flags, changed flags
_ADDRESS_INFO = struct.Struct("=BBBBi")  # ifaddrmsg: family, prefix length, flags, scope, index
_ATTRIBUTE = struct.Struct("=HH")
_ATTRIBUTE_TYPE = 0x3FFF  # without the bits for nesting and byte order
_UINT32 = struct.Struct("=I")
_INT32 = struct.Struct("=i")
_MAX_NAME_BYTES = 15
_DEFAULT_MTU = 1500
_NETLINK_BUFFER_BYTES = 1 << 16
_MAX_DUMPS = 5  # retries of an address dump interrupted by changes
_TIMEOUT_S = 2.0  # a safeguard; the kernel replies immediately

_Addresses = list[tuple[int, int]]  # with their prefix lengths
_Addresses4 = list[tuple[Address, int]]


@dataclass(slots=True, frozen=True)
class Interface:
    """A snapshot of a network interface.

    * ``mac``: b"" on links other than Ethernet.
    * ``ipv4``, ``more_ipv4``: the first IPv4 address and the further ones, each with its prefix length. Link-local ones
      (RFC 3927) come last.
    * ``link_locals``: the usable IPv6 link-local addresses, 16 bytes each.
    * ``link_local``: the one of them that belongs to this host rather than to VRRP or the like, once it is usable.
    * ``ipv6``: the other IPv6 addresses with their prefix lengths; also tentative ones, but no temporary ones.
    * ``is_duplicate``: each link-local address has failed duplicate address detection (RFC 4862 5.4.5).
    * ``is_borrowed``: the interface has no IPv4 address, and ``ipv4`` is the configured server identifier.
    """

    name: str
    index: int
    mac: bytes
    mtu: int
    is_up: bool
    ipv4: tuple[Address, int] | None
    link_local: bytes | None
    more_ipv4: tuple[tuple[Address, int], ...] = ()
    parent: int = 0  # of a macvlan or ipvlan device: the index of the interface whose link it shares
    link_locals: tuple[bytes, ...] = ()
    ipv6: tuple[tuple[int, int], ...] = ()
    is_borrowed: bool = False
    is_duplicate: bool = False
    is_port: bool = False  # of a bridge, a bond or another device


def get_interface(name: str) -> Interface | None:
    """Return the current state of interface ``name``, or None if it does not exist. Raises OSError."""
    encoded = name.encode(errors="replace")
    if not 0 < len(encoded) <= _MAX_NAME_BYTES:
        return None
    with contextlib.closing(NetlinkClient()) as kernel:
        wanted = _ATTRIBUTE.pack(_ATTRIBUTE.size + len(encoded) + 1, _IFLA_IFNAME) + encoded + b"\0"
        try:
            answer = kernel.request(_RTM_GETLINK, 0, _LINK_INFO.pack(socket.AF_UNSPEC, 0, 0, 0, 0) + wanted)
        except OSError as error:
            if error.errno == errno.ENODEV:
                return None
            raise
        body = next(body for kind, body in answer if kind == _RTM_NEWLINK)
        _, _, index, flags, _ = _LINK_INFO.unpack_from(body)
        attributes = dict(read_attributes(body, _LINK_INFO.size))
        mac = attributes.get(_IFLA_ADDRESS, b"")
        ipv4, tried, ipv6 = _addresses(kernel, index)
    link_locals = {address: flags for address, flags in tried.items() if not flags & _IFA_F_DADFAILED}
    return Interface(
        name=name,
        index=index,
        mac=mac if len(mac) == 6 else b"",
        mtu=_UINT32.unpack(attributes[_IFLA_MTU])[0] if _IFLA_MTU in attributes else _DEFAULT_MTU,
        is_up=bool(flags & _IFF_UP and flags & _IFF_RUNNING),
        ipv4=ipv4[0] if ipv4 else None,
        link_local=_own_link_local(link_locals, mac),
        more_ipv4=tuple(ipv4[1:]),
        parent=_parent(attributes),
        link_locals=tuple(address for address, flags in link_locals.items() if not flags & _IFA_F_TENTATIVE),
        ipv6=tuple(sorted(ipv6)),
        is_duplicate=bool(tried) and not link_locals,
        is_port=_IFLA_MASTER in attributes,
    )


def kernel_name(name: str) -> str:
    """Return the name under which the kernel reports an interface, which the settings may call by an "altname"."""
    try:
        return socket.if_indextoname(socket.if_nametoindex(name))
    except (OSError, ValueError):  # there is no such interface
        return name


def eui64_address(mac: bytes) -> bytes:
    """Return the link-local address that derives from a MAC address (RFC 4291, appendix A)."""
    return LINK_LOCAL + bytes(6) + bytes([mac[0] ^ 2]) + mac[1:3] + b"\xff\xfe" + mac[3:]


def _own_link_local(flags_of: dict[bytes, int], mac: bytes) -> bytes | None:
    """Choose the link-local address that is least likely to move to another host, as VRRP's fe80::1 does.

    Returns None while the chosen address is tentative.
    """

    def doubts(address: bytes) -> tuple[bool, ...]:
        """List the signs that an address is not the host's own, the strongest first."""
        is_derived = len(mac) == 6 and address == eui64_address(mac)
        is_short = not any(address[8:12])  # chosen by a person
        flags = flags_of[address]
        return not is_derived, is_short, bool(flags & _IFA_F_NODAD), bool(flags & _IFA_F_TENTATIVE)

    best = min(reversed(flags_of), key=doubts, default=None)  # the kernel lists the newest first
    return None if best is None or flags_of[best] & _IFA_F_TENTATIVE else best


def _parent(attributes: dict[int, bytes]) -> int:
    """Return the index of a macvlan or ipvlan device's parent in this network namespace, or 0."""
    kind = dict(read_attributes(attributes.get(_IFLA_LINKINFO, b""), 0)).get(_IFLA_INFO_KIND)
    is_local = _IFLA_LINK in attributes and _IFLA_LINK_NETNSID not in attributes
    return _UINT32.unpack(attributes[_IFLA_LINK])[0] if is_local and kind in (b"macvlan\0", b"ipvlan\0") else 0


def interfaces_with_ipv4(names: Iterable[str]) -> list[Interface]:
    """Return the named interfaces that exist and have an IPv4 address. Raises OSError."""
    return [
        interface for interface in map(get_interface, names) if interface is not None and interface.ipv4 is not None
    ]


def host_addresses() -> list[tuple[str, IPv4Interface | IPv6Interface]]:
    """Return each address of this host, with the name of its interface. Raises OSError."""
    names = dict(socket.if_nameindex())
    return [
        (names[index], ip_interface((address, prefix_len)))
        for index, address, _, prefix_len in all_addresses()
        if index in names
    ]


def interface_with_address(address: bytes) -> str | None:
    """The interface that has an IPv4 or IPv6 address (4 or 16 bytes), None if none has it. Raises OSError."""
    return next((socket.if_indextoname(index) for index, own, _, _ in all_addresses() if own == address), None)


def hardware_addresses() -> dict[int, bytes]:
    """Return the MAC address of each interface that has one, by the interface's index. Raises OSError."""
    with contextlib.closing(NetlinkClient()) as kernel:
        answer = kernel.request(_RTM_GETLINK, _NLM_F_DUMP, _LINK_INFO.pack(socket.AF_UNSPEC, 0, 0, 0, 0))
    macs = {}
    for body in (body for kind, body in answer if kind == _RTM_NEWLINK):
        _, _, index, _, _ = _LINK_INFO.unpack_from(body)
        macs[index] = dict(read_attributes(body, _LINK_INFO.size)).get(_IFLA_ADDRESS, b"")
    return {index: mac for index, mac in macs.items() if len(mac) == 6}


def all_addresses() -> Iterator[tuple[int, bytes, int, int]]:
    """Yield the interface index, bytes, first eight flags and prefix length of each IP address. Raises OSError."""
    with contextlib.closing(NetlinkClient()) as kernel:
        answer = kernel.request(_RTM_GETADDR, _NLM_F_DUMP, _ADDRESS_INFO.pack(socket.AF_UNSPEC, 0, 0, 0, 0))
    for body in (body for kind, body in answer if kind == _RTM_NEWADDR):
        family, prefix_len, flags, _, index = _ADDRESS_INFO.unpack_from(body)
        attributes = dict(read_attributes(body, _ADDRESS_INFO.size))
        if family in (socket.AF_INET, socket.AF_INET6):
            yield index, attributes.get(_IFA_LOCAL) or attributes[_IFA_ADDRESS], flags, prefix_len


def _addresses(kernel: NetlinkClient, index: int) -> tuple[_Addresses4, dict[bytes, int], _Addresses]:
    """An interface's IPv4 addresses, its IPv6 link-local ones with their flags, and its other IPv6 ones."""
    ipv4: _Addresses4 = []
    ipv6: _Addresses = []
    link_locals: dict[bytes, int] = {}
    query = _ADDRESS_INFO.pack(socket.AF_UNSPEC, 0, 0, 0, index)
    for kind, body in kernel.request(_RTM_GETADDR, _NLM_F_DUMP, query):
        if kind != _RTM_NEWADDR:
            continue
        family, prefix_len, low_flags, _, its_index = _ADDRESS_INFO.unpack_from(body)
        if its_index != index:
            continue
        attributes = dict(read_attributes(body, _ADDRESS_INFO.size))
        # On a point-to-point link IFA_ADDRESS is the other end's.
        address = attributes.get(_IFA_LOCAL) or attributes.get(_IFA_ADDRESS, b"")
        flags = _UINT32.unpack(attributes[_IFA_FLAGS])[0] if _IFA_FLAGS in attributes else low_flags
        if family == socket.AF_INET and len(address) == 4:
            ipv4.append((Address(int.from_bytes(address, "big")), prefix_len))
        elif family == socket.AF_INET6:
            if address.startswith(LINK_LOCAL):
                link_locals[address] = flags
            elif not flags & (_IFA_F_TEMPORARY | _IFA_F_DADFAILED):
                ipv6.append((int.from_bytes(address, "big"), prefix_len))
    ipv4.sort(key=lambda each: IPv4Address(each[0]).is_link_local)  # the kernel lists these first, by their scope
    return ipv4, link_locals, ipv6


class NetlinkClient:
    """A netlink socket for querying links, addresses and routes."""

    def __init__(self) -> None:
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE)
        self._socket.settimeout(_TIMEOUT_S)
        with contextlib.suppress(OSError):  # older kernels dump all interfaces, which also works
            self._socket.setsockopt(_SOL_NETLINK, _NETLINK_GET_STRICT_CHK, 1)
        self._sequence = 0

    def request(self, kind: int, flags: int, body: bytes) -> list[tuple[int, bytes]]:
        """Send a netlink request and return the replies as (type, body). Raises OSError."""
        answer: list[tuple[int, bytes]] = []
        for _ in range(_MAX_DUMPS):
            self._sequence += 1
            header = _HEADER.pack(_HEADER.size + len(body), kind, _NLM_F_REQUEST | flags, self._sequence, 0)
            self._socket.sendto(header + body, (0, 0))
            answer, is_consistent = self._receive(is_dump=bool(flags & _NLM_F_DUMP))
            if is_consistent:
                break
        return answer

    def _receive(self, is_dump: bool) -> tuple[list[tuple[int, bytes]], bool]:
        """Read the replies to the latest request. Also returns False if a change has interrupted the dump."""
        answer: list[tuple[int, bytes]] = []
        is_consistent = True
        while True:
            for kind, flags, sequence, body in _messages(self._socket.recv(_NETLINK_BUFFER_BYTES)):
                if sequence != self._sequence:
                    continue
                is_consistent = is_consistent and not flags & _NLM_F_DUMP_INTERRUPTED
                if kind == _NLMSG_ERROR:
                    number = -_INT32.unpack_from(body)[0]
                    if not number:  # an acknowledgement
                        return answer, True
                    raise OSError(number, "netlink: " + errno.errorcode.get(number, str(number)))
                if kind == _NLMSG_DONE:
                    return answer, is_consistent
                answer.append((kind, body))
                if not is_dump:
                    return answer, True

    def close(self) -> None:
        """Close the netlink socket."""
        self._socket.close()


def _messages(data: bytes) -> Iterator[tuple[int, int, int, bytes]]:
    """The messages of a netlink datagram: type, flags, sequence number, body."""
    position = 0
    while position + _HEADER.size <= len(data):
        size, kind, flags, sequence, _ = _HEADER.unpack_from(data, position)
        if size < _HEADER.size:
            return
        yield kind, flags, sequence, data[position + _HEADER.size : position + size]
        position += (size + 3) & ~3


def read_attributes(body: bytes, position: int) -> Iterator[tuple[int, bytes]]:
    """The attributes of a netlink message's body, from ``position`` on: type, value."""
    while position + _ATTRIBUTE.size <= len(body):
        size, kind = _ATTRIBUTE.unpack_from(body, position)
        if size < _ATTRIBUTE.size:
            return
        yield kind & _ATTRIBUTE_TYPE, body[position + _ATTRIBUTE.size : position + size]
        position += (size + 3) & ~3


def _deleted_links(data: bytes) -> Iterator[int]:
    """Yield the indices of the interfaces that a netlink datagram reports as deleted."""
    for kind, _, _, body in _messages(data):
        if kind == _RTM_DELLINK:
            family, _, index, _, _ = _LINK_INFO.unpack_from(body)
            if family == socket.AF_UNSPEC:  # AF_BRIDGE only means that a port left its bridge
                yield index


class ChangeMonitor:
    """A netlink socket that becomes readable when a link or address changes.

    Notifications can be lost under load, so callers must query the current state.
    """

    def __init__(self) -> None:
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE)
        self._socket.bind((0, _RTMGRP_LINK | _RTMGRP_IPV4_IFADDR | _RTMGRP_IPV6_IFADDR))

    def fileno(self) -> int:
        """The descriptor to poll for interface changes."""
        return self._socket.fileno()

    def drain(self) -> set[int] | None:
        """Read pending netlink events, and return the indices of deleted links, or None after an overflow.

        A recreated link can reuse its index, so the current state does not reveal a deletion.
        """
        deleted: set[int] | None = set()
        while True:
            try:
                data = self._socket.recv(_NETLINK_BUFFER_BYTES)
            except BlockingIOError:
                return deleted
            except OSError as error:
                if error.errno != errno.ENOBUFS:
                    raise
                deleted = None
                continue
            if deleted is not None:
                deleted.update(_deleted_links(data))

    def close(self) -> None:
        """Close the netlink socket."""
        self._socket.close()
