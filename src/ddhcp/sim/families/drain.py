"""Generate short stories of a split, at whose end a crowd takes every address that either side may lease.

A duplicate needs two sides that may lease one address, and two devices that happen to get it. The crowd
(``../drained.py``) removes the luck. A story has the split and up to three *events* before or in it, in any order.
The pools are small and the residents few, since each lease and each renewal costs time.
"""

import math
import random
from collections.abc import Iterable
from dataclasses import replace

from ...core.config import DEFAULT_LEAD_TIME_S
from .. import fault as kinds
from ..addresses import leasables
from ..client_behaviour import ORDERLY
from ..fault import PERMANENT, STOP_S, Fault
from ..setup import Setup
from ..topology import DELEGATED, DELEGATED_LENGTH, Lan, Segment
from .family import Fixed, chosen

MAX_EVENTS = 3
DAY_S = 86400
BOOT_S = 20.0  # within which the machines of a power cut come back
READY_S = 120.0  # after which a machine that has booted knows its peers
PAUSES = (0.1, 0.6, 1.6)  # between two events, in lease times
LAST_PAUSES = (0.1, 0.6, 2.5, 2.5)  # before the crowd; the longest outlasts a claim
SPARES = MAX_EVENTS  # machines that may be installed during a story
MAX_MOVERS = 3  # of the residents whose nodes go off for long
IPV6_SHARE = 0.2
LEASABLES6 = 16  # of IPv6 addresses, and of delegated prefixes
ONE_WAY_SHARE = 0.15  # of the splits of a mesh


def draw_drained_mesh(seed: int, fixed: Fixed) -> Setup:
    """Generate a story of a mesh with disks: as from ``ddhcp init --mesh``, or with the bare command and no key."""
    rng = random.Random(f"{seed}/drain")
    nodes = chosen(fixed, "nodes", SPARES + rng.choice((2, 3, 4, 4, 5, 5)))
    is_bare = rng.random() < 0.4
    prefix_len, block_bits = (
        rng.choice(((26, 3), (26, 3), (25, 5))) if is_bare else (27 if nodes < SPARES + 4 else 26, 2)
    )
    size = 1 << (32 - prefix_len)
    # The recipe's leases of half an hour make a story several times as costly, so most have them scaled down.
    lease_s = chosen(fixed, "lease_s", 300 if is_bare or rng.random() < 0.9 else 1800)
    setup = Setup(
        nodes=nodes,
        clients=2 * size,
        pool_prefix_len=prefix_len,
        block_bits=block_bits,
        lease_s=lease_s,
        lead_time_s=DEFAULT_LEAD_TIME_S if is_bare else math.ceil(lease_s / 3),
        tentative_timeout_s=12 if is_bare else 15,
        lone_start_s=0 if is_bare else 60,
        is_declared_mesh=not is_bare,
    )
    if not is_bare and rng.random() < 2 * IPV6_SHARE:
        link = replace(setup.segments[0], has_subnet=True, is_in_mesh=True)
        ipv6 = _segments6(link, setup.clients)
        setup = setup.replaced(ipv6=ipv6, clients=ipv6[-1].clients.stop)
    return _Story(setup, rng).tell()


def draw_drained_lan(seed: int, fixed: Fixed) -> Setup:
    """Generate a story of two or three partners. Their timers are short, as in ``sequences/layouts.py``."""
    rng = random.Random(f"{seed}/drain-lan")
    lease_s = chosen(fixed, "lease_s", 600)
    prefix = Setup().pool.prefix
    segments = (Segment(prefix, range(prefix + 64, prefix + 96), lease_s, range(64)),)
    all_segments = (*segments, *_segments6(segments[0], 64)) if rng.random() < IPV6_SHARE else segments
    setup = Setup(
        nodes=chosen(fixed, "nodes", SPARES + rng.choice((2, 2, 3))),
        clients=all_segments[-1].clients.stop,
        lan=Lan(all_segments, has_sync_cable=rng.random() < 0.5, answers_probes=False, has_key=rng.random() < 0.5),
        pool_prefix_len=24,
        block_bits=3,
        lease_s=lease_s,
        lead_time_s=math.ceil(lease_s / 10),
        heartbeat_s=15.0,
    )
    return _Story(setup, rng).tell()


