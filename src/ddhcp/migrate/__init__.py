"""Import the configuration and leases of another DHCP server.

A reader per server (``isc``, ``kea``, ``dnsmasq``) turns statements into conditional rules, in that server's order of
precedence, and reports each statement that it does not consume. ``layering`` distributes the rules over ddhcp's
subnets, classes and reservations, ``writer`` formats those as TOML, and ``handover`` writes the leases to the store.
"""
