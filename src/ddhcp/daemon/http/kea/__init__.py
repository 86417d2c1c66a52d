"""Kea's control API for DHCPv4, translated to the commands of the management API.

Tools that were written for Kea, such as NetBox plugins and exporters, can thus manage ddhcp. ``endpoint`` reads the
request, ``commands`` has the table of commands, and ``wire`` builds the replies.
"""
