"""The pure core of a node: a state machine from events to effects (I/O actions).

The layers, from the highest to the lowest:

* ``node.py``, ``wiring.py``: construct the components, and pass events to them
* ``dispatch/``: authenticating and decoding peer messages
* ``inspection/``: read-only queries for the management API
* ``clients/``: DHCP message processing
* ``roaming/``: clients whose address belongs to another node
* ``failover/``: balancing free addresses, takeover from peers that are down; handover, return and clones
* ``bindings/``: granting, merging, releasing and expiring leases; the lead time
* ``replication/``: choosing replicas, and exchanging lease records with them
* ``ownership/``: claiming, announcing and adopting blocks
* ``membership/``: peer discovery, failure detection, exchange of subnet lists
* ``authority/``: this node's standing, each partner's state, and the one state per block that says whether this node
  renews and allocates
* ``state/``: block, lease, replica set and peer tables; peer authentication; internal events for higher layers
* ``compat/``: rules for ddhcpd and for older ddhcp releases
* ``identity/``: what this node knows about each peer, and where it is reached
* ``definitions/``: the values of a policy: subnets, classes, reservations, and the layout of slots
* ``ipv6/``: IPv6 prefixes, and their slots in the lease table
"""

from ..primitives.pickling import register_frozen
from . import config, effects, events, host_table, policy, pool, records, views
from .config import NodeConfig
from .errors import ConfigError
from .node import Node
from .pool import Pool, PoolError, dotted

__all__ = ["ConfigError", "Node", "NodeConfig", "Pool", "PoolError", "dotted"]

register_frozen(*map(vars, (config, effects, events, host_table, policy, pool, records, views)))
