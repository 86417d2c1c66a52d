"""Look up a client's host name, preferring its reservation to the name it sent."""

from __future__ import annotations

from operator import attrgetter

from ..core.clients.classification.reservations import ReservationIndex
from ..core.host_table import HostTable
from ..core.pool import FIRST_SLOT
from ..core.records import StoredLease
from ..dhcp import Message, keys
from ..dhcp import constants as c

_DUID_PREFIX = b"\xff\0\0\0\0"  # makes a DUID a client identifier (RFC 4361 6.1)


class HostNames:
    """Maps leases to host names, matching reservations as the server does."""

    def __init__(self, hosts: HostTable) -> None:
        self._hosts = ReservationIndex(hosts) if any(map(attrgetter("hostname"), hosts.reservations)) else None
        self._by_address = hosts.by_address
        self._by_address6 = {each.address6: each for each in hosts.special if each.address6 is not None}

    @property
    def has_any(self) -> bool:
        """Whether any host reservation has a host name."""
        return self._hosts is not None

    def configured(self, lease: StoredLease) -> bytes:
        """Return the host name reserved for a lease's client, or b""."""
        if self._hosts is None:
            return b""
        if lease.address >= FIRST_SLOT:
            return self._configured6(self._hosts, lease)
        host = self._by_address.get(lease.address)
        if host is not None and host.recognises(lease.identity, lease.chaddr):
            return host.hostname
        request = keys.message_of(lease.identity, lease.chaddr)
        request.options[c.OPT_HOSTNAME] = lease.hostname
        host = self._hosts.of(request)
        return host.hostname if host is not None else b""

    def _configured6(self, hosts: ReservationIndex, lease: StoredLease) -> bytes:
        binding = lease.binding6
        if (host := self._by_address6.get(binding.address)) is not None and not binding.is_prefix:
            is_listed = binding.duid in host.duids or binding.mac in host.hardware_addresses
            if is_listed or not binding.mac or host.ports or host.hostnames:  # else it had the address before the host
                return host.hostname
        options = {c.OPT_HOSTNAME: lease.hostname, c.OPT_CLIENT_ID: _DUID_PREFIX + binding.duid}
        port = {c.RELAY_CIRCUIT_ID: binding.interface_id, c.RELAY_REMOTE_ID: binding.remote_id}
        host = hosts.of(Message(chaddr=binding.mac.ljust(c.CHADDR_SIZE, b"\0"), options=options), relay=port)
        return host.hostname if host is not None else b""

    def of(self, lease: StoredLease) -> bytes:
        """Return the host name of a lease's client: the reserved one, else the one that it sent, else b""."""
        return self.configured(lease) or lease.hostname
