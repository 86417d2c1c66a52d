"""In a mesh, names are fetched when they change, and lost messages only delay them."""

import math
import random
from dataclasses import replace
from types import SimpleNamespace

import pytest

from ddhcp.core import events as e
from ddhcp.daemon.names import messages
from ddhcp.daemon.names.config import NamesConfig
from ddhcp.daemon.names.exchange import NameExchange
from ddhcp.daemon.names.leases import LocalLeases, NamedLease
from ddhcp.daemon.names.notices import PAUSES_S
from ddhcp.daemon.names.poller import NOTICE_LIFETIME_S, PeerPoller
from ddhcp.daemon.names.service import NameService
from ddhcp.dhcp import constants as c
from support.roaming_helpers import CONFIG, SERVER_ID, lease, message
from support.virtual_swarm import VirtualSwarm

STEP_S = 3
LEASE_S = CONFIG.lease_time_s
INLINE = SimpleNamespace(call=lambda work, done: done(work()), call_soon=lambda work: None)


class Mesh(VirtualSwarm):
    """Nodes with one named device each. The devices in ``present`` renew, and answer probes at their node."""

    def __init__(self, directory, count, publishers, replicas):
        self.memos = []
        super().__init__(count, replace(CONFIG, replicas=replicas))
        self.directory = directory
        self.publishers = range(publishers)
        self.exchanges, self.services, self.present = {}, {}, {}
        self.sleeping = {}  # the devices that answer no probe, with the offset of their renewals
        self.is_lost = lambda node, memo: False
        self.on_memo = self._receive
        self.run_for(10)

    def _receive(self, node, memo):
        if not self.is_lost(node, messages.decode(memo.data, self.now)):
            self.exchanges[node].receive(memo, self.now)

    def feed(self, number, event):
        if isinstance(event, e.SendMemo):
            self.memos.append(event)
        return super().feed(number, event)

    def start_names(self, number):
        node = self.nodes[number]
        leases = LocalLeases(node, lambda _: b"", lambda: self.now)
        exchange = self.exchanges[number] = NameExchange(
            node, leases, lambda memo: self.feed(number, memo), lambda: True
        )
        exchange.presence.check = lambda query, now: messages.Presence(
            query.address, query.mac, now, self.is_awake_at(query.address, number)
        )
        self.services.pop(number, None)
        if number in self.publishers:
            config = NamesConfig(file=self.directory / str(number))
            self.services[number] = NameService(
                config, node, exchange, store=None, request_queue=INLINE, log=None, clock=lambda: self.now
            )

    def is_awake_at(self, address, node):
        return address in self.present and self.present[address][0] == node and address not in self.sleeping

    def join(self, node, client, name):
        address = lease(self, node, client)
        self.present[address] = (node, client)
        self.renew(address, {c.OPT_HOSTNAME: name.encode()})
        return address

    def renew(self, address, options=()):
        node, client = self.present[address]
        request = message(c.REQUEST, client, ciaddr=address)
        request.options.update(options)
        if node not in self.stopped:
            self.client_sends(node, request)

    def live(self, seconds):
        """Let time pass, and return the number of messages about names."""
        self.memos.clear()
        for _ in range(int(seconds / STEP_S)):
            for address in self.present:
                if (self.now + self.sleeping.get(address, 0)) % (LEASE_S / 2) < STEP_S:
                    self.renew(address)
            for number in self.exchanges.keys() - self.stopped:
                self.exchanges[number].notices.run(self.now)
                if number in self.services:
                    self.services[number].publish()
                    self.services[number].run(self.now)
            self.run_for(STEP_S)
        return len(self.memos)

    def names(self, address):
        """Return what the running nodes publish for an address."""
        return {each.name_at(address) for number, each in self.services.items() if number not in self.stopped}


@pytest.fixture
def make_mesh(tmp_path, monkeypatch):
    def make(count=4, publishers=None, replicas=0):
        mesh = Mesh(tmp_path, count, count if publishers is None else publishers, replicas)
        clock = SimpleNamespace(time=lambda: 1e9 + mesh.now, monotonic=lambda: mesh.now)
        monkeypatch.setattr("ddhcp.daemon.names.collector.time", clock)
        monkeypatch.setattr("ddhcp.daemon.names.contests.random", random.Random(1))
        for number in range(count):
            mesh.start_names(number)
        mesh.devices = [mesh.join(number, number, f"pc{number}") for number in range(count)]
        mesh.live(30)
        return mesh

    return make


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("count", [4, pytest.param(8, marks=pytest.mark.slow)])
def test_renewals_cost_each_node_one_notice_in_five_minutes(make_mesh, count):
    mesh = make_mesh(count, replicas=2)
    mesh.live(300)
    assert mesh.live(300) == count
    assert [mesh.names(each) for each in mesh.devices] == [{f"pc{number}"} for number in range(count)]


def test_a_mesh_that_publishes_no_names_sends_nothing(make_mesh):
    mesh = make_mesh(publishers=1)
    mesh.publishers = ()
    mesh.restart(0)
    mesh.start_names(0)
    mesh.live(9)
    assert mesh.live(600) == 0


@pytest.mark.parametrize("publishers", [1, 4])
def test_a_name_comes_changes_and_goes_within_seconds(make_mesh, publishers):
    mesh = make_mesh(publishers=publishers)
    address = mesh.join(3, 9, "phone")
    mesh.live(9)
    assert mesh.names(address) == {"phone"}
    mesh.present[address] = (2, 9)
    mesh.renew(address, {c.OPT_HOSTNAME: b"renamed"})
    mesh.live(12)
    assert mesh.names(address) == {"renamed"}
    del mesh.present[address]
    mesh.client_sends(3, message(c.RELEASE, 9, ciaddr=address, o54=SERVER_ID))
    mesh.live(9)
    assert mesh.names(address) == {None}


