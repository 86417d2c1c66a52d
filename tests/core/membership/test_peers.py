"""The peer table, hash ring membership, and identification of peers by HELLO."""

from itertools import pairwise

import pytest

from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.identity.peer import HELLO_ATTEMPTS, MAX_PEERS
from ddhcp.core.membership.discovery import ANSWERED_WITHIN_S, UNICAST_BURST
from ddhcp.core.state.peers import KNOWN_FOR_S, RESCAN_S, Peers
from ddhcp.swarm import RENEWLEASE, Extension, Hello, Memo, SwarmCodec, read_extension
from ddhcp.swarm.identity import is_enveloped
from support.swarm_helpers import CONFIG, PEER, POOL, claimed
from support.virtual_swarm import VirtualSwarm

FIRST, SECOND = b"\xfe\x80" + bytes(13) + b"\1", b"\xfe\x80" + bytes(13) + b"\2"


def test_a_peer_identified_late_no_longer_counts_as_classic() -> None:
    peers = Peers()
    for address in (FIRST, SECOND):
        peers.note_message(address, bytes(8), 1000.0).hello_count = HELLO_ATTEMPTS
        peers.note_message(address, bytes(8), 1001.0)
    for address, still_there in ((FIRST, True), (SECOND, False)):
        peer = peers.note_message(address, bytes(8), 1200.0)
        peer.is_ddhcp = True
        peers.mark_identified(peer)
        assert peers.has_classic(1300.0) is still_there


def test_a_peer_identified_by_its_first_message_never_counts_as_classic() -> None:
    """Otherwise every boot would raise the whole swarm's announcement rate for two minutes."""
    peers = Peers()
    peers.note_message(FIRST, bytes(8), 1000.0)
    ours = peers.note_message(SECOND, bytes(8), 1050.0)
    ours.is_ddhcp = True
    peers.mark_identified(ours)
    assert peers.has_classic(1119.0), "the first one still may be classic"
    assert not peers.has_classic(1121.0)


def test_no_peer_is_missing_in_an_idle_swarm():
    """Owners of empty blocks announce them rarely."""
    swarm = claimed(4)
    for _ in range(900):
        swarm.run_for(1)
        assert not any(node.inspect.is_cautious(swarm.now) for node in swarm.nodes)


def ring_joiners(peers: Peers) -> list[bytes]:
    """Return the peers that joined the hash ring since the last call."""
    return [peer.address for peer in peers.take_ring_joiners()]


def test_senders_and_reported_owners_join_the_hash_ring() -> None:
    peers = Peers()
    for shared in ([FIRST, SECOND], []):
        peers.note_message(FIRST, bytes(8), 1000.0)
        peers.note_missing(SECOND, bytes(8), 3000.0, 1000.0)
        peers.note_missing(bytes(16), bytes(8), 3000.0, 1000.0)
        assert ring_joiners(peers) == shared


def test_long_silent_peers_without_blocks_leave_the_hash_ring() -> None:
    peers = Peers()
    peers.note_message(FIRST, bytes(8), 1000.0)
    peers.note_missing(SECOND, bytes(8), 3000.0, 1000.0)
    assert ring_joiners(peers) == [FIRST, SECOND]
    assert not peers.expire_ring_members(999.0 + KNOWN_FOR_S)
    assert peers.expire_ring_members(1000.0 + KNOWN_FOR_S)
    assert [peer.address for peer in peers if peer.has_share] == [SECOND]
    assert not peers.expire_ring_members(2999.0)
    assert peers.expire_ring_members(3000.0)
    for _ in range(2):
        peers.note_message(FIRST, bytes(8), 3001.0)
    assert ring_joiners(peers) == [FIRST]
    peers.note_message(FIRST, bytes(8), 3500.0)
    assert not peers.expire_ring_members(3600.0)
    assert not peers.expire_ring_members(4099.0)
    assert peers.expire_ring_members(4100.0 + RESCAN_S)


