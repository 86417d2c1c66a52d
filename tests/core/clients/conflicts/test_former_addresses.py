"""An address is probed unless the client's own lease on it is running, whichever server decides about it."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.policy import AddressRange, Network, Policy, Probe, Reservation, Subnet
from ddhcp.dhcp import constants as c
from support.virtual_lan import mac
from support.watched_lan import WatchedLan

LEASE_S = 600
DEVICE = 100
CLONE = 101
STATIC_HOST = 900
REPEATER = 901
SLEEP_PROXY = 902
GATEWAY = 0x0A000009
RESERVED = 0x0A00008E
RELAY = 0x0A140001
RELAYED = Subnet(Network(0x0A140000, 24), ranges=(AddressRange(0x0A140010, 0x0A14001F),), relays=(Network(RELAY, 32),))


class Lan(WatchedLan):
    """``repeater``: the source of the clients' frames. ``probed``: the addresses that were probed.

    ``answers_echo``: the ``users`` answer echo requests too.
    """

    repeater = b""
    answers_echo = True

    def __init__(self, servers=1, **settings):
        self.probed = []
        super().__init__(servers, pool=Pool(0x0A000080, 28, 8), lease_time_s=LEASE_S, **settings)

    def feed(self, number, event):
        if isinstance(event, e.DhcpReceived):
            event.repeater = self.repeater
        return super().feed(number, event)

    def _perform(self, number, effect):
        if isinstance(effect, f.ProbeAddress):
            self.probed.append(effect.address)
            if not effect.link and not self.answers_echo:
                return
        super()._perform(number, effect)

    def expire(self):
        self.run_for(LEASE_S + 60)


def relayed():
    return Lan(policy=Policy(subnets=(RELAYED,))), {"giaddr": RELAY, "source": RELAY}


def free_former_address():
    lan = Lan()
    address = lan.join(DEVICE)
    lan.expire()
    return lan, address, 0


def former_address_at_the_partner():
    lan = Lan(2)
    address = lan.join(DEVICE, at=0)
    lan.expire()
    return lan, address, 0 if lan.nodes[0].inspect.allocator(address) else 1


def kept_address():
    lan = Lan(2)
    address = lan.join(DEVICE, at=0)
    lan.kill(1)
    lan.expire()
    assert lan.nodes[0].inspect.is_kept(address)
    return lan, address, 0


@pytest.mark.parametrize("story", [free_former_address, former_address_at_the_partner, kept_address])
@pytest.mark.parametrize(("user", "is_kept"), [(None, True), (DEVICE, True), (REPEATER, True), (STATIC_HOST, False)])
def test_a_returning_device_gets_its_address_unless_another_one_answers(story, user, is_kept):
    lan, address, at = story()
    lan.repeater = mac(REPEATER)
    lan.users = {address: user} if user else {}
    offered = {offer.yiaddr for offer in lan.tell(c.DISCOVER, DEVICE, at)}
    assert offered
    assert (offered == {address}) is is_kept


@pytest.mark.parametrize("story", [free_former_address, former_address_at_the_partner, kept_address])
@pytest.mark.parametrize(("user", "answer"), [(DEVICE, c.ACK), (REPEATER, c.ACK), (STATIC_HOST, c.NAK)])
def test_so_does_a_device_that_reboots_after_its_lease(story, user, answer):
    lan, address, at = story()
    lan.repeater = mac(REPEATER)
    lan.users = {address: user}
    assert lan.kinds(c.REQUEST, DEVICE, at, o50=address) == {answer}
    # A partner probes before it forwards, so it does not matter which release the owner runs.
    forwards = sum(node.statistics().get("direct.recv_renewlease", 0) for node in lan.nodes)
    assert forwards == (story is former_address_at_the_partner and answer == c.ACK)


def reserved_address():
    lan = Lan(policy=Policy(reservations=(Reservation((mac(DEVICE),), address=RESERVED),)))
    assert lan.join(DEVICE) == RESERVED
    lan.expire()
    return lan, RESERVED, 0


def keeps(lan, kind, address, at, **route):
    return {reply.yiaddr for reply in lan.tell(kind, DEVICE, at, o50=address, **route)} == {address}


@pytest.mark.parametrize("story", [free_former_address, former_address_at_the_partner, reserved_address])
@pytest.mark.parametrize("kind", [c.DISCOVER, c.REQUEST])
@pytest.mark.parametrize(
    ("user", "answers_echo", "is_kept"),
    [(SLEEP_PROXY, False, True), (SLEEP_PROXY, True, False), (STATIC_HOST, False, False)],
    ids=["sleep proxy", "second address of a client", "static host with a firewall"],
)
def test_a_device_with_a_lease_of_its_own_may_answer_arp_for_a_returning_one(story, kind, user, answers_echo, is_kept):
    lan, address, at = story()
    assert lan.join(SLEEP_PROXY) not in (0, address)
    lan.users, lan.answers_echo = {address: user}, answers_echo
    assert keeps(lan, kind, address, at) is is_kept
    assert not (is_kept and lan.logged("address-in-use"))


@pytest.mark.parametrize("kind", [c.DISCOVER, c.REQUEST])
def test_a_sleep_proxy_keeps_other_devices_from_the_address(kind):
    lan, address, at = free_former_address()
    lan.join(SLEEP_PROXY)
    lan.users, lan.answers_echo = {address: SLEEP_PROXY}, False
    assert address not in {reply.yiaddr for reply in lan.tell(kind, CLONE, at, o50=address)}


@pytest.mark.parametrize("story", [free_former_address, former_address_at_the_partner])
@pytest.mark.parametrize(("user", "answer"), [(SLEEP_PROXY, c.ACK), (STATIC_HOST, c.NAK)])
def test_an_answer_between_offer_and_request_is_judged_alike(story, user, answer):
    lan, address, at = story()
    lan.join(SLEEP_PROXY)
    (offer,) = lan.tell(c.DISCOVER, DEVICE, at)
    lan.feed(at, e.AddressProbed("client0", address, True, mac(user)))
    assert lan.kinds(c.REQUEST, DEVICE, at, o50=address, o54=offer.server_identifier) == {answer}


@pytest.mark.parametrize(("user", "is_moved"), [(SLEEP_PROXY, True), (STATIC_HOST, False)])
def test_a_host_is_moved_to_its_reserved_address_past_a_sleep_proxy(user, is_moved):
    lan = Lan()
    address = lan.join(DEVICE)
    lan.join(SLEEP_PROXY)
    lan.edit(Policy(reservations=(Reservation((mac(DEVICE),), address=RESERVED),)))
    lan.users, lan.answers_echo = {RESERVED: user}, False
    assert lan.kinds(c.REQUEST, DEVICE, o50=address) == {c.NAK if is_moved else c.ACK}


@pytest.mark.parametrize("kind", [c.DISCOVER, c.REQUEST])
@pytest.mark.parametrize("case", ["former address", "address of another", "address of the relay"])
def test_a_relay_may_answer_for_the_former_address_of_its_client(kind, case):
    lan = Lan()
    address = lan.join(CLONE if case == "address of another" else DEVICE)
    lan.expire()
    lan.repeater = mac(REPEATER)
    lan.users = {address: REPEATER}
    relay = address if case == "address of the relay" else GATEWAY
    assert keeps(lan, kind, address, 0, giaddr=relay, source=relay) is (case == "former address")


@pytest.mark.parametrize(("mode", "has_expired"), [(Probe.ALWAYS, False), (Probe.REUSED, True)])
@pytest.mark.parametrize("kind", [c.DISCOVER, c.REQUEST])
def test_a_running_lease_is_not_probed_nor_an_own_address_in_the_mode_reused(mode, has_expired, kind):
    lan = Lan(policy=Policy(conflicts=replace(Policy().conflicts, probe=mode)))
    address = lan.join(DEVICE)
    lan.run_for(LEASE_S + 60 if has_expired else 60)
    lan.probed.clear()
    assert [reply.yiaddr for reply in lan.tell(kind, DEVICE, o50=address)] == [address]
    assert address not in lan.probed


def test_behind_a_relay_a_device_is_not_pinged_while_its_lease_runs():
    lan, route = relayed()
    address = lan.join(DEVICE, **route)
    lan.users = {address: DEVICE}
    lan.run_for(60)
    assert lan.join(DEVICE, **route) == address


@pytest.mark.parametrize("releases", [False, True])
def test_behind_a_relay_a_static_host_on_a_former_address_is_found(releases):
    lan, route = relayed()
    address = lan.join(DEVICE, **route)
    if releases:
        lan.tell(c.RELEASE, DEVICE, ciaddr=address, **route)
        assert lan.nodes[0].inspect.record(address).state == "released"
    lan.expire()
    lan.users = {address: STATIC_HOST}
    assert lan.join(DEVICE, **route) not in (0, address)


@pytest.mark.parametrize("is_running", [True, False])
def test_behind_a_relay_a_clone_gets_the_address_only_of_a_machine_that_is_off(is_running):
    lan, route = relayed()
    lan.expects_duplicates = not is_running
    route["o61"] = b"\xffone machine-id"
    address = lan.join(DEVICE, **route)
    lan.users = {address: DEVICE} if is_running else {}
    lan.run_for(60)
    if is_running:
        assert lan.kinds(c.REQUEST, CLONE, o50=address, **route) == {c.NAK}
        lan.run_for(60)
    got = lan.join(CLONE, **route)
    assert got
    assert (got != address) is is_running
