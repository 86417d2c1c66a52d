"""Scripted DHCPv4 devices, which act when a test says so. They answer no probe, so no probe hides a duplicate."""

from collections.abc import Callable, Iterable
from ipaddress import IPv4Address
from itertools import count

from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c

from .network import ANNEX, DEVICES, GATEWAY, INFINIBAND, RELAY, Device

ATTEMPTS = 5
_RETRY_S = 4
_PARAMETERS = bytes((1, 3, 6, 12, 15, 42))

# Sends a device's message to an IPv4 address, and returns the first reply that comes within a few seconds.
Wire = Callable[[Device, Message, int], Message | None]


def answers(reply: Message, request: Message) -> bool:
    """Return whether a client takes a reply for the answer. A second server's late OFFER is none to a REQUEST."""
    return reply.xid == request.xid and (reply.message_type == c.OFFER) == (request.message_type == c.DISCOVER)


class Residents:
    """The devices that have a lease, and the latest ACK of each, by name."""

    def __init__(self, wire: Wire) -> None:
        self._wire = wire
        self._xids = count(1)
        self.devices: dict[str, Device] = {}
        self.acks: dict[str, Message] = {}

    @property
    def addresses(self) -> dict[str, str]:
        return {name: str(IPv4Address(ack.yiaddr)) for name, ack in self.acks.items()}

    @property
    def awake(self) -> list[Device]:
        return [each for each in self.devices.values() if not each.sleeps]

    @property
    def asleep(self) -> list[Device]:
        return [each for each in self.devices.values() if each.sleeps]

    def move_in(self, devices: Iterable[Device] = DEVICES) -> None:
        """Boot devices, all of which must get a lease."""
        for device in devices:
            assert self.boot(device), f"{device.name} gets no address"

    def boot(self, device: Device, attempts: int = ATTEMPTS) -> str | None:
        """Begin with a DISCOVER, and return the leased address, which no other device may have."""
        offer = self._ask(device, self.message(device, c.DISCOVER), attempts=attempts)
        if offer is None:
            return None
        request = self.message(device, c.REQUEST, requested=offer.yiaddr, server=offer.server_identifier)
        request.xid = offer.xid
        ack = self._ask(device, request)
        if ack is None or ack.message_type != c.ACK:
            return None
        holders = {name for name, each in self.acks.items() if each.yiaddr == ack.yiaddr} - {device.name}
        assert not holders, f"{device.name} gets {IPv4Address(ack.yiaddr)}, which {holders} has"
        self.devices[device.name], self.acks[device.name] = device, ack
        return self.addresses[device.name]

    def renew(self, devices: Iterable[Device]) -> None:
        """Let devices ask the servers of their leases. All must keep their addresses, as in the next two methods."""
        for device in devices:
            ack = self.acks[device.name]
            self._keep(device, self.message(device, c.REQUEST, ciaddr=ack.yiaddr), ack.server_identifier)

    def rebind(self, devices: Iterable[Device]) -> None:
        for device in devices:
            self._keep(device, self.message(device, c.REQUEST, ciaddr=self.acks[device.name].yiaddr))

    def reboot(self, devices: Iterable[Device]) -> None:
        for device in devices:
            self._keep(device, self.message(device, c.REQUEST, requested=self.acks[device.name].yiaddr))

    def renew_short_leases(self) -> bool:
        """Renew the short first leases of a nearly full range. Returns True once all leases have their full time."""
        short = [each for each in self.devices.values() if self.acks[each.name].lease_time_s != each.lease_s]
        self.renew(short)
        return not short

    def release(self, device: Device) -> None:
        del self.devices[device.name]
        ack = self.acks.pop(device.name)
        server = ack.server_identifier
        self._wire(device, self.message(device, c.RELEASE, ciaddr=ack.yiaddr, server=server), server)

    def message(self, device: Device, kind: int, *, ciaddr: int = 0, requested: int = 0, server: int = 0) -> Message:
        """Return a message as a server gets it. The relay agent passes on all messages of its link, also unicasts."""
        options = {
            c.OPT_MESSAGE_TYPE: bytes((kind,)),
            c.OPT_REQUESTED_ADDRESS: requested and requested.to_bytes(4, "big"),
            c.OPT_SERVER_ID: server and server.to_bytes(4, "big"),
            c.OPT_CLIENT_ID: device.client_id,
            c.OPT_HOSTNAME: device.name.encode(),
            c.OPT_VENDOR_CLASS: device.vendor_class,
            c.OPT_PARAMETER_LIST: _PARAMETERS,
        }
        message = Message(xid=next(self._xids), htype=device.hardware_type, ciaddr=ciaddr)
        message.options = {code: value for code, value in options.items() if value}
        hardware_address = b"" if device.hardware_type == INFINIBAND else device.mac  # RFC 4390 2.1
        message.hlen, message.chaddr = len(hardware_address), hardware_address.ljust(16, b"\0")
        if device.link == ANNEX:
            port = device.port or (f"port{device.number}".encode(),)
            message.giaddr, message.hops = int(IPv4Address(RELAY)), 1
            message.options[82] = b"".join(bytes((code, len(each))) + each for code, each in enumerate(port, 1))
        elif device.is_tunnelled:
            message.giaddr, message.hops = int(IPv4Address(GATEWAY)), 1
        elif device.repeater:
            message.flags = c.FLAG_BROADCAST
        return message

    def _keep(self, device: Device, request: Message, to: int = c.BROADCAST_ADDRESS) -> None:
        reply = self._ask(device, request, to)
        lease = f"{device.name}'s request for {self.addresses[device.name]}"
        assert reply is not None, f"{lease} is not answered"
        assert (reply.message_type, reply.yiaddr) == (c.ACK, self.acks[device.name].yiaddr), f"{lease} is refused"
        self.acks[device.name] = reply

    def _ask(
        self, device: Device, message: Message, to: int = c.BROADCAST_ADDRESS, attempts: int = ATTEMPTS
    ) -> Message | None:
        for attempt in range(attempts):
            message.secs = attempt * _RETRY_S
            if reply := self._wire(device, message, to):
                return reply
        return None
