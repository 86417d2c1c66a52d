"""Discover peers, detect their failures, and persist what is known about them.

This package also places nodes on the hash ring, learns the peers' claims at startup, and reports other DHCP servers.
"""
