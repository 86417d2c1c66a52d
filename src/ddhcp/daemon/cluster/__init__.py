"""Management traffic between daemons. The core transports it without interpreting it."""
