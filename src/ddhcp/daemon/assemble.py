"""From settings to what the core is told."""

from __future__ import annotations

import ipaddress
import re
import socket
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from ..core import ConfigError, NodeConfig, Pool, PoolError
from ..core import config as defaults
from ..core.pool import MIN_PREFIX_LEN
from ..errors import StartError
from ..settings import Settings, blaming, dhcp, names, refuse, schema
from ..settings.policy import make_policy, pool_problems
from ..settings.routers import router_problems
from ..swarm import MAX_NAME_BYTES
from .hooks import parse_command
from .links.interfaces import Interface
from .process.swarm_keys import KeySource, load_keys

UNNUMBERED = 31  # a prefix of this length or longer is an address without a network of clients


def make_pool(network: ipaddress.IPv4Network, block_bits: int) -> Pool:
    """The pool that ``network`` makes with blocks of 2^``block_bits`` addresses. Raises :class:`StartError`."""
    try:
        return Pool(int(network.network_address), network.prefixlen, 1 << block_bits)
    except PoolError as error:
        raise StartError(f"{error}; change -N or -b (network or block-bits in the file)") from None


def key_source(settings: Settings) -> KeySource | None:
    """What reads the swarm's keys, None if there are to be none. It raises :class:`StartError`."""
    path = settings[schema.KEY_FILE]
    if path is None:
        return None
    load = partial(load_keys, Path(path), is_mixed=settings[schema.KEY_MODE] == "mixed")
    return partial(blaming, settings, schema.KEY_FILE, load)


def hook_command(settings: Settings) -> list[str] | None:
    """The hook as an argument vector, None if there is none. Raises :class:`StartError`."""
    hook = settings[schema.HOOK]
    return blaming(settings, schema.HOOK, lambda: parse_command(hook)) if hook is not None else None


def node_name(settings: Settings) -> str:
    """What the node is called: as configured, else as its machine is, with what no name may have replaced."""
    return settings[schema.NODE_NAME] or re.sub(r"[^A-Za-z0-9._-]", "-", socket.gethostname())[:MAX_NAME_BYTES]


def pool_network(settings: Settings, clients: Sequence[Interface]) -> ipaddress.IPv4Network:
    """The pool: as configured, else the network of the first client interface, else (without any) the classic one."""
    network = settings[schema.NETWORK_SETTING]
    if network is not None:
        return network
    if clients and clients[0].ipv4 is not None:
        return ipaddress.IPv4Network(clients[0].ipv4, strict=False)
    return ipaddress.IPv4Network((defaults.DEFAULT_PREFIX, defaults.DEFAULT_PREFIX_LEN))


def _client_networks(
    settings: Settings, pool: ipaddress.IPv4Network, clients: Sequence[Interface]
) -> list[ipaddress.IPv4Network]:
    """All networks that clients are in: those of the interfaces, the subnets, and the pool if relays serve it whole."""
    found = [
        ipaddress.IPv4Network(address, strict=False)
        for interface in clients
        for address in ((interface.ipv4,) if interface.ipv4 is not None else ()) + interface.more_ipv4
    ]
    found += [network for entry in settings.all_of(dhcp.SUBNET) if (network := entry.get(dhcp.SUBNET_NETWORK))]
    is_numbered = all(network.prefixlen < UNNUMBERED for network in found)
    return [*found, pool] if settings[dhcp.RELAYS] or not clients or not is_numbered else found


def node_config(
    settings: Settings, network: ipaddress.IPv4Network, clients: Sequence[Interface] | None = None
) -> NodeConfig:
    """What a node with the pool ``network`` is told. ``clients``: the client interfaces, None if they are not known.
    Raises :class:`StartError`."""
    pool = make_pool(network, settings[schema.BLOCK_BITS])
    try:
        policy = make_policy(settings)
    except ConfigError as error:
        raise StartError(str(error)) from None
    problems = pool_problems(settings, policy, pool)
    if clients is not None:
        problems += router_problems(settings, _client_networks(settings, network, clients))
    refuse(settings, problems)
    try:
        return NodeConfig(
            pool=pool,
            block_timeout_s=settings[schema.BLOCK_TIMEOUT],
            tentative_timeout_s=settings[schema.TENTATIVE_TIMEOUT],
            spare_leases=settings[schema.SPARE_LEASES],
            needless_timeout_s=settings[schema.NEEDLESS_TIMEOUT],
            learning_phase=settings[schema.LEARNING_PHASE] and not settings[schema.REGISTRY_ENDPOINTS],
            has_registry=bool(settings[schema.REGISTRY_ENDPOINTS]),
            prefer_availability=settings[schema.PREFER_AVAILABILITY],
            max_new_blocks_per_min=settings[schema.MAX_NEW_BLOCKS],
            lease_time_s=settings[dhcp.LEASE_TIME_OF_ALL],
            fqdn_policy=names.fqdn_policy(settings),
            options=names.global_options(settings),
            serves_clients=bool(settings[schema.CLIENT_INTERFACES]),
            renewal_slack_s=settings[schema.RENEWAL_SLACK],
            policy=policy,
            replicas=settings[schema.REPLICAS],
            replicas_before_ack=settings[schema.REPLICAS_BEFORE_ACK],
        )
    except ConfigError as error:
        raise StartError(str(error)) from None


@dataclass(frozen=True, slots=True)
class Misfit:
    """A client interface whose network does not fit the pool: what the log says of it, and what a person is told."""

    event: str
    fields: dict[str, object]
    text: str


def misfits(config: NodeConfig, clients: Sequence[Interface]) -> list[Misfit]:
    """The interfaces on which clients get no address of the network that they are in."""
    policy, found = config.policy, []
    pool = ipaddress.IPv4Network((config.pool.prefix, config.pool.prefix_len))
    subnets = [ipaddress.IPv4Network((each.network.prefix, each.network.prefix_len)) for each in policy.subnets]
    has_relays = bool(policy.relays) or any(subnet.relays for subnet in policy.subnets)
    for interface in clients:
        if interface.ipv4 is None or any(subnet.interface == interface.name for subnet in policy.subnets):
            continue
        networks = [ipaddress.IPv4Network(each, strict=False) for each in (interface.ipv4, *interface.more_ipv4)]
        network = next(filter(pool.overlaps, networks), networks[0])
        fields: dict[str, object] = {"interface": interface.name, "network": str(network)}
        is_small = network.prefixlen < UNNUMBERED and network.num_addresses < config.pool.block_size
        if not network.overlaps(pool) and not has_relays:
            text = f"{interface.name} is in {network}, which has no address of the pool {pool}{_both(network, pool)}"
            found.append(Misfit("pool-elsewhere", fields | {"pool": str(pool)}, text))
        elif network.overlaps(pool) and is_small and not any(map(network.overlaps, subnets)):
            text = f"{interface.name} is in {network}, smaller than a block, so its clients get addresses of {pool}; "
            text += f"set block-bits = {network.num_addresses.bit_length() - 1}"
            found.append(Misfit("network-too-small", fields | {"block_size": config.pool.block_size}, text))
    return found


def _both(network: ipaddress.IPv4Network, pool: ipaddress.IPv4Network) -> str:
    """The pool that has room for another network as well, if it is not too large."""
    while not network.subnet_of(pool) and pool.prefixlen > MIN_PREFIX_LEN:
        pool = pool.supernet()
    return f'; network = "{pool}" has both' if network.subnet_of(pool) else ""
