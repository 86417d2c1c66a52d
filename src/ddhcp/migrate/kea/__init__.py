"""Readers for the configuration and leases of Kea."""
