"""A virtual mesh with devices, and the ways to edit the settings of some or all of its running nodes."""

from dataclasses import replace

from ddhcp.core import Node
from ddhcp.core import events as e
from ddhcp.core.pool import Pool
from support.virtual_mesh import MESH, VirtualMesh

SHORT_S = 300
MESH_DEVICES = 8
SIZE = 61  # the addresses of the usual pool


def lived_in(nodes=3, lease_s=SHORT_S, prefix_len=26):
    """Return a mesh whose devices are all at node 0."""
    mesh = VirtualMesh(nodes, replace(MESH, pool=Pool(0x0A000000, prefix_len, 4), lease_time_s=lease_s))
    mesh.arrive(*[0] * MESH_DEVICES)
    mesh.live(30)
    return mesh


def running(mesh):
    return [node for node in range(len(mesh.nodes)) if node not in mesh.stopped]


def reload(mesh, nodes=None, **settings):
    for node in nodes or running(mesh):
        mesh.feed(node, e.Reconfigure(replace(mesh.nodes[node].config, **settings)))
    mesh.run_for(2)


def restart(mesh, nodes=None, **settings):
    for node in nodes or running(mesh):
        mesh.nodes[node] = Node(replace(mesh.nodes[node].config, **settings), mesh.rng)
        mesh.restart(node)
        mesh.run_for(10)


def restart_cleanly(mesh, **settings):
    for node in running(mesh):
        mesh.feed(node, e.Stop())
        mesh.run_for(5)
        restart(mesh, [node], **settings)


def renew(mesh, seconds=2):
    """Let all devices renew now, and return the lease times that they get within these seconds."""
    before = len(mesh.answers)
    for device in mesh.devices.values():
        device.asks_at = mesh.now
    mesh.live(seconds)
    return {answer.message.lease_time_s for answer in mesh.answers[before:]}


def retire_stopped(mesh):
    """Retire the dead nodes, which would otherwise keep their addresses for a week."""
    for node in mesh.stopped:
        mesh.feed(running(mesh)[0], e.RetirePeer(mesh.addresses[node]))


def fill(mesh):
    """Return how many newcomers get a lease. The mesh itself fails a test in which two clients get one address."""
    mesh.devices.clear()
    mesh.arrive(*(running(mesh) * SIZE)[:SIZE], gap_s=0)
    mesh.live(60)
    return len(mesh.held())


def timer_s(mesh):
    """Return the seconds until node 1 counts the missing node as down, by its status."""
    (dead,) = [peer for peer in mesh.nodes[1].inspect.redundancy(mesh.now).peers if peer.state != "up"]
    return dead.ends_s
