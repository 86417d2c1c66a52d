"""Partners, their links and their clients, as the events of a sequence find and change them."""

from __future__ import annotations

import itertools
import math
from dataclasses import replace
from typing import NamedTuple

from ...core import Node
from ...core.views import RedundancyView
from ...dhcp import Message
from ...dhcp import constants as c
from ...dhcp_client import ClientState
from ..client import Client
from ..client_behaviour import ORDERLY
from ..host import DdhcpHost
from ..lan.site import Site
from ..machine import Host
from ..setup import Setup
from ..topology import Lan, Segment, client_chaddr, policy_of
from ..trace import Sink
from .judge import Judge

# Short timers in the proportions that matter, since heartbeats and renewals are most of the work.
LEASE_S = 600
LEAD_S = 60
HEARTBEAT_S = 15.0
NOTICED_S = 25.0  # a failure, after a heartbeat and the retransmissions
ANSWERED_S = 3.0  # a client, after a claim and a probe
PREFIX = 0x0A000000
RANGES = (range(PREFIX + 64, PREFIX + 104), range(PREFIX + 88, PREFIX + 128))  # before and after a move
WAVE = 4  # visitors on each side at a time
MAX_HOSTS = 4  # reserved ones

ONE_LINK, CABLE, ROUTED = ("one-link", "cable", "routed")
LAN, SERVER_LINK = "lan", "sync"


class Layout(NamedTuple):
    """How many ``servers`` are linked in which way, and whether a timer declares a silent one down."""

    topology: str
    has_timer: bool
    servers: int = 2


# Between routed servers, "auto" means "never".
LAYOUTS = {
    "one-link": Layout(ONE_LINK, True), "one-link-never": Layout(ONE_LINK, False), "cable": Layout(CABLE, True),
    "cable-never": Layout(CABLE, False), "routed": Layout(ROUTED, False),
}  # fmt: skip


