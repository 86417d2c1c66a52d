"""Management traffic between daemons: the shared configuration, lease queries, history, reports and key rotation.

Each message travels in a memo: a datagram that the core passes between peers without reading it. ``dispatcher.py``
receives them, ``messages.py`` encodes them, and ``requests.py`` adds retransmission and paging.
"""
