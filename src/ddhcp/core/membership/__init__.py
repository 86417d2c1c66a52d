"""Discover peers, detect their failures, and persist what is known about them.

This package also learns the peers' block claims at startup, exchanges subnet lists and usage counts with them, and
reports other DHCP servers. It places the nodes on a hash ring, which tells all of them who is responsible for a block.
"""
