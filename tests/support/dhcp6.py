"""Dual-stack servers in virtual time, and DHCPv6 clients that act when the test says so."""

import ipaddress
import math
from dataclasses import replace
from itertools import count

from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.ipv6.prefix import Prefix, Range6, lease_text
from ddhcp.core.membership.failure_detection import BEACON
from ddhcp.core.policy import Policy, PrefixPool, Subnet6
from ddhcp.dhcp6 import Ia, IaLease, Message
from ddhcp.dhcp6 import constants as c
from support.virtual_lan import VirtualLan, mac

NA, PD = c.OPT_IA_NA, c.OPT_IA_PD


def address(text):
    return int(ipaddress.IPv6Address(text))


def prefix(text):
    network = ipaddress.IPv6Network(text)
    return Prefix(int(network.network_address), network.prefixlen)


def addresses(first, last):
    return Range6(address(first), address(last))


def ia(kind, *texts, iaid=1):
    """Return an IA that names addresses or prefixes."""
    return Ia(kind, iaid, leases=[IaLease(prefix(text).first, prefix(text).length) for text in texts])


def valid(answer, kind):
    """Return what a reply lets the client use in its IAs of one type, as text."""
    leases = [lease for each in answer.ias if each.kind == kind for lease in each.leases]
    return [lease_text(lease.address, lease.length) for lease in leases if lease.valid_s]


def withdrawn(answer):
    """Return what a reply gives a lifetime of 0, as text."""
    return [lease_text(x.address, x.length) for each in answer.ias for x in each.leases if not x.valid_s]


SUBNET = Subnet6(prefix("2001:db8:1::/64"), prefix_pools=(PrefixPool(prefix("2001:db8:1000::/40"), 56),))


class Lan6(VirtualLan):
    """Servers whose client link has 2001:db8:1::2, ::3 and so on. ``answers6``: each reply with its sender."""

    def __init__(self, servers=2, *, has_ipv4=True, **settings):
        self.answers6 = []
        self.has_ipv4 = has_ipv4
        self._numbers = count(1)
        super().__init__(servers, **{"policy": Policy(subnets6=(SUBNET,), serves_prefix=has_ipv4), **settings})

    def client_link6(self, number):
        own = ((address("2001:db8:1::2") + number, 64),)
        return e.ClientLink6("client0", self.client_link(number).mac, address("fe80::2") + number, own)

    def feed(self, number, event):
        if isinstance(event, e.ClientLinkUp):
            effects = super().feed(number, e.ClientLink6Up(self.client_link6(number)))
            if not self.has_ipv4:
                return effects
        return super().feed(number, event)

    def _perform(self, number, effect):
        if not isinstance(effect, f.SendDhcp6):
            super()._perform(number, effect)
        elif not effect.payload.startswith(BEACON):
            self.answers6.append((number, Message.decode(effect.payload)))
        elif not self.is_lan_split:
            for receiver in self.running():
                if receiver != number:
                    self.feed(
                        receiver, e.Dhcp6Received("client0", effect.payload, address("fe80::2") + number, 547, True)
                    )

    def edit(self, *numbers, **changes):
        """Change the policy of some servers, or of all."""
        for number in numbers or self.running():
            config = self.nodes[number].config
            self.feed(number, e.Reconfigure(replace(config, policy=replace(config.policy, **changes))))
        self.run_for(5)

    def client(self, **settings):
        return Client6(self, next(self._numbers), **settings)

    def send6(self, request, at=None, *, source="fe80::1", sender_mac=b""):
        """Send a message to one server or all, and return the replies that come within four seconds."""
        self.answers6.clear()
        port, is_multicast = (547, False) if request.relays else (546, True)
        for number in self.running() if at is None else [at]:
            self.feed(
                number, e.Dhcp6Received("client0", request.encode(), address(source), port, is_multicast, sender_mac)
            )
        for wait_s in (0.01, 0.5, 1.5, 2):
            self.run_for(wait_s)
            if self.answers6:
                break
        return [message for _, message in self.answers6 if message.xid == request.xid]


FOLLOWED = Subnet6(prefix("::/64"), interface="client0")


