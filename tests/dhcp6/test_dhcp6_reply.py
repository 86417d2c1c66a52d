"""A server's DHCPv6 answers, as scapy reads them."""

import pytest
from dhcp6_samples import CLIENT, IAS, RELAYS, SERVER, number
from hypothesis import given, settings
from scapy.layers import dhcp6 as s

from ddhcp import dhcp6
from ddhcp.dhcp import FqdnPolicy
from ddhcp.dhcp6 import Ia, IaLease, Message, Relay, build_reply, fqdn_reply, parse_request, reply_port
from ddhcp.dhcp6 import constants as c
from ddhcp.dhcp6.options import MAX_OPTION, encode_option

MAX_UDP_PAYLOAD = 65527


def request(*relays: Relay) -> Message:
    return Message(c.SOLICIT, 0x123456, {c.OPT_CLIENT_ID: CLIENT}, relays=list(relays))


def test_scapy_reads_a_reply() -> None:
    ias = [
        Ia(c.OPT_IA_NA, 1, 100, 200, [IaLease(number("2001:db8::5"), 128, 300, 400)]),
        Ia(c.OPT_IA_PD, 2, status=c.STATUS_NO_PREFIX_AVAIL),
    ]
    reply = s.DHCP6_Reply(build_reply(request(), c.REPLY, SERVER, ias, {14: b""}, c.STATUS_SUCCESS))
    assert (reply.msgtype, reply.trid, reply[s.DHCP6OptClientId].duid.lladdr) == (7, 0x123456, "02:00:00:00:00:01")
    assert bytes(reply[s.DHCP6OptServerId].duid) == SERVER
    assert (reply[s.DHCP6OptStatusCode].statuscode, s.DHCP6OptRapidCommit in reply) == (0, True)
    ia, (status,) = reply[s.DHCP6OptIA_NA], reply[s.DHCP6OptIA_PD].iapdopt
    assert (ia.iaid, ia.T1, ia.T2) == (1, 100, 200)
    assert [(each.addr, each.preflft, each.validlft) for each in ia.ianaopts] == [("2001:db8::5", 300, 400)]
    assert (status.statuscode, status.statusmsg) == (6, b"no prefix is available")


def test_an_anonymous_information_request_gets_no_client_id() -> None:
    reply = Message.decode(build_reply(Message(c.INFORMATION_REQUEST, 1), c.REPLY, SERVER, [], {}))
    assert reply.options == {c.OPT_SERVER_ID: SERVER}


@pytest.mark.slow
@settings(deadline=None, max_examples=50)
@given(RELAYS, IAS)
def test_every_relay_is_mirrored(relays: list[Relay], ias: list[Ia]) -> None:
    reply = Message.decode(build_reply(request(*relays), c.ADVERTISE, SERVER, ias, {7: b"\xff"}))
    mirrored = [Relay(each.hop_count, each.link_address, each.peer_address) for each in relays]
    assert reply == Message(c.ADVERTISE, 0x123456, {1: CLIENT, 2: SERVER, 7: b"\xff"}, ias, mirrored)


def test_a_relay_gets_back_its_interface_id_its_port_and_what_it_asks_for() -> None:
    outer = Relay(1, 0, 2, {18: b"uplink", 37: b"private", 135: b"\4\0"})
    inner = Relay(0, 1, 2, {18: b"port", 37: b"echoed", 38: b"private", 43: b"\0\x25\0\x09\0\x12\0\x63"})
    data = build_reply(request(outer, inner), c.REPLY, SERVER, [], {})
    assert [each.options for each in Message.decode(data).relays] == [
        {18: b"uplink", 135: b"\4\0"},
        {18: b"port", 37: b"echoed"},
    ]
    level = s.DHCP6_RelayReply(data)
    assert (level.msgtype, level[s.DHCP6OptRelayMsg].message.msgtype) == (13, 13)


@pytest.mark.parametrize(
    ("relays", "source_port", "port"),
    [
        ([], 40000, 546),
        ([Relay(0, 1, 2)], 40000, 547),
        ([Relay(0, 1, 2, {135: bytes(2)})], 40000, 40000),
        ([Relay(0, 1, 2, {135: bytes(2)})], 0, 547),
        ([Relay(1, 1, 2), Relay(0, 1, 2, {135: bytes(2)})], 40000, 547),
    ],
)
def test_only_the_adjacent_relay_can_ask_for_its_source_port(relays: list[Relay], source_port: int, port: int) -> None:
    assert reply_port(request(*relays), source_port) == port


def test_each_time_server_has_an_option_of_its_own() -> None:
    options = {56: encode_option("ntp-servers", ["2001:db8::123", "ff05::101", "ntp.example.org"])}
    reply = s.DHCP6_Reply(build_reply(request(), c.REPLY, SERVER, [], options))
    (address,), (group,), (name,) = (reply.getlayer(s.DHCP6OptNTPServer, nb).ntpserver for nb in (1, 2, 3))
    assert (address.optcode, address.addr, group.optcode, group.addr) == (1, "2001:db8::123", 2, "ff05::101")
    assert (name.optcode, name.fqdn.rstrip(b".")) == (3, b"ntp.example.org")
    assert Message.decode(build_reply(request(), c.REPLY, SERVER, [], {56: b"raw"})).options[56] == b"raw"


def test_the_largest_reply_fits_into_a_datagram() -> None:
    largest = request(Relay(0, 1, 2, {18: b""}))
    largest.relays[0].options[18] = bytes(dhcp6.MAX_REQUEST - len(largest.encode()))
    leases = [IaLease(1, 56)] * (dhcp6.MAX_IA_LEASES + 1)
    ias = [Ia(c.OPT_IA_PD, iaid, leases=leases, status=4) for iaid in range(dhcp6.MAX_IAS)]
    options = dict.fromkeys(range(1000, 1020), bytes(MAX_OPTION)) | {23: bytes(16)}
    data = build_reply(parse_request(largest.encode()), c.REPLY, SERVER, ias, options)
    assert len(data) <= MAX_UDP_PAYLOAD
    assert {1000, 23} <= Message.decode(data).options.keys()


BOTH = FqdnPolicy(forward=True, reverse=True)


@pytest.mark.parametrize(
    ("policy", "flags", "name", "expected_flags", "expected_name"),
    [
        (FqdnPolicy(), "S", b"\2pc", {"N", "O"}, b"pc.lan"),
        (BOTH, "S", b"\2pc", {"S"}, b"pc.lan"),
        (BOTH, "", b"\2pc\3lan\0", set(), b"pc.lan"),
        (BOTH, "N", b"\2pc", {"N"}, b"pc.lan"),
        (FqdnPolicy(True, True, override_no_update=True), "N", b"\2pc", {"S", "O"}, b"pc.lan"),
    ],
)
def test_the_fqdn_reply_says_who_updates_dns(policy, flags, name, expected_flags, expected_name) -> None:
    """RFC 4704 4.1, 6."""
    sent = Message(c.REQUEST, 1, {39: bytes((int(s.DHCP6OptClientFQDN(flags=flags).flags),)) + name})
    option = s.DHCP6OptClientFQDN(dhcp6.pack_option(39, fqdn_reply(policy, sent.fqdn, "lan")))
    assert (set(option.flags), option.res, option.fqdn.rstrip(b".")) == (expected_flags, 0, expected_name)
