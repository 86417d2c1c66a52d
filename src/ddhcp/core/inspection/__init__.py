"""Read-only queries about a node, for the management API."""
