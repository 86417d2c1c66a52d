"""Collect the host names of the whole swarm and publish them in a hosts file and through dynamic DNS.

Every node answers its peers' requests for names (``exchange``). A node that publishes names also runs ``service``:

    leases (local), poller (peers) -> directory (merge) -> table (one client per name) -> hosts_file, ddns

``collector`` moves the data from the sources to the table.
"""
