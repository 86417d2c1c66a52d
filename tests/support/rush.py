"""Slow servers in virtual time, whose client messages pass through the daemon's ``Intakes``, and devices that rush."""

import heapq
import math
import random
from collections import Counter, deque
from dataclasses import replace
from itertools import count, cycle

from bench.device_messages import Dhcp4, Dhcp6
from bench.devices import Devices

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.membership.failure_detection import BEACON
from ddhcp.core.policy import AddressRange, Network, Policy, Subnet, Subnet6
from ddhcp.daemon.links.client_link import BATCH
from ddhcp.daemon.links.intake import Intake, Intakes
from ddhcp.dhcp.constants import BROADCAST_ADDRESS
from ddhcp.testbed.virtual.swarm import LINK_DELAY_S, Swarm
from support.dhcp6 import address, prefix

FIRST_SERVER, FIRST_SERVER6, FIRST_LINK_LOCAL = 0x0A000002, address("2001:db8:1::2"), address("fe80::2")
RELAY, RELAY6 = 0x0A004001, address("2001:db8:5::1")
RANGE = range(0x0A000400, 0x0A004000)
LAN = NodeConfig(
    Pool(0x0A000000, 17, 32),
    lease_time_s=7200,
    policy=Policy(
        subnets=(
            Subnet(Network(0x0A000000, 18), ranges=(AddressRange(RANGE[0], RANGE[-1]),)),
            Subnet(Network(RELAY - 1, 18), routers=(RELAY,), relays=(Network(RELAY),)),
        ),
        subnets6=(
            Subnet6(prefix("2001:db8:1::/64")),
            Subnet6(prefix("2001:db8:5::/64"), relays=(prefix("2001:db8:5::1"),)),
        ),
    ),
)
MESH = replace(LAN, is_mesh_node=True)
# The work for a message, as parts of a server's ``cost_s``. An offer costs its part wherever it is made, so that work
# outside the intake's slices holds the server up too.
_HANDLED, _ANSWERED, _OF_PEER = 0.3, 0.7, 0.02
_READ_S = 0.0001  # as on a small board. The intake's times for reading do not grow with ``cost_s`` either


class SlowServer:
    """Does for a node what the daemon's loop does. ``clock``: until when it has worked."""

    oversized = 0

    def __init__(self, rush, number):
        self._rush, self._number = rush, number
        self.node = rush.nodes[number]
        self.clock = rush.now
        self.cost_s = 0.0
        self.longest_turn_s = 0.0
        self.from_clients, self.from_others = deque(), deque()
        self._intakes = Intakes(self.node.place_of, Counter(), lambda: self.clock)
        self._intake = Intake(self._intakes, self, self._deliver)

    def next_turn_at(self):
        has_work = self.from_clients or self.from_others or self._intakes.pending
        return max(self.clock, self._rush.now if has_work else self._deadline(-math.inf))

    def turn(self, now):
        self.clock = now
        has_backlog = bool(self._intakes.pending)
        while self.from_others:
            self.work(_OF_PEER)
            self._feed(self.from_others.popleft(), self.clock)
        self._intake.read(self.clock)
        if has_backlog:
            self._wake()
        self._intakes.handle(lambda now: None, self.clock)
        if not self._intakes.pending:
            self._wake()
        self.longest_turn_s = max(self.longest_turn_s, self.clock - now)

    def work(self, part):
        self.clock += part * self.cost_s

    def receive(self):
        events = [self.from_clients.popleft() for _ in range(min(BATCH, len(self.from_clients)))]
        self.clock += _READ_S * len(events)
        return events

    def _deliver(self, events, now):
        for event in events:
            self.work(_HANDLED)
            self._feed(event, now)

    def _deadline(self, now):
        deadline = self.node.deadline(now)
        return math.inf if deadline is None else deadline

    def _wake(self):
        if self._deadline(self.clock) <= self.clock:
            self._feed(e.Wake(), self.clock)

    def _feed(self, event, now):
        for effect in self.node.handle(event, now):
            self._rush.perform_at(self.clock, self._number, effect)


