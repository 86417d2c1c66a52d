"""The messages of ``devices.py`` in DHCPv4 and DHCPv6, as they reach a server: directly, or through a relay agent."""

from dataclasses import dataclass
from enum import Enum, auto
from typing import NamedTuple, Protocol

from ddhcp import dhcp, dhcp6
from ddhcp.dhcp import constants as c
from ddhcp.dhcp6 import constants as c6
from ddhcp.primitives.identifiers import NO_ADDRESS, Address

_BOOTP_SIZE = 300  # RFC 1542 2.1
_DUID_LL = b"\0\3\0\1"  # of Ethernet
_LINK_LOCAL = 0xFE80 << 112


class Kind(Enum):
    """The meaning of a server's message, in DHCPv4's terms."""

    OFFER = auto()
    ACK = auto()
    NAK = auto()


_KINDS = {c.OFFER: Kind.OFFER, c.ACK: Kind.ACK, c.NAK: Kind.NAK}


class Identity(NamedTuple):
    """A device's MAC address, and the six bytes from which its client identifier or DUID is made."""

    mac: bytes
    name: bytes

    @property
    def link_local(self) -> int:
        """The device's IPv6 address on its link."""
        return _LINK_LOCAL | int.from_bytes(self.mac)


class Offer(NamedTuple):
    """An address, and the identifier of the server that offers or grants it."""

    address: int
    server: bytes
    preference: int = 0


class Answer(NamedTuple):
    """A server's message."""

    kind: Kind
    xid: int
    offer: Offer


class Dialect(Protocol):
    """One version of DHCP. ``relay``: the relay agent's address on the devices' link, or 0."""

    is_ipv6: bool
    relay: int

    def discover(self, sender: Identity, xid: int) -> bytes:
        """Return a DISCOVER or Solicit."""

    def request(self, sender: Identity, xid: int, offer: Offer) -> bytes:
        """Return the request for an offered address; without a server, that of INIT-REBOOT."""

    def renewal(self, sender: Identity, xid: int, lease: Offer) -> bytes:
        """Return the renewal of a lease."""

    def read(self, payload: bytes) -> Answer | None:
        """Return what a datagram means to a device, if anything."""


@dataclass(slots=True)
class Dhcp4:
    """DHCPv4. A renewal is a unicast, and so passes no relay agent."""

    relay: int = 0
    wants_broadcasts: bool = False
    is_ipv6: bool = False

    def discover(self, sender: Identity, xid: int) -> bytes:
        """Return a DISCOVER."""
        return self._encode(c.DISCOVER, sender, xid, {})

    def request(self, sender: Identity, xid: int, offer: Offer) -> bytes:
        """Return a REQUEST of the state SELECTING; without a server, of INIT-REBOOT."""
        options: dict[int, bytes] = {c.OPT_REQUESTED_ADDRESS: offer.address.to_bytes(4)}
        if offer.server:
            options[c.OPT_SERVER_ID] = offer.server
        return self._encode(c.REQUEST, sender, xid, options)

    def renewal(self, sender: Identity, xid: int, lease: Offer) -> bytes:
        """Return a REQUEST of the state RENEWING."""
        return self._encode(c.REQUEST, sender, xid, {}, Address(lease.address))

    def _encode(
        self, kind: int, sender: Identity, xid: int, more: dict[int, bytes], ciaddr: Address = NO_ADDRESS
    ) -> bytes:
        options = {c.OPT_MESSAGE_TYPE: bytes((kind,)), c.OPT_CLIENT_ID: b"\1" + sender.name, **more}
        options[c.OPT_PARAMETER_LIST] = bytes((c.OPT_SUBNET_MASK, c.OPT_ROUTER, c.OPT_DNS))
        message = dhcp.Message(xid=xid, chaddr=sender.mac.ljust(c.CHADDR_SIZE, b"\0"), ciaddr=ciaddr, options=options)
        if not ciaddr:
            message.giaddr = Address(self.relay)
            message.hops = 1 if self.relay else 0
            message.flags = c.FLAG_BROADCAST if self.wants_broadcasts else 0
        return message.encode(min_size=_BOOTP_SIZE)

    def read(self, payload: bytes) -> Answer | None:
        """Return an OFFER, ACK or NAK."""
        try:
            message = dhcp.Message.decode(payload)
        except dhcp.DecodeError:
            return None
        kind = _KINDS.get(message.message_type or 0)
        return kind and Answer(kind, message.xid, Offer(message.yiaddr, message.options.get(c.OPT_SERVER_ID, b"")))


@dataclass(slots=True)
class Dhcp6:
    """DHCPv6, for one address."""

    relay: int = 0
    is_ipv6: bool = True

    def discover(self, sender: Identity, xid: int) -> bytes:
        """Return a Solicit."""
        return self._encode(c6.SOLICIT, sender, xid, None)

    def request(self, sender: Identity, xid: int, offer: Offer) -> bytes:
        """Return a Request."""
        return self._encode(c6.REQUEST, sender, xid, offer)

    def renewal(self, sender: Identity, xid: int, lease: Offer) -> bytes:
        """Return a Renew."""
        return self._encode(c6.RENEW, sender, xid, lease)

    def _encode(self, kind: int, sender: Identity, xid: int, offer: Offer | None) -> bytes:
        options = {c6.OPT_CLIENT_ID: _DUID_LL + sender.name, c6.OPT_ELAPSED_TIME: bytes(2)}
        ia = dhcp6.Ia(c6.OPT_IA_NA, 1)
        if offer is not None:
            options[c6.OPT_SERVER_ID] = offer.server
            ia.leases = [dhcp6.IaLease(offer.address, 128)]
        relays = [dhcp6.Relay(0, self.relay, sender.link_local)] if self.relay else []
        return dhcp6.Message(kind, xid, options, [ia], relays).encode()

    def read(self, payload: bytes) -> Answer | None:
        """Return a Reply, as a NAK if it has no address, or an Advertise that has one (RFC 8415 18.2.9)."""
        try:
            message = dhcp6.Message.decode(payload)
        except dhcp.DecodeError:
            return None
        address = next((lease.address for ia in message.ias for lease in ia.leases if lease.valid_s), 0)
        offer = Offer(address, message.server_id, int.from_bytes(message.options.get(c6.OPT_PREFERENCE, b"")))
        if message.kind == c6.REPLY:
            return Answer(Kind.ACK if address else Kind.NAK, message.xid, offer)
        return Answer(Kind.OFFER, message.xid, offer) if message.kind == c6.ADVERTISE and address else None
