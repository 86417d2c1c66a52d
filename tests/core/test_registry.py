"""What stands in the registry as a node's is its own, and it promises no more than that."""

from __future__ import annotations

import random

from test_trust import POOL, SERVER_ID, message

from ddhcp.core import Node, NodeConfig
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.segment import InVirtualTime

CONFIG = NodeConfig(POOL, learning_phase=False, has_registry=True)
OWN, OTHER = b"\xfd" + bytes(14) + b"\1", b"\xfd" + bytes(14) + b"\2"


class Alone(InVirtualTime):
    """A node, and what it asks of a registry that a test answers for."""

    def __init__(self) -> None:
        self.node, self.now = Node(CONFIG, random.Random(1)), 1000.0
        self.questions: list[f.AskRegistry] = []
        self.answers: list[Message] = []
        self.feed(e.ClientLinkUp(e.ClientLink("client0", SERVER_ID, 20, b"\x02\0\0\0\0\x01")))
        self.feed(e.Start())
        self.feed(e.ServerLinkUp(b"\x02\0\0\0\x01\x01", OWN))
        self.pass_time(0)

    def feed(self, event: e.Event) -> None:
        for effect in self.node.handle(event, self.now):
            if isinstance(effect, f.AskRegistry):
                self.questions.append(effect)
            elif isinstance(effect, f.ProbeAddress):
                self.feed(e.AddressProbed(effect.link, effect.address, False))
            elif isinstance(effect, f.SendDhcp):
                self.answers.append(Message.decode(effect.payload))

    def grant(self) -> None:
        """The registry heeds the latest question."""
        question = self.questions[-1]
        standing = {index for index, _ in question.wanted} | set(self.own_blocks())
        self.feed(e.RegistryAnswered(question.number, "", question.ttl_s, tuple(standing - {*question.unwanted})))

    def own_blocks(self) -> list[int]:
        return [view.index for view in self.node.block_views(self.now) if view.state == 4]

    def lease_s(self, client: int) -> int | None:
        """For how long a client gets a lease, None if it gets none."""
        self.answers.clear()
        self.feed(e.DhcpReceived("client0", message(c.DISCOVER, client).encode(), 0, 0xFFFFFFFF))
        if not self.answers:
            return None
        offered = self.answers.pop().yiaddr
        request = message(c.REQUEST, client, o50=offered, o54=SERVER_ID)
        self.feed(e.DhcpReceived("client0", request.encode(), 0, 0xFFFFFFFF))
        return self.answers[-1].lease_time_s if self.answers else None


def test_a_block_is_owned_when_it_stands_in_the_registry_and_not_before() -> None:
    alone = Alone()
    assert alone.questions[-1].wanted
    alone.pass_time(14)
    assert alone.own_blocks() == []
    assert alone.lease_s(1) is None
    alone.grant()
    assert alone.own_blocks() == [index for index, _ in alone.questions[0].wanted]
    assert alone.lease_s(2) == CONFIG.lease_time_s


def test_a_question_without_an_answer_is_asked_again_and_its_late_answer_counts_no_more() -> None:
    alone = Alone()
    first = alone.questions[-1]
    alone.pass_time(60)
    assert alone.questions[-1].number > first.number
    alone.feed(e.RegistryAnswered(first.number, "", first.ttl_s, tuple(index for index, _ in first.wanted)))
    assert alone.own_blocks() == []
    alone.grant()
    assert alone.own_blocks()


def test_while_the_registry_is_away_leases_end_before_the_entries_do() -> None:
    alone = Alone()
    asked_at = alone.now
    alone.grant()
    ends_at = asked_at + alone.questions[-1].ttl_s
    leases = []
    for client in range(1, 30):
        lease_s = alone.lease_s(client)
        if lease_s is not None:
            assert alone.now + lease_s < ends_at
            leases.append(lease_s)
        alone.pass_time(30)
    assert leases[0] == CONFIG.lease_time_s
    assert alone.now > ends_at
    assert lease_s is None
    view = alone.node.inspect.registry(alone.now)
    assert view is not None
    assert (view.problem, view.left_s) == ("no answer", 0.0)


def test_a_block_that_another_node_has_is_left_to_it() -> None:
    alone = Alone()
    question = alone.questions[-1]
    refused = tuple((index, b"\x09" * 8, OTHER) for index, _ in question.wanted)
    alone.feed(e.RegistryAnswered(question.number, "", question.ttl_s, (), refused, (OWN, OTHER)))
    alone.pass_time(20)
    assert alone.questions[-1].wanted
    assert dict(alone.questions[-1].wanted).keys().isdisjoint(index for index, _, _ in refused)


def test_what_is_not_needed_is_given_back() -> None:
    alone = Alone()
    question = alone.questions[-1]
    spare = next(index for index in range(POOL.block_count) if index not in dict(question.wanted))
    standing = (*dict(question.wanted), spare)  # it was wanted once, and the answer got lost
    alone.feed(e.RegistryAnswered(question.number, "", question.ttl_s, standing))
    alone.pass_time(31)
    assert alone.questions[-1].unwanted == (spare,)
    alone.node._components.claimer.want(spare, alone.now)
    alone.pass_time(5)
    assert spare not in alone.own_blocks(), "another node may have it by now"


def test_what_is_said_to_all_goes_to_each_node_there() -> None:
    alone = Alone()
    question = alone.questions[-1]
    answer = e.RegistryAnswered(question.number, "", question.ttl_s, (), (), (OWN, OTHER))
    effects = alone.node.handle(answer, alone.now)
    told = [effect for effect in effects if isinstance(effect, f.SendMulticast)]
    assert told
    assert all(effect.destinations == {OTHER} for effect in told)


def test_a_refused_write_and_a_silent_node_are_reported_while_claims_stay_valid() -> None:
    alone = Alone()
    alone.grant()
    views = []
    for _ in range(3):
        alone.pass_time(31)
        request, blocks = alone.questions[-1], tuple(alone.own_blocks())
        alone.feed(e.RegistryAnswered(request.number, "", request.ttl_s, blocks, (), (OWN, OTHER), "no space"))
        views.append(alone.node.inspect.registry(alone.now))
    assert [view.unreachable for view in views] == [(), (), (OTHER,)]
    assert {(view.problem, view.warning) for view in views} == {("", "no space")}
    assert alone.lease_s(1) == CONFIG.lease_time_s
