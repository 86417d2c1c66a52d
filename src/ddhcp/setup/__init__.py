"""The set-up and upkeep commands: ``ddhcp init``, ``join``, ``backup``, ``rotate-key`` and ``container``.

``init`` and ``join`` lead from an installed package to a running server in one command. In this package, the *policy*
is the shared configuration, and a server's *own file* is /etc/ddhcp/NAME.toml, which has its local settings.
"""
