"""What must be true of a node's tables between any two events. Each table checks its own indexes."""

from __future__ import annotations

from ..errors import require
from ..state.blocks import BlockState
from ..state.lease import SELF
from ..wiring import Components


def check_invariants(components: Components, now: float) -> None:
    """Raise ``InvariantError`` unless the tables agree with each other. ``now``: the time of the latest event."""
    table = components.table
    leases = components.leases
    sets = components.replica_sets
    table.check_invariants()
    leases.check_invariants()
    sets.check_invariants()

    stored = {replicas.index for replicas in sets.all()}
    require(stored == leases.own_indices | leases.replica_indices, "a block has leases if it has a replica set")
    require(table.ours.keys() <= leases.own_indices, "an announced block is stored as this node's")
    for index in leases.own_indices:
        require(table.state(index) is not BlockState.CLAIMED, "a block has one owner")
    for replicas in sets.all():
        index = replicas.index
        require(bool(replicas.epoch) or index not in table.ours, "an announced block has a founder")
        require(
            not components.authority.is_held(index) or index in components.own_blocks.holds, "every hold has a timer"
        )
        # The node has yet to wake up for a review, or for the expiry of its own claim.
        is_due = components.supervisor.is_due(index, now) or (
            index in table.ours and table.ours[index].expires_at <= now
        )
        if index not in sets.to_review and index not in table.changed and not is_due:
            is_allocating = components.authority.state(index, now).is_allocating
            require(leases.is_open(index) == is_allocating, "free addresses are offered just while a block allocates")
        for lease in leases.in_block(index):
            require(not lease.ending.has_vote_of(SELF), "a proposer does not count its own vote")
