"""Encode OFFER, ACK and NAK messages (RFC 2131 Table 3).

:func:`build_reply` is on the path of every packet, so it has shortcuts for the usual case: an ``OptionSet`` caches the
encoded options, and one ``struct`` format packs the header together with the lease times. A reply that is too large
takes the slow way, in which options overflow into the file and sname fields.
"""

from __future__ import annotations

import struct
from collections.abc import Collection, Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import Final

from ..primitives.identifiers import NO_ADDRESS, Address
from . import constants as c
from ._message import Message, pack_option, pack_options
from ._routes import with_default_route

MIN_REPLY: Final = 300  # some clients and relays drop shorter messages (RFC 1542 2.1)
_PADDING: Final = bytes(MIN_REPLY)
_IP_UDP_HEADERS: Final = 28
_MIN_DATAGRAM: Final = 576  # every client must accept this size (RFC 2131 section 2)

# The fixed header plus options 53 and 54, with adjacent fields merged for speed. The second format covers most
# replies: it adds options 51, 58 and 59, and leaves sname and file empty.
_pack_head: Final = struct.Struct("!7I16s64s128s9sI").pack
_pack_usual_head: Final = struct.Struct("!7I16s192x9sI 2sI2sI2sI").pack
_XID_AT: Final = 4
_T1_AT: Final = struct.calcsize("!7I16s192x9sI 2sI2s")  # offset of T1; option 59 with T2 follows
_pack_xid_into: Final = struct.Struct("!I").pack_into
_pack_timers_into: Final = struct.Struct("!I2sI").pack_into
_OP_BOOTREPLY: Final = c.BOOTREPLY << 24  # in the header's first word, which holds op, htype, hlen and hops
# By message type: the magic cookie, the message type, and the server identifier's code and size.
_OPENINGS: Final = [
    c.MAGIC_COOKIE + bytes((c.OPT_MESSAGE_TYPE, 1, kind, c.OPT_SERVER_ID, 4)) for kind in range(c.LEASEACTIVE + 1)
]
# Offsets in the header.
_SNAME_AT = 44
_FILE_AT = 108
_COOKIE_AT = 236
# The code and length with which options 51, 58 and 59 begin.
_LEASE_TIME: Final = bytes((c.OPT_LEASE_TIME, 4))
_T1: Final = bytes((c.OPT_T1, 4))
_T2: Final = bytes((c.OPT_T2, 4))
_U32_OPTION: Final = struct.Struct("!BBI")
_OVERLOAD: Final = struct.Struct("!BBB")
# The values by which option 52 names the overloaded fields.
_FILE = 1
_SNAME = 2
_END: Final = b"\xff"

# Sent first to a client without a parameter request list.
_DEFAULT_REQUEST_LIST: Final = bytes(
    (c.OPT_SUBNET_MASK, c.OPT_BROADCAST, c.OPT_ROUTER, c.OPT_DNS, c.OPT_HOSTNAME, c.OPT_DOMAIN_NAME)
)

# Never taken from the configuration: options that the server sets itself or that only clients send (Table 3).
_NOT_CONFIGURED: Final = frozenset(
    (
        c.OPT_PAD, c.OPT_END, c.OPT_REQUESTED_ADDRESS, c.OPT_LEASE_TIME, c.OPT_OVERLOAD, c.OPT_MESSAGE_TYPE,
        c.OPT_SERVER_ID, c.OPT_PARAMETER_LIST, c.OPT_MESSAGE, c.OPT_MAX_SIZE, c.OPT_T1, c.OPT_T2, c.OPT_CLIENT_ID,
        c.OPT_RELAY_AGENT,
    )
)  # fmt: skip
# Sent only if the client sent them: RFC 4039 4, RFC 4702 4, RFC 2563 3, RFC 3011 2.
_NEGOTIATED: Final = (c.OPT_RAPID_COMMIT, c.OPT_FQDN, c.OPT_AUTO_CONFIGURE, c.OPT_SUBNET_SELECTION)
# Sent only on request, because it makes the client disable IPv4 (RFC 8925 3.3).
_ONLY_REQUESTED: Final = frozenset((c.OPT_IPV6_ONLY,))
_NOT_BY_DEFAULT: Final = frozenset((c.OPT_IPV6_ONLY, c.OPT_MS_CLASSLESS_ROUTES))  # option 249 duplicates 121
_NOT_REQUESTABLE: Final = _NOT_CONFIGURED.union(_NEGOTIATED)

