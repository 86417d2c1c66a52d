"""Inject partitions, packet loss, process pauses and clock steps into the test network.

Network and process faults are context managers.

Nodes are named by their *realm*, the number of their client network. Network faults are nftables rules on the bridge
that connects the nodes.
"""

import contextlib
import itertools
import os
import signal
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path

from ddhcp.testbed import layout
from ddhcp.testbed.network import Network, TestbedError
from ddhcp.testbed.nodes import Node

from .rewiring import Rewiring

_TABLES = itertools.count()  # each fault has its own nftables table, so that faults can overlap
_ANY_PORT = f"{layout.server_port(0)[:-1]}*"  # matches the bridge port of every node
_MULTICAST = "ether daddr & 01:00:00:00:00:00 == 01:00:00:00:00:00"


@contextlib.contextmanager
def _bridge_filter(rules: Iterable[str]) -> Iterator[None]:
    """Apply nftables rules to forwarded frames. A flooded frame is filtered separately for each port."""
    table = f"bridge ddhcp_fault{next(_TABLES)}"
    chain = "{ type filter hook forward priority 0; }"
    script = [f"add table {table}", f"add chain {table} forward {chain}"]
    script += [f"add rule {table} forward {rule}" for rule in rules]
    _nft("\n".join(script))
    try:
        yield
    finally:
        _nft(f"delete table {table}")


def _nft(script: str) -> None:
    done = subprocess.run(["nft", "-f", "-"], input=script, text=True, capture_output=True, check=False)
    if done.returncode:
        raise TestbedError(f"nft: {done.stderr.strip()}")


def one_way(senders: Iterable[int], receivers: Iterable[int]) -> contextlib.AbstractContextManager[None]:
    """Drop frames from ``senders`` to ``receivers``, but not in the other direction."""
    return _bridge_filter(_drop_rules(senders, tuple(receivers)))


def partition(side: Iterable[int], other: Iterable[int]) -> contextlib.AbstractContextManager[None]:
    """Drop all frames between two groups of realms (per-node client networks)."""
    one, two = tuple(side), tuple(other)
    return _bridge_filter([*_drop_rules(one, two), *_drop_rules(two, one)])


def _drop_rules(senders: Iterable[int], receivers: tuple[int, ...]) -> list[str]:
    return [
        f'iifname "{layout.server_port(sender)}" oifname "{layout.server_port(receiver)}" drop'
        for sender in senders
        for receiver in receivers
    ]


def multicast_loss(percent: int) -> contextlib.AbstractContextManager[None]:
    """Drop a percentage of multicasts, independently for each receiver."""
    return _bridge_filter([f'oifname "{_ANY_PORT}" {_MULTICAST} numgen random mod 100 < {percent} drop'])


@contextlib.contextmanager
def frozen(node: Node) -> Iterator[None]:
    """Suspend the node with SIGSTOP; packets queue in its sockets."""
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


def share_node_id(network: Network, realms: Iterable[int]) -> None:
    """Give nodes the same MAC address, and thus node id, before they start, as a cloned image would.

    They keep distinct IPv6 addresses. MAC learning is disabled so that the bridge floods frames to all of them.
    """
    with Rewiring() as main:
        links = main.links()
        for realm in network.realm_numbers():
            main.stop_learning(links[layout.server_port(realm)].index)
    for realm in realms:
        with Rewiring(network.require_realm(realm)) as inside:
            inside.set_mac(inside.links()[layout.SERVER_INTERFACE].index, layout.SHARED_SERVER_MAC)


class WallClock:
    """An adjustable wall clock for one node; monotonic clocks are unaffected.

    ``setup`` is Python code that replaces ``time.time`` in the daemon; pass it to :class:`~ddhcp.testbed.nodes.Node`.
    That code reads the current offset from ``file`` at every call.
    """

    def __init__(self, file: Path) -> None:
        self._file = file
        self.step_to(0)
        self.setup = f"""
import time
def _stepped(_kernels=time.time):
    with open({str(file)!r}) as file:
        return _kernels() + int(file.read())
time.time = _stepped
time.time_ns = lambda: int(_stepped() * 1e9)  # dates the log's lines
"""

    def step_to(self, error_s: int) -> None:
        """Set the clock so that it is ``error_s`` seconds fast (negative: slow)."""
        fresh = self._file.with_suffix(".new")
        fresh.write_text(f"{error_s:+d}\n")
        os.replace(fresh, self._file)  # atomically
