"""Real cores and their management API in one process, without sockets or privileges.

``swarm.py`` connects the cores, and ``host.py`` stands in for the daemon around one. The caller moves the clock and
plays the clients: the tests do so step by step, and ``network-test play`` in real time.
"""
