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

Recurring words (see also ``docs/reference/glossary.md``):

* scope: addresses that serve the same clients: a subnet, a class's ranges in a subnet, or an IPv6 pool
* slot: the number that stands for an IPv6 address or delegated prefix, above all IPv4 host addresses
* block states: FREE; CLAIMING, then OURS; a peer's TENTATIVE, then CLAIMED; ORPHAN (claim expired); BLOCKED (unusable)
* lease states: OFFERED; LEASED; KEPT (ended here, not yet free); RELEASED or EXPIRED (free); DECLINED (in quarantine)
* stamp: a number that changes with each grant that a node stores, and tells whether a grant preceded a release
* slack: the time by which a stored lease or claim overstates its expiry, so that most renewals need no write
* generation: the version of an address's record; it grows with each change of holder, and the higher one wins a merge
* allocator: the one member of a block's replica set that may assign a given free address
* belief: granting a client the address that it says it has, although this node knows no such lease
* hold: the time for which a failed node's addresses, or a whole block, are withheld because unknown leases may run
* standing: whether this node's partners may have carried on without it, and so whether it may allocate
* ``Safeguard``: a safety mechanism that the simulator can switch off, to show the failure that it prevents
"""

from ..primitives.pickling import register_frozen
from . import config, effects, events, host_table, policy, pool, records, views
from .config import NodeConfig
from .errors import ConfigError
from .node import Node
from .pool import Pool, PoolError, dotted

__all__ = ["ConfigError", "Node", "NodeConfig", "Pool", "PoolError", "dotted"]

register_frozen(*map(vars, (config, effects, events, host_table, policy, pool, records, views)))
