"""Lease replication: how the members of a replica set exchange and merge their records."""
