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
"""
