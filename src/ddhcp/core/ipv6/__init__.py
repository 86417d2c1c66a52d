"""IPv6 addresses and prefixes as values, and their places in the lease table."""
