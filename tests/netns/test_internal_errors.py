"""A bug that a packet triggers in the core, as the other clients of real daemons see it."""

import signal
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from ddhcp.testbed import layout
from ddhcp.testbed.dhcpclient import DhcpClient
from ddhcp.testbed.waiting import wait_until
from support.testbed.lan import Lan, new_clients
from support.testbed.mesh import Mesh
from support.testbed.pair import has_lost_lease

pytestmark = pytest.mark.netns

PATIENCE_S = 60
HARMLESS, FATAL = 0x100, 0x200  # client numbers, which are the end of the MAC address
# A REQUEST of the fatal client is granted, and then the handler fails: the tables are lost and the ACK is pending.
BUG = """
import ddhcp.daemon.start as daemon
from ddhcp.core import Node, events

class BuggyNode:
    def __init__(self, *arguments):
        self.node = Node(*arguments)

    def __getattr__(self, name):
        return getattr(self.node, name)

    def handle(self, event, now):
        client = event.data[28:34].hex() if isinstance(event, events.DhcpReceived) else ""
        if client == "020000090100":
            raise KeyError("a bug")
        effects = self.node.handle(event, now)
        if client == "020000090200" and any(getattr(each, "event", "") == "lease-granted" for each in effects):
            self.node.reset()
            self.node._leases.own_indices.add(0)
            self.node._context.effects.extend(effects)
            raise KeyError("a worse bug")
        return effects

daemon.Node = BuggyNode
"""


def distinct(clients: list[DhcpClient]) -> bool:
    return len({client.address for client in clients}) == len(clients)


@pytest.mark.parametrize(("servers", "is_routed"), [(1, False), (2, False), (2, True)])
@pytest.mark.slow
@pytest.mark.first_case_in_ci
def test_clients_keep_their_leases_and_new_ones_are_served(
    make_mesh: Callable[[int], Mesh], tmp_path: Path, servers: int, is_routed: bool
) -> None:
    with closing(Lan(make_mesh(servers))) as lan:
        links = ["-c", layout.CLIENT_INTERFACE, "-L", "-t", "2"]
        if is_routed:
            (tmp_path / "key").write_text("a key for both of these nodes")
            (tmp_path / "key").chmod(0o600)
            links += ["-i", "none", "--key-file", str(tmp_path / "key"), "--peer", "10.0.0.1", "--peer", "10.0.0.2"]
        else:
            links += ["-i", layout.CLIENT_INTERFACE]
        nodes = [
            lan.mesh.start(realm, *links, "--store", str(tmp_path / f"{realm}.sqlite"), setup=BUG)
            for realm in range(servers)
        ]

        def count(name: str) -> int:
            return sum(node.statistics().get(name, 0) for node in nodes)

        lan.mesh.wait_for_blocks(PATIENCE_S)
        clients = new_clients(10)
        lan.lease(clients)
        lan.switch_on(new_clients(1, HARMLESS))
        assert lan.crowd.run(lambda: all(x.statistics().get("daemon.invariant_checks") for x in nodes), PATIENCE_S)
        assert count("daemon.rebuilds") == 0

        (fatal,) = new_clients(1, FATAL)
        lan.switch_on([fatal])
        assert lan.crowd.run(lambda: count("daemon.rebuilds") > 0, PATIENCE_S)
        newcomers = new_clients(10, first=20)
        lan.lease(newcomers, PATIENCE_S)
        lan.rebind(clients)
        lan.wait(clients, PATIENCE_S)
        clients += newcomers
        assert distinct(clients)
        assert lan.crowd.run(lambda: count("daemon.muted_packets") > 1, PATIENCE_S)
        assert not fatal.changes, "the ACK of the failed event did not leave"
        rebuilt = next(node for node in nodes if "state-rebuilt" in node.read_log())
        assert "sender-muted" in rebuilt.read_log()

        if servers == 2:  # replication goes on
            wait_until(lambda: count("swarm.replica_leases") >= len(clients), PATIENCE_S, "lease replication")
            rebuilt.stop(signal.SIGKILL)
            lan.rebind(clients)
            lan.wait(clients, PATIENCE_S)
        assert not any(map(has_lost_lease, clients))