def _segments6(link: Segment, first_client: int) -> tuple[Segment, Segment]:
    """Return a small range of IPv6 addresses and a small pool of prefixes, with twice as many clients."""
    hosts = range(first_client, first_client + 2 * LEASABLES6)
    routers = range(hosts.stop, hosts.stop + 4 * LEASABLES6, 2)  # those with an odd number would want an address too
    return (
        replace(link, addresses=leasables(link.network6 + 0x100, LEASABLES6), clients=hosts),
        replace(link, addresses=leasables(DELEGATED, LEASABLES6, DELEGATED_LENGTH), clients=routers),
    )


class _Story:
    """Draws the faults of one story. It knows which machines run, and where the residents are.

    No protocol can help a side on which only newcomers run, so such a side is never drawn. Nor is a running node
    retired or declared down.
    """

    def __init__(self, setup: Setup, rng: random.Random) -> None:
        self._setup = setup
        self._rng = rng
        self._lease_s = setup.lease_s
        self._running = list(range(max(2, setup.nodes - SPARES)))
        self._spares = list(range(len(self._running), setup.nodes))
        self._far = set(rng.sample(self._running, rng.randint(1, len(self._running) // 2)))
        self._newcomers: set[int] = set()  # those that have not met the other side
        self._split_at = math.inf
        self._versions = dict.fromkeys((False, True), 1)  # of the range, by whether the side is the far one
        self._places: dict[int, int] = {}  # by resident: its node
        self._script = [Fault(kinds.EDIT, 0.0, 0.0, tuple(range(setup.nodes)), 1)]
        self._now = READY_S

    def tell(self) -> Setup:
        """Return the setup with its story."""
        rng = self._rng
        first, *others = self._setup.segments
        self._move(first.clients[: rng.randint(1, 2) * len(self._running)])
        self._move(client for segment in others for client in segment.clients[:2])
        self._now += READY_S
        events = [
            self._reboot, self._cut_power, self._join, self._switch_off, self._die, self._die_and_retire,
            self._fade, self._boot_with_late_clock, self._close_for_days, self._edit,
        ]  # fmt: skip
        count = rng.choice((1, 2, MAX_EVENTS, MAX_EVENTS, MAX_EVENTS))
        split_number = rng.choice((0, rng.randint(0, count)))
        for number in range(count + 1):
            if number == split_number:
                self._split_at = self._now
                self._pause((0.0, *PAUSES))  # without a pause, the next event may be the cause of the split
            if number < count:
                rng.choice(events)(rng.random() < 0.5)
                self._stir()
                self._pause(PAUSES if number + 1 < count else LAST_PAUSES)
        return self._finished()

    def _finished(self) -> Setup:
        setup = self._setup
        end = self._now + 1.0
        is_one_way = setup.lan is None and self._rng.random() < ONE_WAY_SHARE
        kind = "one-way" if is_one_way else kinds.SPLIT
        until = end + setup.claim_lifetime_s + 3 * setup.lease_s  # beyond the crowd
        script = [*self._script, Fault(kind, self._split_at, until, tuple(sorted(self._far)))]
        script += [Fault(kinds.JOIN, until, until, (node,)) for node in self._spares]
        first, *others = setup.segments
        size = len(first.addresses)
        # The range begins without its last quarter. It is then widened, and at last loses its first quarter.
        ranges = (first.addresses[: -size // 4], first.addresses, first.addresses[size // 4 :])
        return setup.replaced(
            script=tuple(sorted(script, key=lambda fault: fault.at)),
            edits=tuple((replace(first, addresses=addresses), *others) for addresses in ranges),
            safety_s=until,
            crowd_at=end,
            behaviour=ORDERLY,
            join_s=math.inf,
        )

    # --- helpers ----------------------------------------------------------------------------------

    def _pause(self, choices: tuple[float, ...]) -> None:
        self._now += self._rng.choice(choices) * self._lease_s

    def _add(self, kind: str, nodes: Iterable[int], seconds: float = 0.0, value: float = 0.0) -> None:
        self._script.append(Fault(kind, self._now, self._now + seconds, tuple(nodes), value))

    def _side(self, is_far: bool) -> list[int]:
        """Return the running machines of a side, or of the other side if there are none."""
        return [node for node in self._running if (node in self._far) == is_far] or list(self._running)

    def _dispensable(self, is_far: bool) -> int:
        """Choose a machine of a side without which not only newcomers run there."""
        side = self._side(is_far)
        old = [node for node in side if node not in self._newcomers]
        return self._rng.choice([node for node in side if len(side) == 1 or old != [node]])

    def _move(self, clients: Iterable[int], kind: str = kinds.MOVE) -> None:
        """Bring residents to running nodes of any side."""
        for client in clients:
            node = self._places[client] = self._rng.choice(self._running)
            self._script.append(Fault(kind, self._now, self._now + 15.0, (node,), clients=(client,)))

    def _stir(self) -> None:
        """Let one resident move, and a new device replace another."""
        mover, leaver = self._rng.sample(sorted(self._places), 2)
        self._move([mover], self._rng.choice((kinds.MOVE, kinds.CROSS)))
        self._move([leaver], kinds.RUSH)

    def _go_off(self, nodes: list[int], seconds: float, value: float = 0.0) -> None:
        """Let machines stop or lose power. Some of their residents move to the other nodes."""
        kind = self._rng.choice(("crash", "stop"))
        for node in nodes:
            self._add(kind, [node], seconds + self._rng.uniform(0, BOOT_S - STOP_S), value)
        residents = tuple(client for client, node in self._places.items() if node in nodes)
        self._running = [node for node in self._running if node not in nodes]
        if not self._running:
            self._script.append(Fault(kinds.LEAVE, self._now, self._now, clients=residents))
        elif seconds > READY_S or value == PERMANENT:
            self._move(residents[:MAX_MOVERS])

    def _be_off(self, nodes: list[int], seconds: float) -> None:
        self._go_off(nodes, seconds)
        was_dark = not self._running
        self._running = sorted([*self._running, *nodes])
        self._now += seconds + BOOT_S
        if was_dark:
            self._move(list(self._places))
        self._now += READY_S

    # --- events, each on one side -----------------------------------------------------------------

    def _reboot(self, is_far: bool) -> None:
        self._be_off([self._dispensable(is_far)], 60.0)

    def _cut_power(self, is_far: bool) -> None:
        self._be_off(self._side(is_far), 60.0)

    def _switch_off(self, is_far: bool) -> None:
        self._be_off([self._dispensable(is_far)], 2.4 * self._lease_s)

    def _close_for_days(self, is_far: bool) -> None:
        self._be_off(list(self._running), self._rng.choice((1, 8)) * DAY_S)

    def _boot_with_late_clock(self, is_far: bool) -> None:
        """Let a side boot after a long power cut with the clock as it was, and get the time a while later."""
        side = self._side(is_far)
        off_s = 3.0 * self._lease_s
        at = self._now + off_s - 1.0
        self._be_off(side, off_s)
        self._now += 0.3 * self._lease_s
        for node in side:
            self._script.append(Fault(kinds.LATE_CLOCK, at, self._now - self._rng.uniform(0, 60), (node,), off_s))

    def _join(self, is_far: bool) -> None:
        if not self._spares:
            return
        node = self._spares.pop()
        if self._side(is_far)[0] in self._far:
            self._far.add(node)
        if self._split_at < math.inf:
            self._newcomers.add(node)
        self._add(kinds.JOIN, [node])
        self._running.append(node)
        self._now += READY_S

    def _die(self, is_far: bool) -> int | None:
        if len(self._running) == 1:
            return None
        node = self._dispensable(is_far)
        self._go_off([node], 0.0, PERMANENT)
        self._now += BOOT_S
        return node

    def _die_and_retire(self, is_far: bool) -> None:
        """Let a node die, and the operator retire it or declare it down, on either side."""
        dead = self._die(is_far)
        if dead is not None:
            self._pause(PAUSES)
            operated = self._rng.choice(self._running)
            self._add(self._rng.choice((kinds.RETIRE, kinds.PEER_DOWN)), [dead, operated])

    def _fade(self, is_far: bool) -> None:
        """Let a node's link work in one direction for a while, in which the node may reboot."""
        node = self._dispensable(is_far)
        others = [other for other in range(self._setup.nodes) if other != node]
        began_at = self._now
        self._pause((0.1,))
        if self._rng.random() < 0.7:
            self._be_off([node], 60.0)
        self._pause((0.6,))
        unheard = self._rng.choice(([node], [node], others))
        self._script.append(Fault("one-way", began_at, self._now, tuple(unheard)))

    def _edit(self, is_far: bool) -> None:
        """Give a side the next version of the range. Before the split, both sides get it."""
        sides = (is_far,) if self._split_at < math.inf else (False, True)
        for side in sides:
            version = self._versions[side] = min(3, self._versions[side] + 1)
            self._add(kinds.EDIT, [x for x in range(self._setup.nodes) if (x in self._far) == side], value=version)
