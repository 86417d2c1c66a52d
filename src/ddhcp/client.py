"""A DHCP client as RFC 2131 describes it (4.4): what it asks for, when it asks again, and what it makes of answers.

It has no sockets, no clock and no randomness of its own. The clients of the simulator and of the test network derive
from it.
"""

from __future__ import annotations

import enum
import math
import random
from typing import Generic, TypeVar

from .dhcp import Message
from .dhcp import constants as c

FIRST_RETRY_S = 4.0
LONGEST_RETRY_S = 64.0
REBOOT_ATTEMPTS = 3  # unanswered requests for the remembered address before the client starts over
SELECT_ATTEMPTS = 4  # unanswered requests for the offered address
DECLINE_WAIT_S = 10.0  # RFC 2131 3.1.5


class ClientState(enum.StrEnum):
    """RFC 2131 figure 5. OFF: the machine says nothing, but it may hold a lease."""

    OFF = "OFF"
    SELECTING = "SELECTING"
    REQUESTING = "REQUESTING"
    REBOOTING = "REBOOTING"
    BOUND = "BOUND"
    RENEWING = "RENEWING"
    REBINDING = "REBINDING"


SERVED = frozenset((ClientState.BOUND, ClientState.RENEWING, ClientState.REBINDING))

Source = TypeVar("Source")  # who answered, as far as the deriving class wants to know


