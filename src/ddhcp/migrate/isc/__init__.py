"""Readers for the configuration and leases of ISC dhcpd."""
