"""Devices that repeat their DHCP messages and give up as real ones do, however slow the server is. Without I/O.

The benchmarks connect them to real links, and the tests to nodes in virtual time.
"""

import heapq
import math
import random
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from itertools import count

from bench.device_messages import Answer, Dialect, Identity, Kind, Offer
from ddhcp.sim.phone_models import ANDROID, IPHONE, PhoneModel

RFC_2131 = PhoneModel((3, 7, 15, 31, 63), reboot_gaps_s=(3, 7, 15), request_gaps_s=(3, 7, 15), jitter_s=2)  # 4.1
UDHCPC = PhoneModel((3, 3, 23), reboot_gaps_s=(), request_gaps_s=(3, 3, 3))  # it remembers no lease
RFC_8415 = PhoneModel(
    discover_gaps_s=tuple(2**doubled for doubled in range(12)),
    reboot_gaps_s=(),
    request_gaps_s=(1, 2, 4, 8, 16, 30, 30, 30, 30, 30),
    jitter_s=0.1,
)
MIX = (ANDROID, IPHONE, RFC_2131, UDHCPC)
RESCAN_S = 3.0  # an assumption: a phone that has given up joins again so soon. A real one may shun the network
_BEST = 255  # the preference that a DHCPv6 client accepts at once (RFC 8415 18.2.1)


class Step(Enum):
    """What a device does until its timer fires."""

    OFF = auto()
    REBOOTING = auto()
    DISCOVERING = auto()
    GATHERING = auto()
    REQUESTING = auto()
    BOUND = auto()


@dataclass(slots=True, eq=False)
class Device:
    """One device. ``waited_s``: from being switched on to its ACK; None while it waits."""

    number: int
    identity: Identity
    model: PhoneModel
    step: Step = Step.OFF
    lease: Offer | None = None
    offer: Offer | None = None
    xid: int = 0
    tries: int = 0
    due_at: float = math.inf
    began_at: float = 0.0
    gives_up_at: float = math.inf
    waited_s: float | None = None


