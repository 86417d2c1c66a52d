"""Serve clients whose address belongs to another node."""
