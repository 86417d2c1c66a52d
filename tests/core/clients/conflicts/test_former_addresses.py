"""An address is probed unless the client's own lease on it is running, whichever server decides about it."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.policy import AddressRange, Network, Policy, Probe, Subnet
from ddhcp.dhcp import constants as c
from support.virtual_lan import mac
from support.watched_lan import WatchedLan

LEASE_S = 600
DEVICE = 100
CLONE = 101
STATIC_HOST = 900
REPEATER = 901
RELAY = 0x0A140001
RELAYED = Subnet(Network(0x0A140000, 24), ranges=(AddressRange(0x0A140010, 0x0A14001F),), relays=(Network(RELAY, 32),))


class Lan(WatchedLan):
    """``repeater``: the source of the clients' frames. ``probed``: the addresses that were probed."""

    repeater = b""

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


@pytest.mark.parametrize("story", [free_former_address, kept_address])
@pytest.mark.parametrize(("user", "answer"), [(DEVICE, c.ACK), (STATIC_HOST, c.NAK)])
def test_so_does_a_device_that_reboots_after_its_lease(story, user, answer):
    lan, address, at = story()
    lan.users = {address: user}
    assert lan.kinds(c.REQUEST, DEVICE, at, o50=address) == {answer}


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
