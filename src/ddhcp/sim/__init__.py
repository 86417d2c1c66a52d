"""A deterministic simulator that runs the daemon's core in virtual time, injects faults and checks invariants."""
