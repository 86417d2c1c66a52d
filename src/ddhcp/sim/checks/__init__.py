"""Checkers for address uniqueness and for the invariants of meshes.

``README.md`` in this directory lists the invariants by their numbers.
"""
