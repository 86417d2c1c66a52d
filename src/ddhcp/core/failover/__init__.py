"""Failover: who belongs to a replica set, who announces its block, and who allocates its free addresses."""
