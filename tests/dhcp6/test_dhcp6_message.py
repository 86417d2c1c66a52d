"""Decoding, encoding and validation of DHCPv6 messages, checked against scapy."""

import pytest
from dhcp6_samples import CLIENT, MESSAGES, SERVER, number, scapy_bytes
from hypothesis import given, settings
from scapy.layers import dhcp6 as s

from ddhcp import dhcp6
from ddhcp.dhcp import Fqdn
from ddhcp.dhcp6 import DecodeError, Ia, IaLease, Message, Relay, pack_option, parse_request
from ddhcp.dhcp6 import constants as c

SOLICIT = Message(c.SOLICIT, 7, {c.OPT_CLIENT_ID: CLIENT}).encode()
IA_HEADER = bytes(12)


def outcome(data: bytes) -> str:
    try:
        parse_request(data)
    except DecodeError as error:
        return error.reason
    return "valid"


def solicit(*, ias: list[Ia] | None = None, relays: int = 0) -> bytes:
    return Message(c.SOLICIT, 7, {c.OPT_CLIENT_ID: CLIENT}, ias, [Relay(0, 1, 2)] * relays).encode()


@pytest.mark.slow
@settings(deadline=None, max_examples=60)
@given(MESSAGES)
def test_a_message_is_encoded_as_by_scapy_and_decoded_again(message: Message) -> None:
    data = scapy_bytes(message)
    assert message.encode() == data
    assert Message.decode(data) == message


def test_the_options_of_a_client_are_read() -> None:
    packet = (
        s.DHCP6_Solicit(trid=0xABCDEF)
        / s.DHCP6OptClientId(duid=s.DUID_LL(lladdr="02:00:00:00:00:01"))
        / s.DHCP6OptOptReq(reqopts=[23, 24, 65001])
        / s.DHCP6OptRapidCommit()
        / s.DHCP6OptUserClass(userclassdata=[s.USER_CLASS_DATA(data=b"iPXE"), s.USER_CLASS_DATA(data=b"lab")])
        / s.DHCP6OptVendorClass(enterprisenum=311, vcdata=[s.VENDOR_CLASS_DATA(data=b"MSFT 5.0")])
        / s.DHCP6OptClientFQDN(flags="S", fqdn="pc.example.org")
    )
    message = parse_request(bytes(packet))
    assert (message.xid, message.client_id, message.server_id) == (0xABCDEF, CLIENT, b"")
    assert (message.requested_options, message.rapid_commit) == ((23, 24, 65001), True)
    assert (message.user_classes, message.vendor_class) == ((b"iPXE", b"lab"), b"MSFT 5.0")
    assert message.fqdn == Fqdn(5, (b"pc", b"example", b"org"), True)


@pytest.mark.parametrize("value", [None, b"", b"\0", b"\0\0\0\0\0\x09a"])
def test_absent_and_malformed_options_read_as_empty(value: bytes | None) -> None:
    options = {} if value is None else {16: value, 39: value + b"\0\xff", 15: b"\0\x09" + value, 6: value[:1]}
    message = Message(c.SOLICIT, 1, options, relays=[Relay(0, 0, 0, {79: value or b"", 37: b"\0\0"})])
    assert (message.vendor_class, message.user_classes, message.requested_options) == (b"", (), ())
    assert (message.fqdn, message.status, message.rapid_commit) == (None, None, False)
    assert (message.link_address, message.interface_id, message.remote_id, message.relay_mac) == (0, b"", b"", b"")


def test_the_relay_nearest_to_the_client_that_knows_says_where_it_is() -> None:
    """The innermost relay is a switch without an address (RFC 6221)."""
    switch = (
        s.DHCP6_RelayForward(linkaddr="::", peeraddr="fe80::1")
        / s.DHCP6OptIfaceId(ifaceid=b"port 3")
        / s.DHCP6OptClientLinkLayerAddr(clladdr="02:00:00:00:00:09")
        / s.DHCP6OptRelayMsg(message=s.DHCP6_Solicit(SOLICIT))
    )
    router = (
        s.DHCP6_RelayForward(hopcount=1, linkaddr="2001:db8:1::1", peeraddr="fe80::1")
        / s.DHCP6OptRelayMsg(message=switch)
        / s.DHCP6OptIfaceId(ifaceid=b"vlan 1")
        / s.DHCP6OptRemoteID(enterprisenum=9, remoteid=b"rack")
    )
    outer = s.DHCP6_RelayForward(hopcount=2, linkaddr="2001:db8:2::1") / s.DHCP6OptRelayMsg(message=router)
    message = parse_request(bytes(outer))
    assert [relay.hop_count for relay in message.relays] == [2, 1, 0]
    assert (message.link_address, message.interface_id) == (number("2001:db8:1::1"), b"port 3")
    assert (message.remote_id, message.relay_mac.hex()) == (b"rack", "020000000009")


@pytest.mark.parametrize(
    ("kind", "without_either", "with_client_id", "with_server_id", "with_both"),
    [
        *(
            (kind, "no-client-id", "valid", "no-client-id", "unexpected-server-id")
            for kind in (c.SOLICIT, c.CONFIRM, c.REBIND)
        ),
        *(
            (kind, "no-client-id", "no-server-id", "no-client-id", "valid")
            for kind in (c.REQUEST, c.RENEW, c.RELEASE, c.DECLINE)
        ),
        (c.INFORMATION_REQUEST, *["valid"] * 4),
        *((kind, *["reply"] * 4) for kind in (c.ADVERTISE, c.REPLY, c.RECONFIGURE)),
        *((kind, *["message-type"] * 4) for kind in (0, 14, 38, 255)),
    ],
)
def test_each_type_needs_its_identifiers(kind, without_either, with_client_id, with_server_id, with_both) -> None:
    """RFC 8415 16."""
    found = [outcome(Message(kind, 1, ids).encode()) for ids in ({}, {1: CLIENT}, {2: SERVER}, {1: CLIENT, 2: SERVER})]
    assert found == [without_either, with_client_id, with_server_id, with_both]


