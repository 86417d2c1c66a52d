"""Import the configuration and leases of another DHCP server.

A reader for each server (``isc``, ``kea``, ``dnsmasq``, ``appliances``) turns statements into rules, in that server's
order of precedence, and reports unsupported statements. ``option_inheritance`` distributes the rules over ddhcp's
subnets, classes and reservations. ``writer`` formats the result as TOML, and ``lease_import`` writes the leases to the
store.

A *condition* is a test of the client, such as "option 60 starts with PXEClient" (``conditions``). A *rule* sets one
*parameter*, such as an option or the lease time, for the clients that meet a condition (``rules``). A *scope* is the
list of rules from one block of the old configuration. A *host* is a reservation. A *note* is an entry in the import
report. The *old server* is the server whose files are read.
"""
