"""Generated DHCPv6 messages, and their translation for scapy, which judges the codec."""

from ipaddress import IPv6Address

from hypothesis import strategies as st
from scapy.layers import dhcp6 as s
from scapy.packet import Packet, Raw

from ddhcp.dhcp6 import MAX_RELAYS, Ia, IaLease, Message, Relay
from ddhcp.dhcp6 import constants as c

CLIENT, SERVER = bytes.fromhex("00030001020000000001"), b"\0\4" + bytes(range(16))

_addresses, _words = st.integers(0, (1 << 128) - 1), st.integers(0, c.INFINITY)
_options = st.dictionaries(st.integers(200, 0xFFFF), st.binary(max_size=300), max_size=3)


def _ias(kind: int, lengths: st.SearchStrategy[int]) -> st.SearchStrategy[Ia]:
    leases = st.lists(st.builds(IaLease, _addresses, lengths, _words, _words), max_size=3)
    return st.builds(Ia, st.just(kind), _words, _words, _words, leases, st.none() | st.integers(0, 9))


IAS = st.lists(_ias(c.OPT_IA_NA, st.just(128)) | _ias(c.OPT_IA_PD, st.integers(0, 128)), max_size=4)
RELAYS = st.lists(st.builds(Relay, st.integers(0, 255), _addresses, _addresses, _options), max_size=MAX_RELAYS)
MESSAGES = st.builds(Message, st.integers(1, 11), st.integers(0, 0xFFFFFF), _options, IAS, RELAYS)


def number(text: str) -> int:
    return int(IPv6Address(text))


def _scapy_ia(ia: Ia) -> Packet:
    inner = [
        s.DHCP6OptIAAddress(addr=str(IPv6Address(x.address)), preflft=x.preferred_s, validlft=x.valid_s)
        if ia.kind == c.OPT_IA_NA
        else s.DHCP6OptIAPrefix(
            prefix=str(IPv6Address(x.address)), plen=x.length, preflft=x.preferred_s, validlft=x.valid_s
        )
        for x in ia.leases
    ]
    if ia.status is not None:
        inner.append(s.DHCP6OptStatusCode(statuscode=ia.status, statusmsg=c.STATUS_TEXTS.get(ia.status, "")))
    if ia.kind == c.OPT_IA_NA:
        return s.DHCP6OptIA_NA(iaid=ia.iaid, T1=ia.t1_s, T2=ia.t2_s, ianaopts=inner)
    return s.DHCP6OptIA_PD(iaid=ia.iaid, T1=ia.t1_s, T2=ia.t2_s, iapdopt=inner)


def _scapy_options(options: dict[int, bytes]) -> bytes:
    return b"".join(bytes(s.DHCP6OptUnknown(optcode=code, data=value)) for code, value in options.items())


def scapy_bytes(message: Message) -> bytes:
    """Return the message as scapy encodes it."""
    data = bytes(s.DHCP6(msgtype=message.kind, trid=message.xid)) + _scapy_options(message.options)
    data += b"".join(bytes(_scapy_ia(ia)) for ia in message.ias)
    level = s.DHCP6_RelayReply if message.kind in (2, 7, 10) else s.DHCP6_RelayForward
    for relay in reversed(message.relays):
        link, peer = str(IPv6Address(relay.link_address)), str(IPv6Address(relay.peer_address))
        header = bytes(level(hopcount=relay.hop_count, linkaddr=link, peeraddr=peer))
        data = header + _scapy_options(relay.options) + bytes(s.DHCP6OptRelayMsg(message=Raw(data)))
    return data
