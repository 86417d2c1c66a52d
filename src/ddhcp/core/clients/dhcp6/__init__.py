"""DHCPv6 (RFC 8415). Each IA runs through the DHCPv4 pipeline as a client of its own, which asks for a slot.

A *slot* is the number under which the lease table keeps an IPv6 address or prefix (``core/ipv6/slots.py``). A
*transaction* is one client message, and an *association* is one of its IAs with the outcome. A *pool* is a set of
addresses or prefixes that serve the same clients, and an IA gets one lease from each *group* of pools.

A subnet ``::/64`` *follows* its interface: it stands for whichever prefixes the interface has. A followed prefix is
*retired* once it is deprecated or gone. A *relative pool* delegates parts of the provider's prefix that contains a
followed prefix.
"""
