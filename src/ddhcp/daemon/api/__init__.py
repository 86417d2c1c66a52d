"""The management API behind the control socket and HTTP.

``commands.py`` maps each command to its handler, and ``declarations.py`` defines its arguments. A handler that must
wait for peers or a thread returns a ``Deferred``: a result that arrives later, on the event loop.
"""
