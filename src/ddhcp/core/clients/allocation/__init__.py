"""Choose the address to offer to a client."""
