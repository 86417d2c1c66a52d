"""The registry: an etcd cluster in which nodes without a common multicast link claim their address blocks.

``client`` runs the thread that talks to etcd. ``session`` executes the core's requests there, with ``claims`` for
blocks and ``directory`` for the list of nodes. ``etcd``, ``cluster`` and ``endpoint`` are the layers of the etcd
client. In this package, a *lease* is an etcd lease, with which keys expire, and never a DHCP lease.
"""
