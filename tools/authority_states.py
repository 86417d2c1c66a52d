"""Render the tables of ``ddhcp.core.authority`` for the manual."""

from ddhcp.core.authority import partners, standing, states, waits
from ddhcp.daemon.health.waits import SUBJECTS

_NEW_CLIENTS = {
    partners.TOGETHER: "this server's free addresses",
    partners.AFTER_STOP: "all free addresses but the few that the partner took along",
    partners.AFTER_DECLARATION: "all free addresses, after a wait",
}


def block_table() -> str:
    """Return the states of a block, in their order of precedence."""
    rows = [f"| `{x.reason}` | {x.service} | {x.meaning} | {x.ends} |" for x in states.STATES]
    return "\n".join(["| state | service | when | ended by |", "| --- | --- | --- | --- |", *rows]) + "\n"


def standing_table() -> str:
    """Return the standings of a node."""
    rows = [f"| `{x.name}` | {x.meaning} | {'yes' if x.allocates else 'no'} | {x.ends} |" for x in standing.STANDINGS]
    return "\n".join(["| standing | when | allocates | ended by |", "| --- | --- | --- | --- |", *rows]) + "\n"


def wait_table() -> str:
    """Return the waits."""
    head = "| wait | withholds | because | for | `end-wait` is safe if |"
    rows = [
        f"| `{x.name}` | {SUBJECTS[x.addresses].lower()} | {x.because} | {x.lasts} | {x.needless_if} |"
        for x in waits.WAITS
    ]
    return "\n".join([head, "| --- | --- | --- | --- | --- |", *rows]) + "\n"


def peer_table() -> str:
    """Return the states of a partner."""
    rows = [f"| `{x.name}` | {x.meaning} | {_NEW_CLIENTS[x.rank]} |" for x in partners.PARTNER_STATES]
    return "\n".join(["| state | when | new clients get |", "| --- | --- | --- |", *rows]) + "\n"
