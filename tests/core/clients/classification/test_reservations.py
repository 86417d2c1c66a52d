"""Matching hosts to reservations across client identifiers, MAC addresses and subnets."""

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.errors import ConfigError
from ddhcp.core.policy import Network, Policy, Profile, Reservation, Subnet
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.segment import POOL, SERVER, SERVER_MAC, Reply, Segment, address, chaddr_of, discover, mac, request, say
from support.virtual_swarm import VirtualSwarm

RESERVED = address("10.0.0.77")
FIRMWARE, SYSTEM = b"\0" + bytes(range(16)), b"\xff\0\0\0\1\0\2\0\0\xab\x11machine1"


def segment_with(*reservations: Reservation) -> Segment:
    """A node that owns the blocks of the reserved addresses."""
    segment = Segment(Policy(reservations=reservations))
    for client in range(2, 230):
        segment.send(discover(client), wait_s=0)
    segment.pass_time(20)
    segment.replies.clear()
    return segment


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("host", "stages"),
    [
        (Reservation((mac(1),), address=RESERVED), [(1, {"o61": FIRMWARE}), (1, {"o61": SYSTEM}), (1, {})]),
        (Reservation((mac(1), mac(99)), address=RESERVED), [(1, {}), (99, {}), (1, {"o61": SYSTEM}), (99, {})]),
        (Reservation(client_ids=(FIRMWARE, SYSTEM), address=RESERVED), [(1, {"o61": FIRMWARE}), (99, {"o61": SYSTEM})]),
        (Reservation(duids=(SYSTEM[5:],), address=RESERVED), [(1, {"o61": SYSTEM}), (99, {"o61": SYSTEM})]),
        (Reservation(hostnames=(b"a",), address=RESERVED), [(1, {"o12": b"a", "o61": FIRMWARE}), (1, {"o12": b"a"})]),
    ],
    ids=["firmware, then system", "two MACs", "client identifiers", "DUID with another MAC", "name"],
)  # fmt: skip
def test_a_reserved_host_gets_its_address_while_its_own_older_lease_runs(host, stages):
    segment = segment_with(host)
    for client, fields in [*stages, *stages]:
        assert segment.lease(client, **fields) == RESERVED
        assert segment.ask(request(client, ciaddr=RESERVED, **fields), source=RESERVED).kind == c.ACK
    assert [lease.address for lease in segment.node.leases() if lease.state == "leased"] == [RESERVED]


def test_hooks_report_a_reserved_address_moving_to_another_mac():
    segment = segment_with(Reservation((mac(1), mac(99)), address=RESERVED))
    segment.lease(1)
    segment.effects.clear()
    segment.lease(99)
    told = [x.arguments[0::2] for x in segment.effects if hasattr(x, "arguments")]
    assert told == [("release", "02:00:00:01:00:01"), ("lease", "02:00:00:01:00:63")]


def test_a_copied_client_identifier_does_not_match_a_mac_reservation():
    segment = segment_with(Reservation((mac(1),), address=RESERVED))
    segment.lease(1, o61=SYSTEM)
    assert segment.ask(discover(5, o61=SYSTEM)).address != RESERVED
    assert segment.ask(request(5, o50=RESERVED, o61=SYSTEM)).kind == c.NAK


def test_a_host_that_moves_to_its_new_reservation_leaves_the_old_address_free():
    segment = segment_with()
    before = segment.lease(1)
    policy = Policy(reservations=(Reservation((mac(1),), address=RESERVED),))
    segment.feed(e.Reconfigure(NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False, policy=policy)))
    assert segment.ask(request(1, ciaddr=before), source=before).kind == c.NAK
    assert segment.lease(1) == RESERVED
    assert segment.ask(discover(100, o50=before)).address == before


