"""A pair answers and records as one server does, whichever of the two hears a device and owns its address.

A seeded story is told to one server and to a pair. Which free address is chosen may differ, so an address is named by
the order in which its device has got it.
"""

import random
from dataclasses import dataclass, field

import pytest

from ddhcp.core import Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.bindings.lease_time import INTERIM_LEASE_S
from ddhcp.core.policy import AddressRange, ClientClass, Network, Policy, Profile, Reservation, Subnet
from ddhcp.dhcp import constants as c
from support.repetitions import repeated_after
from support.segment import option
from support.virtual_lan import mac
from support.watched_lan import WatchedLan

LEASE_S = 600
LINK = 0x0A000000
FAR = 0x0A140000
RELAY = FAR + 1
DAYS = 2
DEVICES = range(1, 7)
RESERVED = {1: LINK + 20, 2: FAR + 20}
SLEEP_PROXY = 800
STATIC_HOST = 900
REPEATER = 901
PORTS = (b"hall-1", b"cafe-2", b"")
TIMERS_AND_SERVER = (c.OPT_T1, c.OPT_T2, c.OPT_SERVER_ID, c.OPT_MESSAGE)
POLICY = Policy(
    subnets=(
        Subnet(Network(LINK, 24), ranges=(AddressRange(LINK + 128, LINK + 255),)),
        Subnet(Network(FAR, 24), ranges=(AddressRange(FAR + 64, FAR + 191),), relays=(Network(RELAY, 32),)),
    ),
    classes=(
        ClientClass("cafe", circuit_ids=(b"cafe-2",), profile=Profile(options={c.OPT_DOMAIN_NAME: b"cafe"})),
        ClientClass("phones", (b"phone",), profile=Profile(lease_time_s=LEASE_S // 2, dns_domain="phones")),
    ),
    reservations=tuple(Reservation((mac(number),), address=address) for number, address in RESERVED.items()),
)


@dataclass
class Device:
    """``addresses``: all that it has had, in order. ``ends_at``: the end of its lease."""

    number: int
    is_relayed: bool
    repeater: bytes
    identifier: bytes = b""
    port: bytes = b""
    name: bytes = b""
    fqdn_flags: int | None = None
    vendor: bytes = b""
    address: int = 0
    server: int = 0
    ends_at: float = 0.0
    addresses: list[int] = field(default_factory=list)

    def fields(self, *, is_broadcast):
        sent = {"o61": self.identifier, "o12": self.name, "o60": self.vendor, "o55": bytes((1, 3, 15))}
        if self.name and self.fqdn_flags is not None:
            sent["o81"] = bytes((self.fqdn_flags, 0, 0)) + self.name
        if self.is_relayed and is_broadcast:
            sent |= {"giaddr": RELAY, "source": RELAY, "o82": self.port and option(c.RELAY_CIRCUIT_ID, self.port)}
        elif is_broadcast:
            sent["o82"] = self.port and option(c.RELAY_CIRCUIT_ID, self.port)  # no relay vouches for it
        return {name: value for name, value in sent.items() if value}

    def is_displaced(self, reply):
        """Such a host gets a short lease if the block of its reserved address just happens to be claimed."""
        return reply.yiaddr != RESERVED.get(self.number, reply.yiaddr)

    def label(self, address):
        if address and address not in self.addresses:
            self.addresses.append(address)
        return self.addresses.index(address) if address else None


class Story(WatchedLan):
    """Runs the story of ``seed``. ``seen``: each step with its replies, and the leases that the servers then record."""

    repeater = b""

    def __init__(self, seed, servers, *, has_changed_hands=False):
        super().__init__(servers, seed=seed, pool=Pool(LINK + 128, 25, 16), lease_time_s=LEASE_S, policy=POLICY)
        self.seen = []
        self.plot = random.Random(seed)
        self.chance = random.Random(seed)  # for what only a pair has
        self.devices = [Device(number, number % 2 == 0, self.plot.choice((b"", mac(REPEATER)))) for number in DEVICES]
        if has_changed_hands:
            self.stop(0)
        for device in self.devices:
            self.step(self.change, device)
            self.step(self.discover, device)
        if has_changed_hands:
            self.start(0)
        returns = (self.discover, self.reboot_device, self.reboot_device)
        acts = (*returns, self.renew_at_server, self.rebind, self.change, self.release_lease)
        for _ in range(DAYS):
            self.stay_away()
            for device in self.devices:
                self.step(self.plot.choice((self.change, self.occupy)), device)
                self.step(self.plot.choice(returns), device)
                for _ in range(3):
                    self.step(self.plot.choice(acts), device)

    def feed(self, number, event):
        if isinstance(event, e.DhcpReceived):
            event.repeater = self.repeater
        return super().feed(number, event)

    def _perform(self, number, effect):
        is_asleep = isinstance(effect, f.ProbeAddress) and self.users.get(effect.address) in (SLEEP_PROXY, REPEATER)
        if not is_asleep or effect.link:  # a stand-in answers no echo request
            super()._perform(number, effect)

    def step(self, act, device):
        replies = act(device)
        self.run_for(12)  # a probe's result lapses
        records = {self.record(node, device) for node in self.running()}
        self.seen.append((act.__name__, device.number, replies, records))

    def record(self, number, device):
        lease = self.nodes[number].inspect.record(device.address) if device.ends_at > self.now else None
        return lease and (lease.state, lease.identity, lease.hostname, lease.fqdn_flags, lease.relay_info)

    def ask(self, kind, device, at=None, **fields):
        """Send a message, which one server of a pair may miss. Returns the distinct replies, and the first."""
        sent = device.fields(is_broadcast=at is None) | fields
        if at is None and kind == c.REQUEST and "o54" not in fields:
            at = self.chance.choice((None, *self.running()))
        self.repeater = b"" if device.is_relayed else device.repeater
        replies = self.tell(kind, device.number, at, **sent)
        first = replies[0] if replies else None
        if first is not None and first.message_type == c.ACK:
            device.address, device.server = first.yiaddr, first.server_identifier
            device.ends_at = self.now + (INTERIM_LEASE_S if device.is_displaced(first) else first.lease_time_s) - 30
            self.users.pop(device.address, None)
        if kind == c.DISCOVER:
            replies = replies[:1]
        return {(x.message_type, device.label(x.yiaddr), self.options_of(x, device)) for x in replies}, first

    @staticmethod
    def options_of(reply, device):
        ignored = (*TIMERS_AND_SERVER, c.OPT_LEASE_TIME) if device.is_displaced(reply) else TIMERS_AND_SERVER
        return tuple(sorted(item for item in reply.options.items() if item[0] not in ignored))

    def stay_away(self):
        self.run_for(LEASE_S + 120)
        assert self.join(SLEEP_PROXY)
        for device in self.devices:
            device.ends_at = 0.0

    # --- what befalls a device ------------------------------------------------------------------

    def discover(self, device):
        wish = {"o50": device.address} if self.plot.random() < 0.5 and device.address else {}
        offers, offer = self.ask(c.DISCOVER, device, **wish)
        return offers, offer and self.ask(c.REQUEST, device, o50=offer.yiaddr, o54=offer.server_identifier)[0]

    def reboot_device(self, device):
        replies, first = self.ask(c.REQUEST, device, o50=device.address)
        return replies, first and first.message_type == c.NAK and self.discover(device)

    def rebind(self, device):
        return device.ends_at > self.now and self.ask(c.REQUEST, device, ciaddr=device.address)[0]

    def unicast(self, kind, device):
        at = device.server - self.client_link(0).address
        return self.ask(kind, device, at, ciaddr=device.address, source=device.address, to=device.server)[0]

    def renew_at_server(self, device):
        return device.ends_at > self.now and self.unicast(c.REQUEST, device)

    def release_lease(self, device):
        if device.ends_at > self.now:
            self.unicast(c.RELEASE, device)
            self.release(device.address)
            device.ends_at = 0.0

    def change(self, device):
        device.port = self.plot.choice(PORTS)
        device.name = self.plot.choice((b"", b"anna", b"bert"))
        device.fqdn_flags = self.plot.choice((None, 0, 1))
        device.vendor = self.plot.choice((b"", b"phone"))
        if not device.ends_at:  # it may come with another system
            device.identifier = self.plot.choice((b"", b"\1" + mac(device.number), b"\xffdevice %d" % device.number))

    def occupy(self, device):
        self.users[device.address] = self.plot.choice((STATIC_HOST, STATIC_HOST, SLEEP_PROXY, REPEATER))


@pytest.mark.slow
@pytest.mark.parametrize("seed", repeated_after(2, range(16)))
def test_a_pair_answers_and_records_as_one_server_does(seed):
    alone = Story(seed, 1).seen
    assert Story(seed, 2).seen == alone
    assert Story(seed, 2, has_changed_hands=True).seen == alone
