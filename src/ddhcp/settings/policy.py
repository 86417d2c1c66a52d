"""Build and validate the core's DHCP policy from the settings."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from ipaddress import IPv4Address, IPv4Network
from typing import TypeVar

from ..core import policy as core
from ..core.errors import ConfigError
from ..core.pool import Pool
from ..dhcp.constants import OPT_SERVER_ID
from . import dhcp
from .addresses import AddressRange
from .option_match import conditions
from .setting import Entries, Entry, Problem, Setting, Settings
from .value_types import did_you_mean

T = TypeVar("T")


class _BuiltReservations:
    """Keeps the reservations of the last policy, so that a change to one of thousands builds only that one.

    An unchanged entry has the same ``values`` object. Threads may overlap: a lost round only costs time.
    """

    def __init__(self) -> None:
        self._by_id: dict[int, tuple[object, core.Reservation]] = {}  # holding the values keeps their id in use

    def next_round(self) -> Callable[[Entry], core.Reservation]:
        """Return the function that builds the reservations of one policy."""
        earlier = self._by_id
        current = self._by_id = {}

        def build(entry: Entry) -> core.Reservation:
            built = current[id(entry.values)] = earlier.get(id(entry.values)) or (entry.values, _reservation(entry))
            return built[1]

        return build


_BUILT = _BuiltReservations()


def make_policy(settings: Settings) -> core.Policy:
    """Build the DHCP policy. Raises :class:`~ddhcp.core.errors.ConfigError` for invalid settings."""
    policy, problems = _read(settings)
    if policy is None:
        raise ConfigError(str(problems[0]))
    return policy


def policy_problems(settings: Settings) -> list[Problem]:
    """Validate the DHCP policy, attributing each error to its TOML table."""
    return _read(settings)[1]


def pool_problems(
    settings: Settings, policy: core.Policy, pool: Pool, links: Iterable[IPv4Network] | None
) -> list[Problem]:
    """Find reservations, subnets and ranges that do not fit the address pool.

    ``links``: the networks of the client interfaces, or None if some are unknown.
    """
    tables = {"reservations": dhcp.RESERVATION, "classes": dhcp.CLASS, "subnets": dhcp.SUBNET}
    return [
        Problem(reason, settings.all_of(tables[field])[position].place if field in tables else dhcp.RANGES.place)
        for field, position, reason in policy.misfits(pool, _networks(links) if links is not None else None)
    ]


def _read(settings: Settings) -> tuple[core.Policy | None, list[Problem]]:
    problems: list[Problem] = []

    def all_of(entries: Entries, make: Callable[[Entry], T]) -> tuple[T, ...]:
        made = []
        for entry in settings.all_of(entries):
            try:
                made.append(make(entry))
            except ConfigError as error:
                problems.append(Problem(str(error), entry.place))
        return tuple(made)

    reservations = all_of(dhcp.RESERVATION, _BUILT.next_round())
    assigned = {name for host in reservations for name in host.classes}
    classes = all_of(dhcp.CLASS, lambda entry: _class(entry, assigned))
    subnets = all_of(dhcp.SUBNET, _subnet)
    problems += _duplicates(settings) + _overlapping(settings) + _unknown_classes(settings)
    if problems:
        return None, problems
    try:
        return core.Policy(
            everyone=_global_profile(settings),
            reservations=reservations,
            classes=classes,
            subnets=subnets,
            denied=frozenset(settings[dhcp.DENY]),
            relays=_networks(settings[dhcp.RELAYS]),
            relay_interfaces=settings[dhcp.RELAY_INTERFACES],
            ranges=_ranges(settings[dhcp.RANGES]),
            ignore_client_id=settings[dhcp.IGNORE_CLIENT_ID],
            echo_client_id=settings[dhcp.ECHO_CLIENT_ID],
            authoritative=settings[dhcp.AUTHORITATIVE],
            rapid_commit=settings[dhcp.RAPID_COMMIT],
            trusts_option_82=settings[dhcp.TRUST_OPTION_82],
            subnet_selection=settings[dhcp.SUBNET_SELECTION],
            leasequery_sources=_networks(settings[dhcp.LEASEQUERY_SOURCES]),
            conflicts=core.Conflicts(
                probe=core.Probe(settings[dhcp.PROBE]),
                probe_timeout_s=settings[dhcp.PROBE_TIMEOUT],
                probes_per_s=settings[dhcp.PROBES_PER_SECOND],
                probation_s=settings[dhcp.PROBATION],
                declines_per_client=settings[dhcp.DECLINES_PER_CLIENT],
                max_declined_share=settings[dhcp.MAX_DECLINED_SHARE],
            ),
            limits=core.Limits(**{name: settings[setting] for name, setting in dhcp.LIMITS.items()}),  # type: ignore[arg-type]
        ), []
    except ConfigError as error:
        return None, [Problem(str(error), ("dhcp",))]


def _duplicates(settings: Settings) -> list[Problem]:
    """Find duplicate class and subnet names, and duplicate reservation identifiers within a subnet."""
    problems: list[Problem] = []
    networks = [network for entry in settings.all_of(dhcp.SUBNET) if (network := entry.get(dhcp.SUBNET_NETWORK))]
    subnet_at = core.finder([_network(network) for network in networks])
    unique: tuple[tuple[Entries, Setting[object]], ...] = (
        (dhcp.RESERVATION, dhcp.HOST_MAC), (dhcp.RESERVATION, dhcp.HOST_CLIENT_ID), (dhcp.RESERVATION, dhcp.HOST_DUID),
        (dhcp.RESERVATION, dhcp.HOST_CALLED), (dhcp.RESERVATION, dhcp.HOST_ADDRESS), (dhcp.CLASS, dhcp.CLASS_NAME),
        (dhcp.SUBNET, dhcp.NAME),
    )  # fmt: skip
    for entries, setting in unique:
        seen: dict[object, Entry] = {}
        name = setting.name
        for entry in settings.all_of(entries):
            if not (given := entry.values.get(name)):
                continue
            address = entry.get(dhcp.HOST_ADDRESS) if isinstance(given, tuple) else None
            subnet: object = subnet_at(int(address)) if address is not None else None
            if subnet is None and isinstance(given, tuple):
                subnet = entry.get(dhcp.IN_SUBNETS)
            for value in given if isinstance(given, tuple) else (given,):
                key = (subnet, value.lower() if isinstance(value, str) and setting is dhcp.HOST_CALLED else value)
                other = seen.setdefault(key, entry)
                if other is not entry:
                    text = value.hex(":") if isinstance(value, bytes) else str(value)
                    reason = f"{text} is already used by {entries.name}[{int(other.place[-1]) + 1}]"
                    problems.append(Problem(reason, (*entry.place, setting.name)))
    return problems


def _unknown_classes(settings: Settings) -> list[Problem]:
    """Find references to client classes that are not defined earlier in the configuration."""
    problems: list[Problem] = []
    known = [core.KNOWN]

    def require(entry: Entry, *given: Setting[tuple[str, ...]]) -> None:
        for setting in given:
            for name in entry.get(setting):
                if name not in known:
                    hint = did_you_mean(name, known) or f"; there are {', '.join(known)}"
                    problems.append(
                        Problem(f"no class {name} is defined before this{hint}", (*entry.place, setting.name))
                    )

    for entry in settings.all_of(dhcp.CLASS):
        require(entry, dhcp.ANY_OF, dhcp.ALL_OF, dhcp.NONE_OF)
        known.append(entry.get(dhcp.CLASS_NAME))
    for entry in settings.all_of(dhcp.SUBNET):
        require(entry, dhcp.SUBNET_ONLY)
    for entry in settings.all_of(dhcp.RESERVATION):
        require(entry, dhcp.HOST_CLASSES)
    return problems


def _overlapping(settings: Settings) -> list[Problem]:
    """Find overlapping subnets, and report the later one in the file."""
    problems: list[Problem] = []
    outer: tuple[IPv4Network, Entry] | None = None
    found = [(network, entry) for entry in settings.all_of(dhcp.SUBNET) if (network := entry.get(dhcp.SUBNET_NETWORK))]
    for each in sorted(found, key=lambda pair: pair[0]):  # supernets sort first
        if outer is None or not each[0].subnet_of(outer[0]):
            outer = each
            continue
        (first, earlier), (second, later) = sorted((outer, each), key=lambda pair: pair[1].place)
        reason = f"{second} overlaps {first} of subnet[{int(earlier.place[-1]) + 1}]"
        problems.append(Problem(reason, (*later.place, dhcp.SUBNET_NETWORK.name)))
    return problems


# --- profiles ---------------------------------------------------------------------------------------


def _profile(entry: Entry) -> core.Profile:
    lease_s = entry.get(dhcp.LEASE_TIME) if entry.has(dhcp.LEASE_TIME) else None
    return _make_profile(lambda setting: entry.get(setting), lease_s, entry.get(dhcp.OWN_OPTIONS))


def _global_profile(settings: Settings) -> core.Profile:
    """Build the reply settings for all clients (T1, T2, boot fields), except lease time and DHCP options."""
    by_name = {setting.name: setting for setting in dhcp.SETTINGS if setting.table == "dhcp"}

    def get(setting: Setting[object]) -> object:
        return settings[by_name[setting.name]]

    options = dict(settings[dhcp.GLOBAL_OPTIONS])
    options.pop(OPT_SERVER_ID, None)  # the server identifier is valid only globally
    _make_profile(get, settings[dhcp.GLOBAL_LEASE_TIME], options)  # validates them together
    return _make_profile(get, None, {})


def _make_profile(get: Callable[..., object], lease_s: int | None, options: object) -> core.Profile:
    def of(setting: Setting[T]) -> T:
        return get(setting)  # type: ignore[return-value]

    next_server, broadcast = of(dhcp.NEXT_SERVER), of(dhcp.BROADCAST)
    return core.Profile(
        options=options,  # type: ignore[arg-type]
        forced=frozenset(of(dhcp.FORCED)),
        lease_time_s=lease_s,
        min_lease_s=of(dhcp.MIN_LEASE_TIME),
        max_lease_s=of(dhcp.MAX_LEASE_TIME),
        renewal_time_s=of(dhcp.RENEWAL_TIME),
        rebinding_time_s=of(dhcp.REBINDING_TIME),
        next_server=int(next_server) if next_server is not None else None,
        boot_file=_bytes(of(dhcp.BOOT_FILE)),
        server_name=_bytes(of(dhcp.SERVER_NAME)),
        broadcast=core.Broadcast(broadcast) if broadcast is not None else None,
        v6only_wait_s=of(dhcp.V6ONLY_WAIT),
    )


# --- hosts, classes, subnets --------------------------------------------------------------------------


def _reservation(entry: Entry) -> core.Reservation:
    address = entry.get(dhcp.HOST_ADDRESS)
    return core.Reservation(
        hardware_addresses=entry.get(dhcp.HOST_MAC),
        client_ids=entry.get(dhcp.HOST_CLIENT_ID),
        duids=entry.get(dhcp.HOST_DUID),
        hostnames=_all_bytes(entry.get(dhcp.HOST_CALLED)),
        circuit_ids=entry.get(dhcp.HOST_CIRCUIT_ID),
        remote_ids=entry.get(dhcp.HOST_REMOTE_ID),
        subnets=_networks(entry.get(dhcp.IN_SUBNETS)),
        classes=entry.get(dhcp.HOST_CLASSES),
        address=int(address) if address is not None else None,
        hostname=_bytes(entry.get(dhcp.HOST_HOSTNAME)) or b"",
        profile=_profile(entry),
        deny=entry.get(dhcp.DENIED),
        name=entry.get(dhcp.NAME) or "",
        is_shared=entry.is_shared,
    )


def _class(entry: Entry, assigned: set[str]) -> core.ClientClass:
    return core.ClientClass(
        name=entry.get(dhcp.CLASS_NAME),
        vendor_prefixes=_all_bytes(entry.get(dhcp.VENDOR_CLASS)),
        user_classes=_all_bytes(entry.get(dhcp.USER_CLASS)),
        mac_prefixes=entry.get(dhcp.MAC_PREFIX),
        circuit_ids=entry.get(dhcp.CIRCUIT_ID),
        remote_ids=entry.get(dhcp.REMOTE_ID),
        sent=conditions(entry.get(dhcp.CLASS_SENDS)),
        subnets=_networks(entry.get(dhcp.IN_SUBNETS)),
        is_assigned=entry.get(dhcp.CLASS_NAME) in assigned,
        any_of=entry.get(dhcp.ANY_OF),
        all_of=entry.get(dhcp.ALL_OF),
        none_of=entry.get(dhcp.NONE_OF),
        ranges=_ranges(entry.get(dhcp.CLASS_RANGES)),
        profile=_profile(entry),
        deny=entry.get(dhcp.DENIED),
    )


def _subnet(entry: Entry) -> core.Subnet:
    network = entry.get(dhcp.SUBNET_NETWORK)
    assert network is not None, "it is required"
    return core.Subnet(
        network=_network(network),
        name=entry.get(dhcp.NAME) or "",
        ranges=_ranges(entry.get(dhcp.SUBNET_RANGES)),
        routers=_addresses(entry.get(dhcp.SUBNET_ROUTERS)),
        relays=_networks(entry.get(dhcp.SUBNET_RELAYS)),
        is_dynamic=not entry.get(dhcp.SUBNET_RESERVATIONS_ONLY),
        only=entry.get(dhcp.SUBNET_ONLY),
        interface=entry.get(dhcp.SUBNET_INTERFACE) or "",
        profile=_profile(entry),
    )


def _bytes(text: str | None) -> bytes | None:
    return text.encode() if text is not None else None


def _all_bytes(texts: Iterable[str]) -> tuple[bytes, ...]:
    return tuple(text.encode() for text in texts)


def _ranges(spans: Iterable[AddressRange]) -> tuple[core.AddressRange, ...]:
    return tuple(core.AddressRange(int(span.first), int(span.last)) for span in spans)


def _addresses(addresses: Iterable[IPv4Address]) -> tuple[int, ...]:
    return tuple(map(int, addresses))


def _network(network: IPv4Network) -> core.Network:
    return core.Network(int(network.network_address), network.prefixlen)


def _networks(networks: Iterable[IPv4Network]) -> tuple[core.Network, ...]:
    return tuple(map(_network, networks))
