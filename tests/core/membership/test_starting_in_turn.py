"""One node among many that start: when it replies by multicast, when it skips a request, and what a request costs."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.membership.claim_sync import MANY_REQUESTERS, REQUESTS_PER_ROUND, START_S, TOGETHER_S
from ddhcp.core.state.peers import RESCAN_S
from ddhcp.swarm import HeardClaim, Hello, SwarmCodec
from ddhcp.swarm.constants import CAPABILITIES
from support.keyed_swarm import RING
from support.virtual_mesh import MESH, VirtualMesh

POOL = Pool(MESH.pool.prefix, 19, 4)
PEERS = 36
A_THIRD = PEERS // 3


class Town:
    """A node whose peers exist only as messages. These count as authenticated."""

    def __init__(self, keys=RING, peers=PEERS, uptime_s=2 * START_S):
        self.mesh = VirtualMesh(1, replace(MESH, pool=POOL, keys=keys, lease_time_s=1800))
        self.node = self.mesh.nodes[0]
        for number in range(peers):
            self.hello(number)
            self.claim(number)
        self.mesh.run_for(uptime_s)

    def receive(self, number, encode, *, is_multicast=True):
        codec = SwarmCodec((1 + number).to_bytes(8, "big"), POOL.prefix, POOL.prefix_len, POOL.block_size)
        dispatcher = self.node._handlers[e.SwarmReceived].__self__
        dispatcher._on_message(encode(codec), address_of(number), is_multicast, 0.0, self.mesh.now)
        self.mesh.feed(0, e.Wake())

    def hello(self, number, run=b"first---", *, asks=False):
        self.receive(number, lambda codec: codec.write(Hello(asks, CAPABILITIES, run, "")))

    def claim(self, number):
        index = next(each for each in range(2 * number, 999) if each not in self.node.own_blocks(self.mesh.now))
        self.receive(number, lambda codec: codec.update_claim([(index, 3700)]))

    def request(self, number):
        self.receive(number, lambda codec: codec.inquire(()))

    def sent(self, kind):
        return self.node.statistics().get(kind, 0)

    def floods_for(self, numbers, *, do_start=True):
        """Let peers ask together, and return how often the node multicasts its HELLO and its claims."""
        before = self.sent("mcast.send_hello"), self.sent("mcast.send_updateclaim")
        for number in numbers:
            if do_start:
                self.hello(number, b"second--", asks=True)
            self.request(number)
        self.mesh.run_for(TOGETHER_S)
        return self.sent("mcast.send_hello") - before[0], self.sent("mcast.send_updateclaim") - before[1]


def address_of(number):
    return b"\xfe\x80" + bytes(11) + b"\1" + number.to_bytes(2, "big")


@pytest.mark.interpreted
class TestReplies:
    @pytest.mark.parametrize(("starters", "floods"), [(A_THIRD - 1, 0), (A_THIRD, 1)])
    def test_starting_nodes_get_unicasts_unless_they_are_a_third_of_all(self, starters, floods):
        town = Town()
        assert town.floods_for(range(starters)) == (floods, floods)
        assert town.sent("direct.send_updateclaim") >= min(starters, A_THIRD - 1)

    def test_nodes_that_have_started_earlier_do_not_count(self):
        town = Town()
        assert [town.floods_for(range(first, first + A_THIRD - 1)) for first in (0, PEERS // 2)] == [(0, 0), (0, 0)]

    def test_without_a_key_a_few_get_a_multicast(self):
        assert Town(keys=None).floods_for(range(MANY_REQUESTERS)) == (1, 1)

    def test_a_few_that_ask_after_a_split_get_a_multicast(self):
        assert Town().floods_for(range(MANY_REQUESTERS), do_start=False) == (0, 1)

    def test_a_node_that_has_just_started_takes_all_for_starting(self):
        town = Town()
        town.mesh.feed(0, e.ServerLinkDown())
        town.mesh.feed(0, e.ServerLinkUp(town.mesh.server_mac(0), town.mesh.addresses[0]))
        town.mesh.run_for(START_S / 2)
        assert town.floods_for(range(MANY_REQUESTERS), do_start=False) == (0, 0)


@pytest.mark.interpreted
class TestRequests:
    @staticmethod
    def requests_in_a_round(town, each_second):
        before = town.sent("mcast.send_sync")
        town.node._components.sync.restart(town.mesh.now)
        for second in range(40):
            each_second(second)
            town.mesh.run_for(0.6)
        return town.sent("mcast.send_sync") - before

    @pytest.mark.parametrize(("keys", "deaf", "requests"), [(RING, 0, 0), (RING, 1, 1), (None, 1, 0)])
    def test_with_a_key_a_node_that_misses_a_reply_asks_itself_once(self, keys, deaf, requests):
        town = Town(keys)

        def others_ask(_):
            for number in range(MANY_REQUESTERS):
                town.request(number)
            for number in range(PEERS):
                town.hello(number) if number >= PEERS - deaf else town.claim(number)

        assert self.requests_in_a_round(town, others_ask) == requests

    @pytest.mark.parametrize(("newcomer", "is_awaited"), [(PEERS, False), (0, True)], ids=["new", "had a block"])
    def test_the_silence_of_a_peer_that_starts_too_is_no_sign_of_loss(self, newcomer, is_awaited):
        town = Town()

        def replies(second):
            if not second:
                town.hello(newcomer, b"second--", asks=True)
                for number in range(1, PEERS):
                    town.claim(number)

        assert (self.requests_in_a_round(town, replies) > REQUESTS_PER_ROUND) == is_awaited


@pytest.mark.interpreted
def test_a_request_costs_the_first_nodes_no_more_if_more_nodes_are_silent(monkeypatch):
    def looks(silent):
        town = Town(peers=3, uptime_s=0)
        claims = town.node._components.peer_claims
        for number in range(10, 10 + silent):
            claims._enter_indirect_claim(HeardClaim(number, 7000, b"12345678", address_of(number)), town.mesh.now)
        counted = []
        for _ in range(2):  # the search for the first request serves the second too
            calls = []
            with monkeypatch.context() as patch:
                plain = town.node._peers.get
                patch.setattr(town.node._peers, "get", lambda x, plain=plain, calls=calls: calls.append(x) or plain(x))
                town.request(len(counted))
            counted.append(len(calls))
        assert town.node._components.relayed._silent_blocks(town.mesh.now)
        return counted

    (first_of_fewer, _), (first, second) = looks(900), looks(1800)
    assert first < 1.2 * first_of_fewer
    assert second < 0.6 * first


@pytest.mark.interpreted
def test_an_owner_that_falls_silent_after_a_request_is_relayed_to_the_next():
    town = Town(peers=1, uptime_s=0)
    claims = town.node._components.peer_claims

    def relayed(index):
        claims._enter_indirect_claim(HeardClaim(index, 7000, b"12345678", address_of(index)), town.mesh.now)
        town.mesh.run_for(RESCAN_S)
        town.request(0)
        return [block.index for block in town.node._components.relayed._silent_blocks(town.mesh.now)]

    assert [relayed(500), relayed(501)] == [[500], [500, 501]]
