"""Find a client's reservation by its identifiers and its subnet."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from ....dhcp import Message
from ....dhcp import constants as c
from ....primitives.identifiers import HOME_SCOPE, Address, ScopeNumber
from ...policy import Reservation, port_key

_MAC_SIZE = 6
ELSEWHERE = ScopeNumber(-1)  # the scope of a host whose addresses are all of the other family


class _Identifiers:
    """Maps one kind of client identifier to reservation numbers.

    Among several matches, one with an address in the client's subnet wins, then one without an address, then the first.
    """

    __slots__ = ("_anywhere", "_by_scope")

    def __init__(self) -> None:
        self._anywhere: dict[bytes, int] = {}
        self._by_scope: dict[tuple[ScopeNumber, bytes], int] = {}

    def __bool__(self) -> bool:
        return bool(self._anywhere or self._by_scope)

    def add(self, identifier: bytes, number: int, scope: ScopeNumber | None) -> None:
        """Index a reservation. ``scope``: the scope of its address, None if it has no address."""
        if scope is None:
            self._anywhere[identifier] = number
        else:
            self._anywhere.setdefault(identifier, number)
            self._by_scope[scope, identifier] = number

    def add_in(self, identifier: bytes, number: int, scope: ScopeNumber) -> None:
        """Add a reservation that applies in one subnet only."""
        self._by_scope.setdefault((scope, identifier), number)

    def find(self, identifier: bytes, scope: ScopeNumber) -> int | None:
        return self._by_scope.get((scope, identifier), self._anywhere.get(identifier))


class _Hosts:
    """Maps all kinds of client identifier to reservation numbers."""

    def __init__(self) -> None:
        self._by_mac, self._by_client_id = _Identifiers(), _Identifiers()
        self._by_duid, self._by_name = _Identifiers(), _Identifiers()
        self._by_port = _Identifiers()

    def add(self, host: Reservation, number: int, scope: ScopeNumber | None, only: list[ScopeNumber | None]) -> None:
        """Index a reservation. ``scope``: that of its address. ``only``: the subnets to which it is limited."""
        for index, identifiers in (
            (self._by_mac, host.hardware_addresses),
            (self._by_client_id, host.client_ids),
            (self._by_duid, host.duids),
            (self._by_port, tuple(host.ports)),
            (self._by_name, tuple(name.lower() for name in host.hostnames)),
        ):
            for identifier in identifiers:
                if not only:
                    index.add(identifier, number, scope)
                for subnet in only:
                    if subnet is not None:
                        index.add_in(identifier, number, subnet)

    def find(self, request: Message, scope: ScopeNumber, relay: Mapping[int, bytes] | None) -> int | None:
        found = self._by_mac.find(request.chaddr[:_MAC_SIZE], scope)
        if found is None and self._by_client_id:
            # The default client identifier is the hardware type and address (RFC 2132 9.14).
            client_id = request.client_id or bytes((request.htype,)) + request.hardware_address
            found = self._by_client_id.find(client_id, scope)
        if found is None and self._by_duid:
            found = self._by_duid.find(request.duid or b"", scope)
        if relay and self._by_port:
            circuit_id, remote_id = relay.get(c.RELAY_CIRCUIT_ID, b""), relay.get(c.RELAY_REMOTE_ID, b"")
            for port in (port_key(circuit_id, remote_id), port_key(circuit_id, b""), port_key(b"", remote_id)):
                if found is None:
                    found = self._by_port.find(port, scope)
        if found is None and self._by_name:
            found = self._by_name.find(request.name.lower(), scope)
        return found


class ReservationIndex:
    """Indexes reservations by all client identifiers. ``scope_at`` maps an address to its subnet."""

    def __init__(
        self,
        reservations: Sequence[Reservation],
        scope_at: Callable[[Address], ScopeNumber | None] = lambda _: HOME_SCOPE,
    ) -> None:
        self._hosts = _Hosts()
        self._of_other_family: _Hosts | None = None  # they still have a name and classes, but shadow no other entry
        for number, each in enumerate(reservations):
            only = [scope_at(network.prefix) for network in each.subnets]
            scope = scope_at(each.address) if each.address is not None else None
            if each.address is None and (each.address6 is not None or each.prefix6 is not None):
                scope = ELSEWHERE
            if each.address is None and each.subnets6 and not only:
                continue
            if scope == ELSEWHERE:
                self._of_other_family = self._of_other_family or _Hosts()
                self._of_other_family.add(each, number, scope, only)
            else:
                self._hosts.add(each, number, scope, only)

    def of(
        self, request: Message, scope: ScopeNumber = HOME_SCOPE, relay: Mapping[int, bytes] | None = None
    ) -> int | None:
        """Return the number of the sender's reservation, matched by MAC, client id, DUID, relay port or name."""
        found = self._hosts.find(request, scope, relay)
        if found is None and self._of_other_family is not None:
            return self._of_other_family.find(request, scope, relay)
        return found
