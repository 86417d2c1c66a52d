"""A pair or a mesh in virtual time whose machines can be half broken, with devices that retransmit and renew."""

import heapq
import math
import random
from dataclasses import replace
from functools import partial
from itertools import count

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.daemon.runtime.starvation import Starvation
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.store.committer import STALLED_AFTER_S
from ddhcp.store.pace import SLOW_AFTER_S, Pace
from ddhcp.testbed.virtual.outbox import HostOutbox
from support.virtual_lan import FIRST_SERVER
from support.virtual_swarm import VirtualSwarm

SMALL_POOL = NodeConfig(Pool(0x0A000080, 26, 4), lease_time_s=3600)


class Machine:
    """Runs one node as the daemon does. ``sync_s``: the time for a commit. ``loss``: on its cable."""

    incarnation = 0
    lossy_ways = ("in", "out")

    def __init__(self, swarm, number):
        self.swarm, self.number = swarm, number
        self.sync_s, self.loss, self.paused_until = 0.002, 0.0, 0.0
        self.outbox, self.pace = HostOutbox(self), Pace()
        self.is_writable, self.slowness, self.is_starved = True, e.Slowness(False), False
        self.is_all_written = True
        self.send = self.tell = partial(swarm._perform, number)
        self.node_stopped = partial(swarm.stopped.add, number)
        self._commits = 0
        self._starvation = None

    def _watch(self):
        self._starvation.run(self.swarm.now)
        self.after(self._starvation.deadline() - self.swarm.now, self._watch)

    def _on_starved(self, is_starved):
        self.is_starved = is_starved
        self._report(self.is_writable)

    def starve(self, pause_s, run_s, seconds):
        """For so many seconds, let the process run only for ``run_s`` after each ``pause_s``."""
        if self._starvation is None:
            self._starvation = Starvation(lambda: 0.0, self._on_starved, self.swarm.now)
            self._watch()
        if seconds > 0:
            self.paused_until = self.swarm.now + pause_s
            self.swarm.after(pause_s + run_s, self.starve, pause_s, run_s, seconds - pause_s - run_s)

    def after(self, seconds, action, *arguments):
        """Call ``action`` once the process runs after so many seconds, unless the process has ended."""

        def run():
            if self.swarm.now < self.paused_until:
                self.swarm.after(self.paused_until - self.swarm.now, run)
            elif self.swarm.machines[self.number] is self and self.number not in self.swarm.stopped:
                action(*arguments)

        self.swarm.after(seconds, run)

    def loses(self, way):
        return self.swarm.rng.random() < self.loss and way in self.lossy_ways

    def receive(self, event):
        arrives_at = self.swarm.now + self.swarm.delay_s

        def read():
            event.waited_s = self.swarm.now - arrives_at
            self.feed(event)

        if not self.loses("in"):
            self.after(self.swarm.delay_s, read)

    def feed(self, event):
        self.outbox.perform(self.swarm.nodes[self.number].handle(event, self.swarm.now), self.swarm.now)
        self._flush()

    def _flush(self):
        if self.is_all_written and (batch := self.outbox.take_batch()):
            self._begin(*batch, self.sync_s if batch[0] else 0)

    def _begin(self, rows, waiting, seconds):
        self.is_all_written = False
        self._commits += 1
        self.after(seconds, self._end, rows, waiting, seconds)
        if seconds > SLOW_AFTER_S:
            self.after(SLOW_AFTER_S, self._on_overdue, seconds)
        if seconds > STALLED_AFTER_S:
            self.after(STALLED_AFTER_S, self._report, False)

    def _on_overdue(self, seconds):
        self.pace.note(seconds)
        self._report(self.is_writable)

    def _end(self, rows, waiting, seconds):
        for row in rows:
            self.swarm.disks[self.number].apply(row)
        self.is_all_written = True
        self.outbox.saved(rows)
        self.outbox.written(waiting, self.swarm.now)
        if seconds:
            self.pace.note(seconds)
        if self.pace.is_slow:
            self.after(self.pace.trial_gap_s, self._try_disk, self._commits)
        self._report(self.number not in self.swarm.full_disks)
        self._flush()

    def _try_disk(self, commits):
        if commits == self._commits:
            self._begin([], [], self.sync_s)

    def _report(self, is_writable):
        slowness = e.Slowness(True) if self.is_starved else e.Slowness(self.pace.is_slow, self.pace.slow_commit_s)
        if self.slowness != slowness:
            self.slowness = slowness
            self.feed(slowness)
        if self.is_writable != is_writable:
            self.is_writable = is_writable
            self.feed(e.StoreHealth(is_writable))