class Devices:
    """All devices of a network. ``send(device, payload, is_renewal)`` transmits a message.

    ``waiting``: the devices that are switched on, and not yet bound. ``unanswered``: the time of each renewal that has
    no ACK, by its xid. ``counts``: "offers", "refusals", "repeats" and "duplicates".
    """

    def __init__(self, dialect: Dialect, send: Callable[[Device, bytes, bool], None], seed: int = 1) -> None:
        self._dialect = dialect
        self._send = send
        self._rng = random.Random(seed)
        self._numbers = count()
        self._xids = count(1)
        self._timers: list[tuple[float, int, Device]] = []  # an entry is stale unless it has the device's ``due_at``
        self._asking: dict[int, Device] = {}  # by xid
        self._holders: dict[int, Device] = {}  # by address
        self.waiting: set[Device] = set()
        self.unanswered: dict[int, float] = {}
        self.slowest_renewal_s = 0.0
        self.counts = Counter[str]()

    def add(self, wanted: int, models: Sequence[PhoneModel] = (), mac: bytes = b"") -> list[Device]:
        """Return new devices, which take turns at the ``models``. With ``mac``, they all share that address."""
        models = models or ((RFC_8415,) if self._dialect.is_ipv6 else MIX)
        added = []
        for _ in range(wanted):
            number = next(self._numbers)
            own = b"\x02" + self._rng.randbytes(5)
            added.append(Device(number, Identity(mac or own, own), models[number % len(models)]))
        return added

    def switch_on(self, devices: Iterable[Device], now: float, within_s: float) -> None:
        """Start devices at random times. Those with a lease start as after a power cut."""
        for device in devices:
            device.began_at = now + self._rng.uniform(0, within_s)
            device.waited_s = None
            self.waiting.add(device)
            self._pause(device, device.began_at)

    def renew(self, device: Device, now: float) -> None:
        """Send one renewal of a bound device. It is not repeated, so that each loss shows."""
        assert device.lease is not None
        xid = next(self._xids)
        self.unanswered[xid] = now
        self._send(device, self._dialect.renewal(device.identity, xid, device.lease), True)

    def user_of(self, address: int) -> Device | None:
        """Return the device that uses an address now, and so answers a probe."""
        device = self._holders.get(address)
        is_used = device and device.step is Step.BOUND and device.lease and device.lease.address == address
        return device if is_used else None

    def deadline(self) -> float:
        """Return when :meth:`run` is next due, infinity if never."""
        return self._timers[0][0] if self._timers else math.inf

    def run(self, now: float) -> None:
        """Send the messages that are due."""
        while self.deadline() <= now:
            at, _, device = heapq.heappop(self._timers)
            if at == device.due_at:
                self._on_timer(device, now)

    def hear(self, payload: bytes, now: float) -> None:
        """Take any datagram from a server."""
        answer = self._dialect.read(payload)
        if answer is None:
            return
        if answer.kind is Kind.OFFER:
            self.counts["offers"] += 1
        if answer.kind is Kind.ACK and answer.xid in self.unanswered:
            self.slowest_renewal_s = max(self.slowest_renewal_s, now - self.unanswered.pop(answer.xid))
        elif (device := self._asking.get(answer.xid)) is not None:
            self._on_answer(device, answer, now)

    def _on_timer(self, device: Device, now: float) -> None:
        if now >= device.gives_up_at:
            self._pause(device, now + RESCAN_S)
        elif device.step is Step.OFF:
            device.gives_up_at = now + device.model.gives_up_after_s
            remembers = device.lease is not None and bool(device.model.reboot_gaps_s)
            self._begin(device, Step.REBOOTING if remembers else Step.DISCOVERING, now)
        elif device.step is Step.GATHERING:
            self._begin(device, Step.REQUESTING, now)
        else:
            self.counts["repeats"] += 1
            if device.tries < len(_gaps_s(device)):
                self._transmit(device, now)
            else:
                self._begin(device, Step.DISCOVERING, now)

    def _on_answer(self, device: Device, answer: Answer, now: float) -> None:
        if device.step in (Step.DISCOVERING, Step.GATHERING):
            if answer.kind is Kind.OFFER:
                self._on_offer(device, answer.offer, now)
        elif answer.kind is Kind.ACK:
            self._bind(device, answer.offer, now)
        elif answer.kind is Kind.NAK:
            self.counts["refusals"] += 1
            pause_s = device.model.refused_offer_pause_s if device.step is Step.REQUESTING else 0.0
            device.lease = None
            self._pause(device, now + pause_s)

    def _on_offer(self, device: Device, offer: Offer, now: float) -> None:
        is_first = device.step is Step.DISCOVERING
        if is_first or (device.offer is not None and offer.preference > device.offer.preference):
            device.offer = offer
        device.step = Step.GATHERING
        if self._dialect.is_ipv6:
            if device.tries > 1 or offer.preference == _BEST:  # else it gathers until its first repetition is due
                self._wake(device, now)
        elif is_first:
            self._wake(device, now + device.model.gather_s)

    def _bind(self, device: Device, lease: Offer, now: float) -> None:
        other = self._holders.get(lease.address, device)
        if other is not device and other.lease is not None and other.lease.address == lease.address:
            self.counts["duplicates"] += 1
        self._holders[lease.address] = device
        del self._asking[device.xid]
        self.waiting.remove(device)
        device.step = Step.BOUND
        device.lease = lease
        device.due_at = math.inf
        device.waited_s = now - device.began_at

    def _pause(self, device: Device, until: float) -> None:
        self._asking.pop(device.xid, None)
        device.step = Step.OFF
        device.gives_up_at = math.inf
        self._wake(device, until)

    def _begin(self, device: Device, step: Step, now: float) -> None:
        if step is not Step.REQUESTING or self._dialect.is_ipv6:  # DHCPv4's REQUEST has the xid of its OFFER
            self._asking.pop(device.xid, None)
            device.xid = next(self._xids)
            self._asking[device.xid] = device
        device.step = step
        device.tries = 0
        self._transmit(device, now)

    def _transmit(self, device: Device, now: float) -> None:
        self._wake(device, now + _gaps_s(device)[device.tries] + self._rng.uniform(0, device.model.jitter_s))
        device.tries += 1
        if device.step is Step.DISCOVERING:
            payload = self._dialect.discover(device.identity, device.xid)
        elif device.step is Step.REQUESTING:
            assert device.offer is not None
            payload = self._dialect.request(device.identity, device.xid, device.offer)
        else:
            assert device.lease is not None
            payload = self._dialect.request(device.identity, device.xid, Offer(device.lease.address, server=b""))
        self._send(device, payload, False)

    def _wake(self, device: Device, at: float) -> None:
        device.due_at = min(at, device.gives_up_at)
        heapq.heappush(self._timers, (device.due_at, device.number, device))


def _gaps_s(device: Device) -> tuple[float, ...]:
    if device.step is Step.REBOOTING:
        return device.model.reboot_gaps_s
    return device.model.request_gaps_s if device.step is Step.REQUESTING else device.model.discover_gaps_s
