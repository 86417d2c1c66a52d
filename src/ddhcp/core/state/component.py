"""The shared state of a node, and the base class of its components."""

from __future__ import annotations

import random

from ..config import NodeConfig
from .address_plan import AddressPlan
from .blocks import BlockTable
from .context import Context
from .decision_log import Decisions
from .demand import Demand
from .failover_times import FailoverTimes
from .leases import LeaseTable
from .ledger import Ledger
from .narrow_peers import NarrowPeers
from .other_sizes import OtherSizes
from .peers import Peers
from .replica_sets import ReplicaSets
from .silences import Silences
from .timers import Timed


class State:
    """The tables of one node: blocks (``table``), leases, peers, replica sets, request outcomes and waiting clients."""

    def __init__(self, config: NodeConfig, rng: random.Random) -> None:
        context = self.context = Context(config, rng)
        self.table = BlockTable(context.pool)
        self.leases = LeaseTable(AddressPlan(context.pool, config.policy))
        self.peers = Peers(lambda: context.silence_s)
        self.replica_sets = ReplicaSets(context, self.leases, self.peers)
        self.narrow = NarrowPeers(context, self.table, self.peers, self.replica_sets)
        self.other_sizes = OtherSizes(context, self.leases, self.peers, self.replica_sets)
        self.silences = Silences(context, self.leases, self.peers, self.other_sizes)
        self.ledger = Ledger(context.incarnation)
        self.times = FailoverTimes(context, self.leases, self.peers, self.ledger)
        self.decisions = Decisions()
        self.demand = Demand()


class Component(Timed):
    """Base class that gives a component access to the node's address block, lease and peer tables.

    Any component may read them; ``tests/test_table_writers.py`` lists which layers may change them.
    """

    def __init__(self, state: State) -> None:
        self._context = state.context
        self._table = state.table
        self._narrow = state.narrow
        self._other_sizes = state.other_sizes
        self._silences = state.silences
        self._leases = state.leases
        self._replica_sets = state.replica_sets
        self._ledger = state.ledger
        self._times = state.times
        self._peers = state.peers
        self._decisions = state.decisions
        self._demand = state.demand
