"""Decide whether this node answers a message: rate limits and load balancing."""
