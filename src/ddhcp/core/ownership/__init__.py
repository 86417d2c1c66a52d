"""Claim, announce, adopt and release address blocks.

A node *owns* a block while it announces a *claim* on it, which keeps other nodes out. To get a free block, the node
asks the block's arbiters for consent, and then *inquires*: it multicasts its intent, so that an owner can object. With
etcd, a registry entry replaces both steps. A block whose claim has expired while its leases may run is an *orphan*,
which a surviving node *adopts*.
"""
