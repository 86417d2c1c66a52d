"""A simulation that a script plays on: start nodes, bring clients, cut links, look at what came of it."""

from __future__ import annotations

from .client import Client
from .habits import ORDERLY, Habits
from .host import OurHost
from .setup import Setup
from .simulation import NODE_STATE_OURS, Simulation


class Stage:
    """A simulation and the few things that scenarios do with it."""

    def __init__(self, setup: Setup, seed: int, without: frozenset[str]) -> None:
        self.simulation = Simulation(setup.replaced(without=without), seed)
        self._joined = 0

    def start(self, *numbers: int) -> None:
        """Boot these nodes, in this order and a second apart; let them claim what they want."""
        for number in numbers:
            self.simulation.hosts[number].start()
            self.run(1.0)
        self.run(self.simulation.setup.tentative_timeout_s + 1.0)

    def run(self, seconds: float) -> None:
        """Let time pass."""
        self.simulation.run_for(seconds)

    def join(self, host: int, count: int = 1, *, old_address: int = 0, habits: Habits = ORDERLY) -> list[Client]:
        """New clients in the realm of a node. ``old_address``: what they think they had."""
        simulation = self.simulation
        clients = []
        for _ in range(count):
            number = self._joined
            self._joined += 1
            client = simulation.add_client(number, simulation.stream(f"client {number}"), habits)
            client.calm_down()
            client.old_address = old_address
            client.join(simulation.hosts[host])
            clients.append(client)
        return clients

    def move(self, client: Client, host: int) -> None:
        """A client appears in another realm."""
        client.join(self.simulation.hosts[host])

    def bereave(self, count: int) -> tuple[list[Client], list[int]]:
        """All nodes boot, ``count`` clients come to the first, and it dies. Returns them and the addresses they had."""
        self.start(*range(self.simulation.setup.nodes))
        clients = self.join(0, count)
        self.run(30)
        addresses = [client.address for client in clients]
        self.simulation.crash(0)
        return clients, addresses

    def cut(self, *pairs: tuple[int, int]) -> None:
        """From now on these (sender, receiver) pairs hear nothing; without any, all is well again."""
        cuts = self.simulation.network.cuts
        cuts.clear()
        if pairs:
            gone = frozenset(pairs)
            cuts["scenario"] = lambda sender, receiver: (sender, receiver) in gone

    def split(self, node: int, *others: int) -> None:
        """A node and these others do not hear each other."""
        self.cut(*((node, other) for other in others), *((other, node) for other in others))

    def known_to(self, number: int) -> set[int]:
        """The blocks that a node of ours takes for owned."""
        host = self.simulation.hosts[number]
        if not isinstance(host, OurHost) or host.node is None:
            return set()
        return {view.index for view in host.node.block_views(host.now()) if view.state in (2, NODE_STATE_OURS)}

    def has_two_owners(self) -> bool:
        """Whether two nodes' promises for one block run now."""
        now = self.simulation.now
        return any(len(witness.claimants(now)) > 1 for witness in self.simulation.watch.blocks.values())

    def duplicate_seconds(self) -> float:
        """How long addresses were held by two clients so far."""
        return self.simulation.addresses.duplicate_seconds

    def invariants(self) -> list[str]:
        """Those violated so far."""
        return sorted({violation.invariant for violation in self.simulation.watch.violations})
