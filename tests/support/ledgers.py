"""One node's tables, filled directly, for tests of single rules of the holds."""

import random

import pytest

from ddhcp.core.config import NodeConfig
from ddhcp.core.identity.peer import Peer
from ddhcp.core.pool import Pool
from ddhcp.core.records import StoredMember, StoredReplicaSet
from ddhcp.core.state.lease import LEASED, SELF, Lease
from ddhcp.core.state.ledger import Loss, Row
from ddhcp.core.state.replica_sets import ACTIVE, ReplicaSet
from ddhcp.core.state.terms import DEFAULT, LEAD, LONGEST, Terms
from ddhcp.core.wiring import Components
from ddhcp.swarm import ServedLink
from ddhcp.swarm.constants import CAPABILITIES

A, B, C = (letter * 16 for letter in (b"a", b"b", b"c"))
HOME = 0x0A000000
BLOCK = 1
ADDRESS = HOME + 40  # in that block
NOW = 10000.0

# All terms differ, so that the end of a hold shows which one it follows.
OWN_LEASE_S = 1000
OWN_LEAD_S = 100
LONGEST_S = 4000
DEFAULT_S = 2000
LEAD_S = 500
TERMS = {LONGEST: LONGEST_S, DEFAULT: DEFAULT_S, LEAD: LEAD_S}


def end(granted_at: float, lease_s: int):
    """Return when a lease ends whose ACK waited for 1.5 s, on a clock that is 2 % slow."""
    return pytest.approx(granted_at + 1.5 + 1.02 * lease_s)


def filled(target, **fields):
    for name, value in fields.items():
        assert hasattr(target, name), name
        setattr(target, name, value.copy() if isinstance(value, set) else value)  # the core adds witnesses in place
    return target


def verdict(loss: Loss | None) -> tuple | None:
    """Return a loss as a value that can be compared."""
    return loss and (loss.at, loss.alone_until, loss.certainty, loss.lacks_copy, loss.heard_until)


def tables(*, serves: bool = True, **settings) -> Components:
    config = NodeConfig(Pool(HOME, 24, 32), lease_time_s=OWN_LEASE_S, lead_time_s=OWN_LEAD_S, **settings)
    node = Components(config, random.Random(0))
    node.context.has_had_partner = True
    node.times.follow_configuration()
    if serves:
        node.context.served = (ServedLink(HOME + 1, 24, bytes(8)),)
        node.times.note_serving(0.0)
    return node


def new_row(server: bytes, store: int = 0, seconds: dict[int, int] = TERMS, **fields) -> Row:
    return filled(Row(server[:1] + b"%07d" % store, server), terms=Terms(seconds), **fields)


def unmet_row(node: Components, server: bytes, store: int = 0, **fields) -> Row:
    return node.ledger.add(new_row(server, store, **fields))


def partner_row(node: Components, server: bytes, store: int = 0, **fields) -> Row:
    return unmet_row(node, server, store, **{"is_partner": True, "witnesses": {node.ledger.own.identifier}} | fields)


def lost_store(node: Components, server: bytes, loss: Loss, **fields) -> Row:
    return partner_row(node, server, 9, loss=loss, is_replaced=True, **fields)


def partner(node: Components, server: bytes, **fields) -> Peer:
    peer = filled(node.peers.pin(server), **{"capabilities": CAPABILITIES} | fields)
    node.peers.set_partner(peer, HOME + server[0])
    return peer


def replica_set(node: Components, *members: StoredMember) -> ReplicaSet:
    return node.replica_sets.open(StoredReplicaSet(BLOCK, 1, SELF, (StoredMember(SELF, 0, ACTIVE), *members)))


def binding(**fields) -> Lease:
    return filled(Lease(ADDRESS, b"\0client", bytes(16), LEASED, NOW), **fields)
