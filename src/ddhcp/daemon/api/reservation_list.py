"""The list of reservations that all nodes keep, as an operator sees and changes it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from ...core import Node, dotted
from ...durations import duration
from ...swarm import MAX_NAME_BYTES
from ..cluster.reservation_sync import ReservationSync
from ..logs.recent import RecentEvents
from .arguments import Answer, Arguments, RequestError, address_in, mac_in, text
from .health import WARNING, Problem
from .rows import ETHERNET_SIZE, host_row, mac_text

MAX_SHOWN: Final = 1000


class ReservationList:
    """Commands about the list. ``clock``: the node's."""

    def __init__(self, node: Node, hosts: ReservationSync, recent: RecentEvents, clock: Callable[[], float]) -> None:
        self._recent = recent
        self._node = node
        self._hosts = hosts
        self._clock = clock

    def rows(self, skip: int = 0) -> list[Answer]:
        """Entries from number ``skip`` on, :data:`MAX_SHOWN` at most."""
        hosts = self._hosts
        found = hosts.roster.hosts()[skip : skip + MAX_SHOWN]
        return [host_row(host, hosts.overruled.get(host.mac)) for host in found]

    def problems(self) -> list[Problem]:
        """Where the configuration of this node speaks against the list."""
        overruled = self._hosts.overruled
        if not overruled:
            return []
        mac, reason = next(iter(overruled.items()))
        return [
            Problem(
                "reservations-overruled", WARNING,
                f"{len(overruled)} reservation(s) that all nodes keep do not count at this one, such as that of "
                f"{mac_text(mac)}: {reason}. ddhcpctl reserve shows them; change the file or the list.",
            )
        ]  # fmt: skip

    def explain(self, chaddr: bytes, now: float) -> list[str]:
        """What is reserved for a device (16 bytes), and why it does not have that."""
        mac, node = chaddr[:ETHERNET_SIZE], self._node
        entry, reason = self._hosts.roster.get(mac), self._hosts.overruled.get(mac)
        if entry is not None and reason is not None:
            what = "a name" if entry.address is None else dotted(entry.address)
            return [f"Other nodes reserve {what} for it, and this one does not: {reason}."]
        host = next((host for host in node.reservations() if mac in host.hardware_addresses), None)
        if host is None or host.address is None:
            return []
        who = "This swarm" if host.is_shared else "The configuration of this node"
        why = self._why_not(chaddr, host.address, now)
        return [f"{who} reserves {dotted(host.address)} for it{f'. It does not have that now: {why}' if why else ''}."]

    def _why_not(self, chaddr: bytes, address: int, now: float) -> str:
        """Why a device does not have the address that is reserved for it, "" if nothing speaks against it."""
        inspect = self._node.inspect
        lease, present = inspect.lease(address), inspect.lease_of(chaddr)
        if lease is not None and lease.state == "leased" and lease.chaddr == chaddr:
            return ""
        if address in self._node.held():
            return "an operator holds the address back (ddhcpctl reserve)"
        if lease is not None and lease.state in ("leased", "kept", "declined"):
            what = "is in use without a lease" if lease.state == "declined" else f"is {mac_text(lease.chaddr)}'s"
            return f"the address {what}, for another {duration(max(0.0, lease.expires_at - now))} at most"
        unavailable = self._recent.latest_of("reservation-unavailable", "mac", mac_text(chaddr))
        if unavailable is not None:
            return f"when it last asked, the address could not be had ({unavailable['reason']})"
        if present is not None and present.state == "leased":
            return f"it has {dotted(present.address)}, and gets the other one soon after it renews that"
        index = self._node.config.pool.index_of(address)
        return "it has not asked anew since" if inspect.block(index, now) is None else ""

    def reserve(self, arguments: Arguments) -> Answer:
        """Enter a device. What is not given stays as it is."""
        mac = mac_in(arguments, "mac")
        address = address_in(arguments, "address") if arguments.get("address") is not None else None
        given = text(arguments, "name", MAX_NAME_BYTES)
        if not given.isascii() or " " in given:
            raise RequestError(f"{given!r} is no host name; write it with letters from a to z, digits and hyphens")
        name = given.encode()
        before = self._hosts.roster.get(mac)
        if before is not None:
            address, name = before.address if address is None else address, name or before.name
        if address is None and not name:
            raise RequestError('"address" or "name" has to say what to reserve')
        if address is not None:
            self._check_free(address, mac)
        self._hosts.change(mac, address, name, self._clock())
        return {"shared": self.rows()}

    def _check_free(self, address: int, mac: bytes) -> None:
        """Raise RequestError if an address cannot be reserved for a device."""
        taken = next((host for host in self._node.reservations() if host.address == address), None)
        if taken is None and self._node.inspect.is_reserved(address):
            raise RequestError(f"{dotted(address)} is a server's or a router's, or held back", "conflict")
        if taken is not None and mac not in taken.hardware_addresses:
            raise RequestError(f"{dotted(address)} is reserved for {taken.name} already", "conflict")

    def unreserve(self, arguments: Arguments) -> Answer:
        """Remove a device."""
        mac = mac_in(arguments, "mac")
        if self._hosts.roster.get(mac) is None:
            raise RequestError(f"{mac_text(mac)} is not in the list of reservations that all nodes keep", "not-found")
        self._hosts.change(mac, None, b"", self._clock(), is_removed=True)
        return {"shared": self.rows()}
