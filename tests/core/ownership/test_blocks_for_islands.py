"""In a tight pool, a mesh claims some blocks last, so that an island finds blocks that nobody uses."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.ownership.block_claiming import FOR_ISLANDS_ONE_IN
from support.virtual_mesh import MESH, VirtualMesh

NODES = 6
TIGHT = replace(MESH, pool=Pool(0x0A000000, 25, 2), is_mesh_node=True, replicas=0)  # 64 blocks


def is_for_islands(index):
    return index % FOR_ISLANDS_ONE_IN == FOR_ISLANDS_ONE_IN - 1


def filled(seed):
    """Return a mesh in which more than a quarter of the blocks are claimed."""
    mesh = VirtualMesh(NODES, TIGHT, seed=seed)
    mesh.arrive(*list(range(NODES)) * 4, gap_s=3)
    return mesh


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("come_after_s", [60, 1500], ids=["while the peers time out", "afterwards"])
@pytest.mark.first_case_quick
def test_an_island_that_outgrows_its_share_shares_no_address_with_the_growing_mainland(come_after_s, seed):
    mesh = filled(seed)
    island = min(range(NODES), key=lambda node: len(free_share(mesh, node)))
    guests = 2 * len(free_share(mesh, island)) + 12
    mesh.split(island)
    mesh.live(come_after_s)
    mesh.arrive(*[island] * guests, gap_s=4)
    mesh.live(1500 - come_after_s)
    mesh.arrive(*[node for node in range(NODES) if node != island] * 6, gap_s=4)
    mesh.live(30)
    assert len(set(mesh.held().values())) == len(mesh.devices)


def free_share(mesh, node):
    placement = mesh.nodes[node]._components.placement
    claimed = {index for disk in mesh.disks for index in disk.blocks}
    return [x for x in range(TIGHT.pool.block_count) if x not in claimed and placement.is_own_share(x, mesh.now)]


def choice(mesh, wanted):
    return mesh.nodes[0]._components.claimer.choose(wanted, mesh.now)


def test_a_whole_mesh_claims_the_blocks_for_islands_last():
    mesh = filled(0)
    order = [is_for_islands(index) for index in choice(mesh, TIGHT.pool.block_count)]
    assert order == sorted(order)
    assert len(order) == TIGHT.pool.block_count - sum(len(disk.blocks) for disk in mesh.disks)


def test_no_block_is_left_for_islands_beside_a_classic_node():
    mesh = filled(0)
    claim = mesh.nodes[0]._context.codec.update_claim([(free_share(mesh, 1)[0], 60)])
    mesh.feed(0, e.SwarmReceived(b"\xff" * 8 + claim[8:], b"\xfe\x80" + b"c" * 14, True))
    order = [is_for_islands(index) for index in choice(mesh, TIGHT.pool.block_count)]
    assert order != sorted(order)


@pytest.mark.parametrize(
    ("nodes", "changes"),
    [(2, {}), (1, {"is_mesh_node": False}), (1, {"lone_start_s": MESH.block_timeout_s})],
    ids=["roomy mesh", "LAN", "heard nobody"],
)
def test_no_block_is_left_for_islands_unless_the_pool_is_known_to_be_tight(nodes, changes):
    mesh = VirtualMesh(nodes, replace(TIGHT, pool=MESH.pool, **changes))
    assert any(map(is_for_islands, choice(mesh, 32)))
