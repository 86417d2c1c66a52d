"""The sockets and routes of DHCPv6. Imported only while the policy has IPv6 subnets."""
