"""The daemon, which runs the core on real sockets, timers and a lease store."""
