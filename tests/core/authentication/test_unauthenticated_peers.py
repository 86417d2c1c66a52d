"""Mixed mode: unauthenticated messages cannot change the blocks and leases of authenticated nodes."""

from collections.abc import Callable
from dataclasses import replace
from typing import get_args

import pytest

from ddhcp.core import Node
from ddhcp.core import events as e
from ddhcp.dhcp import constants as c
from ddhcp.swarm import (
    LEASEACK,
    LEASENAK,
    RELEASE,
    RENEWLEASE,
    Challenge,
    ExtensionMessage,
    Found,
    HeardClaim,
    Hearsay,
    Hello,
    Locate,
    LookupMessage,
    Memo,
    NamedRenewal,
    Redirect,
    ServedLink,
    Subnets,
    Surrender,
    SurrenderAck,
    SwarmCodec,
    WantedClient,
)
from ddhcp.swarm.constants import CAPABILITIES
from ddhcp.swarm.identity import IS_RETIRED, CloneCheck, Roster, RosterEntry
from ddhcp.swarm.sync import NOT_LOST, AddressRecord, BlockSection, Sync
from support.keyed_swarm import (
    CODEC,
    KEYLESS_ID,
    KEYLESS_PEER,
    MIXED,
    PLAIN,
    POOL,
    KeyedPair,
    begin,
    chaddr,
    lease,
    lease_message,
    message,
    own_block,
    states,
    swarm_of,
)
from support.virtual_lan import LEASE_S, VirtualLan
from support.virtual_swarm import VirtualSwarm


def forged_sync(pair: KeyedPair, address: int) -> Sync:
    """Return a segment in which the unauthenticated peer joins a replica set and takes ``address`` as free."""
    epoch = pair.swarm.disks[0].replica_sets[pair.block].epoch
    members = [(pair.swarm.addresses[0], 0, 1, NOT_LOST), (KEYLESS_PEER, 9, 1, NOT_LOST)]
    section = BlockSection(POOL.first_address(pair.block), epoch, pair.swarm.addresses[0], members)
    section.records.append(AddressRecord(address, 0xFFFFFFFF, KEYLESS_PEER))
    return Sync(b"stranger", pair.swarm.nodes[0]._context.incarnation, 1, 1, 0, 1, 0, [section])


# Every message type, in each form that could change state. Names with "by multicast" are multicast.
CASES: dict[str, Callable[[KeyedPair], ExtensionMessage | bytes]] = {
    "UPDATECLAIM": lambda w: CODEC.update_claim([(w.block, 600), (w.others_block, 600)]),
    "UPDATECLAIM gives up": lambda w: CODEC.update_claim([(w.block, 0), (w.others_block, 0)]),
    "INQUIRE": lambda w: CODEC.inquire([w.block, w.others_block]),
    "RELEASE": lambda w: lease_message(RELEASE, w.address, 1),
    "RENEWLEASE of another's": lambda w: lease_message(RENEWLEASE, w.address, 9),
    "RENEWLEASE of a free one": lambda w: lease_message(RENEWLEASE, w.free_address, 9),
    "LEASEACK": lambda w: lease_message(LEASEACK, w.address, 9),
    "LEASENAK": lambda w: lease_message(LEASENAK, w.address, 1),
    "Hello": lambda w: Hello(True, CAPABILITIES, b"stranger", blocks=(w.block, w.others_block)),
    "Hello owned": lambda w: Hello(True, CAPABILITIES, b"stranger", blocks=(w.block,), are_owned=True),
    "Hello serving": lambda w: Hello(
        True, CAPABILITIES, b"stranger", served=(ServedLink(w.free_address, 20, bytes(8)),)
    ),
    "LookupMessage": lambda w: LookupMessage(w.address, 7, chaddr(9), b"\x01" + chaddr(9)[:6]),
    "LookupMessage note": lambda w: LookupMessage(w.address, 7, chaddr(9), b"\x01" + chaddr(9)[:6], is_note=True),
    "Found": lambda w: Found(True, w.free_address, 7, chaddr(9), 600),
    "Locate wants any": lambda w: Locate((WantedClient(7, chaddr(9), b"\x01" + chaddr(9)[:6]),), wants_any=True),
    "Locate by multicast": lambda w: Locate((WantedClient(7, chaddr(1), b"\x01" + chaddr(1)[:6]),)),
    "Redirect": lambda w: Redirect(w.address, 7, chaddr(1), KEYLESS_PEER),
    "Surrender": lambda w: Surrender(w.address, 7, chaddr(1), b"\x01" + chaddr(1)[:6]),
    "Surrender declined": lambda w: Surrender(w.address, 7, chaddr(1), b"\x01" + chaddr(1)[:6], is_declined=True),
    "SurrenderAck": lambda w: SurrenderAck(w.address, 7, chaddr(1)),
    "NamedRenewal": lambda w: NamedRenewal(w.address, 7, chaddr(9), 300, -1, b"printer"),
    "Challenge": lambda w: Challenge(b"n" * 16, bytes(16), 0),
    "Hearsay": lambda w: Hearsay(
        tuple(HeardClaim(i, 600, KEYLESS_ID, KEYLESS_PEER) for i in (w.block, w.others_block))
    ),
    "Hearsay of a third": lambda w: Hearsay((HeardClaim(w.block, 600, b"t" * 8, KEYLESS_PEER[:-1] + b"\x98"),)),
    "Subnets": lambda w: Subnets(b"d" * 8, usage=((w.free_address, 4000),)),
    "Sync": lambda w: forged_sync(w, w.address),
    "Roster": lambda w: Roster((RosterEntry(w.swarm.addresses[1], verdict=IS_RETIRED),)),
    "CloneCheck": lambda w: CloneCheck(w.swarm.addresses[0], b"stranger", uptime_ms=10**9, must_yield=True),
    "Memo": lambda w: Memo(b"\1" + bytes(8)),
    "Hearsay promise": lambda w: Hearsay(
        (HeardClaim(w.others_block, 60_000, b"x" * 8, w.swarm.addresses[1]),), is_promise=True
    ),
}
CLASSIC_KINDS = {"UPDATECLAIM", "INQUIRE", "RELEASE", "RENEWLEASE", "LEASEACK", "LEASENAK"}


