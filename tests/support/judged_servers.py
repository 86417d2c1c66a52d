"""Servers in virtual time, with a judge of waits that knows only settings, faults and ACKs."""

from collections import defaultdict

from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.pool import dotted
from ddhcp.dhcp.constants import ACK
from support.virtual_lan import RANGE_SIZE, VirtualLan
from support.virtual_swarm import VirtualSwarm

ADDRESSES = range(0x0A000081, 0x0A000081 + RANGE_SIZE)


def with_margin(seconds):
    return 1.02 * seconds + 1.5


def longest_dynamic_s(config):
    return max([config.lease_time_s, *(x.profile.lease_time_s for x in config.policy.classes)])


class JudgedLan(VirtualLan):
    """A wait may exceed what the manual requires by one present lease time.

    While ``loses_acks`` is set, a client keeps its former lease, whatever it is granted.
    """

    loses_acks = False

    def __init__(self, servers, **settings):
        self.ends = defaultdict(float)  # by address: of any lease that was granted
        self.granted_s = defaultdict(int)  # by address: the longest lease, or what a lost server had for its host
        self.lost_s = 0  # the longest dynamic lease that a lost server could grant
        self.down_at = {}  # by lost server: until when it may have served, for all that the others know
        self.undeclared = set()
        self.uncopied_until = 0  # after a second loss, no survivor need know which addresses have the earlier leases
        super().__init__(servers, **settings)

    def _note_ack(self, message):
        if not self.loses_acks:
            super()._note_ack(message)
        if message.message_type == ACK:
            address = message.yiaddr
            self.granted_s[address] = max(self.granted_s[address], message.lease_time_s)
            self.ends[address] = max(self.ends[address], self.now + with_margin(message.lease_time_s))

    def note_lost(self, server):
        """Note the settings with which a server may serve unheard, and start its timer."""
        config = self.nodes[server].config
        self.lost_s = max(self.lost_s, longest_dynamic_s(config))
        for host in config.policy.reservations:
            self.granted_s[host.address] = max(self.granted_s[host.address], host.profile.lease_time_s or 0)
        if self.down_at.keys() - {server}:
            self.uncopied_until = max(self.ends.values())
        self.undeclared.add(server)
        self._start_timers()

    def _start_timers(self):
        """A server that starts cannot know for how long a missing one has been silent."""
        self.down_at |= dict.fromkeys(self.undeclared, self.now + self._timer_s())

    def _timer_s(self):
        return 2 * self.lost_s + 100

    def _end_timer(self, server):
        if server in self.down_at:
            self.undeclared.discard(server)
            self.down_at[server] = self.now

    def restart(self, number, disk=None, **options):
        for address, ends_at in self.ends.items():  # a renewal need not be stored (``store.renewal-slack``)
            if self.now < ends_at:
                self.ends[address] = self.now + with_margin(self.granted_s[address])
        if number in self.stopped or disk is not None:
            self._end_timer(number)
        self._start_timers()
        super().restart(number, disk, **options)

    def join(self):
        super().join()
        self._start_timers()

    def declare_down(self, number, at):
        super().declare_down(number, at)
        self._end_timer(number)

    def retire(self, number, at):
        super().retire(number, at)
        self._end_timer(number)

    def _open_at(self, address):
        """Return when a new device must be able to get an address. None stands for one that was never leased."""
        down_at = max(self.down_at.values(), default=0)
        unknown_end_at = down_at + with_margin(max(self.lost_s, self.granted_s[address]))
        present_s = max(longest_dynamic_s(self.nodes[server].config) for server in self.running())
        return max(unknown_end_at, self.uncopied_until, self.ends[address]) + present_s

    def withheld_too_long(self):
        """Let the waits for lost servers pass, fill the pool, and return the addresses that no device got."""
        self.run_until(max(self.now, self._open_at(None)))
        reserved = {host.address for host in self.shared_config().policy.reservations}
        due = [x for x in ADDRESSES if x not in reserved and self._open_at(x) <= self.now]
        began_at = self.now
        self.fill()
        return [dotted(address) for address in due if self.ends[address] < began_at]

    def fill(self):
        """Let new devices come until one is not served."""
        self.arrive(RANGE_SIZE)


class JudgedMesh(JudgedLan):
    """Each node has a client network of its own, and a device asks at one node."""

    client_link = VirtualSwarm.client_link

    def __init__(self, servers, **settings):
        self.awake_until = {}  # by address: until when its device answers probes
        super().__init__(servers, **settings)

    def _timer_s(self):
        is_default = self.shared_config().peer_down_after_s is None
        return super()._timer_s() + (7 * 86400 if is_default else 0)

    def _perform(self, number, effect):
        if isinstance(effect, f.ProbeAddress) and self.now < self.awake_until.get(effect.address, 0):
            chaddr, ends_at = self._holders[effect.address]
            self.feed(number, e.AddressProbed(effect.link, effect.address, self.now < ends_at, chaddr[:6]))
        else:
            super()._perform(number, effect)

    def partition(self, is_cut=True):
        """Cut the lost nodes off, or heal the mesh."""
        island = set(self.undeclared) if is_cut else set()
        self.cut = lambda sender, receiver: (sender in island) != (receiver in island)

    def exchange(self, kind, client, at=None, **fields):
        nodes = self.running()
        return super().exchange(kind, client, nodes[client % len(nodes)] if at is None else at, **fields)

    def fill(self):
        for node in self.running() * 2:  # an offer that came too late for its device must lapse first
            self.arrive(RANGE_SIZE, at=node)
