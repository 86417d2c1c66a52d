"""Soak tests: run real daemons under client churn and faults, with shortened timers.

In the mesh, clients join, renew, roam, reboot, release and vanish while nodes restart and faults are injected. Clients
may wait or lose a lease until a fault has settled. Otherwise the run fails on a lost or changed address, a long wait, a
block with two owners, a daemon that exits or logs a warning, and growing memory or descriptor counts. A duplicate
address is always a failure.
"""

from __future__ import annotations

REALMS = 3
LEASE_S = 20  # the shortest that dhcpcd accepts
LEASE_PATIENCE_S = 20.0  # the longest acceptable wait for a lease
