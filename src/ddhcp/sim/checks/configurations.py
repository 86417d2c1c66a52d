"""Track the operator's edits, and check that clients get only addresses that are meant for them (invariant I13)."""

from __future__ import annotations

import math

from ..addresses import as_text
from ..client import Client
from ..observer import Observer
from ..topology import Segment

IN_FLIGHT_S = 15.0  # an answer that was decided before an edit may wait this long for a slow disk or link


class Configurations:
    """The version of the configuration on each node. ``edited_at`` is when a node last got another one."""

    def __init__(self, observer: Observer, gone: set[int]) -> None:
        setup = observer.setup
        self._observer = observer
        self._gone = gone
        versions = (setup.segments, *setup.edits)
        self._versions = [{number: x for x in segments for number in x.clients} for segments in versions]
        self._reserved = [{address for x in segments for _, address in x.reservations} for segments in versions]
        self._of_node = dict.fromkeys(range(setup.nodes), 0)
        self._replaced_at: dict[int, float] = {}  # by version: when it was last replaced on a node
        self.edited_at = -math.inf

    def edit(self, node: int, version: int) -> None:
        """Record that a node has got another version."""
        self.edited_at = self._replaced_at[self._of_node[node]] = self._observer.engine.now
        self._of_node[node] = version

    @property
    def is_uniform(self) -> bool:
        """Whether all nodes that remain have the same version."""
        return len({version for node, version in self._of_node.items() if node not in self._gone}) <= 1

    def ipv6_differs(self, within_s: float) -> bool:
        """Return whether nodes have different IPv6 segments, or have had within so many seconds."""
        segments = [self._versions[version].values() for version in self._in_force(within_s)]
        return len({frozenset(each for each in version if each.is_ipv6) for version in segments}) > 1

    def on_node(self, node: int, client: int) -> Segment:
        """Return a client's segment as one node has it."""
        return self._versions[self._of_node[node]][client]

    def in_force(self, client: int) -> list[Segment]:
        """Return a client's segment in each version that a node has or has just had, oldest first."""
        return [self._versions[version][client] for version in self._in_force() if client in self._versions[version]]

    def is_reserved(self, address: int) -> bool:
        """Return whether some node has a reservation of an address, or has just had one."""
        return any(address in self._reserved[version] for version in self._in_force())

    def _in_force(self, within_s: float = IN_FLIGHT_S) -> list[int]:
        if not self._replaced_at:
            return [0]
        since = self._observer.engine.now - within_s
        return sorted({*self._of_node.values(), *(version for version, at in self._replaced_at.items() if at >= since)})

    def may_be_moved(self, client: int, address: int) -> bool:
        """Return whether an edit is a reason for some node to take an address from its client."""
        is_edited = self.edited_at > -math.inf
        return is_edited and not all(segment.is_first_choice(client, address) for segment in self.in_force(client))

    def awaits_reservation(self, client: int, address: int) -> bool:
        """Return whether a node reserves another address for a client, whose lease is then short so that it moves."""
        return any(segment.reserved_for(client) not in (None, address) for segment in self.in_force(client))

    def acknowledged(self, client: Client) -> None:
        """Check the address in an ACK to a simulated client."""
        segments = self.in_force(client.number)
        if segments and not any(segment.allows(client.number, client.address) for segment in segments):
            text = f"c{client.number} gets {as_text(client.address)}, which is reserved or outside its range"
            self._observer.violation("I13", text, address=client.address)
