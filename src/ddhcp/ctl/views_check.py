"""Renders the redundancy of subnets, and the result of ``ddhcpctl check``."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from .formatting import Group, RenderableType, Text, count, duration, safe, table, text
from .views import HEALTH_STYLES, REDUNDANCY_STYLES, problem_lines

if TYPE_CHECKING:
    from ..control_protocol import replies


_FAULTS = {
    "unproven": "no evidence",
    "unreached": "not reached",
    "silent": "replies are lost",
    "not-serving": "does not serve it",
    "absent": "absent",
    "unready": "could not serve alone",
}


def check(found: replies.Check) -> RenderableType:
    """Render each subnet's servers, and then the findings."""
    checked = ", ".join(safe(server["name"]) for server in found["servers"] if server["state"] == "checked")
    left_out = f", but not {count(found['servers_left_out'])} other servers" if found["servers_left_out"] else ""
    number = len(found["findings"])
    verdict = Text(f"\nChecked {checked}{left_out}: ")
    verdict.append(
        "no findings" if not number else "1 finding" if number == 1 else f"{number} findings",
        HEALTH_STYLES.get(found["result"], ""),
    )
    return Group(_subnets(found["subnets"]), verdict, *problem_lines(found["findings"]))


def _subnets(rows: Sequence[replies.CheckedSubnet]) -> RenderableType:
    result = table("subnet", "redundancy", "server", "result")
    for row in rows:
        state = row["redundancy"]["state"]
        first = (text(row["network"]), text(state, REDUNDANCY_STYLES.get(state, "")))
        for server in row["redundancy"]["servers"]:
            result.add_row(*first, text(server["name"]), text(_evidence(server)))
            first = (Text(""), Text(""))
    return result


def _evidence(server: replies.SubnetServer) -> str:
    if server["state"] != "proven":
        by = f" by {server['relay']}" if server["relay"] else ""
        return f"{_FAULTS.get(server['state'], server['state'])}{by}"
    return "answers" if server["evidence"] == "check" else f"reached by clients {duration(server['age_s'])} ago"
