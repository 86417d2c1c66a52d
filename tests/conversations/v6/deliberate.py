"""Where ddhcp differs from Kea's DHCPv6 server on purpose."""

from conversations.comparison import Deliberate, Difference
from ddhcp.core.clients.dhcp6.retries import RETRIES_PER_T1, UNSERVED_RETRY_S, WITHDRAWN_RETRY_S

_INTERIM_S = 120


def _kind(found: Difference) -> str:
    """Return the type of the message that the step began with."""
    return found.outcome.trace[1].split()[0]


def _ia(found: Difference) -> str:
    """Return the name of the IA that a fact is about, or ""."""
    return " ".join(found.fact.split()[:2]) if found.fact.startswith("IA_") else ""


def _is_silent_on_unknown_link(found: Difference) -> bool:
    return found.outcome.step.action == "visit unknown link" and (found.fact, found.ours) == ("answer", "none")


def _reports_success(found: Difference) -> bool:
    return _kind(found) in ("RELEASE", "DECLINE") and (found.fact, found.ours) == ("status", "Success")


def _is_not_on_link(found: Difference) -> bool:
    is_foreign = f"{_ia(found)} names foreign" in found.outcome.situation
    return _kind(found) == "REQUEST" and is_foreign and found.outcome.facts.get(f"{_ia(found)} status") == "NotOnLink"


def _withdraws_without_status(found: Difference) -> bool:
    is_unserved = found.fact.endswith(" status") and found.theirs in ("NoAddrsAvail", "NoPrefixAvail")
    return is_unserved and found.ours == "none" and found.outcome.facts.get(f"{_ia(found)} withdraws") is True


def _follows_length_hint(found: Difference) -> bool:
    def without_lengths(kinds: list[str]) -> list[str]:
        return [each.partition(" /")[0] for each in kinds]

    is_prefix = found.fact == "ends with" or found.fact.endswith(" gets")
    can_choose = "hints at a length" in found.outcome.circumstances
    return is_prefix and can_choose and without_lengths(found.ours) == without_lengths(found.theirs)


def _has_new_lifetimes(found: Difference) -> bool:
    is_edited = "lease time was edited" in found.outcome.circumstances
    return is_edited and _kind(found) in ("SOLICIT", "REQUEST") and found.fact.endswith((" lifetimes", " timers"))


def _has_waited(found: Difference) -> bool:
    is_time = found.fact.endswith((" lifetimes", " timers"))
    return is_time and all(0 <= theirs - ours <= 3 for ours, theirs in zip(found.ours, found.theirs, strict=True))


def _drops_inform_with_ia(found: Difference) -> bool:
    return found.outcome.step.variant == "with an IA" and (found.fact, found.ours) == ("answer", "none")


def _is_without_lease(found: Difference) -> bool:
    has_lease = any(value for fact, value in found.outcome.facts.items() if fact.endswith(" gets"))
    is_advertised = found.outcome.step.action == "solicit without IA" and found.fact in ("answer", "option 14")
    return not has_lease and (found.fact == "has an FQDN" or is_advertised)


def _moves_to_reservation_later(found: Difference) -> bool:
    facts = found.outcome.facts
    is_interim = any(fact.endswith(" lifetimes") and value[1] == _INTERIM_S for fact, value in facts.items())
    is_staying = is_interim or (_kind(found) == "REQUEST" and "reserved" not in facts.get(f"{_ia(found)} gets", ""))
    return "has a reservation" in found.outcome.circumstances and is_staying and _is_about_leases(found)


def _is_about_leases(found: Difference) -> bool:
    return bool(_ia(found)) or found.fact == "ends with"


def _leaves_it_to_partner(found: Difference) -> bool:
    is_empty = found.outcome.facts.get(f"{_ia(found)} gets") == [] or found.fact == "IAs"
    return "has a partner" in found.outcome.circumstances and _kind(found) == "REBIND" and is_empty


def _prefers_last_address(found: Difference) -> bool:
    is_hint = found.outcome.step.action == "bring free" and found.fact.endswith(" keeps") and not found.ours
    return is_hint and "has released" in found.outcome.circumstances


def _withholds_rapid_commit(found: Difference) -> bool:
    is_advertised = found.outcome.facts["answer"] == "ADVERTISE" and found.fact in ("answer", "option 14")
    return is_advertised and {"has a partner", "is first on its link"} <= found.outcome.circumstances


def _asks_again_soon(found: Difference) -> bool:
    lacks_one = any(fact.endswith(" gets") and not value for fact, value in found.outcome.facts.items())
    if not lacks_one or not found.fact.endswith(" timers"):
        return False
    longest_s = max(UNSERVED_RETRY_S, found.theirs[0] // RETRIES_PER_T1)
    return WITHDRAWN_RETRY_S <= found.ours[0] <= longest_s and 0 <= found.theirs[1] - found.ours[1] <= 3


def _confirms_withdrawal(found: Difference) -> bool:
    withdraws = any(fact.endswith(" withdraws") and value for fact, value in found.outcome.facts.items())
    if not withdraws or not found.fact.endswith(" timers"):
        return False
    return found.ours[0] == WITHDRAWN_RETRY_S and 0 <= found.theirs[1] - found.ours[1] <= 3


DELIBERATE = (
    Deliberate("A Reply withdraws a running lease", _confirms_withdrawal),
    Deliberate("One IA of a Reply gets nothing from its pool", _asks_again_soon),
    Deliberate("The first client of a relayed subnet asks a pair for Rapid Commit", _withholds_rapid_commit),
    Deliberate("A client that has released a lease hints at another", _prefers_last_address),
    Deliberate("An Information-request contains an IA", _drops_inform_with_ia),
    Deliberate("A client gets no lease", _is_without_lease),
    Deliberate("A client with a dynamic lease gets a reservation", _moves_to_reservation_later),
    Deliberate("A Rebind needs a new lease", _leaves_it_to_partner),
    Deliberate("A relay agent forwards from a link without a subnet", _is_silent_on_unknown_link),
    Deliberate("The status of a whole Release or Decline", _reports_success),
    Deliberate("A Request names an address of another link", _is_not_on_link),
    Deliberate("A lease is withdrawn, and no other is free", _withdraws_without_status),
    Deliberate("A client names a prefix length", _follows_length_hint),
    Deliberate("A client solicits or requests its lease after an edit", _has_new_lifetimes),
    Deliberate("A Reply has waited for another IA", _has_waited),
)
