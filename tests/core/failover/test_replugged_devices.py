"""A device that is replugged at once frees the address that is reserved for its first port."""

import heapq
import random
from dataclasses import dataclass, replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.policy import AddressRange, ClientClass, Network, Policy, Reservation, Subnet
from ddhcp.core.state.blocks import TRANSIT_S
from ddhcp.dhcp import constants as c
from support.repetitions import repeated_after
from support.segment import option, say
from support.virtual_lan import FIRST_SERVER, mac
from support.watched_lan import WatchedLan

FAR = 0x0A140000
RELAY = FAR + 1
RESERVED = {1: FAR + 11, 2: FAR + 12}  # by port
PLAIN_PORT = 3
PORTS = (*RESERVED, PLAIN_PORT, 4)
LAPTOP = 1
PRINTER = 2
DESKTOP = 3
SUBNET = Subnet(Network(FAR, 24), ranges=(AddressRange(FAR + 64, FAR + 95),), relays=(Network(RELAY, 32),))
HOSTS = tuple(Reservation(circuit_ids=(b"port%d" % port,), address=address) for port, address in RESERVED.items())
POLICY = Policy(subnets=(SUBNET,), reservations=HOSTS)
# On these links, the plain ports' addresses come from another scope than the reserved ones.
OVERFLOW = Subnet(Network(FAR + 256, 24), ranges=(AddressRange(FAR + 320, FAR + 351),), relays=SUBNET.relays)
FULL = replace(SUBNET, ranges=(AddressRange(FAR + 64, FAR + 64),))  # once the desktop has joined
IN_OVERFLOW = replace(POLICY, subnets=(FULL, OVERFLOW))
PHONES = ClientClass("phones", mac_prefixes=(mac(LAPTOP)[:3],), ranges=(AddressRange(FAR + 128, FAR + 159),))
IN_CLASS = replace(POLICY, classes=(PHONES,))
on_each_link = pytest.mark.parametrize("policy", [POLICY, IN_OVERFLOW, IN_CLASS], ids=["plain", "overflow", "class"])
SETTINGS = {"pool": Pool(0x0A000080, 28, 8), "lease_time_s": 3600}


def at_port(port):
    return {"giaddr": RELAY, "o82": option(c.RELAY_CIRCUIT_ID, b"port%d" % port)}


def plugged_in(policy=POLICY):
    """Return a pair, and the laptop's former dynamic address, after the laptop has just got the first port's."""
    lan = WatchedLan(policy=policy, **SETTINGS)
    assert lan.join(DESKTOP, **at_port(4))
    lan.run_for(60)
    dynamic = lan.join(LAPTOP, **at_port(PLAIN_PORT))
    assert dynamic
    lan.run_for(60)
    assert lan.join(LAPTOP, **at_port(1)) == RESERVED[1]
    lan.release(RESERVED[1])
    return lan, dynamic


def is_free(lan):
    return lan.join(PRINTER, **at_port(1)) == RESERVED[1]


@on_each_link
@pytest.mark.parametrize("at", [0, 1])  # one of the two forwards the request for the laptop's former address
def test_the_next_device_gets_the_address_of_the_port(policy, at):
    lan, dynamic = plugged_in(policy)
    assert lan.join(LAPTOP, at, wish=dynamic, **at_port(PLAIN_PORT)) == dynamic
    assert is_free(lan)


@pytest.mark.parametrize("at", [0, 1])
def test_also_if_the_new_address_is_a_peers_in_another_subnet(at):
    lan, dynamic = plugged_in(IN_OVERFLOW)
    lan.tell(c.RELEASE, LAPTOP, ciaddr=dynamic, giaddr=RELAY)
    assert lan.join(LAPTOP, at, wish=dynamic, **at_port(PLAIN_PORT)) == dynamic
    assert is_free(lan)


def test_also_if_a_late_discover_from_the_former_port_follows_the_offer():
    lan, _ = plugged_in()
    (offer,) = lan.tell(c.DISCOVER, LAPTOP, 0, **at_port(PLAIN_PORT))
    lan.tell(c.DISCOVER, LAPTOP, 0, **at_port(1))
    chosen = {"o50": offer.yiaddr, "o54": offer.server_identifier}
    assert lan.kinds(c.REQUEST, LAPTOP, 0, **chosen, **at_port(PLAIN_PORT)) == {c.ACK}
    assert is_free(lan)


