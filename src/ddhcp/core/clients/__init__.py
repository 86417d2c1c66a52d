"""DHCP message processing: admit, classify, select a subnet, allocate, detect conflicts, reply.

The layers, from the highest to the lowest:

* ``dhcp6/``: DHCPv6: each IA enters the layers below as an ``Exchange`` that asks for a slot
* ``server.py``: entry point for every DHCPv4 message
* ``handlers/``: one handler per message type; the choice between ACK and NAK
* ``allocation/``: choosing, offering and committing an address
* ``conflicts/``: ARP conflict detection, duplicate client identifiers
* ``admission/``: relay filter, rate limits, load balancing
* ``replies4.py``: a DHCPv4 message as an ``Exchange``; building and addressing its replies
* ``exchange.py``, ``replies.py``: a request of either family, and the answer to it
* ``subnets/``: subnet selection, options and lease times
* ``classification/``: client classes, reservations

An *exchange* is one client request on its way through these layers. A *scope* is a set of addresses that serve the same
clients: a subnet, or a class's ranges in a subnet. A *block* is a run of addresses that one node has claimed. A *peer*
is any other node, and a *partner* is a peer that serves the same clients, for failover. A *slot* is the number under
which the lease table keeps an IPv6 address or prefix.
"""
