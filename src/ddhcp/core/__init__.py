"""The pure core of a node: a state machine from events to effects (I/O actions)."""

from ..primitives.pickling import register_frozen
from . import config, effects, events, host_table, policy, pool, records, views
from .config import NodeConfig
from .errors import ConfigError
from .node import Node
from .pool import Pool, PoolError, dotted

__all__ = ["ConfigError", "Node", "NodeConfig", "Pool", "PoolError", "dotted"]

register_frozen(*map(vars, (config, effects, events, host_table, policy, pool, records, views)))