def test_evicted_peers_leave_the_hash_ring() -> None:
    peers = Peers()

    def hear(number: int, now: float) -> None:
        peers.note_message(FIRST[:8] + number.to_bytes(8, "big"), bytes(8), now)

    for number in range(MAX_PEERS):
        hear(number, 1000.0)
    assert not peers.expire_ring_members(1000.0)
    hear(MAX_PEERS, 1000.0)
    assert peers.expire_ring_members(1000.0)
    assert not peers.expire_ring_members(1000.0)
    hear(MAX_PEERS + 1, 1001.0)
    assert not peers.expire_ring_members(1001.0), "rescans are rate limited"
    assert peers.expire_ring_members(1000.0 + RESCAN_S)


def test_active_peers_are_not_evicted_by_a_flood_of_new_senders() -> None:
    peers = Peers()
    for number in range(8):
        peers.note_message(FIRST[:8] + number.to_bytes(8, "big"), bytes(8), 1000.0)
    for number in range(8, 3 * MAX_PEERS):
        if number % 1000 == 0:
            for known in range(0, 8, 2):
                peers.note_message(FIRST[:8] + known.to_bytes(8, "big"), bytes(8), 1000.0 + number)
        peers.note_message(FIRST[:8] + number.to_bytes(8, "big"), bytes(8), 1000.0 + number)
        assert len(peers) <= MAX_PEERS
    known = [number for number in range(8) if peers.get(FIRST[:8] + number.to_bytes(8, "big")) is not None]
    assert known == [0, 2, 4, 6]
    latest = [FIRST[:8] + number.to_bytes(8, "big") for number in range(3 * MAX_PEERS - 1000, 3 * MAX_PEERS)]
    assert all(peers.get(address) is not None for address in latest)


def test_a_new_peer_is_admitted_to_a_full_table() -> None:
    peers = Peers()
    addresses = [FIRST[:8] + number.to_bytes(8, "big") for number in range(MAX_PEERS + 1)]
    for now in (1000.0, 1010.0):
        for address in addresses[:MAX_PEERS]:
            peers.note_message(address, bytes(8), now)
    newcomer = peers.note_message(addresses[MAX_PEERS], bytes(8), 1020.0)
    assert peers.get(addresses[MAX_PEERS]) is newcomer
    assert len(peers) == MAX_PEERS


CODEC = SwarmCodec(b"\x01" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size)


def triggers_hello(swarm: VirtualSwarm, data: bytes) -> bool:
    """Whether node 0 responds to a peer's datagram with a HELLO."""
    effects = swarm.feed(0, e.SwarmReceived(data, PEER, False))
    told = [CODEC.decode(x.data)[1] for x in effects if isinstance(x, f.SendUnicast)]
    return [type(read_extension(m)) for m in told if isinstance(m, Extension)] == [Hello]


class HelloRecorder(VirtualSwarm):
    """Records each HELLO without blocks as (time, sender, is multicast)."""

    def __init__(self, count: int) -> None:
        self.hellos: list[tuple[float, int, bool]] = []
        super().__init__(count, CONFIG)

    def _perform(self, number: int, effect: f.Effect) -> None:
        if isinstance(effect, f.SendMulticast | f.SendUnicast) and not is_enveloped(effect.data):
            message = CODEC.decode(effect.data)[1]
            said = read_extension(message) if isinstance(message, Extension) else None
            if isinstance(said, Hello) and not said.blocks:
                self.hellos.append((self.now, number, isinstance(effect, f.SendMulticast)))
        super()._perform(number, effect)


def settled() -> HelloRecorder:
    """Return a single node that has finished peer discovery."""
    swarm = HelloRecorder(1)
    swarm.run_for(ANSWERED_WITHIN_S + 10)
    swarm.hellos.clear()
    return swarm


def test_a_peer_without_blocks_is_sent_a_hello_too() -> None:
    """Otherwise the peer would count as possibly classic while it forwards renewals."""
    swarm = settled()
    renewal = CODEC.lease_message(RENEWLEASE, bytes((10, 0, 15, 5)), 9, 300, bytes(16))
    swarm.feed(0, e.SwarmReceived(renewal, PEER, False))
    swarm.run_for(2)
    assert len(swarm.hellos) == 1


REFRESH = CODEC.update_claim([(99, 60)])


