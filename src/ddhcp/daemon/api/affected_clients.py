"""Finds the running leases whose address a change of the shared configuration takes away."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from ipaddress import ip_network
from typing import TYPE_CHECKING, Any, Final

from ...core.policy import Reservation
from ...dhcp import keys
from ...primitives.identifiers import Address
from ...settings import dhcp, schema
from ..runtime.deferred import Deferred, both, settled
from ..shared_config.entries import DENY, TABLES
from ..shared_config.records import IPV6
from .applied_config import AppliedConfig
from .arguments import Arguments

if TYPE_CHECKING:
    from ...control_protocol import replies

ROWS_PER_STEP: Final = 250  # about 2 ms of the main loop
MAX_NAMED: Final = 20  # leases in an answer; the others are only counted
_DECIDING_KEYS: Final = (DENY, schema.NETWORK_SETTING.key, dhcp.RANGES.key, *(f"{name} " for name in TABLES))

Row = Mapping[str, Any]
ListLeases = Callable[[Arguments], "replies.Leases | Deferred[replies.Leases]"]
Background = Callable[[Callable[[], Any]], Deferred[Any]]


@dataclass(frozen=True, slots=True)
class Losses:
    """The number of leases that will not be renewed, and the first of them."""

    count: int = 0
    named: tuple[replies.AffectedLease, ...] = ()

    def __add__(self, other: Losses) -> Losses:
        return Losses(self.count + other.count, (*self.named, *other.named)[:MAX_NAMED])

    def added_to(self, answer: replies.Change) -> replies.Change:
        """Return a change's answer with these leases."""
        return {**answer, "clients_affected": self.count, "affected": list(self.named)}


def _loss(row: Row) -> Losses:
    client = row.get("label") or row["hostname"] or row["mac"] or row.get("duid")
    return Losses(1, ({"address": row["address"], "client": client},))


def may_take_addresses(keys: Iterable[str]) -> bool:
    """Return whether any of these entries of the shared configuration decides who gets which address."""
    return any(key.removeprefix(IPV6).startswith(_DECIDING_KEYS) for key in keys)


class _Entitlement:
    """What one configuration says about the holder of a lease."""

    def __init__(self, applied: AppliedConfig) -> None:
        self._applied = applied

    def classes(self, row: Row) -> frozenset[str] | None:
        """Return the classes that may have the lease's address, empty for all; None if its client may not."""
        plan, policy = self._applied.plan, self._applied.policy
        mac, address = bytes.fromhex((row["mac"] or "").replace(":", "")), self._address(row)
        hosts = policy.hosts.with_mac(mac)
        scope = None if address is None else plan.scope_at(address)
        if address is None or scope is None or mac in policy.denied or any(host.deny for host in hosts):
            return None
        if (reservation := plan.reservation(address)) is not None:
            return frozenset() if _is_for(reservation, mac, row) else None
        has_other = any(x.address and plan.network_at(x.address) == plan.network_at(address) for x in hosts)
        return None if has_other or not plan.is_dynamic(address) else frozenset(plan.scopes[scope].only)

    def _address(self, row: Row) -> Address | None:
        leased, slots = ip_network(row["address"]), self._applied.plan.slots
        if leased.version == 4:
            return Address(int(leased.network_address))
        return None if slots is None else slots.slot_of(int(leased.network_address), leased.prefixlen)


def _is_for(reservation: Reservation, mac: bytes, row: Row) -> bool:
    if bytes.fromhex(row.get("duid", "").replace(":", "")) in reservation.duids:
        return True
    return reservation.recognises(keys.for_client_id(bytes.fromhex(row.get("client_id") or "")), mac)


class AffectedClients:
    """Compares the leases of all nodes with the configurations ``before`` and ``after`` a change.

    A lease does not record its client's classes, so an address that becomes restricted to other classes counts as lost.
    """

    def __init__(self, before: AppliedConfig, after: AppliedConfig, leases: ListLeases, background: Background) -> None:
        self._before, self._after = _Entitlement(before), _Entitlement(after)
        self._families = (4, 6) if before.policy.subnets6 else (4,)
        self._leases = leases
        self._background = background

    def find(self) -> Deferred[Losses]:
        """Return the leases that could be renewed before the change, and cannot after it."""
        total: Deferred[Losses] = settled(Losses())
        for family in self._families:
            counted: Deferred[Losses] = Deferred()
            self._count_from(family, None, Losses(), counted)
            total = both(total, counted).map(lambda pair: pair[0] + pair[1])
        return total

    def _count_from(self, family: int, after: object, so_far: Losses, result: Deferred[Losses]) -> None:
        """Judge one page in a thread, which lets the loop serve clients between pages."""

        def judge(page: replies.Leases) -> Deferred[tuple[Losses, object]]:
            lost = filter(self._is_lost, page["leases"])
            return self._background(lambda: (sum(map(_loss, lost), so_far), page["next"]))

        def proceed(outcome: tuple[Losses, object] | Exception) -> None:
            if isinstance(outcome, Exception):
                result.settle(outcome)
            elif outcome[1] is None:
                result.settle(outcome[0])
            else:
                self._count_from(family, outcome[1], outcome[0], result)

        page = self._leases({"everywhere": True, "family": family, "after": after, "limit": ROWS_PER_STEP})
        (page.chain(judge) if isinstance(page, Deferred) else judge(page)).then(proceed)

    def _is_lost(self, row: Row) -> bool:
        if row["state"] != "leased" or (before := self._before.classes(row)) is None:
            return False
        after = self._after.classes(row)
        return after is None or (bool(after) and not (before and before <= after))