def test_the_address_of_the_former_port_does_not_tie_a_device_to_a_full_subnet():
    lan = WatchedLan(1, policy=IN_OVERFLOW, **SETTINGS)
    assert lan.join(DESKTOP, **at_port(4)) in FULL.network
    assert lan.join(LAPTOP, **at_port(1)) == RESERVED[1]
    lan.release(RESERVED[1])
    assert lan.join(LAPTOP, **at_port(PLAIN_PORT)) in OVERFLOW.network
    assert is_free(lan)


def test_nor_does_the_address_of_its_port_while_another_device_has_it():
    lan, _ = plugged_in(IN_OVERFLOW)
    dynamic = lan.join(PRINTER, **at_port(1))
    assert dynamic in OVERFLOW.network
    assert lan.join(LAPTOP, **at_port(1)) == RESERVED[1]
    lan.release(RESERVED[1])
    assert lan.join(LAPTOP, **at_port(PLAIN_PORT))
    assert lan.kinds(c.REQUEST, PRINTER, ciaddr=dynamic, **at_port(1)) == {c.NAK}
    assert is_free(lan)


def test_a_reserved_host_in_a_full_subnet_has_its_address_with_either_interface():
    host = Reservation(hardware_addresses=(mac(LAPTOP), mac(PRINTER)), address=RESERVED[1])
    lan = WatchedLan(1, policy=replace(IN_OVERFLOW, reservations=(host,)), **SETTINGS)
    assert lan.join(DESKTOP, **at_port(4)) in FULL.network
    assert lan.join(LAPTOP, **at_port(1)) == RESERVED[1]
    lan.release(RESERVED[1])
    assert lan.join(PRINTER, **at_port(2)) == RESERVED[1]


@on_each_link
@pytest.mark.parametrize("field", ["o50", "ciaddr"])
def test_a_device_that_asks_for_its_former_address_is_moved_to_that_of_its_new_port(policy, field):
    lan, dynamic = plugged_in(policy)
    assert lan.kinds(c.REQUEST, LAPTOP, **{field: dynamic}, **at_port(2)) == {c.NAK}
    assert lan.join(LAPTOP, **at_port(2)) == RESERVED[2]


def test_a_device_on_a_trunk_keeps_its_ports_address_when_it_asks_on_another_link():
    relay = OVERFLOW.network.prefix + 1
    other_link = replace(OVERFLOW, relays=(Network(relay, 32),))
    lan, _ = plugged_in(replace(POLICY, subnets=(SUBNET, other_link)))
    assert lan.join(LAPTOP, **at_port(PLAIN_PORT) | {"giaddr": relay}) in other_link.network
    assert not is_free(lan)


def test_also_if_the_end_of_an_earlier_lease_is_not_agreed_yet():
    lan = WatchedLan(policy=POLICY, **SETTINGS)
    dynamic = lan.join(LAPTOP, **at_port(PLAIN_PORT))
    assert lan.join(DESKTOP, **at_port(1)) == RESERVED[1]
    lan.tell(c.RELEASE, DESKTOP, ciaddr=RESERVED[1], giaddr=RELAY)
    lan.release(RESERVED[1])
    lan.run_for(60)
    lan.kill(1)
    for port in (1, 2):
        assert lan.join(LAPTOP, **at_port(port)) == RESERVED[port]
        lan.release(RESERVED[port])
    assert lan.nodes[0].inspect.record(dynamic).state == "kept"
    lan.start(1)
    assert is_free(lan)


def test_also_if_the_new_address_is_offered_twice():
    lan, _ = plugged_in()
    (offer,) = lan.tell(c.DISCOVER, LAPTOP, 0, **at_port(PLAIN_PORT))
    assert lan.kinds(c.REQUEST, LAPTOP, 1, o50=RESERVED[1], **at_port(1)) == {c.ACK}
    lan.release(RESERVED[1])
    assert lan.join(LAPTOP, 0, **at_port(PLAIN_PORT)) == offer.yiaddr
    assert is_free(lan)


@on_each_link
@pytest.mark.parametrize("field", ["o50", "ciaddr"])
def test_a_late_request_from_the_former_port_frees_nothing(policy, field):
    lan, dynamic = plugged_in(policy)
    assert lan.kinds(c.REQUEST, LAPTOP, **{field: dynamic}, **at_port(PLAIN_PORT)) == {c.ACK}
    assert not is_free(lan)