class Stage(Site):
    """A LAN whose cuts part the last server from the others.

    Each side has a client that stays awake. A sleeper wakes now and then, a roamer changes sides, and visitors take a
    lease and vanish. Only the first three answer probes.
    """

    def __init__(self, layout: Layout, trace: Sink | None = None) -> None:
        is_routed, clients = layout.topology == ROUTED, range(4 + MAX_HOSTS + 2 * WAVE)
        segment = Segment(PREFIX, RANGES[0], LEASE_S, clients, is_relayed=is_routed, is_remote=is_routed)
        lan = Lan((segment,), has_sync_cable=layout.topology == CABLE, has_peer_down_timer=layout.has_timer)
        setup = Setup(
            nodes=layout.servers, clients=len(clients), lan=lan, lease_s=LEASE_S, lead_time_s=LEAD_S, script=(),
            heartbeat_s=HEARTBEAT_S, pool_prefix_len=24, block_bits=3, spare_leases=9, behaviour=ORDERLY,
        )  # fmt: skip
        super().__init__(setup, trace=trace)
        self.layout = layout
        self.servers = self._servers
        self.judge = Judge(self.observer)
        self.cuts: set[str] = set()
        self.versions = [segment]  # of the shared configuration
        self.version_at = [0] * layout.servers
        self.off_since = [math.inf] * layout.servers
        self.foreign_disks: set[int] = set()  # lost or copied, until the server has synchronised
        self._sides = self.servers[0], self.servers[-1]
        everyone = list(self.clients.values())
        self._awake, self._sleeper, self._roamer = everyone[:3], everyone[3], everyone[2]
        self.reserved_hosts, self._visitors = everyone[4 : 4 + MAX_HOSTS], everyone[4 + MAX_HOSTS :]
        self.are_disks_intact = True
        self.had_lease: set[int] = set()
        self._devices = 0
        self._steps = 0
        self.network.cuts["links"] = lambda sender, receiver: not self._can_send(sender, receiver)

    def schedule(self) -> None:
        """Start the servers, and let all clients get a lease."""
        self.start_all()
        self.run_for(NOTICED_S)
        for client, side in zip((*self._awake, self._sleeper), itertools.cycle(self._sides)):
            client.join(side)
        self.run_for(ANSWERED_S)
        self._sleeper.go_off()
        self.run_for(NOTICED_S)
        self.look_at_status()

    # --- links ------------------------------------------------------------------------------------

    @property
    def links(self) -> tuple[str, ...]:
        """The links that can be cut."""
        return (LAN,) if self.layout.topology == ONE_LINK else (LAN, SERVER_LINK)

    def _can_send(self, one: int, other: int) -> bool:
        is_across = (one == self._sides[1].number) != (other == self._sides[1].number)
        return not (is_across and self.links[-1] in self.cuts) and not self.unplugged & {one, other}

    def _can_synchronise(self, one: DdhcpHost, other: DdhcpHost) -> bool:
        return one.is_up and other.is_up and self._can_send(one.number, other.number)

    def _hears(self, one: DdhcpHost, other: DdhcpHost) -> bool:
        # Beacons mean nothing to a server that has forgotten their sender.
        has_beacons = self.layout.topology != ROUTED and one.number not in self.foreign_disks
        is_near = other.is_up and has_beacons and self._share_client_link(one.number, other.number)
        return is_near or self._can_synchronise(one, other)

    def connectivity_changed(self) -> None:
        """Apply the cuts, and pass the shared configuration on between servers that reach each other."""
        self.split_off = frozenset([self._sides[1].number] if LAN in self.cuts else [])
        if self.layout.topology == CABLE and len(self.servers) == 2:  # a direct one
            for host in self.servers:
                host.set_link(SERVER_LINK not in self.cuts)
        self.engine.after(1.0, self._share_configuration)

    def _share_configuration(self) -> None:
        for one, other in itertools.permutations(self.servers, 2):
            if self._can_synchronise(one, other) and self.version_at[one.number] > self.version_at[other.number]:
                self.configure(other, self.version_at[one.number])

    def configure(self, host: DdhcpHost, version: int) -> None:
        """Give a server a version of the shared configuration."""
        self.version_at[host.number] = version
        host.reconfigure(replace(host.config, policy=policy_of((self.versions[version],))))

    # --- what the judge sees ----------------------------------------------------------------------

    def status(self, host: DdhcpHost) -> RedundancyView:
        """Return what a running server reports."""
        assert isinstance(host.node, Node)
        return host.node.inspect.redundancy(host.now())

    def running(self) -> list[DdhcpHost]:
        """Return the servers that run."""
        return [host for host in self.servers if host.is_up]

    def is_whole(self) -> bool:
        """Return whether all servers run and can synchronise."""
        return all(self._can_synchronise(one, other) for one, other in itertools.combinations(self.servers, 2))

    def look_at_status(self) -> None:
        """Tell the judge who is declared down, or that all are synchronised."""
        views = [self.status(host) for host in self.running()]
        down = {peer.address for view in views for peer in view.peers if peer.state == "down"}
        self.judge.misled.update(host.number for host in self.servers if host.identity in down)
        up = [sum(peer.state == "up" and peer.phase != "unconfirmed" for peer in view.peers) for view in views]
        if self.is_whole() and min(up) == len(self.servers) - 1:
            self.judge.synchronised({host.number for host in self.servers})
            self.foreign_disks.clear()

    def transmit(self, client: Client, message: Message, destination: int) -> None:
        servers = self._reachable(client)
        if destination != c.BROADCAST_ADDRESS:
            servers = [number for number in servers if self.versions[0].server_address(number) == destination]
        self.observer.client_sent(client.number, servers, message)
        self._carry(client, message, destination, servers)

    def acknowledged(self, client: Client, host: Host, granter: int, client_state: str) -> None:
        server = self.servers[granter]
        unheard = [other for other in self.servers if other is not server and not self._hears(server, other)]
        # With the timer, any partition looks like a death; a client that changes sides then misleads its first server.
        has_crossed = self.layout.has_timer and client is self._roamer and any(other.is_up for other in unheard)
        if unheard and (granter in self.judge.misled or (has_crossed and not self._is_stop_known())):
            self.judge.note_blind()
        is_short = client.lease_ends_at <= self.now + LEAD_S  # every server allows for such a lease
        witnesses = {other.number for other in self.servers if is_short or other not in unheard}
        self.judge.acknowledged(client.address, client.chaddr, client.lease_ends_at, granter, witnesses)
        self.had_lease.add(client.address)

    def _is_stop_known(self) -> bool:
        return any(peer.phase == "stopped" for host in self.running() for peer in self.status(host).peers)

    def refused(self, client: Client, address: int, host: Host, is_valid: bool) -> None:
        if is_valid:
            self._unanswered(client)

    def address_dropped(self, client: Client) -> None:
        super().address_dropped(client)
        self.judge.dropped(client.address, client.chaddr)

    def who_has(self, host: Host, address: int) -> bytes | None:
        users = (x for x in self._awake if x.address == address and x.holds_address and self.reaches(x, host))
        return next((client.chaddr[:6] for client in users), None)

    def _unanswered(self, client: Client) -> None:
        versions = [self.versions[self.version_at[host.number]] for host in self.running()]
        if all(each.allows(client.number, client.address) for each in versions):
            servers = [number for number in self._reachable(client) if self.servers[number].is_up]
            self.judge.unanswered(client.address, client.chaddr, servers)

    # --- clients ----------------------------------------------------------------------------------

    def exercise(self) -> None:
        """Let the roamer change sides, the residents ask for their leases, and a few visitors come."""
        self._steps += 1
        self.look_at_status()
        self._roamer.host = self._sides[self._steps % 2]
        self.renew([*self._awake, self._sleeper] if self._steps % 2 == 0 else self._awake)
        self.visit(self._visitors[::WAVE])

    def renew(self, clients: list[Client]) -> None:
        """Let clients ask all servers for their leases, and those that get no answer ask their own server."""
        asking = [client for client in clients if client.holds_address and client.lease_ends_at > self.now + 10]
        for state in (ClientState.REBINDING, ClientState.RENEWING):
            for client in asking:
                client.begin(state, self.now)
            self.run_for(ANSWERED_S / 2 if asking else 0.0)
            asking = [client for client in asking if client.state is state]
        for client in asking:
            self._unanswered(client)
        if self._sleeper in clients and not self._sleeper.holds_address:
            self._sleeper.join(self._sides[1])
            self.run_for(ANSWERED_S)
        self._sleeper.go_off()

    def visit(self, visitors: list[Client]) -> int:
        """Let new devices come on alternating sides; some ask for an address in use. Returns how many get a lease."""
        wishes = itertools.cycle([0, *list(self.judge.leases)[-1:]])
        for client, side in zip(visitors, itertools.cycle(self._sides)):
            client.address = 0  # the last device keeps its lease
            self._devices += 1
            self.rename(client, client_chaddr(client.number, self._devices))
            client.host, client.old_address = side, next(wishes)
            client.discover(self.now)
        self.run_for(ANSWERED_S)
        for client in visitors:
            client.go_off()
        return sum(client.holds_address for client in visitors)

    def fill(self) -> int:
        """Let visitors come until they get no more leases. Returns how many got one."""
        self.look_at_status()
        total = 0
        while self.running() and (served := self.visit(self._visitors)):
            total += served
            if served < WAVE:
                break
        return total
