"""The values of which a DHCP configuration consists: subnets, classes, reservations and their options.

``ddhcp.core.policy`` joins them into a ``Policy``, and exports them.
"""