def test_the_cases_cover_every_message_type() -> None:
    kinds = {kind.__name__ for kind in get_args(ExtensionMessage)} | CLASSIC_KINDS
    assert {name.split()[0] for name in CASES} == kinds


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("name", CASES)
def test_an_unauthenticated_message_changes_no_protected_state(name: str) -> None:
    pair = KeyedPair()
    before = pair.protected_state()
    is_multicast = name.startswith(("UPDATECLAIM", "INQUIRE")) or "by multicast" in name
    for client in (20, 21, 22):
        pair.receive(CASES[name](pair), is_multicast=is_multicast)
        address = lease(pair.swarm, 0, client)
        assert client > 20 or POOL.index_of(address) == pair.block  # allocation continues in the block
        assert pair.protected_state() == before


# -- interoperation with keyless nodes -----------------------------------------------------------


def renew(swarm: VirtualSwarm, node: int, address: int, client: int = 1) -> int | None:
    """Renew at a node and return the reply's message type, or None."""
    before = len(swarm.answers)
    swarm.client_sends(node, message(c.REQUEST, client, xid=30, o50=address))
    swarm.run_for(1)
    return swarm.answers[-1].message.message_type if len(swarm.answers) > before else None


def test_a_client_renews_its_address_at_a_node_without_the_key() -> None:
    swarm = swarm_of(MIXED, PLAIN)
    address = lease(swarm, 0)
    swarm.run_for(20)
    assert renew(swarm, 1, address) == c.ACK


def test_a_pair_loses_no_lease_while_its_nodes_get_the_key_one_after_the_other() -> None:
    lan = VirtualLan()
    clients = lan.arrive(10)
    for number in (0, 1):
        lan.feed(number, e.Stop())
        lan.run_for(5)
        assert number or lan.renew(clients) == {LEASE_S}
        lan.nodes[number] = Node(replace(lan.nodes[number].config, keys=MIXED.keys), lan.rng)
        lan.restart(number)
        lan.run_for(100)
        # Until they replicate again, the server that was stopped leaves new clients to the other.
        clients += lan.arrive(5, at=1 - number) + lan.arrive(5, at=1)
        assert 0 not in lan.renew(clients)
    lan.kill(0)
    assert (len(clients), lan.renew(clients), lan.duplicates) == (30, {LEASE_S}, [])


def test_leases_are_replicated_only_to_authenticated_peers() -> None:
    swarm = swarm_of(MIXED, MIXED, PLAIN, PLAIN)
    swarm.run_for(60)
    address = lease(swarm, 0)
    swarm.run_for(5)
    assert swarm.storing(address) == [0, 1]


def test_a_peer_restarted_without_the_key_is_accepted() -> None:
    swarm = swarm_of(MIXED, MIXED)
    swarm.run_for(60)
    lease(swarm, 1)
    swarm.feed(1, e.Stop())
    swarm.run_for(5)
    swarm.stopped.clear()
    begin(swarm, 1, PLAIN)
    swarm.run_for(30)
    assert states(swarm, 0)[own_block(swarm, 1)] == 2
    assert renew(swarm, 0, lease(swarm, 1, 5), 5) == c.ACK


@pytest.mark.parametrize("silent_s", [1.0, 4000.0])
def test_a_silent_authenticated_owner_cannot_be_impersonated(silent_s: float) -> None:
    """With long leases, hours can pass between announcements."""
    config = replace(MIXED, lease_time_s=30_000, replicas=0)
    swarm = swarm_of(config, config)
    lease(swarm, 1)
    swarm.run_for(10)
    block = own_block(swarm, 1)
    swarm.stopped.add(1)
    swarm.run_for(silent_s)
    codec = SwarmCodec(b"\x02\0\0\0\x01\x01\0\0", POOL.prefix, POOL.prefix_len, POOL.block_size)
    swarm.feed(0, e.SwarmReceived(codec.update_claim([(block, 0)]), swarm.addresses[1], True))
    assert states(swarm, 0)[block] == 2
