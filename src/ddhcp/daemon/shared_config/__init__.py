"""The DHCP policy that all nodes share: its records, their storage, and their overlay on a node's own settings."""
