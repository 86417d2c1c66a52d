"""Render the tables of ``ddhcp.core.authority.states`` for the manual."""

from __future__ import annotations

from ddhcp.core.authority import states

_BELIEVED = {
    states.A_WISH: "keeps any address that it asks for",
    states.A_MEMORY: "keeps it when it reboots or renews",
    states.A_LEASE: "keeps it when it renews or rebinds",
    states.NOTHING: "is left to the partner",
}


def block_table() -> str:
    """Return the states of a block, in their order of precedence."""
    rows = [f"| `{x.reason}` | {x.service} | {x.meaning} | {x.ends} |" for x in states.STATES]
    return "\n".join(["| state | service | when | ended by |", "| --- | --- | --- | --- |", *rows]) + "\n"


def peer_table() -> str:
    """Return the states of a partner."""
    head = "| state | when | new clients get | expired addresses are reused | a client that only the partner may know |"
    rows = [
        f"| `{x.name}` | {x.meaning} | {x.new_clients} | {x.expired} | {_BELIEVED[x.believed]} |"
        for x in states.PEER_STATES
    ]
    return "\n".join([head, "| --- | --- | --- | --- | --- |", *rows]) + "\n"
