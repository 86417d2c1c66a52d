"""Leases that another server gave, entered into the store as if this node had given them: it owns their blocks, and its
clients renew with it."""

from __future__ import annotations

import os
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from ..clock import boot_time, wall_minus_boot
from ..core import NodeConfig
from ..core.effects import SaveBlock, SaveLease, StoreEffect
from ..core.records import StoredBlock, StoredLease
from ..dhcp import Message, identity
from ..dhcp import constants as c
from ..store.database import SqliteStore
from .model import Lease

PROMISE_MARGIN_S = 5.0  # between the end of a lease and that of the promise for its block
ENDLESS_S = 10 * 365 * 86400.0  # such a client never asks again, so its address is never free
_CHADDR_BYTES = 16


@dataclass
class Result:
    """How many leases run, how many clients are only remembered, and which addresses were left as the store had them
    or are not in the pool."""

    running: int = 0
    remembered: int = 0
    kept: int = 0
    elsewhere: int = 0


def hand_over(leases: Iterable[Lease], config: NodeConfig, path: Path) -> Result:
    """Write the leases into the store at ``path``. A lease that it has already, of another client and with a later end,
    stays. Raises :class:`~ddhcp.errors.StartError` if a daemon uses it, OSError or sqlite3.Error."""
    result, now, to_boot = Result(), boot_time(), wall_minus_boot()
    store = SqliteStore(path, config.pool)
    try:
        known = {lease.address: lease for lease in store.load().leases if lease.expires_at > now}
        rows: list[StoredLease] = []
        for lease in leases:
            row = _row(lease, config, now, to_boot)
            other = known.get(row.address)
            if row.address not in config.pool:
                result.elsewhere += 1
            elif other is not None and other.identity != row.identity and other.expires_at > row.expires_at:
                result.kept += 1
            else:
                rows.append(row)
        promised = _promises(rows, config)
        rows = [row for row in rows if config.pool.index_of(row.address) in promised]
        result.running = sum(row.state == "leased" for row in rows)
        result.remembered = len(rows) - result.running
        effects: list[StoreEffect] = [SaveBlock(StoredBlock(index, until)) for index, until in promised.items()]
        effects += map(SaveLease, rows)
        store.commit(effects)
    finally:
        store.close()
    _give_to_owner(path)
    return result


def _row(lease: Lease, config: NodeConfig, now: float, to_boot: float) -> StoredLease:
    ends_at = now + ENDLESS_S if lease.ends_at is None else lease.ends_at - to_boot
    state = "declined" if lease.is_declined else "leased" if ends_at > now else "expired"
    chaddr = lease.hardware.ljust(_CHADDR_BYTES, b"\0")
    options = {c.OPT_CLIENT_ID: lease.client_id} if lease.client_id else {}
    asking = Message(htype=lease.hardware_type, hlen=len(lease.hardware), chaddr=chaddr, options=options)
    client = identity(asking, ignore_client_id=config.policy.ignore_client_id)
    return StoredLease(int(lease.address), client, chaddr, state, ends_at, lease.hostname)


def _promises(rows: list[StoredLease], config: NodeConfig) -> dict[int, float]:
    """By block, up to when it is this node's: as long as the latest lease in it. Those without are anybody's."""
    promised: dict[int, float] = {}
    for row in rows:
        if row.state == "leased":
            index = config.pool.index_of(row.address)
            promised[index] = max(promised.get(index, 0.0), row.expires_at + PROMISE_MARGIN_S)
    return promised


def _give_to_owner(path: Path) -> None:
    """The daemon may run as another user, who owns the directory."""
    owner = path.parent.stat()
    for each in path.parent.glob(f"{path.name}*"):
        if os.geteuid() == 0:
            os.chown(each, owner.st_uid, owner.st_gid)
