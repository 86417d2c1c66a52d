"""Soak tests: run real daemons under client churn and faults, with shortened timers.

Clients join, renew, roam, reboot, release and disappear while nodes restart and faults are injected. A duplicate
address, a daemon exit or a resource leak always fails the run. Lost leases, long waits, blocks with two owners and
logged warnings are tolerated only during a fault and the recovery from it.
"""

REALMS = 3
LEASE_S = 20  # the shortest that dhcpcd accepts
LEASE_TIMEOUT_S = 20.0  # the longest acceptable wait for a lease
