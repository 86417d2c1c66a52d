"""Play every sequence of events to failover partners, and judge each by the three promises of the manual.

The promises: a stored lease is renewed, no address has two clients, and no wait outlasts its reason.
``events.py`` lists what can happen, ``stage.py`` has the servers and clients, and ``judge.py`` checks the promises.
"""