class Device:
    """A client with the timers of RFC 2131 4.1 and 4.4.5, whose broadcasts reach ``servers``. It answers no ARP.

    ``waited_s``: until its first lease. ``losses``: how often its lease has run out or was refused.
    """

    def __init__(self, swarm, number, servers):
        self.swarm, self.servers = swarm, servers
        self.chaddr = (b"\2" + random.Random(number).randbytes(5)).ljust(16, b"\0")
        self.came_at, self.waited_s, self.losses = swarm.now, math.inf, 0
        self.offer = self.lease = None
        self._turn = 0
        self._begin()

    def _next(self, seconds, action, *arguments):
        turn = self._turn = self._turn + 1
        self.swarm.after(seconds, lambda: turn == self._turn and action(*arguments))

    def _begin(self):
        self.xid = self.swarm.rng.getrandbits(32)
        self._next(0, self._send, 0)

    def _start_over(self):
        self.losses += self.lease is not None
        self.offer = self.lease = None
        self._begin()

    def _send(self, attempt):
        swarm, lease = self.swarm, self.lease
        if (self.offer and attempt == 3) or (lease and swarm.now >= self.ends_at):
            self._start_over()
            return
        options = {c.OPT_MESSAGE_TYPE: bytes((c.REQUEST if self.offer or lease else c.DISCOVER,))}
        wait_s, to = min(64, 4 << attempt) + swarm.rng.uniform(-1, 1), c.BROADCAST_ADDRESS
        if self.offer:
            options |= {50: self.offer.yiaddr.to_bytes(4), 54: self.offer.server_identifier.to_bytes(4)}
        elif lease:
            left_s = self.ends_at - swarm.now
            if left_s > lease.lease_time_s / 8:
                left_s, to = left_s - lease.lease_time_s / 8, lease.server_identifier
            wait_s = min(left_s + 0.001, max(60, left_s / 2))
        message = Message(xid=self.xid, chaddr=self.chaddr, ciaddr=lease.yiaddr if lease else 0, options=options)
        for number in self.servers:
            if to in (c.BROADCAST_ADDRESS, swarm.client_link(number).address):
                swarm.machines[number].receive(e.DhcpReceived("client0", message.encode(), message.ciaddr, to))
        if not attempt:
            self.asked_at = swarm.now
        self._next(wait_s, self._send, attempt + 1)

    def hear(self, reply):
        if reply.xid != self.xid or (reply.message_type == c.OFFER) == bool(self.offer or self.lease):
            return
        if reply.message_type == c.OFFER:
            self.offer = reply
            self._send(0)
        elif reply.message_type == c.NAK:
            self._start_over()
        else:
            now = self.swarm.now
            others = [each for each in self.swarm.devices.values() if each is not self]
            assert reply.yiaddr not in [each.lease.yiaddr for each in others if each.lease and each.ends_at > now]
            self.offer, self.lease, self.xid = None, reply, None
            self.ends_at = self.asked_at + reply.lease_time_s
            self.waited_s = min(self.waited_s, now - self.came_at)
            self._next(max(0, self.asked_at + reply.lease_time_s / 2 - now), self._begin)


class AilingMesh(VirtualSwarm):
    """Nodes with a client network each. A device that gets the address of another fails the test."""

    has_sync_cable = False  # the servers' messages avoid the cables that lose packets
    full_disks = ()  # the nodes whose stores have room only for renewals

    def __init__(self, nodes, config=SMALL_POOL, *, seed=0, **settings):
        self.machines, self.devices = {}, {}
        self._actions, self._order = [], count()
        super().__init__(nodes, replace(config, **settings), seed=seed)
        self.run_for(60)

    def _boot(self, number, **options):
        self.machines[number] = Machine(self, number)
        super()._boot(number, **options)

    def feed(self, number, event):
        self.machines[number].after(0, self.machines[number].feed, event)

    def _carry(self, sender, receiver, data, *, is_multicast):
        if self.cut(sender, receiver):
            return
        event = e.SwarmReceived(data, self.addresses[sender], is_multicast)
        if self.has_sync_cable:
            self.after(self.delay_s, self.feed, receiver, event)
        elif not self.machines[sender].loses("out"):
            self.machines[receiver].receive(event)

    def _note_ack(self, message):
        if not self.machines[self.answers[-1].node].loses("out"):
            self.after(self.delay_s, self.devices[message.chaddr].hear, message)

    def after(self, seconds, action, *arguments):
        heapq.heappush(self._actions, (self.now + seconds, next(self._order), partial(action, *arguments)))

    def run_until(self, instant):
        while True:
            due = [(self._actions[0][0] if self._actions else math.inf, -1)]
            for number, node in enumerate(self.nodes):
                if number not in self.stopped and (at := node.deadline()) is not None:
                    due.append((max(at, self.now, self.machines[number].paused_until), number))
            at, number = min(due)
            if at > instant:
                break
            self.now = at
            if number < 0:
                heapq.heappop(self._actions)[2]()
            else:
                self.machines[number].feed(e.Wake())
        self.now = instant

    def come(self, wanted, *, at=None, gap_s=1.5, then_s=120):
        """Return new devices, which have come to one server or to all, and keep asking."""
        for _ in range(wanted):
            device = Device(self, len(self.devices), range(len(self.nodes)) if at is None else [at])
            self.devices[device.chaddr] = device
            self.run_for(gap_s)
        self.run_for(then_s)
        for node in self.nodes:
            node.check_invariants()
        return list(self.devices.values())[-wanted:]

    def losses(self):
        return sum(device.losses for device in self.devices.values())


class AilingLan(AilingMesh):
    """Partners that have one cable each, to the same LAN."""

    def client_link(self, number):
        return e.ClientLink("client0", FIRST_SERVER + number, 24, self.server_mac(number))

    def _on_beacon(self, effect):
        if not self.machines[effect.source - FIRST_SERVER].loses("out"):
            beacon = e.DhcpReceived("client0", effect.payload, effect.source, effect.address)
            self.machines[effect.address - FIRST_SERVER].receive(beacon)
