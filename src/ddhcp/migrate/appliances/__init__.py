"""Readers for the DHCPv4 service of pfSense, OPNsense, Windows Server and RouterOS."""
