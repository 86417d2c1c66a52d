"""Allocation of reserved addresses, on one node and in a swarm."""

from dataclasses import replace

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.policy import ClientClass, Conflicts, Network, Policy, Probe, Profile, Reservation, Subnet
from ddhcp.dhcp import constants as c
from support.segment import POOL, SERVER, Segment, address, discover, mac, request, say
from support.virtual_swarm import VirtualSwarm

RELAY = address("10.9.0.1")
BIG = Pool(address("10.0.0.0"), 20, 32)
LAB = Subnet(Network(address("10.0.5.0"), 24), "lab", relays=(Network(address("10.0.5.1")),))
RESERVED = address("10.0.0.77")


@pytest.mark.parametrize(
    ("reservation", "fields"),
    [
        (Reservation((mac(5), mac(1)), address=RESERVED), {}),
        (Reservation((mac(1),), address=RESERVED), {"o61": b"\xff\0\0\0\1\0\3duid"}),
        (Reservation(client_ids=(b"\0box",), address=RESERVED), {"o61": b"\0box"}),
        (Reservation(client_ids=(b"\1" + mac(1),), address=RESERVED), {"o61": b"\1" + mac(1)}),
        (Reservation(client_ids=(b"\1" + mac(1),), address=RESERVED), {}),
        (Reservation(duids=(b"\0\3duid",), address=RESERVED), {"o61": b"\xff\0\0\0\1\0\3duid"}),
        (Reservation(hostnames=(b"Printer",), address=RESERVED), {"o12": b"printer\0"}),
        (Reservation(hostnames=(b"printer",), address=RESERVED), {"o81": b"\4\0\0\7printer\4mesh\0"}),
    ],
    ids=[
        "one of its MACs",
        "MAC beside DUID",
        "client id",
        "MAC as client id",
        "MAC as implicit client id",
        "DUID",
        "name",
        "FQDN",
    ],
)
def test_b5_g3_a_host_gets_its_reserved_address(reservation: Reservation, fields: dict[str, object]) -> None:
    """The node claims the address's block on demand."""
    segment = Segment(Policy(reservations=(reservation,)))
    segment.send(discover(1, **fields), wait_s=0)
    segment.pass_time(4)
    assert [r.address for r in segment.replies] == [RESERVED]
    ack = segment.ask(request(1, o50=RESERVED, o54=SERVER, **fields))
    assert (ack.kind, ack.address) == (c.ACK, RESERVED)
    assert segment.ask(request(1, ciaddr=RESERVED, **fields)).kind == c.ACK


def reserved(**fields: object) -> Segment:
    """Return a segment whose node owns the block of client 1's reserved address."""
    reservation = Reservation((mac(1),), address=RESERVED, **fields)  # type: ignore[arg-type]
    segment = Segment(Policy(reservations=(reservation,), conflicts=Conflicts(probe=Probe.NEVER)))
    segment.send(discover(1), wait_s=0)
    segment.pass_time(16)  # the offer lapses
    return segment


@pytest.mark.slow
def test_hosts_that_were_off_for_long_wait_only_for_the_probe() -> None:
    """Blocks with reservations are not released while idle."""
    hosts = {client: address(f"10.0.0.{40 * client}") for client in (1, 3, 5)}
    policy = Policy(reservations=tuple(Reservation((mac(client),), address=at) for client, at in hosts.items()))
    segment = Segment(policy)
    for _ in range(2):
        for client in hosts:
            segment.send(discover(client), wait_s=0)
        segment.pass_time(4)
        assert {client: segment.lease(client) for client in hosts} == hosts
        segment.pass_time(20 * 3600)
    assert {client: segment.ask(discover(client), wait_s=0.3).address for client in hosts} == hosts


def test_nobody_else_is_offered_a_reserved_address() -> None:
    segment = reserved()
    assert segment.ask(discover(2, o50=RESERVED)).address != RESERVED
    nak = segment.ask(request(3, o50=RESERVED, o54=SERVER))
    assert (nak.kind, segment.why(3)) == (c.NAK, ("refused", "reserved-for-another"))
    for client in range(10, 100):
        segment.send(discover(client), wait_s=0)
    segment.pass_time(4)
    assert RESERVED not in {r.address for r in segment.replies[1:] if r.kind == c.OFFER}


