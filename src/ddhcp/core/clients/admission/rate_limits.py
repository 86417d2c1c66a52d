"""How much of what clients can ask for at will is answered: any machine can send more than a server has time for, in as
many names as it likes. Clients that were there before go first."""

from __future__ import annotations

from typing import Final

from ...state.component import Component, State
from ...state.limits import RateLimiter
from ..exchange import Exchange

# INFORMs of clients without a lease. Each answer may have the kernel look for an address that nobody has, for seconds,
# and it does so for a thousand at a time.
INFORMS_PER_S: Final = 50
INFORMS_AT_ONCE: Final = 200


class RateLimits(Component):
    """Limits each hardware address, and all those together that are new."""

    def __init__(self, state: State) -> None:
        super().__init__(state)
        self.configure()

    def configure(self) -> None:
        """Take a changed policy."""
        limits = self._context.config.policy.limits
        per_s, burst = limits.discover_per_s, limits.discover_burst
        self._asking = RateLimiter(per_s, burst, limits.total_discover_per_s, limits.total_discover_burst)
        self._informed = RateLimiter(per_s, burst, INFORMS_PER_S, INFORMS_AT_ONCE)

    def is_known(self, chaddr: bytes, zone: int) -> bool:
        """Whether a client with this hardware address has an address in a subnet, or had one."""
        return self._leases.has_served(chaddr, zone)

    def has_address(self, chaddr: bytes, address: int) -> bool:
        """Whether a client with this hardware address has ``address``, as far as is known here."""
        if address not in self._context.pool:
            return False
        lease = self._leases.at(address)
        return lease is not None and lease.chaddr == chaddr

    def may_ask(self, exchange: Exchange, now: float) -> bool:
        """Whether a client is answered that looks for an address, or asks for one that it does not have here."""
        return self._asking.allows(
            exchange.chaddr, now, is_priority=self.is_known(exchange.chaddr, exchange.policy.zone)
        )

    def may_be_informed(self, exchange: Exchange, now: float) -> bool:
        """Whether an INFORM is answered."""
        return self._informed.allows(
            exchange.chaddr, now, is_priority=self.is_known(exchange.chaddr, exchange.policy.zone)
        )
