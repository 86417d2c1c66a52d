"""A DHCPv6 client of a conversation: what it holds, and how it and its relay agents spell their messages."""

from conversations.v6.script import Device
from conversations.v6.site import LOCAL, ROUTER, Lease, address
from ddhcp.dhcp6 import Ia, IaLease, Message, Relay
from ddhcp.dhcp6 import constants as c

REQUESTED = (c.OPT_DNS_SERVERS, c.OPT_DOMAIN_SEARCH, c.OPT_SOL_MAX_RT)
LINK_LOCAL = 0xFE80 << 112
HINTED_LENGTH = 60
_NAMING_A_SERVER = (c.REQUEST, c.RENEW, c.RELEASE, c.DECLINE)

Holdings = dict[tuple[int, int], Lease | None]
"""What each IA has, by its option code and IAID."""


class Client:
    def __init__(self, device: Device, number: int) -> None:
        self.device, self.link = device, device.link
        self.address = LINK_LOCAL + 0x100 + number
        self.mac = bytes((2, 0, 0, 0, 6, number))
        self.leases: Holdings = dict.fromkeys(device.ias)
        self.server_id = b""
        self.xid = number << 16

    def has(self, oddity: str) -> bool:
        return oddity in self.device.oddities

    def message(self, kind: int, named: Holdings) -> Message:
        """Return a new message, as it reaches the servers."""
        self.xid += 1
        options = {c.OPT_CLIENT_ID: bytes.fromhex(self.device.duid.replace(":", "")), c.OPT_ELAPSED_TIME: bytes(2)}
        if kind in _NAMING_A_SERVER:
            options[c.OPT_SERVER_ID] = self.server_id
        if kind not in (c.CONFIRM, c.RELEASE, c.DECLINE):
            options |= self._wishes(kind)
        if self.has("unknown options"):
            options |= {65001: b"", 20: b"", c.OPT_VENDOR_CLASS: b"\0\0\1\x37\0\x08MSFT 5.0"}
        ias = [self._ia(kind, *key, lease) for key, lease in named.items()]
        return Message(kind, self.xid, options, ias, self._relays())

    def _wishes(self, kind: int) -> dict[int, bytes]:
        codes = range(21, 90) if self.has("long option request") else REQUESTED
        options = {} if self.has("no option request") else {c.OPT_ORO: b"".join(each.to_bytes(2) for each in codes)}
        if kind == c.SOLICIT and self.has("rapid commit"):
            options[c.OPT_RAPID_COMMIT] = b""
        if kind == c.SOLICIT and self.has("temporary addresses"):
            options[c.OPT_IA_TA] = bytes(4)
        if kind != c.INFORMATION_REQUEST and self.has("FQDN"):
            options[c.OPT_CLIENT_FQDN] = b"\1\2pc"
        return options

    def _ia(self, message_kind: int, kind: int, iaid: int, lease: Lease | None) -> Ia:
        if lease is None and message_kind == c.SOLICIT and kind == c.OPT_IA_PD and self.has("length hint"):
            lease = (0, HINTED_LENGTH)
        if lease is None and message_kind == c.SOLICIT and self.has("zero address as hint"):
            lease = (0, 128 if kind == c.OPT_IA_NA else 0)
        times = (3600, 5400, 7200, 7500) if self.has("suggests lifetimes") else (0, 0, 0, 0)  # as dhclient does
        return Ia(kind, iaid, *times[:2], [IaLease(*lease, *times[2:])] if lease else [])

    def _relays(self) -> list[Relay]:
        """Return the relay agents on the way, outermost first."""
        links = [0] * self.has("switch")  # a lightweight relay agent (RFC 6221)
        if self.link != LOCAL or self.has("relayed on the server's link"):
            links += [address(self.link, ROUTER), *[address(8, ROUTER)] * self.has("nested relays")]
        relays = [Relay(hops, link, self.address, {18: b"port %d" % hops}) for hops, link in enumerate(links)]
        if relays and self.has("relay options"):
            relays[0].options |= {37: b"\0\0\0\x09rack", 38: b"subscriber", 79: b"\0\1" + self.mac}
        return relays[::-1]
