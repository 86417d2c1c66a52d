"""Refuse reservations whose lists multiply into too many combinations, before the policy is built."""

from __future__ import annotations

from itertools import accumulate
from typing import Final

from . import dhcp
from .setting import Entry, Problem, Settings

MAX_COMBINATIONS: Final = 200_000  # each takes an entry in an index; two for each reservation of the largest file
_IDENTIFIERS: Final = (dhcp.HOST_MAC, dhcp.HOST_CLIENT_ID, dhcp.HOST_DUID, dhcp.HOST_CALLED)


def expansion_problems(settings: Settings) -> list[Problem]:
    """Blame the reservations with the most combinations, until the others fit."""
    having = [
        entry for key in (dhcp.HOST_REMOTE_ID, dhcp.IN_SUBNETS) for entry in settings.having(dhcp.RESERVATION, key)
    ]
    hosts = sorted({id(entry): entry for entry in having}.values(), key=_combinations)
    totals = accumulate(map(_combinations, hosts))
    reason = (
        f"all reservations together are limited to {MAX_COMBINATIONS} combinations of identifier, circuit-id, "
        "remote-id and subnet; shorten these lists"
    )
    return [Problem(reason, host.place) for host, total in zip(hosts, totals, strict=True) if total > MAX_COMBINATIONS]


def _combinations(host: Entry) -> int:
    circuits, remotes = len(host.get(dhcp.HOST_CIRCUIT_ID)), len(host.get(dhcp.HOST_REMOTE_ID))
    identifiers = sum(len(host.get(each)) for each in _IDENTIFIERS) + max(circuits * remotes, circuits, remotes)
    return identifiers * max(1, len(host.get(dhcp.IN_SUBNETS)))
