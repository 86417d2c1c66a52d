"""Move claims and free addresses to the servers that run.

The invariant: each free address has one *allocator*, the node that may assign it. The address gets another allocator
only if its allocator passes it on, or is lost. After a loss, the *wait* must end first: the time in which leases that
only the lost server knew may still run.

Nothing here reacts to a failure as such. A change of members, reachability, claims or waits queues the block, and
``Supervisor`` applies every rule to its present state. Such a *review* can be repeated at any time, and says when it is
next due. So a restart in the middle of a takeover needs no recovery.

``ClaimTakeover`` is quick, since a claim only keeps outsiders away. ``AddressTakeover`` acts after the wait. To make
that wait harmless, ``AddressBalancer`` gives each partner free addresses beforehand, and ``Handover`` passes them on at
a stop.

The rest concerns this node's own return. ``Absences`` decides how far it trusts its tables, ``FirstContact`` looks for
partners before the first answer, and ``OwnIdentity`` tells a move from a clone. ``RosterExchange`` spreads the
operator's commands ``peer-down`` and ``retire``, which wait for a dead mesh node's ``Heirs``.
"""