# Priorities for when the options do not all fit; the rest follow in the client's order.
_PRIORITIES: Final = {c.OPT_SUBNET_MASK: 0, c.OPT_MESSAGE: 1, c.OPT_ROUTER: 1, c.OPT_DNS: 2, c.OPT_CLASSLESS_ROUTES: 3}
_LOWEST_PRIORITY: Final = 4

_MAX_CACHED: Final = 256  # cached parameter request lists; a link has a few dozen distinct ones
_MAX_CACHED_SIZE: Final = 255  # bytes; longer lists are not cached

_NO_OPTIONS: Final[Mapping[int, bytes]] = MappingProxyType({})


class OptionSet(Mapping[int, bytes]):
    """An immutable map of configured options that caches their encoding per parameter request list.

    ``forced``: codes that are sent even if not requested. ``has_reactions``: the map has an option that is sent only if
    the client sent the same option, such as Rapid Commit. The encoding then depends on more than the parameter request
    list, and is not cached.

    :func:`build_reply` accepts any mapping, but is faster with an ``OptionSet``.
    """

    __slots__ = ("_cache", "_values", "forced", "has_reactions")

    def __init__(self, values: Mapping[int, bytes] = _NO_OPTIONS, forced: Collection[int] = ()) -> None:
        self._values = dict(_complete_routes(values))
        self._cache: dict[bytes | None, bytes] = {}
        self.forced = tuple(forced)
        self.has_reactions = any(code in self._values for code in _NEGOTIATED)

    def __getitem__(self, code: int) -> bytes:
        return self._values[code]

    def __iter__(self) -> Iterator[int]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)

    def encoded(self, request: Message) -> bytes:
        """Return the encoded options for the reply to ``request``."""
        if self.has_reactions:
            return pack_options(_select(self._values, request, self.forced))
        parameter_list = request.options.get(c.OPT_PARAMETER_LIST)
        encoded = self._cache.get(parameter_list)
        if encoded is None:
            encoded = pack_options(_select(self._values, request, self.forced))
            if parameter_list is None or len(parameter_list) <= _MAX_CACHED_SIZE:
                if len(self._cache) >= _MAX_CACHED:
                    self._cache.clear()
                self._cache[parameter_list] = encoded
        return encoded


