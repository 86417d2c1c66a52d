"""The fuzz targets of DHCPv6, and their seeds."""

import random
import re
from dataclasses import replace

from fuzz_source import Source

from ddhcp import dhcp6
from ddhcp.core import events as e
from ddhcp.core.ipv6.prefix import Prefix, Range6
from ddhcp.core.policy import Policy, PrefixPool, Profile, Reservation, Subnet6
from ddhcp.dhcp import FqdnPolicy
from ddhcp.dhcp6 import Ia, IaLease, Message, Relay, options
from ddhcp.dhcp6 import constants as c
from support.dhcp6 import Lan6

LINK, RELAYED_LINK, PREFIXES = 0x20010DB8_0001 << 80, 0x20010DB8_0002 << 80, 0x20010DB8_1000 << 80
LINK_LOCAL = 0xFE80 << 112
SERVER_ID = b"\0\4" + b"server's DUID..."
_UPDATES = FqdnPolicy(forward=True, reverse=True)
MAX_STEPS = 60
_SLOT = re.compile(r"2(2[4-9]|[345]\d)(\.\d+){3}")

Holder = tuple[bytes, int, int]
"""DUID, option code and IAID."""


def _duid(number: int) -> bytes:
    return b"\0\3\0\1\2\0\0\0\0" + bytes((number,))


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
            c.OPT_CLIENT_ID: _duid(number),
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
    own = {c.OPT_CLIENT_ID: _duid(2), c.OPT_IA_ADDRESS: (LINK + 0x999).to_bytes(16, "big") + b"\0\0\0\x3c" * 2}
    found.append(
        Message(c.ADDR_REG_INFORM, 1, own | {c.OPT_CLIENT_FQDN: b"\1\4host"}, [], [Relay(0, LINK + 9, LINK + 0x999)])
    )
    return [message.encode() for message in found]


_SUBNETS = (
    Subnet6(
        Prefix(LINK, 64),
        ranges=(Range6(LINK + 0x100, LINK + 0x103),),
        prefix_pools=(PrefixPool(Prefix(PREFIXES, 54), 56),),
    ),
    Subnet6(Prefix(RELAYED_LINK, 64), prefix_pools=(PrefixPool(Prefix(PREFIXES + (1 << 80), 48), 56),)),
)
_HOST = Reservation(duids=(_duid(1),), address6=LINK + 0x101, prefix6=Prefix(PREFIXES + (1 << 72), 56))
_POLICY = Policy(subnets6=_SUBNETS, rapid_commit=True, everyone=Profile(options6={23: bytes(16)}))
_EDITS = (
    {"subnets6": _SUBNETS, "reservations": ()},
    {"subnets6": _SUBNETS, "reservations": (_HOST,)},
    {"subnets6": _SUBNETS[1:], "reservations": ()},
    {"subnets6": (), "reservations": ()},
    {"subnets6": (), "followed6": (Subnet6(Prefix(0, 64)),), "reservations": (replace(_HOST, address6=0x101),)},
    {
        "subnets6": (Subnet6(Prefix(LINK, 64), prefix_pools=(PrefixPool(Prefix(PREFIXES, 54), 55),)),),
        "reservations": (),
    },
)
_NAMED = {
    c.OPT_IA_NA: [(each, 128) for each in (0, LINK, LINK + 2, LINK + 0x100, LINK + 0x101, RELAYED_LINK + 9, 1)],
    c.OPT_IA_PD: [(0, 0), (0, 60), (LINK + 0x100, 128), (PREFIXES, 55), (PREFIXES, 56), (PREFIXES + 1, 56), (1, 0)],
}


def _check_output(lan: Lan6) -> None:
    """Check that log events are printable and show no slot as an IPv4 address, and forget the output."""
    for _, log in lan.logs:
        assert repr(log.fields).isprintable()
        assert not _SLOT.fullmatch(str(log.fields.get("address"))), log
    assert not any(_SLOT.fullmatch(each) for _, arguments in lan.hooks for each in arguments)
    for output in (lan.logs, lan.hooks, lan.answers6):
        output.clear()


