"""Find the prefix pools that do not fit the prefixes which their subnet follows."""

from __future__ import annotations

from collections.abc import Iterator

from ..ipv6.prefix import BITS, Prefix, is_unique_local
from ..policy import Policy, PrefixPool, Subnet6

SITE_LENGTH = 48  # a smaller pool is taken for a part of the site's prefix; another may be routed on its own


def prefix_pool_faults(policy: Policy) -> list[str]:
    """Describe written-out pools whose prefix is gone, and relative ones that delegate nothing."""
    return [text for follower in policy.followed6 if follower.prefix_pools for text in _faults(follower, policy)]


def _faults(follower: Subnet6, policy: Policy) -> Iterator[str]:
    link = follower.interface
    derived = [each for each in policy.subnets6 if each.is_followed and each.interface == link]
    provided = [each for each in derived if not is_unique_local(each.network.first)]
    in_use = [each.network for each in provided if not each.is_retired]
    retired = [each.network for each in provided if each.is_retired]
    active = [pool for each in derived for pool in each.prefix_pools]
    for pool in follower.prefix_pools if derived else ():  # a link without any prefix has a finding of its own
        which = f"Prefix pool {pool.prefix} on {link}"
        if not pool.within:
            if _is_lost(pool, in_use, retired):
                yield (
                    f"{which} does not belong to the link's present prefix ({', '.join(map(str, in_use)) or 'none'}), "
                    'so routers may get dead prefixes. To follow the provider, write it as in prefix = "::/56". If the '
                    "pool is routed here on its own, write out the subnet's network."
                )
        elif not in_use:
            yield f"{which} is empty: the link has no global prefix. Check the uplink, or write out a local pool."
        elif not any(pool.beside(each) in active for each in in_use):
            yield f"{which} is unused: {pool.beside(in_use[0]).prefix} overlaps another pool. Give each its own part."


def _is_lost(pool: PrefixPool, in_use: list[Prefix], retired: list[Prefix]) -> bool:
    """Return whether a pool seems to belong to a prefix that the link no longer has.

    That is so if the pool shares more leading bits with a former prefix than with a present one. A restart forgets the
    former prefixes, so a pool in another site counts too.
    """
    if is_unique_local(pool.prefix.first):
        return False
    now = _shared_bits(pool.prefix, in_use)
    before = _shared_bits(pool.prefix, retired)
    if before > now and before >= min(SITE_LENGTH, pool.prefix.length):
        return True
    return bool(in_use) and now < SITE_LENGTH < pool.prefix.length


def _shared_bits(prefix: Prefix, others: list[Prefix]) -> int:
    return max((min(prefix.length, BITS - (prefix.first ^ each.first).bit_length()) for each in others), default=0)
