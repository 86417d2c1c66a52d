"""Describe waits to the operator: which addresses are withheld, why, for how long, and when ``end-wait`` is safe.

A wait is a period in which a server gives certain addresses to no new client, because leases that it does not know may
still run on them. Example: a server that has lost its lease store waits until its former leases have expired.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from ...console.durations import at_most, is_endless
from ...control_protocol import commands
from ...core.authority.waits import ALL_FREE, ENDED, LISTS_ALL, OWN_FREE, PARTNERS_FREE, REASONS
from ...core.inspection.forecast import Forecast
from ...core.inspection.redundancy import UNCONFIRMED
from ...core.inspection.tables import Inspection
from ...core.views import RedundancyView, ReplicaPeerView, WaitView
from ...primitives.identifiers import Address
from ..rows import address_text, leased_text, node_text
from .muted import MUTED
from .occurrences import MAX_NAMED, Finding, finding, listed
from .remedies import Remedy

if TYPE_CHECKING:
    from ...control_protocol import replies

END_WAIT = Remedy(commands.END_WAIT)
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
    return "without an end" if is_endless(ends_s) else f"for another {at_most(ends_s)}"


def _time(wait: WaitView) -> str:
    return time_left(wait.ends_s)


def describe_waits(waits: list[WaitView]) -> str:
    """Describe waits that withhold the same kind of addresses, and when ``end-wait`` is safe for them.

    ``waits`` has the longest first. A subnet with several waits is named once, with its longest.
    """
    reason = REASONS[waits[0].reason]
    time_of_subnet = {subnet: _time(wait) for wait in reversed(waits) for subnet in wait.subnets}
    subnets_by_time: dict[str, list[str]] = {_time(wait): [] for wait in waits}
    for subnet in sorted(time_of_subnet):
        subnets_by_time[time_of_subnet[subnet]].append(subnet)
    spans = [f"{time} in {listed(names)}" for time, names in subnets_by_time.items() if names] or [_time(waits[0])]
    text = f"{SUBJECTS[reason.addresses]} are withheld {', and '.join(spans[:MAX_DESCRIBED])}: {reason.because}."
    where = " on every running server" if waits[0].others else ""
    if not reason.needless_if:
        return text
    # ``end-wait`` ends all waits, so its condition must cover every lost store. Contact with a partner proves nothing
    # if that partner's store is lost too.
    # ``lost`` has the names of the servers whose stores are lost; "" is this server.
    lost = waits[0].lost if reason.addresses in (PARTNERS_FREE, ENDED) else ()
    condition = LISTS_ALL if "" in lost or len(lost) > 1 else reason.needless_if
    names = list(dict.fromkeys(name or "this server" for name in lost))
    several = f" Leases may be missing from these stores: {listed(names)}." if len(lost) > 1 else ""
    return f"{text} If {condition}, `{END_WAIT}`{where} frees them now.{several}"


def running_waits(inspect: Inspection, address: Address, now: float) -> list[str]:
    """Describe the waits that withhold an address."""
    wait = inspect.waits.at(address, now)
    return ([] if wait is None else [describe_waits([wait])]) + [
        f"Server {node_text(inspect, node)} decides about this address, and withholds some in its subnet "
        f"{time_left(ends_s)}. `ddhcpctl explain` on that server says whether this is one of them."
        for node, ends_s in inspect.waits.of_deciders(address, now).items()
    ]


def why_withheld(inspect: Inspection, address: Address, now: float) -> list[str]:
    """Say why and until when no new client gets an address, and what helps; empty if nothing withholds it."""
    because = running_waits(inspect, address, now)
    if forecast := inspect.forecast.at(address, now):
        because.append(advice(inspect, forecast, [leased_text(inspect, address)], now))
    return because


def why_reserved_is_withheld(inspect: Inspection, address: Address, text: str, now: float) -> list[str]:
    """Like :func:`why_withheld`, but for a reserved address or prefix, which the result calls ``text``."""
    because = why_withheld(inspect, address, now)
    verb = "may be" if inspect.waits.of_deciders(address, now) else "is"
    return [f"{text} {verb} withheld.", *because] if because else []


def advice(inspect: Inspection, forecast: Forecast, names: Sequence[str], now: float) -> str:
    """Say what the operator must do to make withheld addresses available, and how long that takes.

    ``names``: the addresses or prefixes that ``forecast`` is about; empty if it is about a new range.
    """
    if inspect.is_muted:
        return MUTED
    peers = [peer for peer in inspect.known_peers(now) if peer.address in forecast.missing]
    is_cut_off = any(peer.is_running for peer in peers)
    missing = sorted(inspect.name_of(node) or str(address_text(node)) for node in forecast.missing)
    servers = f"{listed(missing)} {'is' if len(missing) == 1 else 'are'}"
    steps = []
    if missing:
        doubt = "may not know the reservation" if names else "may not know the range"
        steps.append(
            f"{servers} out of contact, and {'may still renew the old lease' if forecast.is_bound else doubt}."
        )
    if is_cut_off:
        steps.append("Repair the server link.")
    elif missing:
        lines = " and ".join(f"`{Remedy(commands.PEER_DOWN, name)}`" for name in missing)
        steps.append(f"Restore contact or, if {servers} off and will stay off, run {lines}{_timer(peers, forecast)}.")
    if forecast.needs_release:
        lines = listed([f"`ddhcpctl release {name}`" for name in names[:MAX_NAMED]], len(names))
        steps.append(f"{'After that, if' if missing else 'If'} the former client is gone, run {lines}.")
    subject = f"{names[0]} is" if len(names) == 1 else "All are"
    when = _within(0.0 if is_cut_off else forecast.wait_s)
    return " ".join([*steps, f"{subject} {'then ' if steps else ''}available {when}."])


def _timer(peers: Sequence[ReplicaPeerView], forecast: Forecast) -> str:
    """Say when these peers are declared down without a command, if they ever are."""
    ends_s = [peer.ends_s for peer in peers if peer.ends_s is not None and peer.phase != UNCONFIRMED]
    if not peers or len(ends_s) < len(peers):
        return ""
    return f" (the timer does that {_within(forecast.timer_s or max(ends_s))})"


def _within(seconds: float) -> str:
    if is_endless(seconds):
        return f"only after `{END_WAIT}`"
    return f"within {at_most(seconds)}" if seconds else "in a few seconds"


def wait_rows(view: RedundancyView) -> list[replies.RunningWait]:
    """Return the running waits as the status and ``peer-down`` list them."""
    return [
        {
            "reason": wait.reason,
            "addresses": REASONS[wait.reason].addresses,
            "subnets": list(wait.subnets),
            "ends_s": math.ceil(wait.ends_s),
            "command": str(END_WAIT) if REASONS[wait.reason].needless_if else None,
            "text": describe_waits([wait]),
        }
        for wait in view.waits
    ]


def can_be_ended(view: RedundancyView) -> bool:
    """Return whether any running wait has a condition under which the operator may safely run ``end-wait``."""
    return any(REASONS[wait.reason].needless_if for wait in view.waits)


def _for(view: RedundancyView, addresses: str) -> list[WaitView]:
    """Return the running waits that withhold one kind of addresses, the longest first."""
    return [wait for wait in view.waits if REASONS[wait.reason].addresses == addresses]


def ended_wait_text(view: RedundancyView, subnets: set[str]) -> str | None:
    """If a wait withholds expired and released addresses in ``subnets``, say for how long; else return None."""
    waits = [wait for wait in _for(view, ENDED) if not subnets.isdisjoint(wait.subnets)]
    return f"{SUBJECTS[ENDED]} there are withheld {_time(waits[0])}. {WHEN_TO_END}" if waits else None


def takeover_text(view: RedundancyView) -> str | None:
    """Describe the waits for the addresses of the servers that are down, if there are any."""
    kinds = _for(view, PARTNERS_FREE), _for(view, ENDED)
    return " ".join(describe_waits(waits) for waits in kinds if waits) or None


def verdict_text(view: RedundancyView) -> str | None:
    """Describe every wait that delays the use of a lost server's addresses, this server's own waits first."""
    texts = [describe_waits(waits) for kind in (ALL_FREE, OWN_FREE) if (waits := _for(view, kind))]
    if texts:
        texts.append("Addresses that this server takes over there are withheld at least as long.")
    return " ".join(filter(None, [*texts, takeover_text(view)])) or None


def wait_findings(view: RedundancyView, needed: list[str]) -> Iterator[Finding]:
    """Yield a warning for each kind of withheld addresses. ``needed``: the missing partners that delay a takeover."""
    if waits := _for(view, ALL_FREE):
        yield _wait_finding(
            "unconfirmed", f"{describe_waits(waits)} Contact with the partners ends the wait.", view, ALL_FREE
        )
    if text := takeover_text(view):
        yield _wait_finding(
            "takeover-pending",
            text + (f" That also needs {listed(needed)} back or declared down." if needed else ""),
            view,
            PARTNERS_FREE,
            ENDED,
        )
    if waits := _for(view, OWN_FREE):
        yield _wait_finding("recovering", f"{describe_waits(waits)} Known leases are renewed.", view, OWN_FREE)


def _wait_finding(name: str, text: str, view: RedundancyView, *kinds: str) -> Finding:
    """Return the finding for the waits of ``kinds``.

    It offers ``end-wait`` only if ``text`` says when that is safe. The text does so if the longest wait of some kind
    has such a condition.
    """
    groups = [waits for kind in kinds if (waits := _for(view, kind))]
    has_condition = any(REASONS[waits[0].reason].needless_if for waits in groups)
    subnets = sorted(subnet for waits in groups for wait in waits for subnet in wait.subnets)
    return finding(name, text, remedies=[END_WAIT] if has_condition else [], subnets=subnets)
