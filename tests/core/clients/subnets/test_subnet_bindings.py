"""A client has a separate binding in each subnet (RFC 2131 2.1)."""

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.policy import Conflicts, Network, Policy, Probe, Subnet
from ddhcp.dhcp import constants as c
from support.segment import SERVER_MAC, Reply, Segment, address, discover, request, say
from support.virtual_swarm import VirtualSwarm

POOL = Pool(address("10.0.0.0"), 22, 32)
NETWORKS = [Network(address(f"10.0.{number}.0"), 24) for number in range(4)]
SUBNETS = tuple(Subnet(network, relays=(Network(network.prefix + 1),)) for network in NETWORKS)
LINKS = ("client0", "client1")
UNPROBED = Conflicts(probe=Probe.NEVER)


def segment_of(links: int = 2) -> Segment:
    """A node with an interface in each of the first subnets; the others are behind relays."""
    ends = [e.ClientLink(name, NETWORKS[n].prefix + 1, 24, SERVER_MAC) for n, name in enumerate(LINKS[:links])]
    segment = Segment(Policy(subnets=SUBNETS, conflicts=UNPROBED), pool=POOL, link=ends[0])
    for link in ends[1:]:
        segment.feed(e.ClientLinkUp(link))
    segment.pass_time(4)
    return segment


def lease_on(segment: Segment, link: str, **fields: object) -> int:
    """Lease an address for client 1, directly or through a relay."""
    replies = segment.send(discover(1, **fields), wait_s=4, link=link)
    assert [reply.kind for reply in replies] == [c.OFFER]
    server = replies[0].message.server_identifier
    ack = segment.ask(request(1, o50=replies[0].address, o54=server, **fields), link=link)
    assert (ack.kind, ack.address) == (c.ACK, replies[0].address)
    return ack.address


@pytest.mark.parametrize("fields", [{}, {"o61": b"\0host"}], ids=["hardware address", "client identifier"])
def test_a_host_has_one_address_on_each_link_and_keeps_them(fields):
    segment = segment_of()
    seen = {tuple(lease_on(segment, link, **fields) for link in LINKS) for _ in range(5)}
    ((first, second),) = seen
    assert first in NETWORKS[0]
    assert second in NETWORKS[1]
    assert segment.node.inspect.totals().leases_leased == 2


def test_a_host_that_moves_between_relayed_networks_finds_its_address_in_each():
    segment = segment_of(1)
    relays = [network.prefix + 1 for network in NETWORKS[2:]]
    seen = {tuple(lease_on(segment, "client0", giaddr=relay) for relay in relays) for _ in range(5)}
    ((first, second),) = seen
    assert first in NETWORKS[2]
    assert second in NETWORKS[3]


def test_leases_in_different_subnets_are_renewed_and_released_independently():
    segment = segment_of()
    bound = [lease_on(segment, link) for link in LINKS]

    def renew(link: str, held: int) -> Reply:
        return segment.ask(request(1, ciaddr=held), source=held, link=link)

    assert [renew(*each).address for each in zip(LINKS, bound, strict=True)] == bound
    segment.send(say(c.RELEASE, 1, ciaddr=bound[0]))
    assert {lease.address: lease.state for lease in segment.node.leases()} == {bound[0]: "released", bound[1]: "leased"}
    assert renew(LINKS[1], bound[1]).kind == c.ACK
    assert lease_on(segment, LINKS[0]) == bound[0]


def test_bindings_survive_a_reload_that_changes_the_subnets():
    segment = segment_of()
    bound = [lease_on(segment, link) for link in LINKS]
    for policy in (Policy(conflicts=UNPROBED), Policy(subnets=SUBNETS, conflicts=UNPROBED)):
        segment.config = type(segment.config)(POOL, tentative_timeout_s=3, learning_phase=False, policy=policy)
        segment.feed(e.Reconfigure(segment.config))
    assert [lease_on(segment, link) for link in LINKS] == bound


@pytest.mark.parametrize("replicas", [0, 1], ids=["client directory", "replica"])
def test_a_peer_finds_the_clients_binding_for_the_selected_subnet(replicas):
    config = NodeConfig(
        POOL, tentative_timeout_s=3, learning_phase=False, replicas=replicas,
        policy=Policy(subnets=SUBNETS, conflicts=UNPROBED),
    )  # fmt: skip
    swarm = VirtualSwarm(5, config)
    swarm.run_for(5)

    def lease_at(node: int, relay: int) -> int:
        swarm.client_sends(node, discover(1, xid=node, giaddr=relay))
        swarm.run_for(6)
        offer = swarm.answers[-1].message
        swarm.client_sends(node, request(1, xid=node, giaddr=relay, o50=offer.yiaddr, o54=offer.server_identifier))
        swarm.run_for(1)
        assert (swarm.answers[-1].node, swarm.answers[-1].message.message_type) == (node, c.ACK)
        return swarm.answers[-1].message.yiaddr

    relays = [network.prefix + 1 for network in NETWORKS[1:]]
    assert [lease_at(1, relay) for relay in relays] == [lease_at(0, relay) for relay in relays]
