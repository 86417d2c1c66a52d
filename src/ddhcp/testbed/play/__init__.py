"""``network-test play``: a small mesh of real daemons with roaming devices, which runs until Ctrl-C.

``session.py`` talks to the user, ``village.py`` runs the nodes, and ``devices.py`` their clients. All interfaces and
files are in private namespaces, and the kernel kills the nodes with their parent, so even SIGKILL leaves nothing.
"""
