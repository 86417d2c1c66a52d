"""Process setup: daemonizing, privileges, service notification and secrets."""
