"""Collect the host names of the whole swarm and publish them in DNS answers, a hosts file and dynamic DNS.

Every node answers its peers' requests for names (``exchange``), and probes its clients for them (``presence``). A node
that publishes names also runs ``service``:

    leases (local), poller (peers) -> directory (merge) -> table (one client per name) -> answers, hosts_file, ddns

``collector`` moves the data from the sources to the table.
"""