@pytest.mark.parametrize("has_options", [True, False])
def test_a_bootp_client_gets_its_reserved_address(has_options: bool):
    """RFC 1534 2. BOOTP clients without a reservation get no reply."""
    host = Reservation((mac(1),), address=RESERVED, hostname=b"plc", profile=Profile(boot_file=b"a.bin", next_server=5))
    segment = segment_with(host)

    def ask(client: int) -> list[Reply]:
        data = Message(xid=9, chaddr=chaddr_of(client)).encode(min_size=300)
        return segment.send(data if has_options else data[:236] + bytes(64))

    (reply,) = ask(1)
    message = reply.message
    assert (message.op, message.xid, reply.address, message.siaddr) == (c.BOOTREPLY, 9, RESERVED, 5)
    assert (message.options[12], message.file.rstrip(b"\0")) == (b"plc", b"a.bin")
    assert not {51, 53, 54} & message.options.keys()
    assert (len(reply.effect.payload), reply.effect.mac) == (300, mac(1))
    assert ask(2) == []


# -- several subnets -----------------------------------------------------------------------------------------

NETWORKS = [Network(address(f"10.0.{number}.0"), 24) for number in range(3)]
SUBNETS = tuple(Subnet(network, relays=(Network(network.prefix + 1),)) for network in NETWORKS)
IN_TWO = tuple(Reservation((mac(1),), address=network.prefix + 9, hostname=b"srv") for network in NETWORKS[:2])


def test_a_host_has_a_reserved_address_in_each_subnet():
    """In a third subnet the host keeps its name and gets a dynamic address."""
    ends = [e.ClientLink(f"client{n}", network.prefix + 1, 24, SERVER_MAC) for n, network in enumerate(NETWORKS)]
    segment = Segment(Policy(subnets=SUBNETS, reservations=IN_TWO), pool=Pool(NETWORKS[0].prefix, 22, 32), link=ends[0])
    for link in ends[1:]:
        segment.feed(e.ClientLinkUp(link))
    got = []
    for link in ends:
        segment.send(discover(1), link=link.name, wait_s=5)
        offer = segment.replies[-1].message
        ack = segment.ask(request(1, o50=offer.yiaddr, o54=offer.server_identifier), link=link.name)
        assert ack.message.options[c.OPT_HOSTNAME] == b"srv"
        got.append(ack.address)
    assert got[:2] == [host.address for host in IN_TWO]
    assert got[2] in NETWORKS[2]
    assert not segment.logged("reservation-unavailable")


def test_two_reservations_for_one_host_in_a_subnet_are_rejected():
    second = Reservation((mac(1),), address=NETWORKS[0].prefix + 10)
    anywhere = Reservation((mac(1),), hostname=b"srv")
    Policy(subnets=SUBNETS, reservations=(*IN_TWO, anywhere))
    for reservations, subnets in (((*IN_TWO, second), SUBNETS), (IN_TWO, ()), ((*IN_TWO, anywhere, anywhere), SUBNETS)):
        with pytest.raises(ConfigError, match="given twice"):
            Policy(subnets=subnets, reservations=reservations)


def test_a_hosts_second_mac_gets_the_reserved_address_at_another_node():
    host = Reservation((mac(1), mac(99)), address=RESERVED)
    config = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False, policy=Policy(reservations=(host,)))
    swarm = VirtualSwarm(2, config)
    swarm.expects_duplicates = True  # both MAC addresses are one host's
    swarm.run_for(5)
    for node, client in enumerate((1, 99)):
        swarm.client_sends(node, discover(client))
        swarm.run_for(5)
        swarm.client_sends(node, request(client, o50=swarm.answers[-1].message.yiaddr, o54=SERVER))
        swarm.run_for(1)
        answer = swarm.answers[-1]
        assert (answer.node, answer.message.message_type, answer.message.yiaddr) == (node, c.ACK, RESERVED)
    swarm.client_sends(0, say(c.REQUEST, 1, ciaddr=RESERVED))
    swarm.run_for(1)
    assert swarm.answers[-1].message.message_type == c.ACK
