"""Warn of the parts of an edit that cannot take effect yet, and of what a missing partner may do meanwhile.

Example: a newly reserved address is still leased to another client, so its host has to wait. The warning is derived by
comparing two configurations, so it is the same for every way to edit, and for a preview.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping
from dataclasses import dataclass
from functools import reduce
from itertools import islice
from operator import or_
from typing import Final

from ...control_protocol import commands
from ...core import Node, Pool
from ...core.address_set import AddressSet
from ...core.authority.partners import STOPPED
from ...core.authority.waits import ENDED, REASONS
from ...core.inspection.forecast import Forecast
from ...core.policy import Policy, Reservation
from ...core.pool import FIRST_SLOT
from ...core.state.address_plan import AddressPlan
from ...core.views import ReplicaPeerView
from ...primitives.identifiers import Address, ScopeNumber
from ..health.occurrences import counted, listed
from ..health.redundancy import label, labels
from ..health.remedies import Remedy
from ..health.waits import advice, describe_waits, running_waits
from ..rows import address_text, leased_text
from .applied_config import AppliedConfig

MAX_FORECASTS: Final = 2000  # new reservations of one edit; each takes time in the main loop


@dataclass(frozen=True, slots=True)
class Effects:
    """The parts of an edit that may depend on other servers."""

    reserved: Mapping[Address, Reservation]  # the addresses that are newly reserved, or for another host
    ends_reservation: bool
    changes_prefix_length: bool
    raises_times: bool
    added: AddressSet  # to the ranges


def effects_of(before: AppliedConfig, after: AppliedConfig) -> Effects:
    """Compare the configurations before and after an edit. Safe in a thread."""
    addresses = sorted(after.policy.hosts.edited_addresses(before.policy.hosts))
    old = _hosts(before.policy, addresses)
    new = _hosts(after.policy, addresses)
    edited = {address: host for address, host in new.items() if old.get(address) is not host}
    reserved = {x: host for x, host in edited.items() if x not in old or old[x].fingerprint() != host.fingerprint()}
    raises_times = after.config.lead_time_s > before.config.lead_time_s
    added = AddressSet()
    # Most edits change one reservation, and need no address plans.
    if not after.policy.differs_only_in_plain_hosts(before.policy) or _bounds(before) != _bounds(after):
        old_terms = _terms(before)  # partners store a term for a subnet without ranges too
        known_s = max(old_terms.values(), default=0)
        in_use = [x for x in after.plan.scope_numbers if after.plan.size_of(x)]
        raises_times |= any(_term_s(after, x) > old_terms.get(_network(after.plan, x), known_s) for x in in_use)
        raises_times |= any(_outlasts(host, old.get(x), x, after) for x, host in edited.items())
        added = _added(before.plan, after.plan)
    return Effects(
        reserved=reserved,
        ends_reservation=not old.keys() <= new.keys() or not old.keys().isdisjoint(reserved),
        changes_prefix_length=_changes_prefix_length(before.policy, after.policy),
        raises_times=raises_times,
        added=added,
    )


def _hosts(policy: Policy, addresses: list[Address]) -> Mapping[Address, Reservation]:
    """Return the reservations of these IPv4 addresses, and those of all IPv6 addresses and prefixes (by slot)."""
    by_address = policy.hosts.by_address
    found = {address: by_address[address] for address in addresses if address in by_address}
    return found if policy.slots is None else found | policy.slots.reserved


def _bounds(applied: AppliedConfig) -> tuple[Pool, int]:
    """Return what decides ranges and lease times besides the policy."""
    return applied.config.pool, applied.config.lease_time_s


def _term_s(applied: AppliedConfig, scope: ScopeNumber) -> int:
    return applied.plan.longest_lease_s(scope, applied.config.lease_time_s)


def _terms(applied: AppliedConfig) -> dict[object, int]:
    """Return the longest dynamic lease of each subnet."""
    plan = applied.plan
    # Where scopes share a network, one with addresses decides, as in the core.
    scopes = sorted(plan.scope_numbers, key=lambda x: (plan.size_of(x) > 0, _term_s(applied, x)))
    return {_network(plan, x): _term_s(applied, x) for x in scopes}


def _network(plan: AddressPlan, scope: ScopeNumber) -> object:
    return plan.network6_of(scope) or plan.network_of(scope)


def _outlasts(host: Reservation, former: Reservation | None, address: Address, applied: AppliedConfig) -> bool:
    """Return whether a reservation inside a range gets a longer lease time than it had, and than its subnet has."""
    lease_s = host.profile.lease_time_s
    if not lease_s or (scope := applied.plan.scope_at(address)) is None or not applied.plan.is_in_ranges(address):
        return False
    former_s = 0 if former is None else former.profile.lease_time_s or 0
    return lease_s > max(former_s, _term_s(applied, scope))


def _added(before: AddressPlan, after: AddressPlan) -> AddressSet:
    known = AddressSet(span for scope in before.scope_numbers for span in before.dynamic_spans(scope))
    spans = (span for scope in after.scope_numbers for span in after.dynamic_spans(scope))
    return AddressSet(gap for span in spans for gap in known.gaps(*span))


def _changes_prefix_length(before: Policy, after: Policy) -> bool:
    """Return whether a new prefix pool overlaps a former one with another delegated length."""
    old, new = ({pool for subnet in each.subnets6 for pool in subnet.prefix_pools} for each in (before, after))
    return any(x.length != y.length and x.prefix.overlaps(y.prefix) for x in old - new for y in new - old)


def edit_warning(node: Node, effects: Effects, silent: Container[str | None], now: float) -> str:
    """Return the field ``warning`` of an edit's reply; empty if the whole edit takes effect at once.

    ``silent``: the addresses of the servers that have not confirmed the edit. They may have failed although they still
    count as up, since failure detection takes longer than the confirmation.
    """
    partners = [peer for peer in node.inspect.known_peers(now) if peer.is_partner]
    absent = [peer for peer in partners if peer.state != "up"]
    doubted = [peer for peer in partners if peer.state == "up" and address_text(peer.address) in silent]
    found = list(_reservations(node, effects.reserved, now))
    if effects.added.spans:
        found += _new_ranges(node, effects.added, now)
    if absent and effects.raises_times:
        found.append(_raised_times(absent))
    if absent and (effects.changes_prefix_length or effects.ends_reservation):
        missed = "length of prefixes" if effects.changes_prefix_length else "reservations"
        found.append(
            f"{labels(absent)} will go by the earlier {missed} until contact returns, and may lease an address "
            "twice. Do not let it serve without this server."
        )
    if doubted and (effects.reserved or effects.added.spans or effects.raises_times):
        found.append(
            f"{labels(doubted)} may just have failed, and part of this change may then have to wait. "
            "`ddhcpctl status` shows that within seconds, with the command that helps."
        )
    return " ".join([*found, *_kept_by_stopped(node, effects.reserved, absent)])


def release_warning(node: Node, address: Address, now: float) -> str:
    """Return the field ``warning`` for the release of an address; empty if that frees the address at once."""
    if not (forecast := node.inspect.forecast.of_release(address, now)):
        return ""
    name = leased_text(node.inspect, address)
    return f"The release does not free {name} yet. {advice(node.inspect, forecast, [name], now)}"


def _reservations(node: Node, reserved: Mapping[Address, Reservation], now: float) -> Iterator[str]:
    """Describe the reservations whose hosts must wait for their address: first those that need ``release``."""
    inspect = node.inspect
    examined = islice(reserved.items(), MAX_FORECASTS)
    delayed = {x: found for x, host in examined if (found := inspect.forecast.of_reservation(x, host, now))}
    for needs_release in (True, False):
        addresses = sorted(x for x, found in delayed.items() if found.needs_release is needs_release)
        if not addresses:
            continue
        names = [leased_text(inspect, address) for address in addresses]
        whose = "its host" if len(names) == 1 else "their hosts"
        yield f"{listed(names)} cannot go to {whose} yet; {_substitutes(node, addresses)}."
        if not needs_release:
            yield from running_waits(inspect, max(addresses, key=lambda x: delayed[x].wait_s), now)
        yield advice(inspect, reduce(or_, (delayed[x] for x in addresses)), names, now)
    if delayed and len(reserved) > MAX_FORECASTS:
        rest = counted(len(reserved) - MAX_FORECASTS, "further reservation")
        yield f"The same may apply to {rest}; see `ddhcpctl explain ADDRESS`."


def _substitutes(node: Node, reserved: list[Address]) -> str:
    """Say what hosts get in place of their reserved addresses."""
    if any(address >= FIRST_SLOT for address in reserved):
        return "dynamic addresses stand in meanwhile, if the subnet has any"
    if all(map(node.subnets.has_ranges_beside, reserved)):
        return "dynamic addresses stand in meanwhile"
    return "a reservations-only subnet has no dynamic address to offer meanwhile"


def _new_ranges(node: Node, added: AddressSet, now: float) -> Iterator[str]:
    inspect = node.inspect
    waits = [wait for wait in inspect.waits.all(now) if REASONS[wait.reason].addresses != ENDED]
    if forecast := inspect.forecast.of_new_range(added, now) | Forecast(wait_s=waits[0].ends_s if waits else 0.0):
        yield "Some or all of the new addresses may be unusable for now."
        if waits:
            yield describe_waits(waits[:1])
        yield advice(inspect, forecast, [], now)


def _raised_times(absent: list[ReplicaPeerView]) -> str:
    text = (
        f"Lease and lead times stay within those that {labels(absent)} has acknowledged, until it is back or retired."
    )
    if any(peer.is_running for peer in absent):
        return text
    lines = " and ".join(f"`{Remedy(commands.RETIRE, label(peer))}`" for peer in absent)
    return f"{text} If it will never return, run {lines}; the longer time then applies from each next renewal."


def _kept_by_stopped(
    node: Node, reserved: Mapping[Address, Reservation], absent: list[ReplicaPeerView]
) -> Iterator[str]:
    """Warn if a stopped partner has kept an address that is reserved now."""
    for peer in (each for each in absent if each.phase == STOPPED.name):
        if kept := [leased_text(node.inspect, x) for x in reserved if node.inspect.allocator(x) == peer.address]:
            yield (
                f"{label(peer)} is stopped, and takes {listed(kept)} for free. It may lease such an address if it "
                "starts without contact to this server. An address outside the ranges is always safe."
            )
