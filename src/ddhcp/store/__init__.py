"""Persistent storage: the SQLite database of leases and address blocks, and its writer process."""