MALFORMED = [
    ("too-short", b""),
    ("too-short", SOLICIT[:3]),
    ("too-short", solicit(relays=1)[:33]),
    ("too-short", Relay(0, 1, 2).wrap(c.RELAY_FORWARD, b"")),
    ("too-long", SOLICIT + pack_option(999, bytes(dhcp6.MAX_REQUEST - len(SOLICIT) - 3))),
    ("truncated-option", SOLICIT[:-1]),
    ("truncated-option", SOLICIT + b"\0"),
    ("truncated-option", SOLICIT + pack_option(c.OPT_IA_NA, IA_HEADER + b"\0\5\0\x18")),
    ("bad-relay", solicit(relays=1)[:34]),
    ("bad-relay", Relay(0, 1, 2).wrap(c.RELAY_REPLY, SOLICIT)),
    ("bad-relay", Relay(1, 1, 2).wrap(c.RELAY_FORWARD, Relay(0, 1, 2).wrap(c.RELAY_REPLY, SOLICIT))),
    ("too-many-relays", solicit(relays=dhcp6.MAX_RELAYS + 1)),
    ("reply", Message(c.REPLY, 1, relays=[Relay(0, 1, 2)]).encode()),
    ("message-type", b"\x0e\0\0\0"),
    ("no-client-id", SOLICIT[:4]),
    ("bad-client-id", Message(c.SOLICIT, 1, {1: b"\0\1"}).encode()),
    ("bad-client-id", Message(c.INFORMATION_REQUEST, 1, {1: bytes(dhcp6.MAX_DUID + 1)}).encode()),
    ("no-server-id", b"\3" + SOLICIT[1:]),
    ("bad-server-id", Message(c.INFORMATION_REQUEST, 1, {2: b""}).encode()),
    ("unexpected-server-id", SOLICIT + pack_option(c.OPT_SERVER_ID, b"")),
    ("repeated-id", SOLICIT + pack_option(c.OPT_CLIENT_ID, CLIENT)),
    ("bad-ia", SOLICIT + pack_option(c.OPT_IA_PD, bytes(11))),
    ("bad-ia", SOLICIT + pack_option(c.OPT_IA_NA, IA_HEADER + pack_option(c.OPT_IA_ADDRESS, bytes(23)))),
    ("bad-ia", SOLICIT + pack_option(c.OPT_IA_PD, IA_HEADER + pack_option(c.OPT_IA_PREFIX, bytes(24)))),
    ("bad-ia", solicit(ias=[Ia(c.OPT_IA_PD, 1, leases=[IaLease(0, 129)])])),
    ("unexpected-ia", Message(c.INFORMATION_REQUEST, 1, ias=[Ia(c.OPT_IA_PD, 1)]).encode()),
    ("unexpected-ia", Message(c.INFORMATION_REQUEST, 1, {c.OPT_IA_TA: bytes(4)}).encode()),
    ("bad-registration", Message(c.ADDR_REG_INFORM, 1, {1: bytes(8), 5: b"\1" * 24, c.OPT_ORO: b""}).encode()),
    ("too-many-ias", solicit(ias=[Ia(c.OPT_IA_NA, iaid) for iaid in range(dhcp6.MAX_IAS + 1)])),
    ("too-many-leases", solicit(ias=[Ia(c.OPT_IA_NA, 1, leases=[IaLease(1, 128)] * (dhcp6.MAX_IA_LEASES + 1))])),
]


@pytest.mark.parametrize(("reason", "data"), MALFORMED, ids=[reason for reason, _ in MALFORMED])
def test_a_malformed_request_is_dropped_with_its_reason(reason: str, data: bytes) -> None:
    assert outcome(data) == reason


def test_each_reason_is_listed_and_occurs() -> None:
    assert {reason for reason, _ in MALFORMED} == dhcp6.REASONS


def test_a_request_at_all_limits_is_valid() -> None:
    leases = [IaLease(1, 56)] * dhcp6.MAX_IA_LEASES
    ias = [Ia(c.OPT_IA_PD, iaid, leases=leases) for iaid in range(dhcp6.MAX_IAS)]
    options = {c.OPT_CLIENT_ID: bytes(dhcp6.MAX_DUID), 999: b""}
    message = Message(c.SOLICIT, 1, options, ias, [Relay(0, 1, 2)] * dhcp6.MAX_RELAYS)
    options[999] = bytes(dhcp6.MAX_REQUEST - len(message.encode()))
    assert parse_request(message.encode()) == message


def test_the_first_of_repeated_options_and_ias_counts() -> None:
    ias = [Ia(c.OPT_IA_NA, 1, 10), Ia(c.OPT_IA_PD, 1), Ia(c.OPT_IA_NA, 1, 20)]
    message = parse_request(solicit(ias=ias) + pack_option(6, b"\0\x17") + pack_option(6, b"\0\x18"))
    assert (message.ias, message.requested_options) == (ias[:2], (23,))


def test_options_that_do_not_belong_in_an_ia_are_ignored() -> None:
    address = s.DHCP6OptIAAddress(addr="2001:db8::5", iaaddropts=[s.DHCP6OptStatusCode(statuscode=1)])
    ia = s.DHCP6OptIA_NA(iaid=4, ianaopts=[s.DHCP6OptIAPrefix(), s.DHCP6OptUnknown(optcode=999), address])
    assert parse_request(SOLICIT + bytes(ia)).ias == [Ia(c.OPT_IA_NA, 4, leases=[IaLease(number("2001:db8::5"), 128)])]