class LeaseClient(Generic[Source]):
    """``chaddr``: 16 bytes. ``address``: leased, 0 if none. ``old_address``: of the last lease, which the client would
    like to have again. ``lease_ends_at``, ``now``: instants of any monotonic clock, in seconds."""

    restart_after_nak_s = 1.0
    counts_from_request = True  # the lease runs from the request, not from the answer (RFC 2131 4.4.1)
    wants_broadcasts = False  # it cannot take unicasts before its interface has an address

    def __init__(self, chaddr: bytes, rng: random.Random) -> None:
        self.chaddr = chaddr
        self.rng = rng
        self.state = ClientState.OFF
        self.address = 0
        self.old_address = 0
        self.lease_ends_at = -math.inf
        self.server_id = 0
        self.xid = 0
        self.attempts = 0
        self._offered = 0
        self._asked_at = 0.0
        self._t1_at = self._t2_at = math.inf

    @property
    def is_served(self) -> bool:
        """Whether it has an address and nothing is wrong."""
        return self.state in SERVED

    # --- what the deriving class does ---------------------------------------------------------------

    def send(self, message: Message, *, is_unicast: bool) -> None:
        """Send to the server that gave the lease, or to all."""
        raise NotImplementedError

    def wake_at(self, instant: float) -> None:
        """Have :meth:`wake` called then, and no more at any earlier instant; infinity for never."""
        raise NotImplementedError

    def waited_s(self, now: float) -> int:
        """For how long the client has wanted an address, as it tells the server; below 65536."""
        return 0

    def wishes(self) -> dict[int, bytes]:
        """Further options of a DISCOVER or REQUEST."""
        return {}

    def offered(self, source: Source) -> None:
        """An address was offered, and the client is about to ask for it."""

    def bound(self, was: ClientState, now: float, source: Source) -> None:
        """The lease of ``address`` was granted or prolonged. ``was``: the state in which the client asked."""

    def refused(self, now: float, source: Source) -> None:
        """A server refused what the client asked for; the client still has its address, if it had one."""

    def expired(self, now: float) -> None:
        """The lease has ended; the client still has its address."""

    # --- what its user wants ------------------------------------------------------------------------

    def begin(self, state: ClientState, now: float) -> None:
        """Enter a state in which something is asked, and ask."""
        self.state = state
        self.attempts = 0
        self.xid = self.rng.getrandbits(32)
        self.ask(now)

    def discover(self, now: float) -> None:
        """Ask for any address."""
        self.begin(ClientState.SELECTING, now)

    def go_off(self) -> None:
        """Say nothing from now on. A lease is kept to its end."""
        self.state = ClientState.OFF
        self.wake_at(math.inf)

    def release(self, now: float) -> None:
        """Give the address back, and say nothing from now on."""
        if self.address and self.lease_ends_at > now and self.is_served:
            self.send(self.message(c.RELEASE, now, ciaddr=self.address, server_id=self.server_id), is_unicast=True)
            self.drop()
        self.go_off()

    def decline(self, now: float) -> None:
        """Tell the server that somebody else uses the address, and ask for another one after a while."""
        self.send(self.message(c.DECLINE, now, requested=self.address, server_id=self.server_id), is_unicast=False)
        self.drop()
        self._start_over(now + DECLINE_WAIT_S)

    def drop(self) -> None:
        """The address is the client's no more; it is remembered as the one that it would like."""
        if self.address:
            self.old_address, self.address = self.address, 0
            self.lease_ends_at = -math.inf

    def _start_over(self, at: float) -> None:
        """Ask for any address at that instant."""
        self.old_address = 0
        self._select(at)

    def _select(self, at: float) -> None:
        self.state = ClientState.SELECTING
        self.attempts = 0
        self.wake_at(at)

    # --- asking -------------------------------------------------------------------------------------

    def ask(self, now: float) -> None:
        """Send what the state asks for, for the first time or again."""
        self.attempts += 1
        self._asked_at = now
        self.wake_at(now + self.retry_delay_s(now))
        self.send(self._request(now), is_unicast=self.state is ClientState.RENEWING)

    def retry_delay_s(self, now: float) -> float:
        """RFC 2131 4.1: 4, 8, 16 ... 64 s, a second more or less; half of what is left when renewing (4.4.5)."""
        if self.state is ClientState.RENEWING:
            return max(FIRST_RETRY_S, (self._t2_at - now) / 2)
        if self.state is ClientState.REBINDING:
            return max(FIRST_RETRY_S, (self.lease_ends_at - now) / 2)
        base_s = min(LONGEST_RETRY_S, FIRST_RETRY_S * 2.0 ** min(self.attempts - 1, 16))
        return base_s + self.rng.uniform(-1.0, 1.0)

    def _request(self, now: float) -> Message:
        """What is asked in each state (RFC 2131 table 4)."""
        state = self.state
        if state is ClientState.SELECTING:
            return self.message(c.DISCOVER, now, requested=self.wished_address())
        if state is ClientState.REQUESTING:
            return self.message(c.REQUEST, now, requested=self._offered, server_id=self.server_id)
        if state is ClientState.REBOOTING:
            return self.message(c.REQUEST, now, requested=self.address or self.old_address)
        return self.message(c.REQUEST, now, ciaddr=self.address)

    def wished_address(self) -> int:
        """The address that a DISCOVER names, 0 for none."""
        return self.address or self.old_address

    def message(
        self, kind: int, now: float, *, xid: int | None = None, ciaddr: int = 0, requested: int = 0, server_id: int = 0
    ) -> Message:
        """A message of this client."""
        options = {c.OPT_MESSAGE_TYPE: bytes((kind,))}
        if requested:
            options[c.OPT_REQUESTED_ADDRESS] = requested.to_bytes(4, "big")
        if server_id:
            options[c.OPT_SERVER_ID] = server_id.to_bytes(4, "big")
        if kind in (c.DISCOVER, c.REQUEST):
            options |= self.wishes()
        return Message(
            xid=self.xid if xid is None else xid, secs=self.waited_s(now), ciaddr=ciaddr, chaddr=self.chaddr,
            flags=c.FLAG_BROADCAST if self.wants_broadcasts and not ciaddr else 0, options=options,
        )  # fmt: skip

    # --- answers ------------------------------------------------------------------------------------

    def is_awaited(self, xid: int) -> bool:
        """Whether an offer with this transaction id answers the client's last DISCOVER."""
        return xid == self.xid

    def receive(self, message: Message, now: float, source: Source) -> None:
        """Take a server's answer to this client; what does not fit the state is ignored."""
        kind, state = message.message_type, self.state
        if kind == c.OFFER:
            if state is ClientState.SELECTING and self.is_awaited(message.xid):
                self._take_offer(message, now, source)
            return
        if message.xid != self.xid or state in (ClientState.OFF, ClientState.SELECTING, ClientState.BOUND):
            return
        if kind == c.ACK:
            self._take_lease(message, now, source)
        elif kind == c.NAK:
            self._take_refusal(now, source)

    def _take_offer(self, message: Message, now: float, source: Source) -> None:
        self.offered(source)
        self._offered = message.yiaddr
        self.server_id = message.server_identifier or 0
        self.state = ClientState.REQUESTING
        self.xid = message.xid
        self.attempts = 0
        self.ask(now)

    def _take_lease(self, message: Message, now: float, source: Source) -> None:
        lease_s = message.lease_time_s or 0
        address = message.yiaddr or self.address
        if address != self.address:
            self.drop()
        starts_at = self._asked_at if self.counts_from_request else now
        self.address, self.lease_ends_at = address, starts_at + lease_s
        self.server_id = message.server_identifier or self.server_id
        self._t1_at = starts_at + (message.t1_s or lease_s * 0.5)
        self._t2_at = starts_at + (message.t2_s or lease_s * 0.875)
        was, self.state = self.state, ClientState.BOUND
        self.wake_at(self._t1_at)
        self.bound(was, now, source)

    def _take_refusal(self, now: float, source: Source) -> None:
        self.refused(now, source)
        if self.state is ClientState.REQUESTING:
            self._select(now + self.restart_after_nak_s)
        else:
            self.drop()
            self._start_over(now + self.restart_after_nak_s)

    # --- time ---------------------------------------------------------------------------------------

    def wake(self, now: float) -> None:
        """The instant that :meth:`wake_at` was told has come."""
        state = self.state
        if state is ClientState.OFF:
            return
        if self.address and self.lease_ends_at <= now:
            self.expired(now)
            self.drop()
            if state in SERVED:
                self.discover(now)
                return
        if state is ClientState.BOUND:
            self.begin(ClientState.RENEWING if now < self._t2_at else ClientState.REBINDING, now)
        elif state is ClientState.RENEWING and now >= self._t2_at - 1.0:
            self.begin(ClientState.REBINDING, now)
        elif state is ClientState.REBINDING and now >= self.lease_ends_at - 1.0:
            self.wake_at(self.lease_ends_at)
        elif (state is ClientState.REBOOTING and self.attempts >= REBOOT_ATTEMPTS) or (
            state is ClientState.REQUESTING and self.attempts >= SELECT_ATTEMPTS
        ):
            self.discover(now)
        else:
            self.ask(now)
