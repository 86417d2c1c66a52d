"""Checkers for address uniqueness and for the invariants of meshes.

``docs/development/simulator.md`` lists the invariants by their numbers.
"""
