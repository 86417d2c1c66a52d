"""Claims in the etcd registry: a node owns only registered blocks, and its leases end before the entries expire."""

import random

from ddhcp.core import Node, NodeConfig
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.segment import InVirtualTime
from support.swarm_helpers import POOL, SERVER_ID, message

CONFIG = NodeConfig(POOL, learning_phase=False, has_registry=True)
OWN, OTHER = b"\xfd" + bytes(14) + b"\1", b"\xfd" + bytes(14) + b"\2"


class RegistryNode(InVirtualTime):
    """A single node whose registry requests the test answers."""

    def __init__(self) -> None:
        self.node, self.now = Node(CONFIG, random.Random(1)), 1000.0
        self.requests: list[f.AskRegistry] = []
        self.answers: list[Message] = []
        self.feed(e.ClientLinkUp(e.ClientLink("client0", SERVER_ID, 20, b"\x02\0\0\0\0\x01")))
        self.feed(e.Start())
        self.feed(e.ServerLinkUp(b"\x02\0\0\0\x01\x01", OWN))
        self.pass_time(0)

    def feed(self, event: e.Event) -> None:
        for effect in self.node.handle(event, self.now):
            if isinstance(effect, f.AskRegistry):
                self.requests.append(effect)
            elif isinstance(effect, f.ProbeAddress):
                self.feed(e.AddressProbed(effect.link, effect.address, False))
            elif isinstance(effect, f.SendDhcp):
                self.answers.append(Message.decode(effect.payload))

    def grant(self) -> None:
        """Grant the latest registry request."""
        pending = self.requests[-1]
        registered = {index for index, _ in pending.wanted} | set(self.own_blocks())
        self.feed(e.RegistryAnswered(pending.number, "", pending.ttl_s, tuple(registered - {*pending.unwanted})))

    def own_blocks(self) -> list[int]:
        return [view.index for view in self.node.block_views(self.now) if view.state == 4]

    def lease_s(self, client: int) -> int | None:
        """Lease an address and return the lease time, or None on failure."""
        self.answers.clear()
        self.feed(e.DhcpReceived("client0", message(c.DISCOVER, client).encode(), 0, 0xFFFFFFFF))
        if not self.answers:
            return None
        offered = self.answers.pop().yiaddr
        request = message(c.REQUEST, client, o50=offered, o54=SERVER_ID)
        self.feed(e.DhcpReceived("client0", request.encode(), 0, 0xFFFFFFFF))
        return self.answers[-1].lease_time_s if self.answers else None


def test_a_block_is_owned_only_once_registered() -> None:
    site = RegistryNode()
    assert site.requests[-1].wanted
    site.pass_time(14)
    assert site.own_blocks() == []
    assert site.lease_s(1) is None
    site.grant()
    assert site.own_blocks() == [index for index, _ in site.requests[0].wanted]
    assert site.lease_s(2) == CONFIG.lease_time_s


def test_an_unanswered_request_is_retried_and_its_late_response_ignored() -> None:
    site = RegistryNode()
    first = site.requests[-1]
    site.pass_time(60)
    assert site.requests[-1].number > first.number
    site.feed(e.RegistryAnswered(first.number, "", first.ttl_s, tuple(index for index, _ in first.wanted)))
    assert site.own_blocks() == []
    site.grant()
    assert site.own_blocks()


def test_during_a_registry_outage_leases_end_before_the_entries_expire() -> None:
    site = RegistryNode()
    asked_at = site.now
    site.grant()
    ends_at = asked_at + site.requests[-1].ttl_s
    leases = []
    for client in range(1, 30):
        lease_s = site.lease_s(client)
        if lease_s is not None:
            assert site.now + lease_s < ends_at
            leases.append(lease_s)
        site.pass_time(30)
    assert leases[0] == CONFIG.lease_time_s
    assert site.now > ends_at
    assert lease_s is None
    view = site.node.inspect.registry(site.now)
    assert view is not None
    assert (view.problem, view.left_s) == ("no answer", 0.0)


def test_a_block_registered_to_a_peer_is_not_requested_again() -> None:
    site = RegistryNode()
    pending = site.requests[-1]
    refused = tuple((index, b"\x09" * 8, OTHER) for index, _ in pending.wanted)
    site.feed(e.RegistryAnswered(pending.number, "", pending.ttl_s, (), refused, (OWN, OTHER)))
    site.pass_time(20)
    assert site.requests[-1].wanted
    assert dict(site.requests[-1].wanted).keys().isdisjoint(index for index, _, _ in refused)


def test_an_unneeded_registered_block_is_released() -> None:
    site = RegistryNode()
    pending = site.requests[-1]
    spare = next(index for index in range(POOL.block_count) if index not in dict(pending.wanted))
    registered = (*dict(pending.wanted), spare)  # from an earlier request whose response was lost
    site.feed(e.RegistryAnswered(pending.number, "", pending.ttl_s, registered))
    site.pass_time(31)
    assert site.requests[-1].unwanted == (spare,)
    site.node._components.claimer.want(spare, site.now)
    site.pass_time(5)
    assert spare not in site.own_blocks(), "another node may have it by now"


def test_multicasts_are_sent_to_each_registered_node() -> None:
    site = RegistryNode()
    pending = site.requests[-1]
    answer = e.RegistryAnswered(pending.number, "", pending.ttl_s, (), (), (OWN, OTHER))
    effects = site.node.handle(answer, site.now)
    told = [effect for effect in effects if isinstance(effect, f.SendMulticast)]
    assert told
    assert all(effect.destinations == {OTHER} for effect in told)


def test_a_refused_write_and_a_silent_node_are_reported_while_claims_stay_valid() -> None:
    site = RegistryNode()
    site.grant()
    views = []
    for _ in range(3):
        site.pass_time(31)
        request, blocks = site.requests[-1], tuple(site.own_blocks())
        site.feed(e.RegistryAnswered(request.number, "", request.ttl_s, blocks, (), (OWN, OTHER), "no space"))
        views.append(site.node.inspect.registry(site.now))
    assert [view.unreachable for view in views] == [(), (), (OTHER,)]
    assert {(view.problem, view.warning) for view in views} == {("", "no space")}
    assert site.lease_s(1) == CONFIG.lease_time_s
