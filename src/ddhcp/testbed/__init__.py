"""A test network of ddhcp nodes and real DHCP clients in network namespaces.

Each node serves its own client network, called a realm. ``./network-test`` (:mod:`ddhcp.testbed.main`) is the command
line. From Python, use :class:`~ddhcp.testbed.network.Network` and :class:`~ddhcp.testbed.clients.Clients`.
"""