def test_a_client_with_a_reserved_hosts_identifier_gets_a_dynamic_address() -> None:
    """Q5: the client must not be offered an address for which it would then get a NAK."""
    segment = reserved()
    segment.lease(1, o61=b"\0copied")
    assert segment.ask(request(2, o61=b"\0copied", xid=9)).kind == c.NAK
    offer = segment.ask(discover(2, o61=b"\0copied"))
    assert offer.address != RESERVED
    assert segment.ask(request(2, o50=offer.address, o54=SERVER, o61=b"\0copied")).kind == c.ACK


def test_b5_a_host_gets_a_dynamic_address_while_its_reserved_one_is_in_use() -> None:
    """[reservationsWithConflicts]"""
    segment = reserved()
    segment.lease(1)
    segment.send(say(c.DECLINE, 1, o50=RESERVED))
    assert segment.ask(discover(1)).address != RESERVED
    assert segment.logged("reservation-unavailable")


def reserve(segment: Segment, *macs: bytes, at: int) -> None:
    """Add a reservation by reloading."""
    policy = replace(
        segment.config.policy, reservations=(*segment.config.policy.reservations, Reservation(macs, address=at))
    )
    segment.feed(e.Reconfigure(replace(segment.config, policy=policy)))


@pytest.mark.parametrize("field", ["o50", "ciaddr"])
def test_d10_a_host_that_was_given_a_reservation_is_moved_to_it(field: str) -> None:
    """Also on renewal, since many devices never reboot. The next DISCOVER must yield the reserved address (Q5)."""
    segment = reserved()
    before = segment.lease(2)
    reserve(segment, mac(2), at=RESERVED - 1)
    nak = segment.ask(request(2, **{field: before}))
    assert (nak.kind, segment.why(2)) == (c.NAK, ("refused", "another-reserved"))
    assert segment.lease(2) == RESERVED - 1
    assert segment.ask(request(2, ciaddr=RESERVED - 1)).kind == c.ACK


def test_d10_a_host_keeps_its_lease_until_the_reserved_address_is_available() -> None:
    """With a classic peer, the block must be claimed first."""
    segment = Segment(Policy(conflicts=Conflicts(probe=Probe.NEVER)), lease_time_s=7200)
    segment.meet_classic_node()
    before = segment.lease(2)
    reserve(segment, mac(2), at=RESERVED)
    ack = segment.ask(request(2, ciaddr=before))
    assert (ack.kind, ack.address) == (c.ACK, before)
    segment.pass_time(ack.message.t1_s or 0)
    assert segment.ask(request(2, ciaddr=before)).kind == c.NAK
    assert segment.lease(2) == RESERVED


def test_d10_a_host_is_not_moved_to_a_reserved_address_in_use() -> None:
    segment = Segment()
    before = segment.lease(2)
    reserve(segment, mac(2), at=before + 1)
    segment.answers_for = lambda asked: mac(9) if asked == before + 1 else None
    kinds = []
    for _ in range(4):
        segment.pass_time(150)
        kinds.append(segment.ask(request(2, ciaddr=before)).kind)
    assert kinds == [c.ACK] * 4
    assert segment.logged("address-in-use")


def test_d10_naks_stop_if_a_host_keeps_returning_without_its_reserved_address() -> None:
    """The host is matched by a name that it sends only in renewals."""
    segment = Segment(Policy(conflicts=Conflicts(probe=Probe.NEVER)))
    reservation = Reservation(hostnames=(b"tv",), address=segment.lease(9) + 1)
    segment.feed(e.Reconfigure(replace(segment.config, policy=Policy(reservations=(reservation,)))))
    kinds = []
    for _ in range(12):
        address_ = segment.lease(2)
        segment.pass_time(150)
        kinds.append(segment.ask(request(2, ciaddr=address_, o12=b"tv")).kind)
    assert kinds.count(c.NAK) == 2, "the first NAK may have been lost"


def test_d10_a_host_that_is_reserved_by_its_mac_is_moved_however_many_naks_it_has_missed() -> None:
    """A rebooting client ignores a NAK once a partner that lacks the reservation has sent an ACK."""
    segment = reserved()
    before = segment.lease(2)
    reserve(segment, mac(2), at=RESERVED - 1)
    for field in ("o50", "o50", "ciaddr"):
        segment.pass_time(60)
        assert segment.ask(request(2, **{field: before})).kind == c.NAK
    assert segment.lease(2) == RESERVED - 1


