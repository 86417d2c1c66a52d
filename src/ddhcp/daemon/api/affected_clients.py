"""Find the clients, on all nodes, that would lose their address through a change of the shared configuration.

The reply to an edit, and its preview, name these clients, so that the operator can cancel a harmful edit. A client is
*affected* if its next renewal will certainly be refused. It is *at risk* if that depends on something that its lease
does not record, such as the options that it sends.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any, Final, cast

from ...core import dotted
from ...core.inspection.lost_leases import LostLease, LostLeases
from ...core.pool import FIRST_SLOT
from ...core.records import StoredLease
from ...dhcp.constants import OPT_ROUTER
from ...settings import dhcp, schema
from ..rows import holder_text, hostname_text, mac_of
from ..runtime.deferred import Deferred, deferring
from ..shared_config.entries import DENY, TABLES, option_key
from ..shared_config.records import IPV6
from .applied_config import AppliedConfig
from .client_list import ClientList
from .reservation_list import label_apart, label_in

if TYPE_CHECKING:
    from ...control_protocol import replies

ROWS_PER_STEP: Final = 500  # about 2 ms of the main loop
MAX_NAMED: Final = 20  # leases of each kind in an answer; the others are only counted
# How the keys of those entries begin that decide who gets which address. TABLES: subnets, classes, reservations.
_DECIDING_KEYS: Final = (
    DENY,
    schema.NETWORK_SETTING.key,
    dhcp.RANGES.key,
    dhcp.RELAYS.key,
    option_key(OPT_ROUTER),
    *(f"{name} " for name in TABLES),
)

Background = Callable[[Callable[[], Any]], Deferred[Any]]


def may_take_addresses(keys: Iterable[str]) -> bool:
    """Return whether any of these entries of the shared configuration decides who gets which address."""
    return any(key.removeprefix(IPV6).startswith(_DECIDING_KEYS) for key in keys)


def _no_losses() -> replies.Losses:
    """Return the fields of an answer for a change that hurts nobody."""
    return {"clients_affected": 0, "affected": [], "clients_at_risk": 0, "at_risk": []}


@dataclass(frozen=True, slots=True)
class Harm:
    """What a change does to running leases. ``warnings`` name the clients whose address it gives to a router."""

    leases: replies.Losses = field(default_factory=_no_losses)
    warnings: list[str] = field(default_factory=list)


class AffectedClients:
    """Asks the core whether each running lease could be renewed ``before`` and ``after`` a change.

    The event loop reads one page of leases, then a thread examines that page, and so on. So clients are served
    meanwhile, and no two threads use this object at once.
    """

    def __init__(
        self, before: AppliedConfig, after: AppliedConfig, background: Background, clock: Callable[[], float]
    ) -> None:
        self._before = before
        self._after = after
        self._background = background
        self._clock = clock
        self._losses = _no_losses()
        self._warnings: list[str] = []
        self._has_leases = False

    @deferring
    async def find(self, families: Sequence[ClientList]) -> Harm:
        """Return the leases that could be renewed before the change, and cannot after it.

        ``families``: the lists of IPv4 and DHCPv6 leases. Both query the peers at once, and are then read in turn.
        """
        asked = [(clients, clients.ask_peers(self._clock())) for clients in families]
        for clients, answered in asked:
            await answered
            cursor: int | None = 0
            while cursor is not None:
                leases, cursor = clients.running(cursor, ROWS_PER_STEP, self._clock())
                await self._background(partial(self._add_lost_among, leases))
        return cast("Harm", await self._background(self._with_moved))

    @cached_property
    def _lost(self) -> LostLeases:
        return LostLeases(self._before.trial, self._after.trial)

    def _add_lost_among(self, leases: list[StoredLease]) -> None:
        for lease in leases:
            self._has_leases = True
            if (lost := self._lost.judge(lease)) is not None:
                self._add(lost)
            if self._lost.becomes_router(lease) and len(self._warnings) < MAX_NAMED:
                name = self._name(lost or LostLease(lease, None, is_certain=False))
                cure = "unless that is the router, choose another address"
                self._warnings.append(f"router {dotted(lease.address)} is leased to {name}; {cure}")

    def _with_moved(self) -> Harm:
        """Add the clients that must move to a reserved address, which is known only after all pages, and finish."""
        if self._has_leases:  # ``_lost`` is costly to build, and without leases it has nothing to add
            for lost in self._lost.moved():
                self._add(lost)
        return Harm(self._losses, self._warnings)

    def _add(self, lost: LostLease) -> None:
        if lost.is_certain:
            self._losses["clients_affected"] += 1
            named = self._losses["affected"]
        else:
            self._losses["clients_at_risk"] += 1
            named = self._losses["at_risk"]
        if len(named) < MAX_NAMED:
            lease = lost.lease
            address = dotted(lease.address) if lease.address < FIRST_SLOT else lease.binding6.text
            named.append({"address": address, "client": self._name(lost)})

    def _name(self, lost: LostLease) -> str:
        """Name a client as before the change, so that a preview and the answer to the change agree."""
        host = lost.host
        label = (host and label_in(host)) or label_apart(self._before.effective, mac_of(lost.lease))
        hostname = (host and host.hostname) or lost.lease.hostname
        return label or hostname_text(hostname) or holder_text(lost.lease)
