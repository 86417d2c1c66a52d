"""Derive what this node may do in each address block. Every decision about an address starts from that state."""
