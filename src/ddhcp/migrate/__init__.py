"""Import the configuration and leases of another DHCP server.

A reader per server (``isc``, ``kea``, ``dnsmasq``) turns statements into conditional rules, in that server's order of
precedence, and reports unsupported ones. ``option_inheritance`` distributes the rules over ddhcp's subnets, classes and
reservations. ``writer`` formats the result as TOML, and ``lease_import`` writes the leases to the store.
"""
