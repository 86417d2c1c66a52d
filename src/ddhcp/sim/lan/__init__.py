"""Simulate two or three servers that share their client networks, and check them from the clients' side.

``site.py`` carries the packets, and ``simulation.py`` passes what happens to the checkers. ``availability.py`` knows
which servers really work. From that, ``continuity.py`` checks existing leases, ``allocation.py`` new leases, and
``health.py`` the servers' status reports.
"""
