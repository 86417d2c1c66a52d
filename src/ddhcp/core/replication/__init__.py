"""Keep the members of each replica set (the nodes that store a block's leases) in step.

The invariant: a message leaves only after the commit of all that preceded it. So an acknowledgement means "stored", and
no peer learns of a record that a crash could take back.

Two nodes share one ordered stream (``Channel``) of *segments*, each a SYNC message with one *section* for each block.
The stream queues addresses, not changes: ``Encoder`` reads a record when it leaves. A stream can therefore be abandoned
at any time, and keeps no log. A *lease synchronisation* (``compare`` in names) repairs what was missed: a member sends
a block's digest, and gets all records if the digests differ. Every start, and every change of members or of their
reachability, begins one. When a mesh node stops or returns, the others synchronise only with that node.

A changed *ledger*, the partners' lease times and losses, goes ahead of the records (``LedgerExchange``). Each segment
also has its sender's *commit sequence*, a counter in the store. If a peer has seen a higher value than the store holds,
the store was lost or rolled back (``DataLoss``).

``ReplicaSelector`` chooses the members. What a received record means is decided in ``bindings/``.
"""
