"""Compute the options and lease times that the imported DHCP server gives the clients of a subnet."""

from __future__ import annotations

from functools import partial
from itertools import combinations

from ..core.policy import OWN_OPTIONS
from .conditions import ALWAYS, NEVER, Atom, Condition, Test, all_of, constant, excludes, substitute
from .model import Host, ImportModel, Subnet
from .options import BROADCAST_ADDRESS, SUBNET_MASK
from .rules import (
    BOOT_FILE,
    DNS_DOMAIN,
    NEXT_SERVER,
    UNSET,
    AlwaysSend,
    Decisions,
    IncompleteAddresses,
    Key,
    Parameters,
    Suboption,
    collect,
    first_set,
    prune,
)  # fmt: skip


def resolve(condition: Condition, host: Host | None, pool: int | None = None) -> Condition:
    """Simplify a client match condition, given the client's reservation (or None) and the index of its pool."""

    def replace(atom: Atom) -> Condition:
        match atom.test:
            case Test.POOL:
                return constant(atom.field == pool)
            case Test.TAG:
                return constant(host is not None and atom.field in host.tags)
            case Test.KNOWN | Test.DECLARED if host is not None:
                return ALWAYS
            case Test.UNSUPPORTED:
                return NEVER
        return atom

    return substitute(condition, replace)


def derived_options(subnet: Subnet) -> dict[Key, bytes]:
    """Return the options that ddhcp derives from the subnet's prefix."""
    return {SUBNET_MASK: subnet.network.netmask.packed, BROADCAST_ADDRESS: subnet.network[-1].packed}


def evaluate(model: ImportModel, subnet: Subnet, host: Host | None = None) -> Parameters:
    """Return the options and lease times of an imported subnet, or of one reservation in it. Raises ValueError."""
    # ddhcp tries the ranges of classes before those of the subnet.
    pools = sorted(((at, x.condition) for at, x in enumerate(subnet.pools) if x.ranges), key=lambda x: x[1] == ALWAYS)
    reserved = host.address if host and host.address else None if pools else subnet.network[0]
    if reserved:
        pools = model.pools_of_reserved(subnet, reserved)
    usable = [(at, condition) for at, each in pools if (condition := resolve(each, host)) != NEVER]
    if not usable:
        return _in_pool(model, subnet, host, None)
    results = {at: _in_pool(model, subnet, host, at) for at, _ in usable}
    for (one, first), (other, second) in () if reserved else combinations(usable, 2):
        if results[one] != results[other] and not excludes(first, second):
            pool = subnet.pools[other]
            cause = "a client that may also use another range gets the options and lease time of that range"
            model.note(pool.location, "-".join(map(str, pool.ranges[0])), cause)
    usable[-1] = usable[-1][0], ALWAYS  # other clients get no address
    found: Parameters = {}
    for key in dict.fromkeys(key for each in results.values() for key in each):
        lists = [(condition, results[at].get(key, UNSET)) for at, condition in reversed(usable)]
        if all(decisions == lists[0][1] for _, decisions in lists):
            del lists[1:]
        found[key] = prune([(all_of(outer, inner), value) for outer, decisions in lists for inner, value in decisions])
    return found


def _in_pool(model: ImportModel, subnet: Subnet, host: Host | None, pool: int | None) -> Parameters:
    applied = set(map(id, subnet.scopes))
    scopes = [*subnet.scopes, *(scope for scope in (host.scopes if host else ()) if id(scope) not in applied)]
    simplify = partial(resolve, host=host, pool=pool)
    parameters = collect((rule for scope in scopes for rule in scope), simplify)
    model.derive(parameters)
    defaults: dict[Key, object] = {**derived_options(subnet)}
    if parameters.get(BOOT_FILE, UNSET) != UNSET:  # otherwise ddhcp would put its own address into siaddr
        defaults[NEXT_SERVER] = subnet.default_next_server or IncompleteAddresses()
    for key, value in defaults.items():
        parameters[key] = first_set(parameters.get(key, UNSET), ((ALWAYS, value),))
    if not model.ddns.enabled_at:
        parameters.pop(DNS_DOMAIN, None)
    found = {key: specialise(decisions, host) for key, decisions in parameters.items() if _is_sent(key, parameters)}
    return {key: decisions for key, decisions in found.items() if decisions != UNSET}


def specialise(decisions: Decisions, host: Host | None) -> Decisions:
    """Simplify an imported option's conditional values for the client with the reservation ``host``."""
    return prune([(resolve(condition, host), value) for condition, value in decisions]) if decisions[1:] else decisions


def _is_sent(key: Key, parameters: Parameters) -> bool:
    if isinstance(key, AlwaysSend):
        return _is_sent(key.code, parameters) and parameters.get(key.code, UNSET) != UNSET
    return not isinstance(key, Suboption) and key not in OWN_OPTIONS
