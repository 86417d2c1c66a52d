"""A device that speaks DHCP with its oddities, directly or through a relay agent."""

from conversations.v4.script import Device
from conversations.v4.servers import EVERYBODY, Packet
from conversations.v4.site import INTERFACES, RELAYED, ROUTER, address
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c

REQUESTED = bytes((1, 3, 6, 15, 42))
_EXTRA_OPTIONS = {
    "long parameter list": (55, REQUESTED + bytes((2, 12, 26, 28, 33, 43, 44, 51, 54, 58, 59, 66, 67, 119, 121, 252))),
    "asks for a short lease": (51, (3000).to_bytes(4)),
    "asks for a long lease": (51, (7_776_000).to_bytes(4)),  # 90 days, as Apple's clients do
    "small maximum size": (57, (576).to_bytes(2)),
}


class Client:
    """``address``, ``server``: of its latest lease. ``is_up``: whether it uses that address now."""

    def __init__(self, device: Device, number: int) -> None:
        self.device, self._number = device, number
        self.mac = bytes.fromhex(device.mac.replace(":", ""))
        self.network, self.identifier = device.network, device.identifier
        self.chaddr, self.hardware_type = self.mac, 1  # as servers see them
        self.address = self.server = 0
        self.is_up = False
        self.xid = number << 16

    def has(self, oddity: str) -> bool:
        return oddity in self.device.oddities

    @property
    def interface(self) -> str:
        return next((name for name, network in INTERFACES.items() if network == self.network), "eth0")

    @property
    def relay(self) -> int:
        is_relayed = self.network in RELAYED or self.has("relayed on the server's link")
        return address(self.network, ROUTER) if is_relayed else 0

    @property
    def client_id(self) -> bytes:
        return {
            "none": b"",
            "MAC": b"\1" + self.mac,
            "DUID": b"\xff" + self._number.to_bytes(4) + b"\0\3\0\1" + self.mac,
            "text": b"\0host%d" % self._number,
        }[self.identifier]

    def _options(self, kind: int) -> dict[int, bytes]:
        name, options = b"host%d" % self._number, {61: self.client_id}
        if kind not in (c.RELEASE, c.DECLINE):
            options |= {55: b"" if self.has("no parameter list") else REQUESTED, 60: self.device.vendor.encode()}
            extra = _EXTRA_OPTIONS | {
                "host name": (12, name),
                "host name with NUL": (12, name + b"\0"),
                "FQDN": (81, b"\0\0\0" + name),
            }
            options |= dict(extra[each] for each in self.device.oddities if each in extra)
        if kind == c.INFORM:
            options.pop(51, None)
        rapid = {80: b""} if kind == c.DISCOVER and self.has("rapid commit") else {}
        return {code: value for code, value in options.items() if value} | rapid

    def packet(self, kind: int, *, ciaddr: int = 0, wanted: int = 0, server: int = 0, to: int = EVERYBODY) -> Packet:
        """Build a message of the current transaction. ``wanted``, ``server``: options 50 and 54."""
        options = {code: value.to_bytes(4) for code, value in ((50, wanted), (54, server)) if value}
        options |= self._options(kind)
        options = options | {53: bytes((kind,))} if self.has("type last") else {53: bytes((kind,))} | options
        giaddr = self.relay if to == EVERYBODY else 0
        if giaddr and self.has("option 82"):
            options[82] = b"\1\5port%d" % self._number
        message = Message(
            xid=self.xid,
            secs=0x0400 if self.has("large secs") else 0,  # 4 s in the wrong byte order
            flags=c.FLAG_BROADCAST if self.has("broadcast flag") and not ciaddr else 0,
            hops=int(bool(giaddr)),
            ciaddr=ciaddr,
            giaddr=giaddr,
            htype=self.hardware_type,
            chaddr=self.chaddr.ljust(16, b"\x5a" if self.has("junk after chaddr") else b"\0"),
            options=options,
        )
        if self.has("no hardware address"):  # InfiniBand, RFC 4390
            message.htype, message.hlen, message.chaddr = 32, 0, bytes(16)
            message.flags = 0 if ciaddr else c.FLAG_BROADCAST
        payload = message.encode()[: -1 if self.has("no end option") else None]
        payload = payload if self.has("unpadded") else payload.ljust(300, b"\0")
        if giaddr:
            return Packet(self.interface, payload, giaddr, address(INTERFACES[self.interface], 1), is_relayed=True)
        return Packet(self.interface, payload, ciaddr if self.is_up else 0, to)
