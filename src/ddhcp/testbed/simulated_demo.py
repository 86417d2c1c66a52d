"""The demo's roaming and failure in the simulator, for systems that refuse network namespaces.

``demo.py`` falls back to this. A client moves through three *realms*, each the client network of one node, and keeps
its address although the first node fails.
"""

from __future__ import annotations

from ..sim.addresses import as_text
from ..sim.client import Client
from ..sim.scenario_runner import ScenarioRunner
from ..sim.setup import Setup
from .demo_story import FAILURE, FIRST_MOVE, REALMS, SECOND_MOVE, DemoFailed, Narrator

_SETUP = Setup(nodes=REALMS, clients=0, block_bits=3, learning=False, script=())
_STEP_S = 10.0


class SimulatedDemo:
    """The steps of the demo, with the real core on a simulated network and clock."""

    def __init__(self, narrator: Narrator) -> None:
        self._narrator = narrator
        self._runner = ScenarioRunner(_SETUP, seed=0, without=frozenset())
        self._world = self._runner.simulation

    def run_steps(self) -> None:
        """Run all steps of the demo. Raises :class:`DemoFailed` at the first failure."""
        self._start_nodes()
        client = self._first_lease()
        self._move(client, 1, FIRST_MOVE)
        self._heading(FAILURE)
        self._world.crash(0)
        self._move(client, 2, SECOND_MOVE)
        if violated := self._runner.invariants():
            raise DemoFailed(f"the simulator found violations of {', '.join(violated)}")

    def _heading(self, text: str) -> None:
        self._narrator.heading(f"Simulated: {text}")

    def _start_nodes(self) -> None:
        self._heading(f"A node starts in each of {REALMS} realms (client networks).")
        self._runner.start(*range(REALMS))
        self._runner.run(_STEP_S)
        self._narrator.blocks({realm: sorted(host.owned_blocks()) for realm, host in self._world.hosts.items()})

    def _first_lease(self) -> Client:
        self._heading("A client in realm 0.")
        (client,) = self._runner.join(0)
        self._runner.run(_STEP_S)
        if not client.holds_address:
            raise DemoFailed("the client got no lease")
        self._narrator.note(f"{client.chaddr[:6].hex(':')} has [bold cyan]{as_text(client.address)}[/].")
        return client

    def _move(self, client: Client, realm: int, headline: str) -> None:
        self._heading(headline)
        address = client.address
        former_end = client.lease_ends_at
        self._runner.move(client, realm)
        self._runner.run(_STEP_S)
        is_renewed = client.address == address and client.lease_ends_at > former_end
        if not is_renewed or self._world.naks:
            raise DemoFailed(f"node {realm} did not renew {as_text(address)}")
        self._narrator.note(f"Node {realm} renewed the lease: the client still has [bold cyan]{as_text(address)}[/].")
