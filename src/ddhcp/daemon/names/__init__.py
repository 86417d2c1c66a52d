"""Collect the host names of the whole swarm and publish them in DNS answers, a hosts file and dynamic DNS.

Every node lists its clients' names when a peer asks (``exchange``), and tells such peers of changes (``notices``). If
two clients want one name, a peer may also ask it to probe whether one of them is still on the network (``presence``),
and the nodes compare their winners (``contests``).

A node that publishes names also runs ``service``, in which the data flows like this:

    leases (local), poller (peers) -> directory (merge) -> table (one client per name) -> answers, hosts_file, ddns

``collector`` moves the data from the sources to the table.
"""