class Rush(Swarm):
    """Servers on one link, or mesh nodes with a link each. ``calm``: the devices that came before any rush.

    Faults: devices' messages do not reach the servers in ``deaf``; hosts that are no clients use the ``squatted``
    addresses. In a mesh, a device is at node 0 unless ``node_of`` has another.
    """

    def __init__(self, servers=1, config=LAN, *, is_ipv6=False, is_relayed=False, seed=0):
        super().__init__(1000.0, seed=seed)
        self.dialect = Dhcp6(RELAY6 * is_relayed) if is_ipv6 else Dhcp4(RELAY * is_relayed)
        self.devices = Devices(self.dialect, self._on_sent, seed)
        self.deaf, self.squatted, self.node_of, self.logged = set(), set(), {}, Counter()
        self._is_mesh = config.is_mesh_node
        self._arrivals, self._order = [], count()
        if not is_ipv6:
            config = replace(config, policy=replace(config.policy, subnets6=()))
        for _ in range(servers):
            self.add(Node(config, random.Random(self.rng.random())))
        self.servers = [SlowServer(self, number) for number in range(servers)]
        for number in range(servers):
            self._start(number)
        self.run_until(self.now + 15)
        self.calm = self.devices.add(4)
        self.bind(self.calm, within_s=2)
        self.devices.counts.clear()

    def _start(self, number):
        if self.dialect.is_ipv6:
            own = ((FIRST_SERVER6 + number, 64),)
            link = e.ClientLink6(self.link, self.server_mac(number), FIRST_LINK_LOCAL + number, own)
            self.feed(number, e.ClientLink6Up(link))
        self.start_core(number)

    def restart(self, number):
        """Start a server again from its disk, as after a power cut."""
        self.install_core(number, Node(self.nodes[number].config, random.Random(self.rng.random())))
        self.servers[number] = SlowServer(self, number)
        self._start(number)

    def client_link(self, number):
        return e.ClientLink(self.link, FIRST_SERVER + (0 if self._is_mesh else number), 18, self.server_mac(number))

    def slow_down(self, cost_s):
        """Let each answered client message take so long."""
        for server in self.servers:
            server.cost_s = cost_s

    def bind(self, devices, within_s=2.0, limit_s=120.0, renewing=()):
        """Switch devices on, and return after how long they were all bound; infinity if not within the limit.

        Meanwhile the ``renewing`` devices take turns to renew, one in two seconds.
        """
        self.devices.switch_on(devices, self.now, within_s)
        return self.wait_for(devices, limit_s, renewing)

    def wait_for(self, devices, limit_s=120.0, renewing=()):
        """Like :meth:`bind`, for devices that are switched on."""
        began = self.now
        turns = cycle(renewing)
        while any(device.waited_s is None for device in devices):
            if self.now >= began + limit_s:
                return math.inf
            if renewing:
                self.devices.renew(next(turns), self.now)
            self.run_until(self.now + 2)
        self.run_until(self.now + 2)  # for the last renewal
        return max(device.began_at + device.waited_s for device in devices) - began if devices else 0.0

    def run_until(self, instant):
        while True:
            turns = [(x.next_turn_at(), n) for n, x in enumerate(self.servers) if n not in self.stopped]
            turn_at, number = min(turns)
            arrival_at = self._arrivals[0][0] if self._arrivals else math.inf
            at = min(arrival_at, self.devices.deadline(), turn_at)
            if at > instant:
                break
            self.now = at
            if at == arrival_at:
                _, _, take, what = heapq.heappop(self._arrivals)
                take(what)
            elif at == self.devices.deadline():
                self.devices.run(at)
            else:
                self.servers[number].turn(at)
        self.now = instant

    def perform_at(self, at, number, effect):
        """Perform an effect of a server whose clock is ahead of the network's."""
        now, self.now = self.now, at
        self._perform(number, effect)
        self.now = now

    def _later(self, take, what):
        heapq.heappush(self._arrivals, (self.now + LINK_DELAY_S, next(self._order), take, what))

    def _perform(self, number, effect):
        server = self.servers[number]
        if isinstance(effect, f.ProbeAddress):
            user = self.devices.user_of(effect.address)
            if user or effect.address in self.squatted:
                mac = user.identity.mac if user else b"\2" + effect.address.to_bytes(5)
                self._later(server.from_others.append, e.AddressProbed(effect.link, effect.address, True, mac))
        elif not isinstance(effect, f.SendDhcp | f.SendDhcp6):
            super()._perform(number, effect)
        elif not effect.payload.startswith(BEACON):
            server.work(_ANSWERED)
            self._later(lambda payload: self.devices.hear(payload, self.now), effect.payload)
        elif not self._is_mesh:
            self._send_beacon(number, effect)

    def _send_beacon(self, number, effect):
        if isinstance(effect, f.SendDhcp):
            beacon = e.DhcpReceived(self.link, effect.payload, effect.source, effect.address)
        else:
            beacon = e.Dhcp6Received(self.link, effect.payload, FIRST_LINK_LOCAL + number, 547, True)
        self._later(self.servers[1 - number].from_clients.append, beacon)

    def _carry(self, sender, receiver, data, *, is_multicast):
        if not self.cut(sender, receiver):
            event = e.SwarmReceived(data, self.addresses[sender], is_multicast)
            self._later(self.servers[receiver].from_others.append, event)

    def _on_log(self, number, effect):
        self.logged[effect.event] += 1

    def _on_sent(self, device, payload, is_renewal):
        receivers = [self.node_of.get(device, 0)] if self._is_mesh else range(len(self.servers))
        for number in receivers:
            event = self._received(number, device, payload, is_renewal)
            if event is not None and number not in self.deaf:
                self._later(self.servers[number].from_clients.append, event)

    def _received(self, number, device, payload, is_renewal):
        relay, own = self.dialect.relay, self.client_link(number).address
        if self.dialect.is_ipv6:
            if relay:
                return e.Dhcp6Received(self.link, payload, relay, 547, False)
            return e.Dhcp6Received(self.link, payload, device.identity.link_local, 546, True, device.identity.mac)
        if not is_renewal:
            return e.DhcpReceived(self.link, payload, relay, own if relay else BROADCAST_ADDRESS)
        is_addressed = device.lease.server == own.to_bytes(4)
        return e.DhcpReceived(self.link, payload, device.lease.address, own) if is_addressed else None