@pytest.mark.slow
@pytest.mark.parametrize("field", ["o50", "ciaddr"])
def test_nor_does_a_late_discover_make_such_a_request_the_answer_to_an_offer(field):
    lan, dynamic = plugged_in()
    assert lan.tell(c.DISCOVER, LAPTOP, o50=dynamic, **at_port(PLAIN_PORT))[0].yiaddr == dynamic
    assert lan.kinds(c.REQUEST, LAPTOP, **{field: dynamic}, **at_port(PLAIN_PORT)) == {c.ACK}
    assert not is_free(lan)


def test_nor_does_one_for_the_address_of_another_port():
    lan, _ = plugged_in()
    assert lan.kinds(c.REQUEST, LAPTOP, o50=RESERVED[2], **at_port(2)) == {c.ACK}
    assert not is_free(lan)


def test_a_dynamic_address_is_freed_at_once_for_that_of_a_port():
    lan = WatchedLan(policy=POLICY, **SETTINGS)
    dynamic = lan.join(LAPTOP, **at_port(PLAIN_PORT))
    assert lan.join(LAPTOP, **at_port(1)) == RESERVED[1]
    assert {node.inspect.record(dynamic).state for node in lan.nodes} == {"released"}


@pytest.mark.parametrize("policy", [IN_OVERFLOW, IN_CLASS], ids=["overflow", "class"])
def test_nor_does_one_that_follows_a_late_discover_from_the_new_port(policy):
    lan, dynamic = plugged_in(policy)
    lan.tell(c.DISCOVER, LAPTOP, **at_port(1))
    assert lan.kinds(c.REQUEST, LAPTOP, o50=dynamic, **at_port(PLAIN_PORT)) == {c.ACK}
    assert not is_free(lan)


@on_each_link
def test_a_late_discover_with_rapid_commit_frees_nothing(policy):
    lan, _ = plugged_in(replace(policy, rapid_commit=True))
    for at in (1, 0):
        lan.tell(c.DISCOVER, LAPTOP, at, o80=b"", **at_port(PLAIN_PORT))
    assert not is_free(lan)


@on_each_link
@pytest.mark.parametrize("port", [2, PLAIN_PORT])
def test_rapid_commit_yields_to_an_offer_only_while_a_device_leaves_a_port(policy, port):
    lan = WatchedLan(policy=replace(policy, rapid_commit=True), **SETTINGS)
    assert lan.join(DESKTOP, **at_port(4))
    lan.run_for(60)

    def is_rapid(port):
        return any(lan.kinds(c.DISCOVER, LAPTOP, at, o80=b"", **at_port(port)) == {c.ACK} for at in (1, 0))

    assert is_rapid(1)
    assert is_rapid(1)
    lan.release(RESERVED[1])
    assert not is_rapid(port)
    assert lan.join(LAPTOP, **at_port(port))
    assert is_rapid(port)
    assert is_free(lan)


def test_rapid_commit_serves_a_device_that_leaves_the_address_of_its_former_name():
    host = Reservation(hostnames=(b"anna",), address=RESERVED[1])
    lan = WatchedLan(1, policy=replace(POLICY, reservations=(host,), rapid_commit=True), **SETTINGS)
    assert lan.join(LAPTOP, o12=b"anna", **at_port(1)) == RESERVED[1]
    assert lan.kinds(c.DISCOVER, LAPTOP, o12=b"bert", o80=b"", **at_port(1)) == {c.ACK}


def test_a_late_rapid_commit_at_a_reserved_port_frees_no_dynamic_address():
    lan = WatchedLan(policy=replace(POLICY, rapid_commit=True), **SETTINGS)
    dynamic = lan.join(LAPTOP, **at_port(PLAIN_PORT))
    assert any(lan.kinds(c.DISCOVER, LAPTOP, at, o80=b"", **at_port(1)) == {c.ACK} for at in (1, 0))
    assert {node.inspect.record(dynamic).state for node in lan.nodes} <= {"leased", "kept"}


@pytest.mark.parametrize(("field", "keeps_port"), [("o50", False), ("ciaddr", True)], ids=["reboot", "renewal"])
def test_a_device_that_returns_without_option_82_has_no_port(field, keeps_port):
    lan = WatchedLan(1, policy=POLICY, **SETTINGS)
    address = lan.join(LAPTOP, **at_port(PLAIN_PORT))
    lan.tell(c.RELEASE, LAPTOP, ciaddr=address, giaddr=RELAY)
    assert lan.kinds(c.REQUEST, LAPTOP, giaddr=RELAY, **{field: address}) == {c.ACK}
    assert bool(lan.nodes[0].inspect.record(address).relay_info) is keeps_port


