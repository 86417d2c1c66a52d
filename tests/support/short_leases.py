"""Partners with short leases: serving clients, filling the pool, and suspending a node."""

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.dhcp import constants as c
from support.roaming_helpers import SERVER_ID, message
from support.virtual_swarm import VirtualSwarm

LEASE_S = 60
CONFIG = NodeConfig(
    Pool(0x0A000000, 27, 4), tentative_timeout_s=3, learning_phase=False, lease_time_s=LEASE_S, spare_leases=1
)
CLAIM_LIFETIME_S = 2 * LEASE_S + 100
NODES = 4


def serve(swarm, clients):
    """Run one four-second round of DISCOVER and REQUEST; return the addresses by client."""
    had, before = {}, len(swarm.answers)
    for client in clients:
        swarm.client_sends(client % len(swarm.nodes), message(c.DISCOVER, client, 1000 + client))
    swarm.run_for(3)
    for answer in swarm.answers[before:]:
        offer = answer.message
        if offer.message_type == c.OFFER and swarm.is_awaited(offer):
            request = message(c.REQUEST, offer.xid - 1000, offer.xid, o50=offer.yiaddr, o54=SERVER_ID)
            swarm.client_sends(answer.node, request)
    swarm.run_for(1)
    for answer in swarm.answers[before:]:
        if answer.message.message_type == c.ACK:
            had[answer.message.xid - 1000] = answer.message.yiaddr
    return had


class LaggingNode:
    """Wraps a node so that its clock lags the swarm's by ``behind_s``."""

    def __init__(self, node: Node, behind_s: float) -> None:
        self._node, self._behind_s = node, behind_s

    def handle(self, event, now):
        return self._node.handle(event, now - self._behind_s + 1e-6)  # rounding must not precede a deadline

    def deadline(self):
        at = self._node.deadline()
        return None if at is None else at + self._behind_s

    def __getattr__(self, name):
        return getattr(self._node, name)


def suspend_and_resume(
    swarm: VirtualSwarm, seconds: float, *, meanwhile=lambda: None, is_notified: bool = True, numbers=(0,)
) -> None:
    """Suspend the nodes ``numbers`` for ``seconds``, run ``meanwhile``, then resume them."""
    since = swarm.now
    swarm.stopped.update(numbers)
    swarm.run_for(seconds)
    meanwhile()
    swarm.stopped.difference_update(numbers)
    for number in numbers:
        swarm.nodes[number] = LaggingNode(swarm.nodes[number], swarm.now - since)
        if is_notified:
            swarm.feed(number, e.ClockStoodStill(swarm.now - since))


def fill(swarm, clients, rounds):
    had = {}
    for _ in range(rounds):
        had |= serve(swarm, [client for client in clients if client not in had])
    return had