class FollowingLan(Lan6):
    """Servers with a subnet ::/64. Their link begins with 2001:db8:1::/64."""

    def __init__(self, servers, **policy):
        self._ends = [{"2001:db8:1::": (math.inf, math.inf)}] * servers
        super().__init__(servers, policy=Policy(**{"followed6": (FOLLOWED,), **policy}))

    def add(self, node):
        """Connect another server, which has the same prefixes as one that runs."""
        self._ends.append(self._ends[self.running()[0]])
        super().add(node)

    def shared_config(self):
        config = super().shared_config()
        return replace(config, policy=replace(config.policy, subnets6=()))  # each server follows its own link

    def client_link6(self, number):
        own = [(address(first) + 2 + number, *ends) for first, ends in self._ends[number].items()]
        link = super().client_link6(number)
        return replace(link, addresses=tuple((each[0], 64) for each in own), lifetimes=tuple(own))

    def set_prefixes(self, lifetimes, *numbers):
        """Give some servers, or all, an address in each /64, with its preferred and valid lifetime."""
        for number in numbers or range(len(self.nodes)):
            self._ends[number] = {first: (self.now + x, self.now + y) for first, (x, y) in lifetimes.items()}
            if number in self.running():
                self.feed(number, e.ClientLink6Up(self.client_link6(number)))
        self.run_for(8)


class Client6:
    """A client that asks for an address and a prefix. ``ias``: what it holds. ``reply``: the latest Reply."""

    def __init__(self, lan, number, *, kinds=(NA, PD), options=(), relays=(), duid=None, at=None):
        self.lan, self.at = lan, at
        self.mac = mac(number)
        self.duid = duid or b"\0\4" + number.to_bytes(16, "big")
        self.ias = [Ia(kind, 1) for kind in kinds]
        self.options, self.relays = dict(options), list(relays)
        self.server_id, self.reply = b"", None

    @property
    def held(self):
        """Its addresses and prefixes, as text."""
        return [lease_text(lease.address, lease.length) for each in self.ias for lease in each.leases]

    def send(self, kind, ias=None):
        """Send a message, and return the most preferred answer or None."""
        options = {c.OPT_CLIENT_ID: self.duid, **self.options}
        if kind in (c.REQUEST, c.RENEW, c.RELEASE, c.DECLINE):
            options[c.OPT_SERVER_ID] = self.server_id
        request = Message(kind, self.lan.rng.getrandbits(24), options, self.ias if ias is None else ias, self.relays)
        source = "2001:db8:1::fe" if self.relays else f"fe80::1:{self.mac[-2:].hex()}"
        answers = self.lan.send6(request, self.at, source=source, sender_mac=self.mac)
        return max(answers, key=lambda x: (x.kind == c.REPLY, x.options.get(c.OPT_PREFERENCE, b"")), default=None)

    def register(self, text, valid_s, source=None):
        """Register a self-made address, and return the replies."""
        value = address(text).to_bytes(16, "big") + valid_s.to_bytes(4, "big") * 2
        options = {**self.options, c.OPT_CLIENT_ID: self.duid, c.OPT_IA_ADDRESS: value}
        options.pop(c.OPT_ORO, None)
        request = Message(c.ADDR_REG_INFORM, self.lan.rng.getrandbits(24), options, relays=self.relays)
        return self.lan.send6(request, self.at, source=source or text, sender_mac=self.mac)

    def _accept(self, answer):
        if answer is not None:
            self.server_id = answer.server_id
            given = {(x.kind, x.iaid): [lease for lease in x.leases if lease.valid_s] for x in answer.ias}
            self.ias = [Ia(x.kind, x.iaid, leases=given.get((x.kind, x.iaid), x.leases)) for x in self.ias]
        return answer

    def _bind(self, kind):
        self.reply = self._accept(self.send(kind))
        return self.held if self.reply is not None else []

    def boot(self):
        """Solicit without hints, and request what was advertised. Returns what it holds then."""
        self.ias = [Ia(each.kind, each.iaid) for each in self.ias]
        answer = self._accept(self.send(c.SOLICIT) or self.send(c.SOLICIT))
        if answer is not None and answer.kind == c.REPLY:
            self.reply = answer
            return self.held
        return self._bind(c.REQUEST) if self.held else []

    def renew(self):
        """Returns what it holds afterwards, nothing without a Reply."""
        return self._bind(c.RENEW)

    def rebind(self):
        """Returns what it holds afterwards, nothing without a Reply."""
        return self._bind(c.REBIND)

    @property
    def valid_s(self):
        """The shortest valid lifetime of the latest Reply."""
        return min(lease.valid_s for each in self.reply.ias for lease in each.leases if lease.valid_s)
