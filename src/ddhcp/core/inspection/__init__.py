"""Read-only queries about a node, for the management API.

They feed the status, ``explain``, the lists of leases and the previews of configuration edits. ``tables.py`` is the
entry point. Nothing here changes a table or decides what a client gets.
"""
