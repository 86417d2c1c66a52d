"""Where ddhcp differs from dnsmasq, Kea and ISC dhcpd on purpose."""

from __future__ import annotations

from conversations.comparison import Deliberate, Difference


def _is_early_refusal(found: Difference) -> bool:
    is_unusable = found.outcome.situation.startswith(("address foreign", "address out of range"))
    return is_unusable and (found.fact, found.ours, found.theirs) == ("answer", "NAK", "none")


def _avoids_duplicate(found: Difference) -> bool:
    return found.fact == "is duplicate" and not found.ours


DELIBERATE = (
    Deliberate("rebinds with an address that is not valid on its link", _is_early_refusal),
    Deliberate("an address that another device answers for", _avoids_duplicate),
)
