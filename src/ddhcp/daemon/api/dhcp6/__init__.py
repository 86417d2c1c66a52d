"""The parts of the management API that only DHCPv6 needs. They are loaded on demand."""