def test_d10_two_active_macs_of_one_reservation_keep_separate_addresses() -> None:
    segment = reserved()
    one, other = segment.lease(2), segment.lease(3)
    reserve(segment, mac(2), mac(3), at=RESERVED - 1)
    assert segment.ask(request(2, ciaddr=one)).kind == c.NAK
    assert segment.lease(2) == RESERVED - 1
    assert segment.ask(request(3, ciaddr=other)).kind == c.ACK


def test_a_reload_frees_the_address_of_a_removed_reservation() -> None:
    """Reservations apply without a restart (W2)."""
    segment = reserved()
    segment.feed(e.Reconfigure(NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False)))
    assert segment.ask(discover(2, o50=RESERVED)).address == RESERVED


def test_w2_a_reservation_may_set_a_name_and_options_without_an_address() -> None:
    reservation = Reservation((mac(1),), hostname=b"printer", profile=Profile({6: b"\1\2\3\4"}, lease_time_s=7200))
    segment = Segment(Policy(reservations=(reservation,)))
    offer = segment.ask(discover(1, o55=b"\6"))
    assert (offer.message.options[12], offer.message.options[6], offer.message.lease_time_s) == (
        b"printer", b"\1\2\3\4", 7200,
    )  # fmt: skip
    assert 12 not in segment.ask(discover(2, o55=b"\6")).message.options


def test_denied_hosts_are_ignored() -> None:
    policy = Policy(
        reservations=(Reservation((mac(1),), deny=True),), denied=frozenset((mac(2),)),
        classes=(ClientClass("toys", mac_prefixes=(b"\x02\xff",), deny=True),),
    )  # fmt: skip
    segment = Segment(policy)
    for client, reason in ((1, "denied-host"), (2, "denied"), (b"\x02\xff\0\0\0\1", "denied-class")):
        assert segment.send(discover(client)) == []
        assert segment.why(client) == ("ignored", reason)
    assert segment.ask(discover(3)).kind == c.OFFER


# -- the swarm -----------------------------------------------------------------------------------------------

RESERVING = Policy(
    reservations=(
        Reservation((mac(1),), address=address("10.0.3.77")),
        Reservation(hostnames=(b"printer",), address=address("10.0.3.78")),
    )
)
SWARM_CONFIG = NodeConfig(BIG, tentative_timeout_s=3, learning_phase=False, policy=RESERVING)


def swarm_of(count: int) -> VirtualSwarm:
    swarm = VirtualSwarm(count, SWARM_CONFIG)
    swarm.run_for(5)
    return swarm


@pytest.mark.parametrize(("client", "fields", "wanted"), [(1, {}, "10.0.3.77"), (4, {"o12": b"printer"}, "10.0.3.78")])
def test_a_reserved_address_follows_its_host_through_the_swarm(
    client: int, fields: dict[str, object], wanted: str
) -> None:
    """C6: the first node claims the block, and the second forwards to it."""
    swarm = swarm_of(3)
    swarm.client_sends(0, discover(client, **fields))
    swarm.run_for(4)
    (first,) = [a.message for a in swarm.answers if a.node == 0]
    assert first.yiaddr == address(wanted)
    swarm.client_sends(0, request(client, o50=first.yiaddr, o54=SERVER, **fields))
    swarm.client_sends(1, discover(client, xid=8, **fields))
    swarm.run_for(1)
    second = [a.message for a in swarm.answers if a.node == 1]
    assert [(m.message_type, m.yiaddr) for m in second] == [(c.OFFER, address(wanted))]
    swarm.client_sends(1, request(client, xid=9, o50=address(wanted), o54=SERVER, **fields))
    swarm.run_for(1)
    assert swarm.answers[-1].message.message_type == c.ACK