@pytest.mark.parametrize(("lost_s", "healed_s"), [(12, 12), (300, PAUSES_S[-1])])
def test_lost_notices_are_repeated(make_mesh, lost_s, healed_s):
    mesh = make_mesh(2, publishers=1)
    mesh.is_lost = lambda node, memo: isinstance(memo, messages.Notice)
    address = mesh.join(1, 9, "phone")
    mesh.live(lost_s)
    assert mesh.names(address) == {None}
    mesh.is_lost = lambda node, memo: False
    mesh.live(healed_s)
    assert mesh.names(address) == {"phone"}


def test_a_node_that_gets_no_more_notices_asks_again(make_mesh):
    mesh = make_mesh(2, publishers=1)
    mesh.is_lost = lambda node, memo: isinstance(memo, messages.Notice)
    address = mesh.join(1, 9, "phone")
    mesh.live(NOTICE_LIFETIME_S + 9)
    assert mesh.names(address) == {"phone"}


def test_a_restarted_node_is_asked_for_notices_again(make_mesh):
    mesh = make_mesh(2, publishers=1)
    mesh.restart(1)
    mesh.start_names(1)
    mesh.live(15)
    address = mesh.join(1, 9, "phone")
    mesh.live(9)
    assert mesh.names(address) == {"phone"}


def test_the_names_of_a_dead_node_outlast_the_renewals_that_were_never_fetched(make_mesh):
    mesh = make_mesh(2, publishers=1)
    mesh.live(2 * LEASE_S)
    mesh.renew(mesh.devices[1])
    mesh.feed(1, e.Stop())
    mesh.live(LEASE_S)
    assert mesh.names(mesh.devices[1]) == {"pc1"}
    mesh.live(15)
    assert mesh.names(mesh.devices[1]) == {None}


@pytest.mark.slow
def test_a_lossy_mesh_keeps_its_names_and_stays_quiet(make_mesh):
    mesh = make_mesh(8, replicas=2)
    mesh.live(300)
    mesh.loss = 0.1
    sent = 0
    for _ in range(20):
        sent += mesh.live(30)
        assert all(None not in mesh.names(each) for each in mesh.devices)
    assert sent < 3 * 8 * 2  # three times as many as without loss


@pytest.mark.slow
@pytest.mark.parametrize("publishers", [3, 8])
@pytest.mark.first_case_in_ci
def test_a_contested_name_follows_its_holder_everywhere(make_mesh, publishers):
    mesh = make_mesh(8, publishers)
    first, second = mesh.devices[7], mesh.join(6, 9, "pc7")
    mesh.live(300)
    assert mesh.live(300) <= (3 * 8 if publishers == 8 else 3 * 8 + 20 * publishers)
    mesh.renew(first)  # so a node without stored times takes the second client for the earlier one
    mesh.restart(0)
    mesh.start_names(0)
    mesh.live(30)
    assert (mesh.names(first), mesh.names(second)) == ({"pc7"}, {None})
    mesh.live(60)
    mesh.renew(first)
    holder = mesh.present.pop(first)
    mesh.live(90)
    assert (mesh.names(first), mesh.names(second)) == ({None}, {"pc7"})
    mesh.present[first] = holder
    mesh.renew(first)
    mesh.live(90)
    assert (mesh.names(first), mesh.names(second)) == ({"pc7"}, {None})


@pytest.mark.parametrize("is_owner_alive", [False, True])
def test_a_name_that_a_replica_drops_stays_only_if_its_owner_confirms_it(is_owner_alive):
    phone = NamedLease(9, "phone", bytes(6))
    listed = {b"owner": (phone,), b"replica": (phone,)}

    def notify(peer):
        poller.note(peer, messages.Notice(messages.digest_of_leases(listed[peer]), 0), 0)

    def answer(peer, request):
        if peer in listed:
            notify(peer)
            poller.receive(peer, messages.NamesReply(request.number, 0, listed[peer]), 0)

    def names_of_owner():
        listings = poller.poll([b"owner", b"replica"], [], 0)
        while poller.deadline() < math.inf:
            poller.run(poller.deadline())
        return [each.label for each in listings.unwrapped()[b"owner"]]

    poller = PeerPoller(answer)
    poller.follow([SimpleNamespace(address=peer, incarnation=b"") for peer in listed], LEASE_S, 0)
    assert names_of_owner() == ["phone"]
    listed[b"replica"] = ()
    notify(b"replica")
    if not is_owner_alive:
        del listed[b"owner"]
    assert [names_of_owner(), names_of_owner()] == [["phone"], ["phone"] * is_owner_alive]


def with_sleeping_phones(make_mesh, count, phones):
    """Return a mesh whose phones share three names, renew at different times, and answer no probe."""
    mesh = make_mesh(count)
    for number in range(phones):
        mesh.sleeping[mesh.join(number % count, 20 + number, f"phone{number % 3}")] = LEASE_S / 2 * number / phones
    mesh.live(300)
    return mesh


@pytest.mark.repetition
def test_sleeping_namesakes_cost_a_node_few_messages_and_block_no_other_name(make_mesh):
    mesh = with_sleeping_phones(make_mesh, 6, 24)
    first, second = mesh.devices[5], mesh.join(4, 9, "pc5")
    mesh.live(30)
    assert mesh.live(300) / 6 / 5 < 18, "messages of a node in a minute"
    assert (mesh.names(first), mesh.names(second)) == ({"pc5"}, {None})
    mesh.renew(first)
    del mesh.present[first]
    mesh.live(0.9 * LEASE_S)
    assert (mesh.names(first), mesh.names(second)) == ({None}, {"pc5"})
