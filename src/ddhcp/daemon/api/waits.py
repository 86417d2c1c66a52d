"""Say in words which addresses a wait withholds, why, for how long, and when the operator may end it."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import TYPE_CHECKING

from ...console.durations import duration, is_endless
from ...core.authority.waits import ALL_FREE, ENDED, OWN_FREE, PARTNERS_FREE, REASONS
from ...core.inspection.tables import Inspection
from ...core.views import RedundancyView, WaitView
from ...primitives.identifiers import Address
from .health import Problem, finding, listed
from .rows import node_text

if TYPE_CHECKING:
    from ...control_protocol import replies

END_WAIT = "ddhcpctl end-wait"
WHEN_TO_END = f"`ddhcpctl status` says when `{END_WAIT}` is safe"
MAX_DESCRIBED = 3  # waits in one warning; the status's JSON has all
SUBJECTS = {
    ALL_FREE: "All free addresses",
    PARTNERS_FREE: "The free addresses of a server that is down",
    OWN_FREE: "This server's free addresses",
    ENDED: "Expired and released addresses",
}


def time_left(ends_s: float) -> str:
    """Say for how long a wait lasts."""
    return "without an end" if is_endless(ends_s) else f"for another {duration(math.ceil(ends_s))}"


def _time(wait: WaitView) -> str:
    return time_left(wait.ends_s)


def describe_waits(waits: list[WaitView]) -> str:
    """Describe waits for the same kind of addresses, the longest first. Each subnet is named with its longest wait."""
    reason = REASONS[waits[0].reason]
    times = {subnet: _time(wait) for wait in reversed(waits) for subnet in wait.subnets}
    subnets = {time: [x for x in sorted(times) if times[x] == time] for time in dict.fromkeys(map(_time, waits))}
    spans = [f"{time} in {listed(names)}" for time, names in subnets.items() if names] or [_time(waits[0])]
    text = f"{SUBJECTS[reason.addresses]} are withheld {', and '.join(spans[:MAX_DESCRIBED])}: {reason.because}."
    where = " on every running server" if waits[0].others else ""
    return f"{text} If {reason.needless_if}, `{END_WAIT}`{where} frees them now." if reason.needless_if else text


def why_withheld(inspect: Inspection, address: Address, now: float) -> list[str]:
    """Say why and until when no client gets an address; empty if nothing withholds it."""
    wait = inspect.waits.at(address, now)
    return ([] if wait is None else [describe_waits([wait])]) + [
        f"Server {node_text(inspect, node)} decides about this address, and withholds some in its subnet "
        f"{time_left(ends_s)}. `ddhcpctl explain` on that server says whether this is one of them."
        for node, ends_s in inspect.waits.of_deciders(address, now).items()
    ]


def why_reserved_is_withheld(inspect: Inspection, address: Address, text: str, now: float) -> list[str]:
    """Like :func:`why_withheld`, for the host of a reserved address or prefix. ``text`` names that."""
    waits, because = inspect.waits, why_withheld(inspect, address, now)
    if missing := [x for x in waits.missing_holders(address, now) if not waits.is_down(x)]:
        because.append(
            f"Server {node_text(inspect, missing[0])} is missing, and may not know the reservation. The host gets its "
            "reserved address when that server is back, or after `ddhcpctl peer-down` and the wait that follows."
        )
    return [f"{text} {'may be' if waits.of_deciders(address, now) else 'is'} withheld.", *because] if because else []


def wait_rows(view: RedundancyView) -> list[replies.RunningWait]:
    """Return the running waits as the status and ``peer-down`` list them."""
    return [
        {
            "reason": wait.reason,
            "addresses": REASONS[wait.reason].addresses,
            "subnets": list(wait.subnets),
            "ends_s": math.ceil(wait.ends_s),
            "command": END_WAIT if REASONS[wait.reason].needless_if else None,
            "text": describe_waits([wait]),
        }
        for wait in view.waits
    ]


def can_be_ended(view: RedundancyView) -> bool:
    """Return whether the operator may know that a running wait is needless."""
    return any(REASONS[wait.reason].needless_if for wait in view.waits)


def _for(view: RedundancyView, addresses: str) -> list[WaitView]:
    return [wait for wait in view.waits if REASONS[wait.reason].addresses == addresses]


def ended_wait_text(view: RedundancyView, subnets: set[str]) -> str | None:
    """Say for how long ended leases keep some subnets full, if a wait withholds any."""
    waits = [wait for wait in _for(view, ENDED) if not subnets.isdisjoint(wait.subnets)]
    return f"{SUBJECTS[ENDED]} there are withheld {_time(waits[0])}. {WHEN_TO_END}" if waits else None


def takeover_text(view: RedundancyView) -> str | None:
    """Describe the waits for the addresses of the servers that are down, if there are any."""
    kinds = _for(view, PARTNERS_FREE), _for(view, ENDED)
    return " ".join(describe_waits(waits) for waits in kinds if waits) or None


def wait_problems(view: RedundancyView, needed: list[str]) -> Iterator[Problem]:
    """Yield a warning for each kind of withheld addresses. ``needed``: the missing partners that delay a takeover."""
    if waits := _for(view, ALL_FREE):
        yield finding("unconfirmed", f"{describe_waits(waits)} Contact with the partners ends the wait.")
    if text := takeover_text(view):
        yield finding(
            "takeover-pending", text + (f" That also needs {listed(needed)} back or declared down." if needed else "")
        )
    if waits := _for(view, OWN_FREE):
        yield finding("recovering", f"{describe_waits(waits)} Known leases are renewed.")
