"""Persistent storage: the SQLite database of leases and blocks, and its writer process."""
