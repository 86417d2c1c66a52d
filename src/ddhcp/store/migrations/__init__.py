"""Turn what earlier versions have stored into current rows, so that the core knows no former format.

* ``formats.py`` brings a database to the latest format, in one transaction.
* ``wide_slots.py`` is its step to format 9.
* ``block_keys.py`` completes the migration for blocks, once the pool is known.
* ``losses.py`` gives a store without a ledger one, from the rows of its peers.
* ``period_columns.py`` lets a lease's row hold its period of the history, and ends the open periods.
* ``left_column.py`` lets it hold when its device has left.
* ``hosts.py`` reads the reservations in a lease store, which the daemon moves to the shared configuration.
"""
