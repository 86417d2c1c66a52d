"""What this node may do: whether it renews in a block, whether it allocates there, and until when it waits.

The invariant: a free address has one allocator, and goes to a client only if no unknown lease can run on it. A
lease can be unknown for two reasons, and each has its state:

* This node was away. ``Standing`` says whether its partners may have carried on without it.
* Another server is away, or has lost its store. ``Partners`` says whether that server may still run. ``Losses``
  records until when that server can have granted leases, and with which lease times.

A server's silence frees none of its addresses. Only its *loss* does: the operator or the timer declares the server
down, or the server returns with a new store. ``Waits`` turns the losses into the instant at which the last unknown
lease ends. The loss is stored, and that instant is derived again each time.

``Authority.state`` combines all this with a block's claim and replica set into one row of ``states.py``. The higher
layers act on that row. This package sends no message and changes no lease.
"""
