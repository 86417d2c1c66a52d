"""The HTTP server for metrics, the JSON API and the dashboard.

It runs in its own thread and reaches the node only through the request queue (see ``queries``). To add an endpoint,
list it in ``routes``. The daemon imports this package only when HTTP is enabled, because asyncio slows the start.
"""
