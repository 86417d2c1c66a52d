"""The claim of a node with another block size counts until the last lease under that claim can have ended."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.swarm import SwarmCodec
from support.claims import CLASSIC_ID, multicast_to_all
from support.virtual_mesh import MESH, VirtualMesh

OURS = Pool(0x0A000000, 26, 4)
THEIRS = Pool(0x0A000000, 26, 32)
LEASE_S = 300
CLAIM_S = 600
NEWCOMERS = 20


def newcomers_in_the_claimed_block(timeouts_s, later_s):
    """Let a ddhcpd node claim half of the pool with these timeouts, and fall silent."""
    mesh = VirtualMesh(1, replace(MESH, pool=OURS, lease_time_s=LEASE_S, tentative_timeout_s=2))
    (resident,) = mesh.arrive(0, gap_s=5)
    claimed = 1 - THEIRS.index_of(resident.address)
    codec = SwarmCodec(CLASSIC_ID, THEIRS.prefix, THEIRS.prefix_len, THEIRS.block_size)
    for timeout_s in timeouts_s:
        multicast_to_all(mesh, codec.update_claim([(claimed, timeout_s)]))
    mesh.live(later_s)
    mesh.arrive(*[0] * NEWCOMERS, gap_s=0)
    mesh.live(30)
    assert len(mesh.held()) == NEWCOMERS + 1
    return sum(THEIRS.index_of(address) == claimed for address in mesh.held().values())


@pytest.mark.parametrize("timeouts_s", [[CLAIM_S], [CLAIM_S, 10], [10, CLAIM_S], [CLAIM_S, 0]], ids=str)
def test_the_block_is_avoided_for_a_lease_time_beyond_its_longest_claim(timeouts_s):
    assert newcomers_in_the_claimed_block(timeouts_s, CLAIM_S + LEASE_S - 40) == 0


def test_the_block_is_used_again_afterwards():
    assert newcomers_in_the_claimed_block([CLAIM_S], CLAIM_S + 2 * LEASE_S) > 0
