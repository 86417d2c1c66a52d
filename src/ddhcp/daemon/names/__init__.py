"""Collect the host names of the whole swarm and publish them in DNS answers, a hosts file and dynamic DNS.

On every node, ``exchange`` lists the clients' names for the peers that ask, and ``notices`` tells those peers of
changes. Three modules settle a name that several clients want: ``presence`` probes which clients are still connected,
``contests`` makes all nodes choose the same client, and ``disputes`` limits the queries which that causes.

A node that publishes names also runs ``service``, in which the data flows like this:

    leases (local), poller (peers) -> directory (merge) -> table (one client per name) -> answers, hosts_file, ddns

``collector`` moves the data from the sources to the table.
"""