class NodeTarget:
    """Passes each input to one long-running node. :data:`SERVER_ID` in it stands for the node's DUID."""

    def __init__(self) -> None:
        self._lan = Lan6(1, policy=replace(_POLICY, reservations=(_HOST,)))
        self._server_id = self._lan.client().send(c.SOLICIT).server_id

    def __call__(self, data: bytes) -> None:
        lan, node = self._lan, self._lan.nodes[0]
        received = node.statistics()["dhcp6.recv_pkg"]
        lan.feed(0, e.Dhcp6Received("client0", data.replace(SERVER_ID, self._server_id), LINK_LOCAL + 9, 546, True))
        lan.run_for(0.5)
        assert node.statistics()["dhcp6.recv_pkg"] == received + 1
        assert all(reply.server_id == self._server_id for _, reply in lan.answers6)
        _check_output(lan)


class Session:
    """Plays client messages, edits, crashes and pauses to one server or two. No two IAs may hold the same address."""

    def __init__(self, source: Source) -> None:
        self._lan = Lan6(1 + source.flag(), policy=_POLICY, has_ipv4=source.flag(), lease_time_s=300)
        self._server_id = SERVER_ID
        self._held: dict[Holder, tuple[IaLease, float]] = {}  # with the end of its lifetime
        self._offered: dict[Holder, IaLease] = {}
        self.granted = 0

    def play(self, source: Source) -> None:
        lan = self._lan
        for _ in range(MAX_STEPS):
            if not source:
                break
            match source.below(8):
                case 0:
                    lan.run_for(source.pick((1, 15, 130, 310)))
                case 1:
                    lan.edit(**source.pick(_EDITS))
                case 2:
                    lan.restart(source.below(len(lan.nodes)))
                    lan.run_for(source.pick((0, 10)))
                case _:
                    self._exchange(self._request(source))
            _check_output(lan)
        for node in lan.nodes:
            node.check_invariants()

    def _request(self, source: Source) -> Message:
        kind, duid = source.pick(c.REQUEST_TYPES), _duid(source.below(6))
        sent = {c.OPT_CLIENT_ID: duid} | ({c.OPT_RAPID_COMMIT: b""} if source.flag() else {})
        if kind in (c.REQUEST, c.RENEW, c.RELEASE, c.DECLINE):
            sent[c.OPT_SERVER_ID] = self._server_id
        relays = source.pick(([], [], [Relay(0, RELAYED_LINK + 1, LINK_LOCAL + 9)], [Relay(0, 1, 0)]))
        ias = [Ia(source.pick((c.OPT_IA_NA, c.OPT_IA_PD)), source.below(2)) for _ in range(source.below(4))]
        for ia in ias:
            own = self._offered.get((duid, ia.kind, ia.iaid))
            others = [x for holder, x in self._offered.items() if holder[1] == ia.kind]
            choices = [*(IaLease(*each) for each in _NAMED[ia.kind]), *others]
            ia.leases = [own] * bool(own and not source.flag()) + [source.pick(choices) for _ in range(source.below(3))]
        return Message(kind, self._lan.rng.getrandbits(24), sent, ias, relays)

    def _exchange(self, request: Message) -> None:
        now, duid = self._lan.now, request.client_id
        if request.kind != c.INFORMATION_REQUEST:  # any of these may end a binding without a word to the client
            for ia in request.ias:
                self._held.pop((duid, ia.kind, ia.iaid), None)
        for reply in self._lan.send6(request)[:1]:
            self._server_id = reply.server_id
            assert {(x.kind, x.iaid) for x in reply.ias} <= {(x.kind, x.iaid) for x in request.ias}
            for ia in reply.ias:
                assert ia.t1_s <= ia.t2_s
                for lease in [each for each in ia.leases if each.valid_s]:
                    assert lease.preferred_s <= lease.valid_s
                    self._offered[duid, ia.kind, ia.iaid] = lease
                    if reply.kind == c.REPLY:
                        self._grant((duid, ia.kind, ia.iaid), lease, now)

    def _grant(self, holder: Holder, lease: IaLease, asked_at: float) -> None:
        for other, (held, ends_at) in self._held.items():
            shift = c.ADDRESS_BITS - min(held.length, lease.length)
            is_overlapping = held.address >> shift == lease.address >> shift
            assert not is_overlapping or ends_at <= self._lan.now, (holder, lease, other, held)
        self._held[holder] = lease, asked_at + lease.valid_s
        self.granted += 1


def fuzz_session(data: bytes) -> None:
    """Play the sequence of events that ``data`` describes."""
    source = Source(data)
    Session(source).play(source)


def sessions() -> list[bytes]:
    """Return sequences of events. Any bytes are one."""
    return [random.Random(seed).randbytes(400) for seed in range(4)]
