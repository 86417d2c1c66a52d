"""Checkers for address uniqueness and for the invariants of meshes."""
