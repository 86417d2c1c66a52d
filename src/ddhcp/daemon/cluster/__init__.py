"""Management traffic between daemons: configuration, lease queries and history. The core only transports it."""
