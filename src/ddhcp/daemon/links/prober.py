"""Send ARP probes (RFC 5227) on a client interface."""

from __future__ import annotations

import socket
import struct

from ...core.effects import ProbeAddress
from ...core.events import AddressProbed
from .datagrams import SendQueue
from .interfaces import Interface

_ETH_P_ARP = 0x0806
_ARP = struct.Struct("!HHBBH6sI6sI")
_ETHERNET = struct.Struct("!6s6sH")
_FRAME_SIZE = _ETHERNET.size + _ARP.size
_REQUEST, _REPLY = 1, 2
_IPV4 = 0x0800
_BROADCAST = b"\xff" * 6
_BATCH = 64  # probes sent with one system call


class Prober:
    """Sends ARP probes on one client interface. Raises OSError if the socket cannot be opened.

    It exists only while probes are outstanding, so that other ARP traffic does not wake the daemon.
    """

    def __init__(self, interface: Interface) -> None:
        self._interface = interface
        self._pending: dict[int, float] = {}  # address -> reply deadline
        self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, 0)
        try:
            self._socket.bind((interface.name, _ETH_P_ARP))
        except OSError:
            self._socket.close()
            raise
        self._requests = SendQueue(self._socket, _BATCH, _FRAME_SIZE)

    def fileno(self) -> int:
        """The descriptor to watch."""
        return self._socket.fileno()

    def probe(self, effect: ProbeAddress, now: float) -> None:
        """Queue a probe for :meth:`flush`."""
        self._pending[effect.address] = now + effect.timeout_s
        self._requests.add(probe_frame(self._interface.mac or bytes(6), effect.address))

    def flush(self) -> list[OSError]:
        """Send the queued probes and return the errors."""
        return self._requests.flush()

    def receive(self, now: float) -> AddressProbed | None:
        """The next reply to a pending probe, None if there is none yet. Raises OSError."""
        while True:
            try:
                frame = self._socket.recv(_FRAME_SIZE)
            except BlockingIOError:
                return None
            user = user_of(frame, self._interface.mac or b"")
            if user is not None and self._pending.get(user[0], 0.0) >= now:
                del self._pending[user[0]]
                return AddressProbed(self._interface.name, user[0], True, user[1])

    def is_done(self, now: float) -> bool:
        """Return whether no probe is outstanding."""
        self._pending = {address: until for address, until in self._pending.items() if until >= now}
        return not self._pending

    def close(self) -> None:
        """Close the socket."""
        self._socket.close()


def probe_frame(mac: bytes, address: int) -> bytes:
    """Build an ARP probe (RFC 5227 2.1.1). Its sender address is 0.0.0.0, so it updates no ARP cache."""
    arp = _ARP.pack(1, _IPV4, 6, 4, _REQUEST, mac, 0, bytes(6), address)
    return _ETHERNET.pack(_BROADCAST, mac, _ETH_P_ARP) + arp


def user_of(frame: bytes, own_mac: bytes) -> tuple[int, bytes] | None:
    """Return the IP address that an ARP frame's sender uses or probes (RFC 5227 2.1.1), and its MAC address.

    Returns None for this host's own frames and for anything but Ethernet ARP.
    """
    if len(frame) < _FRAME_SIZE:
        return None
    _, _, ethertype = _ETHERNET.unpack_from(frame)
    hardware, protocol, hardware_size, protocol_size, operation, sender_mac, sender, _, target = _ARP.unpack_from(
        frame, _ETHERNET.size
    )
    is_arp = (ethertype, hardware, protocol, hardware_size, protocol_size) == (_ETH_P_ARP, 1, _IPV4, 6, 4)
    if not is_arp or sender_mac == own_mac or operation not in (_REQUEST, _REPLY):
        return None
    if sender:
        return sender, sender_mac
    return (target, sender_mac) if operation == _REQUEST else None
