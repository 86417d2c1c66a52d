"""DHCP message processing: admit, classify, select a subnet, allocate, detect conflicts, reply."""
