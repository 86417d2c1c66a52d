"""DHCPv6 (RFC 8415). Each IA runs through the DHCPv4 pipeline as a client of its own, which asks for a slot."""