def build_reply(
    request: Message,
    message_type: int,
    *,
    server_identifier: int,
    your_address: Address = NO_ADDRESS,
    lease_time_s: int | None = None,
    t1_s: int | None = None,
    t2_s: int | None = None,
    options: Mapping[int, bytes] = _NO_OPTIONS,
    forced: Collection[int] = (),
    next_server: int = 0,
    boot_file: bytes = b"",
    server_name: bytes = b"",
    echo_client_id: bool = True,
    broadcast: bool = False,
    text: bytes = b"",
    mtu: int = 1500,
    omitted: list[int] | None = None,
) -> bytes:
    """Encode a DHCP reply to ``request``.

    ``message_type``: OFFER, ACK or NAK. ``server_identifier``: option 54. ``your_address``: yiaddr. ``lease_time_s``:
    None omits options 51, 58 and 59, as a reply to INFORM must (RFC 2131 4.3.5). ``t1_s``, ``t2_s``: None or 0 omits
    that option.

    ``options``: configured values by code. The client gets the subnet mask first, then the options it requests, in its
    order (RFC 2132 9.8; all if it sends no list), and those in ``forced``. Options 80, 81, 116 and 118 are sent if the
    client sent them, 108 only on request. Option 121 gets a default route from option 3 if it has none, and is the
    default for 249.

    ``next_server``: siaddr. ``boot_file``, ``server_name``: the file and sname fields; also sent as options 67 and 66
    (NUL-terminated, as some firmware requires) if requested or too long for the field.

    ``echo_client_id``: return option 61 (RFC 6842 3). ``broadcast``: set the broadcast flag; it is always set in a
    relayed NAK (RFC 2131 4.3.2) or relayed reply to INFORM. ``text``: option 56 of a NAK. ``mtu``: that of the client's
    link, in bytes.

    The result has at least 300 bytes and fits both ``mtu`` and the client's limit (option 57, at least 576, including
    headers). Excess options overflow into file and sname (RFC 2131 4.1); after that the least important are dropped and
    their codes appended to ``omitted``. Raises struct.error for a number out of range.
    """
    flags = request.flags | c.FLAG_BROADCAST if broadcast else request.flags
    if message_type == c.NAK:
        if request.giaddr:
            flags |= c.FLAG_BROADCAST
        # A NAK carries no addresses, lease times or configured options (RFC 2131 Table 3).
        ciaddr = your_address = next_server = NO_ADDRESS
        lease_time_s = None
        boot_file = server_name = b""
        options = {c.OPT_MESSAGE: text} if text else _NO_OPTIONS
        encoded = pack_options(options)
    else:
        # DISCOVER has no ciaddr to copy, even where an ACK answers it.
        ciaddr = request.ciaddr if message_type == c.ACK else NO_ADDRESS
        if lease_time_s is None and request.giaddr:  # a relayed reply to an INFORM
            flags |= c.FLAG_BROADCAST
        if boot_file or server_name:
            boot_file, server_name, options, forced = _place_boot(request, boot_file, server_name, options, forced)
        if type(options) is OptionSet and not forced:
            encoded = options.encoded(request)
        else:
            encoded = pack_options(_reply_options(options, request, forced))
    # The head is the fixed header, with options 53 and 54 and the lease times.
    first_word = _OP_BOOTREPLY | request.htype << 16 | request.hlen << 8
    if lease_time_s is not None and t1_s and t2_s and not server_name and not boot_file:
        head: bytes = _pack_usual_head(
            first_word, request.xid, flags, ciaddr, your_address, next_server, request.giaddr, request.chaddr,
            _OPENINGS[message_type], server_identifier, _LEASE_TIME, lease_time_s, _T1, t1_s, _T2, t2_s,
        )  # fmt: skip
    else:
        head = _pack_head(
            first_word, request.xid, flags, ciaddr, your_address, next_server, request.giaddr, request.chaddr,
            server_name, boot_file, _OPENINGS[message_type], server_identifier,
        )  # fmt: skip
        if lease_time_s is not None:
            head += _lease_options(lease_time_s, t1_s, t2_s)
    # Options 61 and 82 are echoed from the request, and come last.
    client_id = request.options.get(c.OPT_CLIENT_ID) if echo_client_id else None
    client_echo = pack_option(c.OPT_CLIENT_ID, client_id) if client_id else b""
    relay = request.options.get(c.OPT_RELAY_AGENT)
    relay_echo = pack_option(c.OPT_RELAY_AGENT, relay) if relay else b""
    packet = b"%b%b%b%b%b" % (head, encoded, client_echo, relay_echo, _END)
    if len(packet) <= MIN_REPLY:
        return packet + _PADDING[len(packet) :]
    limit = _payload_limit(request.max_size, mtu)
    if len(packet) <= limit:
        return packet
    # The reply is too large. A NAK may not use file and sname for options (Table 3), so it can only drop some.
    if message_type == c.NAK:
        return _fit_with_overload(head, options, (client_echo, relay_echo), limit, 0, omitted)
    free_fields = (0 if boot_file else _FILE) | (0 if server_name else _SNAME)
    wanted = _reply_options(options, request, forced)
    return _fit_with_overload(head, wanted, (client_echo, relay_echo), limit, free_fields, omitted)


