"""Network I/O: interface monitoring, client and peer sockets, and conflict probes."""
