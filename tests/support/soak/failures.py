"""Record soak test failures, and detect duplicate addresses and lost leases."""

import time
from collections.abc import Callable

_EXPIRY_TOLERANCE_S = 1.0  # clients round to whole seconds


class FailureLog:
    """Collects the soak test's failures with timestamps."""

    def __init__(self) -> None:
        self._started_at = time.monotonic()
        self.failures: list[str] = []
        self.is_fault_active: Callable[[], bool] = lambda: False
        self.excused = 0

    def fail_unless_fault(self, text: str) -> None:
        """Record a soak test failure, except during an injected fault or the recovery from it."""
        if self.is_fault_active():
            self.excused += 1
        else:
            self.fail(text)

    def fail(self, text: str) -> None:
        """Record and print a soak test failure."""
        line = f"{time.monotonic() - self._started_at:7.1f} s  {text}"
        self.failures.append(line)
        print(f"FAILED {line}", flush=True)


class LeaseTracker:
    """Tracks the leases acknowledged to soak test clients, and reports duplicate or lost addresses."""

    def __init__(self, failure_log: FailureLog) -> None:
        self._failure_log = failure_log
        self._leases: dict[str, tuple[str, float]] = {}  # address: client, end of its lease
        self._addresses: dict[str, str] = {}  # client: its address

    def leased_address(self, client: str, now: float) -> str | None:
        """Return the address of the client's unexpired lease, or None."""
        address = self._addresses.get(client)
        return address if address is not None and self._leases[address][1] > now else None

    def grant(self, client: str, address: str, lease_s: float, now: float) -> None:
        """Record an ACK of ``address`` for ``lease_s`` seconds."""
        holder, until = self._leases.get(address, (client, 0.0))
        if holder != client and until > now:
            self._failure_log.fail(f"{address} went to {client}, but {holder} holds it for {until - now:.1f} s more")
        before = self.leased_address(client, now)
        if before is not None and before != address:
            self._failure_log.fail_unless_fault(f"{client} had a lease on {before} and got {address}")
        self.release(client)
        if holder != client:
            self._addresses.pop(holder, None)
        self._leases[address] = (client, now + lease_s)
        self._addresses[client] = address

    def release(self, client: str) -> None:
        """Record that the client's lease was released or has ended."""
        address = self._addresses.pop(client, None)
        if address is not None:
            del self._leases[address]

    def lose(self, client: str, reason: str, now: float) -> None:
        """Record a NAK or an expiry at a running client."""
        address = self.leased_address(client, now + _EXPIRY_TOLERANCE_S)
        if reason != "EXPIRE":
            if address is not None:
                self._failure_log.fail_unless_fault(
                    f"{client} was refused {address} ({reason}) before its lease had ended"
                )
        elif address is not None:
            return  # dhcpcd reports EXPIRE on carrier loss, and requests the same address afterwards
        elif client in self._addresses:
            self._failure_log.fail_unless_fault(f"{client} could not renew {self._addresses[client]}: it expired")
        self.release(client)