def hello_times(swarm: HelloRecorder, seconds: int) -> list[int]:
    """Announce a block every 10 s without answering HELLOs; return the times of node 0's HELLOs."""
    began_at = swarm.now
    for _ in range(0, seconds, 10):
        swarm.feed(0, e.SwarmReceived(REFRESH, PEER, True))
        swarm.run_for(10)
    return [int(at - began_at) // 10 * 10 for at, *_ in swarm.hellos if at >= began_at]


@pytest.mark.slow
def test_hellos_to_an_unresponsive_peer_back_off() -> None:
    """A partition may have dropped the HELLOs, so no peer is classified as classic permanently."""
    asked = hello_times(settled(), 3 * 3600)
    pauses = [later - sooner for sooner, later in pairwise(asked)]
    assert pauses[:4] == [30, 30, 30, 60]
    assert pauses == sorted(pauses)
    assert len(asked) < 12
    assert asked[-1] > 3600


def test_an_extension_message_from_a_presumed_classic_peer_triggers_a_hello() -> None:
    """A presumed classic peer raises the announcement rate."""
    swarm = settled()
    hello_times(swarm, 3600)
    extension = CODEC.write(Memo(b"\1"))
    assert triggers_hello(swarm, extension)
    assert not triggers_hello(swarm, extension), "HELLOs are rate limited"
    swarm.run_for(60)
    assert triggers_hello(swarm, extension)


@pytest.mark.slow
def test_a_simultaneous_boot_needs_few_hellos_per_node() -> None:
    swarm = HelloRecorder(30)
    swarm.run_for(20)
    assert len(swarm.hellos) <= 30 * 4, "not one for each pair"
    for node in swarm.nodes:
        assert [peer.is_ddhcp for peer in node._peers] == [True] * 29


@pytest.mark.slow
def test_a_new_node_gets_unicast_hello_replies_with_jitter() -> None:
    swarm = HelloRecorder(30)
    swarm.run_for(20)
    swarm.hellos.clear()
    swarm.nodes[0]._context.incarnation = b"another!"
    swarm.feed(0, e.ServerLinkUp(b"\x02\0\0\0\x01\0", swarm.addresses[0]))
    swarm.run_for(5)
    answers = [at for at, number, to_all in swarm.hellos if number and not to_all]
    assert len(answers) == 29
    assert max(answers) - min(answers) > 0.15
    assert sorted(answers)[2] - min(answers) > 0


def announce_as_classic(swarm: HelloRecorder, peers: int, seconds: int) -> list[bool]:
    """Let peers announce claims and ignore HELLO. Returns, for each HELLO meanwhile, whether it was multicast."""
    swarm.hellos.clear()
    for _ in range(seconds // 10):
        for number in range(peers):
            address = b"\xfe\x80" + bytes(13) + bytes((0x80 + number,))
            codec = SwarmCodec(bytes((number + 1,)) * 8, POOL.prefix, POOL.prefix_len, POOL.block_size)
            swarm.feed(0, e.SwarmReceived(codec.update_claim([(40 + number, 60)]), address, True))
        swarm.run_for(10)
    return [to_all for _, _, to_all in swarm.hellos]


def test_an_unidentified_peer_gets_one_unicast_hello_before_counting_as_classic() -> None:
    """The peer may miss multicasts, but a classic node logs every HELLO."""
    swarm = HelloRecorder(1)
    swarm.run_for(20)
    asked = announce_as_classic(swarm, 5, 130)
    assert (asked.count(False), asked.count(True)) == (5, HELLO_ATTEMPTS - 1), "the other attempts are multicast"
    assert all(peer.hello_count >= HELLO_ATTEMPTS for peer in swarm.nodes[0]._peers)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("peers", [12, 24])
def test_many_classic_peers_get_their_unicast_hellos_in_turn(peers: int) -> None:
    swarm = HelloRecorder(1)
    swarm.run_for(20)
    assert announce_as_classic(swarm, peers, 130).count(False) == UNICAST_BURST
    assert announce_as_classic(swarm, peers, 2400).count(False) == peers - UNICAST_BURST
