"""What all parts of a node share: the tables of its state."""

from __future__ import annotations

import random

from ..config import NodeConfig
from .address_plan import AddressPlan
from .blocks import BlockTable
from .context import Context
from .decisions import Decisions
from .demand import Demand
from .lease_copies import LeaseCopies
from .leases import LeaseTable
from .peers import Peers


class State:
    """``table``: whose the blocks are. ``leases``: in this node's own blocks; ``copies``: in others'. ``peers``: the
    other nodes. ``decisions``: what clients were told lately. ``demand``: how many clients wait for an address."""

    def __init__(self, config: NodeConfig, rng: random.Random) -> None:
        context = self.context = Context(config, rng)
        self.table = BlockTable(context.pool)
        self.leases = LeaseTable(context.pool, AddressPlan(context.pool, config.policy))
        self.copies = LeaseCopies(context, self.table, self.leases)
        self.peers = Peers(lambda: context.promise_s)
        self.decisions = Decisions()
        self.demand = Demand()


class Component:
    """A part of a node decides one thing. It reads and changes the state, and calls the parts that it was given."""

    def __init__(self, state: State) -> None:
        self._context = state.context
        self._table = state.table
        self._leases = state.leases
        self._copies = state.copies
        self._peers = state.peers
        self._decisions = state.decisions
        self._demand = state.demand
