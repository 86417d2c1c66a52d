"""A deterministic simulator that runs the daemon's core in virtual time, injects faults and checks invariants.

Terms: a run is determined by its setup (sizes, timers, faults) and a seed. A family draws setups of one kind. A host is
a simulated machine, and a realm is the client network of a host in a mesh. A segment is a client network with its
addresses and clients. A remedy is a safety mechanism that a run can disable. The granter of a lease is the node that
approved it; after a forwarded renewal, that is not the node that sent the ACK.
"""
