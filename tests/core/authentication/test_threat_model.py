"""Verify the table in docs/how-to/security.md: each attack without the swarm key, in each authentication mode."""

import re
from collections.abc import Callable
from pathlib import Path

import pytest

from ddhcp.core import events as e
from ddhcp.swarm import RELEASE, RENEWLEASE, SwarmCodec
from support.keyed_swarm import (
    CODEC,
    MIXED,
    PLAIN,
    POOL,
    STRICT,
    KeyedPair,
    chaddr,
    intercept_announcement,
    lease,
    lease_message,
    own_block,
    states,
)

PAGE = Path(__file__).resolve().parents[3] / "docs/how-to/security.md"
MODES = {"no key": PLAIN, "mixed": MIXED, "strict": STRICT}


def table() -> dict[str, list[str]]:
    """Return the documented outcomes by attack, one per mode."""
    text = PAGE.read_text().split("| the attacker |")[1].split("\n\n")[0]
    rows = [[re.sub(r"\*", "", cell).strip() for cell in line.split("|")[1:-1]] for line in text.splitlines()[2:]]
    return {row[0]: row[1:] for row in rows}


def has_lease(pair: KeyedPair, client: int = 1) -> float:
    """Return the expiry of a client's lease at node 0, or 0 without a lease."""
    rows = [row for row in pair.swarm.nodes[0].leases() if row.chaddr == chaddr(client) and row.state == "leased"]
    return rows[0].expires_at if rows else 0.0


def takes_a_block(pair: KeyedPair) -> bool:
    pair.receive(CODEC.update_claim([(pair.block, 600)]), is_multicast=True)
    return states(pair.swarm, 0)[pair.block] != 4


def stops_leasing(pair: KeyedPair) -> bool:
    """Dispute the block with a lower node ID, which cannot win it."""
    claim = SwarmCodec(bytes(8), POOL.prefix, POOL.prefix_len, POOL.block_size).update_claim([(pair.block, 600)])
    pair.receive(claim, is_multicast=True)
    pair.swarm.run_for(5)
    return POOL.index_of(lease(pair.swarm, 0, 20)) != pair.block


def ends_a_lease(pair: KeyedPair) -> bool:
    pair.receive(lease_message(RELEASE, pair.address, 1))
    return not has_lease(pair)


def leases_for_fake_client(pair: KeyedPair) -> bool:
    pair.receive(lease_message(RENEWLEASE, pair.free_address, 9))
    return bool(has_lease(pair, 9))


def releases_a_block(pair: KeyedPair) -> bool:
    data = SwarmCodec(b"\x02\0\0\0\x01\x01\0\0", POOL.prefix, POOL.prefix_len, POOL.block_size).update_claim(
        [(pair.others_block, 0)]
    )
    pair.swarm.feed(0, e.SwarmReceived(data, pair.swarm.addresses[1], True))
    return states(pair.swarm, 0).get(pair.others_block) != 2


def replays(pair: KeyedPair) -> bool:
    """Replay an intercepted announcement. In mixed mode an unauthenticated copy is on the wire too."""
    swarm = pair.swarm
    recording = intercept_announcement(swarm, 1, 0)
    swarm.run_for(12)
    peer = swarm.nodes[0]._peers.get(swarm.addresses[1])
    assert peer is not None
    swarm.feed(0, recording)
    swarm.run_for(4)
    return peer.heard_at > swarm.now - 5


def renews_a_lease(pair: KeyedPair) -> bool:
    before = has_lease(pair)
    pair.receive(lease_message(RENEWLEASE, pair.address, 1))
    return has_lease(pair) > before


def takes_a_free_block(pair: KeyedPair) -> bool:
    pair.receive(CODEC.update_claim([(100, 600)]), is_multicast=True)
    return states(pair.swarm, 0).get(100) == 2


def reads_leases(pair: KeyedPair) -> bool:
    seen: list[bytes] = []
    carry = pair.swarm._carry

    def listen(source: int, receiver: int, data: bytes, *, is_multicast: bool) -> None:
        seen.append(data)
        carry(source, receiver, data, is_multicast=is_multicast)

    pair.swarm._carry = listen  # type: ignore[method-assign]
    lease(pair.swarm, 0, 30)
    pair.swarm.run_for(5)
    return any(chaddr(30)[:6] in data for data in seen)


ATTACKS: dict[str, Callable[[KeyedPair], bool]] = {
    "takes a block that another server owns": takes_a_block,
    "stops a server from allocating in its block": stops_leasing,
    "ends a client's lease": ends_a_lease,
    "creates leases for fake clients in a server's block": leases_for_fake_client,
    "releases a block in its owner's name": releases_a_block,
    "intercepts a message and replays it 12 s later": replays,
    "renews a client's lease": renews_a_lease,
    "takes a free block": takes_a_free_block,
    "reads leases": reads_leases,
}


def test_every_documented_attack_is_covered() -> None:
    assert list(table()) == list(ATTACKS)


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("attack", ATTACKS)
def test_each_attack_has_the_documented_outcome(attack: str, mode: str) -> None:
    pair = KeyedPair(MODES[mode])
    assert own_block(pair.swarm, 0) == pair.block
    is_documented = table()[attack][list(MODES).index(mode)] == "yes"
    assert ATTACKS[attack](pair) == is_documented
