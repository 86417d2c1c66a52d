"""Play every sequence of events to failover partners, and judge each by the three promises of the manual."""
