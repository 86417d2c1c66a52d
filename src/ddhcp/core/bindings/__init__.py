"""The life of a binding. Only this package writes the lease table.

``free -> offered -> leased -> kept -> free``

The invariant: any member of a block's replica set (the nodes that store its leases) may prolong a binding, so no member
may end one alone.

``Eligibility`` decides who gets an address and ``LeaseTimes`` for how long; neither changes anything. ``Granting``
writes the binding, and ``Publisher`` stores and replicates it. If this node fails, the others withhold its addresses
for a limited time, the *wait*. A lease that would outlast the wait is *pending*: ``AckGate`` delays its ACK until a
replica has stored it, or shortens the lease.

On expiry or release, ``Termination`` makes a binding *kept*: ended at this node, but perhaps renewed elsewhere.
``ExpiryAgreement`` frees the address once every member that is not down has promised not to renew it, and the wait for
the members that are down is over.

Each address has a *record*, whose *generation* grows with each change of holder. ``RecordMerger`` takes the higher
generation, and within one the later expiry. So replication, a returning disk and a healed partition are one operation,
in any order.
"""
