"""Claim, announce, adopt and release address blocks.

Nodes divide the pool into *blocks*, aligned runs of addresses. A node *owns* a block while it announces a *claim* on
it, which keeps other nodes out. To get a free block, a node first asks the block's *arbiters*, two nodes chosen by
hashing, for consent. The node then *inquires*: it multicasts its intent, so that an owner can object. With etcd, a
registry entry replaces both steps. A block whose claim has expired while its leases may run is an *orphan*, which a
surviving node *adopts*.
"""
