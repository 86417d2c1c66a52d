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
* ``authority/``: whether this node may renew leases and assign free addresses in a block, and until when it waits
* ``state/``: block, lease, replica set and peer tables; peer authentication; internal events for higher layers
* ``classic.py``: rules for ddhcpd
* ``identity/``: what this node knows about each peer, and where it is reached
* ``definitions/``: the values of a policy: subnets, classes, reservations, and the layout of slots
* ``ipv6/``: IPv6 prefixes, and their slots in the lease table

Each of these questions has one owner:

* what a client's key holds: ``../dhcp/keys.py``
* whether a request or record is from a lease's client: ``relation`` in ``state/relation.py``
* whether a lease is that of a reservation's host: ``belongs_to`` in ``state/relation.py``
* whether this node is in a mesh or on a LAN: ``state/pool_sharing.py``
* whether a peer is a partner: ``membership/layout.py``
* what a client's earlier messages say about this one: ``state/selections.py``
* how long a lease is, and why: ``LeaseTimes.length`` in ``bindings/lease_time.py``
* whether a client's lease ends before its record does, for people: ``Lease.client_end`` in ``state/lease.py``
* whether a client is denied, for people: ``inspection/clients.py``, which asks the rules that serve it
* which server has served a client: ``Inspection.server_of``
* how a lease ends: ``Ending`` in ``state/ending.py``, with its transitions in ``bindings/expiry_agreement.py``
* how long an expired binding waits for its client: ``bindings/late_ends.py``
* when a lease's last ACK was, for the history: ``bindings/periods.py``
* when a departed device is forgotten: ``bindings/forgetting.py``
* whether a grant came after a release: ``bindings/grant_order.py``
* whether a peer has missed an edit: ``authority/edits.py``
* what a lost server may have granted: ``authority/losses.py``, in the ledger
* how long a wait lasts: ``FailoverTimes.wait_ends_at``; ``authority/waits.py`` says which addresses
* which leases and reservations are one device, for people: ``../control_protocol/devices.py``
* whose renewal an edit would refuse: ``inspection/lost_leases.py``, which asks these rules before and after
* when a lowered lease time stops counting: ``failover/lowered_terms.py``
* until when a silent mesh node keeps its addresses: ``kept_until`` in ``state/mesh_terms.py``
* until when a cut-off replica of a mesh may renew: ``authority/vouching.py``
* whether a node renews and allocates: ``Authority.state``
* which client may have an address: ``Eligibility.refusal``
* whether a probe's answer is a stand-in's: ``ArpProbes.is_stand_in``
* which free address goes last: ``state/ranks.py``
* how urgent a waiting message is: ``triage.py`` in ``clients/admission`` and ``clients/dhcp6``
* ACK, NAK or silence: ``clients/handlers/request.py``

Recurring words (see also ``docs/reference/glossary.md``):

* block: an aligned run of addresses. Its *owner* announces a *claim*, which keeps other nodes from taking the block
* partner: a peer that serves the same clients. A *mesh node* has clients of its own, and so no partner
* replica set: the nodes (*members*) that store a block's leases. Each of them may renew those leases
* allocator: the one member of a block's replica set that may assign a given free address
* scope: addresses that serve the same clients: a subnet, a class's ranges in a subnet, or an IPv6 pool
* slot: the number that stands for an IPv6 address or delegated prefix; it is higher than any IPv4 host address
* block states: FREE; CLAIMING, then OURS; a peer's TENTATIVE, then CLAIMED; ORPHAN (claim expired); BLOCKED (unusable)
* lease states: OFFERED; LEASED; KEPT (ended here, not yet free); RELEASED or EXPIRED (free); DECLINED (in quarantine)
* generation: the version of an address's record; it grows with each change of holder, and the higher one wins a merge
* lease synchronisation: two members exchange their records of a block. Names in the code call this ``compare``
* stamp: a number that changes with each grant that a node stores, and tells whether a grant preceded a release
* slack: the time by which a stored lease or claim overstates its expiry, so that most renewals need no write
* term: a full lease time, as opposed to one shortened grant. The *ledger* lists each partner's terms, and who is lost
* lead time: the longest lease that a node grants before a replica has stored it (MCLT in RFC 8156)
* wait: the time for which addresses are withheld after a server's loss, because its unknown leases may still run
* hold: the pause on one newly adopted block, or one address that the operator has set aside
* belief: granting a client the address that it says it has, although this node knows no such lease
* standing: whether this node's partners may have carried on without it, and so whether it may allocate
* beacon: a datagram on the client link by which a partner that is unreachable on the server link shows that it runs
* rank: a free address's or block's place in the order of allocation
* takeover rank: how far a partner has gone in serving alone, as its beacons tell
* join rank: a member's number in the order of joining a replica set
* rival: a DHCP server that leases from this node's ranges without being a peer
* ``Safeguard``: a safety mechanism that the simulator can switch off, to show the failure that it prevents

A capitalised word in parentheses, such as (Ending), names a rule in ``docs/explanation/protocol.md``.
"""

from ..primitives.pickling import register_frozen
from . import config, effects, events, host_table, policy, pool, records, views
from .config import NodeConfig
from .errors import ConfigError
from .node import Node
from .pool import Pool, PoolError, dotted

# Let these modules' frozen dataclasses be pickled and copied, also when they are compiled.
register_frozen(*map(vars, (config, effects, events, host_table, policy, pool, records, views)))
