"""Log the changes of IPv6 blocks under an event of their own, as readers of the others expect IPv4 blocks."""

from __future__ import annotations

from ...primitives.identifiers import BlockIndex
from ..effects import Log
from ..pool import FIRST_SLOT, Pool


def block_lines(pool: Pool, level: int, event: str, fields: dict[str, object]) -> list[Log]:
    """Return the log lines for an event that may name a ``block`` or list ``blocks``: one for each family concerned."""
    named = [fields["block"]] if "block" in fields else fields.get("blocks")
    if not isinstance(named, list):
        return [Log(level, event, fields)]
    ipv4 = [index for index in named if pool.first_address(BlockIndex(index)) < FIRST_SLOT]
    if len(ipv4) == len(named):
        return [Log(level, event, fields)]
    others = {name: value for name, value in fields.items() if name not in ("block", "blocks")}
    lines = [Log(level, event, {"blocks": ipv4, **others})] if ipv4 else []
    return [*lines, Log(level, "dhcp6-blocks-changed", {"change": event, "count": len(named) - len(ipv4), **others})]
