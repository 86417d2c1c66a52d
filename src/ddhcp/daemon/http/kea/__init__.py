"""Kea's control API for DHCPv4, translated to the commands of the management API."""
