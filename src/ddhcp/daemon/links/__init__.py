"""Network I/O: interface monitoring, client and peer sockets, and conflict probes.

A *client link* is an interface on which DHCP is served. The *server link* carries the traffic between nodes.
``links.Links`` owns all sockets, and *feeds* what they receive to the core as events. A *tap* is a packet socket that
gets a copy of selected frames.
"""
