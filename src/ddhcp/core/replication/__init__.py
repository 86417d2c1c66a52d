"""Lease replication: choose the replicas of each address block, and exchange lease records with them."""