@dataclass
class Device:
    """``address``: the one that it uses, or 0. ``last``: the one that it asks for when it is plugged in."""

    number: int
    port: int = 0
    address: int = 0
    last: int = 0
    xid: int = 0


class Switch(WatchedLan):
    """Devices are replugged at random, while messages are late or lost, the servers are cut apart, and one crashes.

    A port has one device at a time. Fails if two devices use one address. No device answers an echo request.
    """

    expects_duplicates = True  # a device gives up its address when it is unplugged, though its lease runs

    def __init__(self, seed, policy, servers=2):
        self.devices = [Device(number) for number in (LAPTOP, PRINTER)]
        self.queue = []
        super().__init__(servers, seed=seed, policy=policy, **SETTINGS)
        self.plot = random.Random(seed)

    def post(self, device, kind, **fields):
        device.xid = next(self._xids)
        data = say(kind, mac(device.number), xid=device.xid, **at_port(device.port), **fields).encode()
        for server in self.plot.choice((self.running(), self.running(), self.running()[:1], self.running()[-1:])):
            delay_s = self.plot.choice((0.001, 0.001, self.plot.uniform(0, TRANSIT_S)))
            heapq.heappush(self.queue, (self.now + delay_s, device.xid, server, data))

    def ask(self, device):
        if device.address:
            self.post(device, c.REQUEST, ciaddr=device.address)
        elif device.last:
            self.post(device, c.REQUEST, o50=device.last)
        else:
            self.post(device, c.DISCOVER, o80=b"")

    def _on_reply(self, number, effect):
        super()._on_reply(number, effect)
        reply = self.answers.pop().message
        device = next((each for each in self.devices if each.port and each.xid == reply.xid), None)
        if device is None:
            return
        device.xid = 0
        if reply.message_type == c.OFFER:
            self.post(device, c.REQUEST, o50=reply.yiaddr, o54=reply.server_identifier)
        elif reply.message_type == c.NAK:
            device.address = device.last = 0
            self.ask(device)
        else:
            assert all(other is device or other.address != reply.yiaddr for other in self.devices)
            device.address = device.last = reply.yiaddr

    def pass_time(self, seconds):
        until = self.now + seconds
        while self.now < until:
            self.run_until(min(until, self.now + 1, max(self.now, self.queue[0][0]) if self.queue else until))
            while self.queue and self.queue[0][0] <= self.now:
                _, _, server, data = heapq.heappop(self.queue)
                self.feed(server, e.DhcpReceived("client0", data, RELAY, FIRST_SERVER + server))

    def replug(self, device):
        taken = {other.port for other in self.devices if other is not device}
        device.port = self.plot.choice([port for port in PORTS if port not in taken])
        device.address = device.xid = 0
        self.pass_time(1)
        self.ask(device)

    def play(self):
        """Run half a minute of disorder, and let the servers settle."""
        self.loss, self.jitter_s = 0.1, 0.5
        for _ in range(12):
            device = self.plot.choice(self.devices)
            draw = self.plot.random()
            if draw < 0.03:
                self.restart(self.plot.choice(self.running()))
            elif draw < 0.08:
                self.partition(splits_lan=False)
            elif draw < 0.8 or not device.port:
                self.replug(device)
            else:
                self.ask(device)
            self.pass_time(self.plot.uniform(0.2, 3))
        self.loss = self.jitter_s = 0
        self.partition(is_cut=False)
        self.pass_time(60)

    def unprotected(self):
        """Return the addresses that a device uses, although a server would give them to a second one."""
        used = [device.address for device in self.devices if device.address]
        records = [(address, node.inspect.record(address)) for address in used for node in self.nodes]
        return {address for address, record in records if record is None or record.state not in ("leased", "kept")}


@pytest.mark.slow
@pytest.mark.parametrize("seed", repeated_after(3, range(24)))
def test_devices_that_are_replugged_at_random_keep_the_addresses_that_they_use(seed):
    switch = Switch(seed, replace((POLICY, IN_OVERFLOW, IN_CLASS)[seed % 3], rapid_commit=seed % 2 == 1))
    for _ in range(10):
        switch.play()
        assert not switch.unprotected()
