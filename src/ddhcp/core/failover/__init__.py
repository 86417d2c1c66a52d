"""Failover: take over the claims and free addresses of failed replicas, and balance free addresses."""