class ReplyTemplate:
    """A cached DHCP reply in which xid, T1 and T2 can be replaced.

    The payload must come from :func:`build_reply`, with T1 and T2 and without boot file or server name.
    """

    __slots__ = ("_payload",)

    def __init__(self, payload: bytes) -> None:
        self._payload = bytearray(payload)

    def fill(self, xid: int, t1_s: int, t2_s: int) -> bytes:
        """Return the cached DHCP reply with the given transaction ID and timers."""
        payload = self._payload
        _pack_xid_into(payload, _XID_AT, xid)
        _pack_timers_into(payload, _T1_AT, t1_s, _T2, t2_s)
        return bytes(payload)


def _payload_limit(max_size: int | None, mtu: int) -> int:
    """Return the maximum reply size, excluding IP and UDP headers.

    A client limit below 576 is illegal (RFC 2132 9.10) and treated as 576. The result is at least ``MIN_REPLY``.
    """
    client_limit = max(max_size or _MIN_DATAGRAM, _MIN_DATAGRAM)
    return max(min(client_limit, mtu) - _IP_UDP_HEADERS, MIN_REPLY)


def _lease_options(lease_time_s: int, t1_s: int | None, t2_s: int | None) -> bytes:
    """Encode options 51, 58 and 59."""
    return b"".join(
        (
            _U32_OPTION.pack(c.OPT_LEASE_TIME, 4, lease_time_s),
            _U32_OPTION.pack(c.OPT_T1, 4, t1_s) if t1_s else b"",
            _U32_OPTION.pack(c.OPT_T2, 4, t2_s) if t2_s else b"",
        )
    )


def _complete_routes(values: Mapping[int, bytes]) -> Mapping[int, bytes]:
    """Add a default route to options 121 and 249 (RFC 3442), and derive 249 from 121 if it is not set."""
    routes = values.get(c.OPT_CLASSLESS_ROUTES)
    ms_routes = values.get(c.OPT_MS_CLASSLESS_ROUTES, routes)
    if ms_routes is None:
        return values
    routers = values.get(c.OPT_ROUTER, b"")
    completed = {**values, c.OPT_MS_CLASSLESS_ROUTES: with_default_route(ms_routes, routers)}
    if routes is not None:
        completed[c.OPT_CLASSLESS_ROUTES] = with_default_route(routes, routers)
    return completed


def _reply_options(options: Mapping[int, bytes], request: Message, forced: Collection[int]) -> dict[int, bytes]:
    """Select the options for the reply to ``request``, in wire order."""
    if isinstance(options, OptionSet):
        return _select(options, request, (*options.forced, *forced))
    return _select(_complete_routes(options), request, forced)


def _select(values: Mapping[int, bytes], request: Message, forced: Collection[int]) -> dict[int, bytes]:
    """Pick the subnet mask, the requested and the forced options, and those that answer an option of the client."""
    chosen: dict[int, bytes] = {}
    if c.OPT_SUBNET_MASK in values:  # must come before the routers (RFC 2132 3.3)
        chosen[c.OPT_SUBNET_MASK] = values[c.OPT_SUBNET_MASK]
    for code in request.options.get(c.OPT_PARAMETER_LIST) or _default_codes(values):
        if code in values and code not in _NOT_REQUESTABLE:
            chosen[code] = values[code]
    for code in forced:
        if code in values and code not in _NOT_REQUESTABLE and code not in _ONLY_REQUESTED:
            chosen[code] = values[code]
    for code in _NEGOTIATED:
        if code in values and request.has(code):
            chosen[code] = values[code]
    return chosen


