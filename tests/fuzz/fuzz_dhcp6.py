"""The fuzz targets of DHCPv6, and their seeds."""

from __future__ import annotations

from ddhcp import dhcp6
from ddhcp.dhcp import FqdnPolicy
from ddhcp.dhcp6 import Ia, IaLease, Message, Relay, options
from ddhcp.dhcp6 import constants as c

LINK, RELAYED_LINK, PREFIXES = 0x20010DB8_0001 << 80, 0x20010DB8_0002 << 80, 0x20010DB8_1000 << 80
LINK_LOCAL = 0xFE80 << 112
SERVER_ID = b"\0\4" + b"server's DUID..."
_UPDATES = FqdnPolicy(forward=True, reverse=True)


def fuzz_codec(data: bytes) -> None:
    """Check that messages round-trip, that each rejection has a known reason, and that each request can be answered."""
    reason = None
    try:
        message = Message.decode(data)
        assert Message.decode(message.encode()) == message
        request = dhcp6.parse_request(data)
    except dhcp6.DecodeError as error:
        reason = error.reason
    if reason is not None:
        assert reason in dhcp6.REASONS
        return
    assert len(request.relay_mac) in (0, 6)
    assert sum(map(len, (request.vendor_class, *request.user_classes, request.remote_id))) <= len(data)
    for code, value in request.options.items():
        assert options.format_option(code, value).isprintable()
    sent = {c.OPT_CLIENT_FQDN: dhcp6.fqdn_reply(_UPDATES, request.fqdn, "lan")} if request.fqdn else {}
    reply = Message.decode(dhcp6.build_reply(request, c.REPLY, SERVER_ID, request.ias, sent))
    assert (reply.xid, reply.client_id, reply.ias) == (request.xid, request.client_id, request.ias)
    assert (reply.link_address, reply.interface_id) == (request.link_address, request.interface_id)
    assert (reply.fqdn is None) == (request.fqdn is None)


def requests() -> list[bytes]:
    """Return a request of each type from two clients, one on the link and one behind two relays."""
    relays = [
        Relay(1, 0, RELAYED_LINK + 1, {c.OPT_INTERFACE_ID: b"uplink", c.OPT_RELAY_PORT: bytes(2)}),
        Relay(0, RELAYED_LINK + 1, LINK_LOCAL + 2, {18: b"port", 37: b"\0\0\0\x09rack", 79: b"\0\1\2\0\0\0\0\2"}),
    ]
    found = []
    for number, (link, path) in enumerate(((LINK, []), (RELAYED_LINK, relays))):
        sent = {
            c.OPT_CLIENT_ID: b"\0\3\0\1\2\0\0\0\0" + bytes((number,)),
            c.OPT_ORO: b"\0\x17\0\x18\0\x38",
            c.OPT_CLIENT_FQDN: b"\1\4host",
            c.OPT_USER_CLASS: b"\0\4iPXE",
            c.OPT_VENDOR_CLASS: b"\0\0\1\x37\0\4MSFT",
        }
        ias = [
            Ia(c.OPT_IA_NA, 1, leases=[IaLease(link + 0x101, 128, 300, 400)]),
            Ia(c.OPT_IA_NA, 2),
            Ia(c.OPT_IA_PD, 1, leases=[IaLease(0, 60), IaLease(PREFIXES + (number << 80), 56)]),
        ]
        found.append(Message(c.SOLICIT, 1, sent | {c.OPT_RAPID_COMMIT: b""}, ias, path))
        found.append(Message(c.INFORMATION_REQUEST, 1, sent, [], path))
        found += [Message(kind, 1, sent, ias, path) for kind in (c.SOLICIT, c.CONFIRM, c.REBIND)]
        sent = sent | {c.OPT_SERVER_ID: SERVER_ID}
        found += [Message(kind, 1, sent, ias, path) for kind in (c.REQUEST, c.RENEW, c.RELEASE, c.DECLINE)]
    return [message.encode() for message in found]
