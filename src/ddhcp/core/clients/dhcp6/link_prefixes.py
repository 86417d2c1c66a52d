"""Track the prefixes of the client links. If a link has a subnet ``::/64``, derive a real subnet from each prefix."""

from __future__ import annotations

import logging
import math
from dataclasses import replace
from typing import Final

from ....dhcp6.constants import INFINITY
from ...events import ClientLink6
from ...ipv6.prefix import Prefix, followed_prefix, is_unique_local
from ...policy import Policy, Subnet6
from ...state.component import Component, State

MAX_IN_USE: Final = 4  # prefixes of one link; any host can advertise more
MAX_RETIRED: Final = 4  # likewise; the oldest is forgotten, and its addresses then get a lifetime of 0


class _OfLink:
    """The prefixes of one client link.

    ``in_use``: the preferred prefixes, unique local ones first. ``retired``: former ones, the latest last.
    """

    def __init__(self) -> None:
        self.in_use: list[Prefix] = []
        self.retired: list[Prefix] = []
        self.newest_first: list[Prefix] = []  # ``in_use`` by arrival, which later advertisements do not reorder
        self.ends: dict[Prefix, tuple[float, float]] = {}  # of those that it has: until when preferred, and valid


class LinkPrefixes(Component):
    """Knows the /64 prefixes of each client link. A link that is down keeps its prefixes, as it may only flap."""

    def __init__(self, state: State) -> None:
        super().__init__(state)
        self._links: dict[str, _OfLink] = {}

    def update(self, link: ClientLink6, now: float) -> bool:
        """Note the addresses of a link. Returns whether a prefix has come into use or gone out of it."""
        known = self._links.setdefault(link.name, _OfLink())
        known.ends = _ends_of(link)
        before = known.in_use
        preferred = [prefix for prefix, ends in known.ends.items() if ends[0] > now]
        chosen = sorted(preferred, key=lambda each: each not in before)[:MAX_IN_USE]
        known.in_use = sorted(chosen, key=lambda each: (not is_unique_local(each.first), each.first))
        # After a start all are new. Then the one that is still advertised is preferred for longest.
        arrived = sorted([each for each in chosen if each not in before], key=lambda each: -known.ends[each][0])
        known.newest_first = arrived + [each for each in known.newest_first if each in chosen]
        former = dict.fromkeys([*known.retired, *before, *(each for each in known.ends if each not in preferred)])
        retired = [each for each in former if each not in known.in_use][-MAX_RETIRED:]
        has_changed = known.in_use != before or retired != known.retired
        known.retired = retired
        if known.in_use != before and self._context.config.policy.follower(link.name) is not None:
            texts = [",".join(map(str, each)) or "none" for each in (known.in_use, before)]
            self._context.log(logging.INFO, "dhcp6-prefixes-changed", link=link.name, now=texts[0], before=texts[1])
        return has_changed

    def applied_to(self, policy: Policy) -> Policy:
        """Return a policy with the subnets that follow from the present prefixes, in place of any earlier ones."""
        written = [each for each in policy.subnets6 if not each.is_followed]
        derived: dict[Prefix, Subnet6] = {}
        for is_retired in (False, True) if policy.followed6 else ():
            for name in sorted(self._links):
                follower = policy.follower(name)
                known = self._links[name]
                prefixes = [x for x in (known.retired if is_retired else known.in_use) if x not in derived]
                free = [x for x in prefixes if not any(x.overlaps(each.network) for each in written)]
                for prefix in free if follower is not None else ():
                    assert follower is not None
                    has_pools = prefix == (free[-1] if is_retired else free[0]) and not (is_retired and known.in_use)
                    derived[prefix] = follower.with_prefix(prefix, name, has_pools=has_pools, is_retired=is_retired)
        subnets = _with_relative_pools([*written, *derived.values()])
        return policy if subnets == policy.subnets6 else replace(policy, subnets6=subnets)

    def age_rank(self, address: int) -> int:
        """Return 0 for an address or delegation of its link's newest prefix, and more for each older prefix."""
        slots = self._leases.plan.slots
        subnet = slots.source_of(address) if slots is not None else None
        known = self._links.get(subnet.interface) if subnet is not None else None
        if subnet is None or known is None or subnet.network not in known.newest_first:
            return MAX_IN_USE
        return known.newest_first.index(subnet.network)

    def lifetimes_s(self, address: int, now: float) -> tuple[int, int] | None:
        """Return for how long the followed prefix of an address is preferred and valid; None if it is in none."""
        slots = self._leases.plan.slots
        subnet = slots.source_of(address) if slots is not None else None
        if subnet is None or not subnet.is_followed:
            return None
        known = self._links.get(subnet.interface)
        preferred_until, valid_until = known.ends.get(subnet.network, (now, now)) if known is not None else (now, now)
        return _seconds(preferred_until - now), _seconds(valid_until - now)


def _with_relative_pools(subnets: list[Subnet6]) -> tuple[Subnet6, ...]:
    """Add its relative pools to the prefix pools of each subnet that is not retired.

    Where pools overlap, the lowest subnet wins, so that all servers choose the same pool.
    """
    taken = [pool.prefix for subnet in subnets for pool in subnet.prefix_pools]
    for number in sorted(range(len(subnets)), key=lambda each: subnets[each].network.first):
        for pool in () if subnets[number].is_retired else subnets[number].relative_pools:
            if not any(pool.prefix.overlaps(each) for each in taken):
                taken.append(pool.prefix)
                subnets[number] = replace(subnets[number], prefix_pools=(*subnets[number].prefix_pools, pool))
    return tuple(subnets)


def _seconds(left_s: float) -> int:
    return INFINITY if left_s >= INFINITY else max(0, int(left_s))


def _ends_of(link: ClientLink6) -> dict[Prefix, tuple[float, float]]:
    """Return until when each /64 of a link is preferred and valid: as long as any of this node's addresses in it."""
    limits = {address: (preferred_until, valid_until) for address, preferred_until, valid_until in link.lifetimes}
    found: dict[Prefix, tuple[float, float]] = {}
    for address, length in link.addresses:
        if (prefix := followed_prefix(address, length)) is not None:
            own = limits.get(address, (math.inf, math.inf))
            others = found.get(prefix, own)
            found[prefix] = max(own[0], others[0]), max(own[1], others[1])
    return found