def _default_codes(values: Mapping[int, bytes]) -> bytes:
    """Return the option codes for a client without a parameter request list (RFC 2131 4.3.1)."""
    return _DEFAULT_REQUEST_LIST + bytes(code for code in values if code not in _NOT_BY_DEFAULT)


def _place_boot(
    request: Message, boot_file: bytes, server_name: bytes, options: Mapping[int, bytes], forced: Collection[int]
) -> tuple[bytes, bytes, Mapping[int, bytes], Collection[int]]:
    """Return the file and sname fields, and the options and forced codes with 66 and 67 added as needed."""
    requested = request.options.get(c.OPT_PARAMETER_LIST, b"")
    fields = []
    for value, field_size, code in (
        (boot_file, c.FILE_SIZE, c.OPT_BOOT_FILE),
        (server_name, c.SNAME_SIZE, c.OPT_TFTP_SERVER),
    ):
        fits = len(value) < field_size  # including the terminating NUL
        if value and code not in options and (code in requested or not fits):
            forced = (*(options.forced if isinstance(options, OptionSet) else ()), *forced, code)
            options = {**options, code: value + b"\0"}
        fields.append(value if fits else b"")
    return fields[0], fields[1], options, forced


class _Area:
    """A field that is being filled with options: the options field, file or sname."""

    __slots__ = ("free_bytes", "parts")

    def __init__(self, free_bytes: int) -> None:
        self.free_bytes = free_bytes
        self.parts: dict[int, bytes] = {}

    def put(self, code: int, encoded: bytes) -> None:
        self.parts[code] = encoded
        self.free_bytes -= len(encoded)

    def content(self, order: Iterable[int]) -> bytes:
        return b"".join(self.parts[code] for code in order if code in self.parts)


def _fit_with_overload(
    head: bytes,
    wanted: Mapping[int, bytes],
    echoes: tuple[bytes, ...],
    limit: int,
    free_fields: int,
    omitted: list[int] | None,
) -> bytes:
    """Fit a reply into ``limit`` by placing options by priority in the options field, file and sname.

    ``head``: the mandatory start of the reply. ``echoes``: options for the end of the options field, by priority;
    option 82 must not go elsewhere (RFC 3046 2.2). ``free_fields``: the fields available for overload, as in option 52.
    """
    left_out = []
    free_bytes = limit - len(head) - len(_END) - (_OVERLOAD.size if free_fields else 0)
    tail = b""
    for echo in echoes:
        if len(echo) <= free_bytes:
            tail += echo
            free_bytes -= len(echo)
        else:
            left_out.append(echo[0])  # the option's code
    in_options, in_file, in_sname = areas = (
        _Area(free_bytes),
        _Area(c.FILE_SIZE - len(_END) if free_fields & _FILE else 0),
        _Area(c.SNAME_SIZE - len(_END) if free_fields & _SNAME else 0),
    )
    for code in sorted(wanted, key=lambda code: _PRIORITIES.get(code, _LOWEST_PRIORITY)):
        encoded = pack_option(code, wanted[code])
        area = next((area for area in areas if len(encoded) <= area.free_bytes), None)
        if area is None:
            left_out.append(code)
        else:
            area.put(code, encoded)
    if omitted is not None:
        omitted += left_out
    sname = head[_SNAME_AT:_FILE_AT]
    file = head[_FILE_AT:_COOKIE_AT]
    used = 0
    if in_file.parts:
        used |= _FILE
        file = (in_file.content(wanted) + _END).ljust(c.FILE_SIZE, b"\0")
    if in_sname.parts:
        used |= _SNAME
        sname = (in_sname.content(wanted) + _END).ljust(c.SNAME_SIZE, b"\0")
    overload = _OVERLOAD.pack(c.OPT_OVERLOAD, 1, used) if used else b""
    before = head[:_SNAME_AT]
    after = head[_COOKIE_AT:]
    packet = b"".join((before, sname, file, after, in_options.content(wanted), overload, tail, _END))
    return packet.ljust(MIN_REPLY, b"\0")