def test_c6_a_reservation_mismatch_between_nodes_is_counted() -> None:
    """M5. Both nodes count each change once."""
    swarm = swarm_of(2)

    def noticed(policy: Policy) -> list[int]:
        swarm.feed(1, e.Reconfigure(replace(SWARM_CONFIG, policy=policy)))
        swarm.run_for(1)
        swarm.feed(0, e.ServerLinkDown())
        swarm.feed(0, e.ServerLinkUp(b"\x02" + bytes(5), swarm.addresses[0]))  # triggers a HELLO
        swarm.run_for(1)
        return [node.statistics().get("swarm.plans_differ", 0) for node in swarm.nodes]

    same = tuple(reversed(RESERVING.reservations))
    assert noticed(Policy(reservations=same, classes=(ClientClass("any", mac_prefixes=(b"\2",)),))) == [0, 0]
    assert noticed(Policy(reservations=same[:1])) == [1, 1]
    assert noticed(Policy(reservations=same[:1], relays=(Network(RELAY),))) == [1, 1]
    assert noticed(Policy()) == [2, 2]
    assert noticed(RESERVING) == [2, 2]
    assert noticed(replace(RESERVING, subnets=(LAB,))) == [3, 3]


def test_an_unleased_reserved_address_is_obtained_from_the_block_owner() -> None:
    swarm = swarm_of(3)
    swarm.client_sends(0, discover(1))
    swarm.run_for(20)  # node 0 owns the block; its offer lapsed
    swarm.client_sends(2, discover(1, xid=8))
    swarm.run_for(1)
    assert [a.message.yiaddr for a in swarm.answers if a.node == 2] == [address("10.0.3.77")]
    swarm.client_sends(2, request(1, xid=9, o50=address("10.0.3.77"), o54=SERVER))
    swarm.run_for(1)
    assert swarm.answers[-1].message.message_type == c.ACK


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("jitter_s", [0.001, 0.1])
def test_a_host_gets_a_new_reservation_whichever_starting_node_wins_its_block(jitter_s: float) -> None:
    """The host's node sets the address aside, and loses the block before it can send the offer."""
    config = NodeConfig(POOL, tentative_timeout_s=2)
    for seed in range(32):
        wanted = address(f"10.0.0.{32 * (seed % 8) + 13}")
        policy = Policy(reservations=(Reservation((mac(1),), address=wanted),))
        swarm = VirtualSwarm(3, config, seed=seed, jitter_s=jitter_s)
        swarm.run_for(0.5)
        for node in range(3):
            swarm.feed(node, e.Reconfigure(replace(config, policy=policy)))
        swarm.run_for(swarm.rng.uniform(0, 3))
        while not swarm.answers and swarm.now < 1020:
            swarm.client_sends(0, discover(1))
            swarm.run_for(0.25)
        assert {answer.message.yiaddr for answer in swarm.answers} == {wanted}, seed


def test_no_node_gives_a_reserved_address_to_another_client() -> None:
    swarm = swarm_of(2)
    swarm.client_sends(0, discover(1))
    swarm.run_for(20)
    swarm.client_sends(1, discover(2, xid=8, o50=address("10.0.3.77")))
    swarm.run_for(1)
    assert swarm.answers[-1].message.yiaddr != address("10.0.3.77")
    swarm.client_sends(1, request(2, xid=9, o50=address("10.0.3.77"), o54=SERVER))
    swarm.run_for(1)
    assert swarm.answers[-1].message.message_type == c.NAK


@pytest.mark.parametrize("is_in_use", [False, True])
def test_d10_a_host_is_moved_to_an_address_of_another_node(is_in_use: bool) -> None:
    """The host stays if another of its MAC addresses holds the reserved address."""
    host = Reservation((mac(1), mac(2)), address=address("10.0.3.77"))
    swarm = VirtualSwarm(2, replace(SWARM_CONFIG, policy=Policy()))
    swarm.run_for(5)
    (offer,) = swarm.client_sends(1, discover(2))
    swarm.client_sends(1, request(2, o50=offer.yiaddr, o54=SERVER))
    for node in (0, 1):
        swarm.feed(node, e.Reconfigure(replace(SWARM_CONFIG, policy=Policy(reservations=(host,)))))
    swarm.client_sends(0, discover(1))
    swarm.run_for(4)
    if is_in_use:
        swarm.client_sends(0, request(1, o50=address("10.0.3.77"), o54=SERVER))
    swarm.run_for(13)
    swarm.client_sends(1, request(2, xid=8, ciaddr=offer.yiaddr))
    swarm.run_for(1)
    assert swarm.answers[-1].message.message_type == (c.ACK if is_in_use else c.NAK)
    if not is_in_use:
        swarm.client_sends(1, discover(2, xid=9))
        assert swarm.answers[-1].message.yiaddr == address("10.0.3.77")
