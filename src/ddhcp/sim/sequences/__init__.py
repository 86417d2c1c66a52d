"""Play every sequence of events to failover partners, and check the three promises of the manual after each.

Random faults miss rare orders of events, so this tool enumerates them. The promises: a stored lease is renewed, no
address has two clients, and no server withholds addresses for longer than it has a reason to.
``events.py`` lists what can happen, ``stage.py`` has the servers and clients, and ``judge.py`` checks the promises.
"""
