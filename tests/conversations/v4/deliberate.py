"""Where ddhcp differs from dnsmasq, Kea and ISC dhcpd on purpose."""

from conversations.comparison import Deliberate, Difference

_SHORT_LEASE = (120).to_bytes(4)


def _is_early_refusal(found: Difference) -> bool:
    is_unusable = found.outcome.situation.startswith(
        ("address foreign", "address out of range", "address reserved for")
    )
    return is_unusable and (found.fact, found.ours, found.theirs) == ("answer", "NAK", "none")


def _avoids_duplicate(found: Difference) -> bool:
    return found.fact == "is duplicate" and not found.ours


def _is_broadcast_inform_reply(found: Difference) -> bool:
    is_relayed_inform = found.outcome.step.action == "inform" and "relayed" in found.outcome.circumstances
    return is_relayed_inform and found.fact == "ACK broadcast flag" and bool(found.ours)


def _keeps_address(found: Difference) -> bool:
    """Whether this follows from an ACK where the others send a NAK, and then another address."""
    return found.outcome.facts.get("answer") == "ACK" and found.fact in ("answer", "address", "is kept")


def _renews_outside_class_range(found: Difference) -> bool:
    outcome = found.outcome
    is_member = "has a class range" in outcome.circumstances and outcome.facts.get("address") == "dynamic"
    return (
        is_member
        and (outcome.step.variant in ("renew", "rebind") or outcome.step.action == "select")
        and _keeps_address(found)
    )


def _has_interim_lease(found: Difference) -> bool:
    facts = found.outcome.facts
    is_waiting = "has a reservation" in found.outcome.circumstances and facts.get("address") != "reserved"
    is_kept_briefly = facts.get("option 51") == _SHORT_LEASE and _keeps_address(found)
    return is_waiting and (is_kept_briefly or _is_short(found))  # the claim may end between OFFER and ACK


def _keeps_running_lease(found: Difference) -> bool:
    outcome = found.outcome
    is_refused = outcome.facts.get("answer") == "NAK" and "has a running lease" in outcome.circumstances
    return is_refused and outcome.step.action in ("bring free", "select") and found.fact in ("answer", "is kept")


def _is_short(found: Difference) -> bool:
    return found.fact.endswith("option 51") and found.ours == _SHORT_LEASE


def _is_scarce(found: Difference) -> bool:
    return "small range" in found.outcome.circumstances and _is_short(found)


def _has_forgotten(found: Difference) -> bool:
    is_unnamed = found.outcome.step.action != "keep" and "released before a restart" in found.outcome.circumstances
    return is_unnamed and found.fact == "is kept" and not found.ours


def _matches_hardware_address(found: Difference) -> bool:
    outcome = found.outcome
    lacks_one = "sends no identifier" in outcome.circumstances
    return outcome.step.action == "change identifier" and lacks_one and found.fact == "is kept" and bool(found.ours)


def _ignores_hardware_type(found: Difference) -> bool:
    is_kept = bool(found.outcome.facts.get("is kept")) and found.fact in ("answer", "is kept")
    return is_kept and "has two hardware types and no identifier" in found.outcome.circumstances


def _takes_rebind_for_selection(found: Difference) -> bool:
    outcome = found.outcome
    is_unknown = outcome.step.action == "bring free" or "has a running lease" not in outcome.circumstances
    return is_unknown and found.fact == "ACK echoes ciaddr"


def _prefers_last_address(found: Difference) -> bool:
    outcome = found.outcome
    has_released = "is remembered" in outcome.circumstances and "has a running lease" not in outcome.circumstances
    is_hint = (outcome.step.action, outcome.step.variant) == ("bring free", "discover")
    return has_released and is_hint and found.fact == "is kept" and not found.ours


def _doubts_decline(found: Difference) -> bool:
    is_unproven = found.outcome.step.action == "decline" and "has dropped its identifier" in found.outcome.circumstances
    return is_unproven and found.fact == "is kept" and bool(found.ours)


DELIBERATE = (
    Deliberate("requests an address that it cannot have on its link", _is_early_refusal),
    Deliberate("an address that another device answers for", _avoids_duplicate),
    Deliberate("A relayed INFORM", _is_broadcast_inform_reply),
    Deliberate("renews an address outside the range of its class", _renews_outside_class_range),
    Deliberate("reserved address is in a block that no server has claimed", _has_interim_lease),
    Deliberate("with a running lease requests another free address", _keeps_running_lease),
    Deliberate("Less than a quarter of a range is free", _is_scarce),
    Deliberate("returns after its RELEASE and a restart", _has_forgotten),
    Deliberate("stops or starts sending a client identifier", _matches_hardware_address),
    Deliberate("Such a client declines its address", _doubts_decline),
    Deliberate("changes its hardware type", _ignores_hardware_type),
    Deliberate("has released its lease asks for another address", _prefers_last_address),
    Deliberate("An unknown client rebinds with option 54", _takes_rebind_for_selection),
)
