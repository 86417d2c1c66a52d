"""A deterministic simulator that runs the daemon's core in virtual time, injects faults and checks invariants.

``main.py`` is the command ``ddhcp-sim``, and ``world.py`` holds the state of a run. The terms of this package:

* A *run* is determined by its *setup* (sizes, timers, faults) and a seed. A *family* draws setups of one kind.
* A *host* is a simulated machine, and a *node* is the DHCP server that runs on it.
* In a *mesh*, each node has a client network of its own, its *realm*. On a *LAN*, all servers serve all clients.
* A *segment* is a client network with its addresses and clients.
* A *safeguard* is a safety mechanism that a run can disable.
* The *granter* of a lease is the node that approved it. After a forwarded renewal, another node sends the ACK.
"""
