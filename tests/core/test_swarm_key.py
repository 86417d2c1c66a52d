"""Each cell of the table in docs/security.md is tried: what somebody without the key achieves in each mode."""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path

import pytest
from test_outsiders import CODEC, World, lease, lease_message
from test_recordings import missed
from test_trust import MIXED, PLAIN, POOL, STRICT, chaddr, own_block, states

from ddhcp.core import events as e
from ddhcp.swarm import RELEASE, RENEWLEASE, SwarmCodec

PAGE = Path(__file__).resolve().parents[2] / "docs/security.md"
MODES = {"no key": PLAIN, "mixed": MIXED, "strict": STRICT}


def table() -> dict[str, list[str]]:
    """What the page says: by deed, yes or no for each mode."""
    text = PAGE.read_text().split("| the attacker |")[1].split("\n\n")[0]
    rows = [[re.sub(r"\*", "", cell).strip() for cell in line.split("|")[1:-1]] for line in text.splitlines()[2:]]
    return {row[0]: row[1:] for row in rows}


def has_lease(world: World, client: int = 1) -> float:
    """When the lease of a client at node 0 ends, 0 if it has none."""
    rows = [row for row in world.swarm.nodes[0].leases() if row.chaddr == chaddr(client) and row.state == "leased"]
    return rows[0].expires_at if rows else 0.0


def takes_a_block(world: World) -> bool:
    world.hears(CODEC.update_claim([(world.block, 600)]), is_multicast=True)
    return states(world.swarm, 0)[world.block] != 4


def stops_leasing(world: World) -> bool:
    """Its node id is the lower one, or it would take the block."""
    claim = SwarmCodec(bytes(8), POOL.prefix, POOL.prefix_len, POOL.block_size).update_claim([(world.block, 600)])
    world.hears(claim, is_multicast=True)
    world.swarm.run_for(5)
    return POOL.index_of(lease(world.swarm, 0, 20)) != world.block


def ends_a_lease(world: World) -> bool:
    world.hears(lease_message(RELEASE, world.address, 1))
    return not has_lease(world)


def leases_for_nobody(world: World) -> bool:
    world.hears(lease_message(RENEWLEASE, world.free_address, 9))
    return bool(has_lease(world, 9))


def gives_up(world: World) -> bool:
    data = SwarmCodec(b"\x02\0\0\0\x01\x01\0\0", POOL.prefix, POOL.prefix_len, POOL.block_size).update_claim(
        [(world.others_block, 0)]
    )
    world.swarm.feed(0, e.SwarmReceived(data, world.swarm.addresses[1], True))
    return states(world.swarm, 0).get(world.others_block) != 2


def plays_back(world: World) -> bool:
    """In mixed mode the message without its seal is there to be had as well."""
    swarm = world.swarm
    recording = missed(swarm, 1, 0)
    swarm.run_for(12)
    peer = swarm.nodes[0]._peers.get(swarm.addresses[1])
    assert peer is not None
    swarm.feed(0, recording)
    swarm.run_for(4)
    return peer.heard_at > swarm.now - 5


def prolongs(world: World) -> bool:
    before = has_lease(world)
    world.hears(lease_message(RENEWLEASE, world.address, 1))
    return has_lease(world) > before


def takes_a_free_block(world: World) -> bool:
    world.hears(CODEC.update_claim([(100, 600)]), is_multicast=True)
    return states(world.swarm, 0).get(100) == 2


def reads(world: World) -> bool:
    seen: list[bytes] = []
    carry = world.swarm._carry

    def listen(source: int, receiver: int, data: bytes, *, is_multicast: bool) -> None:
        seen.append(data)
        carry(source, receiver, data, is_multicast=is_multicast)

    world.swarm._carry = listen  # type: ignore[method-assign]
    lease(world.swarm, 0, 30)
    world.swarm.run_for(5)
    return any(chaddr(30)[:6] in data for data in seen)


DEEDS: dict[str, Callable[[World], bool]] = {
    "takes a block that another node owns": takes_a_block,
    "stops a node from allocating in its block": stops_leasing,
    "ends a client's lease": ends_a_lease,
    "creates leases for fake clients in a node's block": leases_for_nobody,
    "releases a block in its owner's name": gives_up,
    "intercepts a message and replays it 12 s later": plays_back,
    "renews a client's lease": prolongs,
    "takes a free block": takes_a_free_block,
    "reads leases": reads,
}


def test_every_deed_of_the_page_is_tried() -> None:
    assert list(table()) == list(DEEDS)


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("deed", DEEDS)
def test_the_page_tells_what_a_stranger_achieves(deed: str, mode: str) -> None:
    world = World(MODES[mode])
    assert own_block(world.swarm, 0) == world.block
    is_said = table()[deed][list(MODES).index(mode)] == "yes"
    assert DEEDS[deed](world) == is_said
