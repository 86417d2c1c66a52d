"""The sockets and routes of DHCPv6. The daemon imports this package only if it has IPv6 subnets.

``links6`` opens and closes the sockets, and passes messages to and from the core. ``advertisements`` watches the
routers on each link. ``prefix_routes`` keeps kernel routes to delegated prefixes.
"""
