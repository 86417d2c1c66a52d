"""Kea's commands that report the leases of all servers per subnet, and this server's packet counters."""

from __future__ import annotations

from collections import Counter, defaultdict
from datetime import UTC, datetime
from typing import Final

from ....control_protocol import commands
from ....control_protocol.client_search import FIRST_CURSORS
from ...api.arguments import Arguments
from ...api.declarations import MAX_PAGE
from ..queries import MAX_STEPS, Object, Queries
from .leases import ask_peers
from .subnets import Subnets
from .wire import Result, reply, text_argument, u32_argument, unsupported

_COLUMNS: Final = ("total-addresses", "assigned-addresses", "declined-addresses")
_PACKETS: Final = {
    "pkt4-received": "dhcp.recv_pkg",
    "pkt4-sent": "dhcp.send_pkg",
    **{f"pkt4-{x}-received": f"dhcp.recv_{x}" for x in ("discover", "request", "release", "decline", "inform")},
    **{f"pkt4-{x}-sent": f"dhcp.send_{x}" for x in ("offer", "ack", "nak")},
}


async def _count_states(queries: Queries, subnets: Subnets) -> dict[int, Counter[str]]:
    """Count the leases of all servers by subnet id and state, one page of addresses at a time."""
    states: dict[int, Counter[str]] = defaultdict(Counter)
    await ask_peers(queries)
    after = FIRST_CURSORS[4]
    for _ in range(MAX_STEPS):
        page = await queries.command(commands.LEASES, everywhere=True, count=True, after=after, limit=MAX_PAGE)
        # This page has only totals by state. They suffice if all of its addresses lie in one subnet.
        if page["next"] and (subnet_id := subnets.holding(after, page["next"])):
            states[subnet_id].update(page["states"])
        else:  # the last page, or one that spans subnets: fetch its rows, which cost ten times as much
            page = await queries.command(commands.LEASES, everywhere=True, after=after, limit=MAX_PAGE)
            for row in page["leases"]:
                states[subnets.id_at(row["address"])][row["state"]] += 1
        if page["next"] is None:
            break
        after = page["next"]
    return states


async def _usage(queries: Queries) -> dict[int, list[int]]:
    """Return the values of :data:`_COLUMNS` by subnet id. As in Kea, declined addresses count as assigned too."""

    async def count() -> dict[int, list[int]]:
        subnets = await Subnets.of(queries)
        states = await _count_states(queries, subnets)
        usage = {}
        for subnet_id, row in subnets.rows.items():
            declined = states[subnet_id]["declined"]
            usage[subnet_id] = [row["size"], states[subnet_id]["leased"] + declined, declined]
        return usage

    return await queries.cached_scan(("kea-usage",), 0.0, count)


def _timestamp() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%d %H:%M:%S.%f")


async def _packet_counters(queries: Queries) -> dict[str, int]:
    counters = (await queries.status())["statistics"]
    return {name: counters.get(counter, 0) for name, counter in _PACKETS.items()}


async def _subnet_counters(queries: Queries) -> dict[str, int]:
    return {
        f"subnet[{subnet_id}].{name}": value
        for subnet_id, row in (await _usage(queries)).items()
        for name, value in zip(_COLUMNS, row, strict=True)
    }


async def get_all(queries: Queries, arguments: Arguments) -> Object:
    """Execute ``statistic-get-all``."""
    values = await _packet_counters(queries) | await _subnet_counters(queries)
    now = _timestamp()
    return reply("Statistics returned.", {name: [[value, now]] for name, value in values.items()})


async def get(queries: Queries, arguments: Arguments) -> Object:
    """Execute ``statistic-get``."""
    name = text_argument(arguments, "name")
    values = await (_subnet_counters if name.startswith("subnet[") else _packet_counters)(queries)
    return reply("Statistic returned.", {name: [[values[name], _timestamp()]]} if name in values else {})


async def get_leases(queries: Queries, arguments: Arguments) -> Object:
    """Execute ``stat-lease4-get``."""
    if "subnet-range" in arguments:
        raise unsupported("subnet-range")
    only = u32_argument(arguments, "subnet-id") if "subnet-id" in arguments else None
    rows = [[subnet_id, *row] for subnet_id, row in (await _usage(queries)).items() if only in (None, subnet_id)]
    if not rows:
        return reply("stat-lease4-get: no matching data", {}, Result.EMPTY)
    table = {"columns": ["subnet-id", *_COLUMNS], "rows": rows, "timestamp": _timestamp()}
    return reply(f"stat-lease4-get: {len(rows)} rows found", {"result-set": table})
