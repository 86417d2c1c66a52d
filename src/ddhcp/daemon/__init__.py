"""The daemon, which runs the core on real sockets, timers and a lease store.

The core (``ddhcp.core``) makes all DHCP decisions, but does no I/O. The daemon passes it *events*, such as a received
packet, and executes the *effects* that it returns, such as a reply to send or a lease to store.
The layers, from the highest to the lowest:

* ``main.py``, ``start.py``, ``loop.py``, ``reload.py``: startup, event loop, configuration reload
* ``wiring.py``, ``optional_parts.py``: building and connecting the daemon's parts
* ``control_socket/``, ``http/``: transports for the management API; metrics, dashboard and Kea's API
* ``names/``: DNS answers, hosts file and dynamic DNS
* ``alerts/``: notifying operators when a finding begins or ends
* ``history/``: recording and querying the lease history
* ``api/``: management commands
* ``health/``: findings (faults that the status reports), the status and ``check``
* ``rows.py``, ``reply_details.py``: leases, blocks, peers and replies as the API and the log show them
* ``cluster/``: management traffic between daemons
* ``kept_defaults.py``: the router and DNS servers that a server has found, if none are configured
* ``config_review.py``, ``left_behind.py``: warnings about a valid configuration, and about a move to another network
* ``core_config.py``: building the core's configuration
* ``shared_config/``: the shared configuration: records, storage, overlay on local settings
* ``effect_runner.py``: executing the core's effects
* ``registry/``: etcd client
* ``links/``: interfaces and sockets
* ``hooks/``: running the hook command
* ``runtime/``: timer, deferred results, background tasks
* ``process/``: daemonizing, privileges, service notification, secrets
* ``logs/``: event catalogue and log destinations
"""
