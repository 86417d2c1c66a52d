"""``network-test play``: a small mesh with roaming devices, which runs until Ctrl-C.

``session.py`` talks to the user, ``village.py`` controls the nodes, and ``devices.py`` runs their clients. The nodes
are daemons in namespaces (``real.py``) or, without those, cores on a virtual network (``simulated.py``).
"""
