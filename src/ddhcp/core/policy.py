"""DHCP policy as validated values: subnets, classes, reservations and limits.

Nodes that serve the same clients need the same policy, since any of them may answer. Addresses and prefixes are
integers, hardware addresses 6 bytes, option values the bytes that go on the wire. Errors are :class:`ConfigError`, one
line each.

A *slot* is the number that stands for an IPv6 address or delegated prefix in the lease table. An IPv6 subnet written
``::/64`` *follows* its link: it applies to whichever prefixes that link has at the moment.
"""

import enum
from collections.abc import Callable, Iterable, Iterator, Sequence, Set
from dataclasses import dataclass, field, fields, replace
from typing import TYPE_CHECKING, Final

from ..dhcp.constants import OPT_TFTP_SERVER
from ..primitives.identifiers import Address
from .address_set import AddressSet, Span
from .definitions.client_class import KNOWN, ClientClass, Pattern, Sent
from .definitions.domain_tags import domain_tags
from .definitions.network import AddressRange, Network, finder, network_of
from .definitions.profile import INFINITE_LEASE_S, MAX_LEASE_S, OWN_OPTIONS, OWN_OPTIONS6, Broadcast, Profile
from .definitions.reservation import MAX_CLIENT_ID, Reservation, port_key
from .definitions.subnet import PrefixPool, Subnet, Subnet6, range_in
from .errors import ConfigError
from .host_table import HostTable, host_table
from .ipv6.prefix import ANY_LINK, Prefix, address_text
from .pool import MIN_PREFIX_LEN, Pool, dotted, is_host_address

if TYPE_CHECKING:
    from .definitions.slot_plan import SlotPlan

__all__ = [
    "DEFAULT_DECLINE_PROBATION_S", "DEFAULT_MIN_LEASE_S", "DEFAULT_PROBE_TIMEOUT_S", "INFINITE_LEASE_S", "KNOWN",
    "LONGEST_GRANT_S", "MAX_CLIENT_ID", "MAX_LEASE_S", "MAX_PROBE_TIMEOUT_S", "OWN_OPTIONS", "OWN_OPTIONS6",
    "AddressRange", "Broadcast", "ClientClass", "Conflicts", "Limits", "Network", "Pattern",
    "Policy", "PrefixPool", "Probe",
    "Profile", "Reservation", "Sent", "Subnet", "Subnet6", "finder", "network_of", "port_key",
]  # fmt: skip

_MAC_SIZE = 6
DEFAULT_MIN_LEASE_S = 60  # some clients reject shorter leases
DEFAULT_DECLINE_PROBATION_S = 600  # minutes, not a day: a client that declines in a loop must not empty the pool
DEFAULT_PROBE_TIMEOUT_S = 0.2
MAX_PROBE_TIMEOUT_S = 1.0  # clients retransmit or give up after this
# The longest lease beside ddhcpd or a keyless node: a claim lasts 65535 s at most, of which 5 s are margin.
LONGEST_GRANT_S: Final = 65530
# All unicast addresses.
_HOST_ADDRESSES = AddressSet([(x << 24, x << 24 | 0xFFFFFF) for x in range(256) if is_host_address(x << 24)])


class Probe(enum.Enum):
    """Which addresses are probed, by ARP or ICMP echo, before they are offered (RFC 2131 3.1).

    ALWAYS: any on which no lease of the client runs. REUSED: those that another client had, or whose block came from
    another node. Only with ALWAYS are free addresses probed in advance.
    """

    NEVER = "never"
    REUSED = "reused"
    ALWAYS = "always"


@dataclass(frozen=True, slots=True)
class Conflicts:
    """Settings for address conflict detection and DECLINE handling.

    ``probe``, ``probe_timeout_s``: which addresses are probed before an OFFER, and the timeout.
    ``probation_s``: how long a declined or conflicting address is quarantined.
    ``declines_per_client``: the DECLINEs honoured per client in ``probation_s``.
    ``max_declined_share``: the fraction of addresses that DECLINEs can quarantine.
    ``probes_per_s``: the most probes in any second, on all links together; 0 for no limit.
    """

    probe: Probe = Probe.ALWAYS
    probe_timeout_s: float = DEFAULT_PROBE_TIMEOUT_S
    probation_s: int = DEFAULT_DECLINE_PROBATION_S
    declines_per_client: int = 3
    max_declined_share: float = 0.1
    probes_per_s: int = 0

    def __post_init__(self) -> None:
        if self.probes_per_s == 1:
            raise ConfigError("probes per second must be at least 2, or 0 for no limit, not 1")


@dataclass(frozen=True, slots=True)
class Limits:
    """Rate and resource limits for clients; 0 disables a limit, except that a burst is at least 1.

    ``identities_per_mac``: concurrent bindings per MAC, beyond which idle ones are reclaimed.
    ``discover_*``, ``nak_*``: token bucket rate and burst per MAC; ``total_*``: for all clients together. The total
        DISCOVER rate is near a node's capacity, so that a flood leaves time for renewals.
    """

    identities_per_mac: int = 64
    discover_per_s: float = 5.0
    discover_burst: int = 64
    total_discover_per_s: float = 10_000.0
    total_discover_burst: int = 20_000
    nak_per_s: float = 0.5
    nak_burst: int = 5
    total_nak_per_s: float = 100.0
    total_nak_burst: int = 1000


@dataclass(frozen=True, slots=True)
class Policy:
    """The complete DHCP policy of a node.

    ``everyone``: the global profile, except for options and lease time, which are in ``NodeConfig``.
    ``denied``: the MACs that are not served.
    ``relays``: relay agents accepted for any subnet; ``relay_interfaces``: where they are accepted regardless of
        routes.
    ``ignore_client_id``: identify clients by MAC only. ``echo_client_id``: return option 61 (RFC 6842).
    ``authoritative``: NAK addresses of other networks, and let unknown clients keep a free address.
    ``rapid_commit``: RFC 4039. ``subnet_selection``: honour option 118 (RFC 3011).
    ``leasequery_sources``: who may send DHCPLEASEQUERY.
    ``serves_prefix``: also lease the addresses of the pool's prefix that are in no subnet.
    ``serves_links``: serve a client link outside all subnets and that prefix from its own network.
    ``ranges``: the dynamic addresses of networks that have no ranges of their own.
    ``trusts_option_82``: use option 82 also if no configured relay sent it, as from a switch (RFC 3046 2.1).
    ``subnets6``, ``relays6``: as ``subnets`` and ``relays``, for DHCPv6. ``slots``: their layout; None without any.
    ``serves_options6``: DHCPv6 clients get options also on a link without an IPv6 subnet.
    ``followed6``: the subnets ``::/64``. For each prefix of their links, a node adds a real subnet to ``subnets6``.
    ``accepted_servers``: the IPv4 addresses and DUIDs of foreign servers that are meant to serve the same clients.
    ``tftp_server``: the global option 66. An address there is not leased.
    ``hosts``: the indices of ``reservations``. They are rebuilt unless the given table indexes that very tuple object.
    """

    everyone: Profile = field(default_factory=Profile)
    reservations: tuple[Reservation, ...] = ()
    classes: tuple[ClientClass, ...] = ()
    subnets: tuple[Subnet, ...] = ()
    denied: frozenset[bytes] = frozenset()
    relays: tuple[Network, ...] = ()
    ignore_client_id: bool = False
    echo_client_id: bool = True
    authoritative: bool = True
    rapid_commit: bool = False
    leasequery_sources: tuple[Network, ...] = ()
    conflicts: Conflicts = field(default_factory=Conflicts)
    limits: Limits = field(default_factory=Limits)
    subnet_selection: bool = False
    serves_prefix: bool = True
    serves_links: bool = False
    ranges: tuple[AddressRange, ...] = ()
    relay_interfaces: tuple[str, ...] = ()
    trusts_option_82: bool = False
    subnets6: tuple[Subnet6, ...] = ()
    relays6: tuple[Prefix, ...] = ()
    hosts: HostTable = field(default_factory=HostTable, repr=False, compare=False)
    serves_options6: bool = False
    followed6: tuple[Subnet6, ...] = ()
    accepted_servers: tuple[int | bytes, ...] = ()
    tftp_server: bytes = b""
    slots: SlotPlan | None = field(init=False, repr=False, compare=False)
    domain_tags: dict[str, int] = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        if self.everyone.options or self.everyone.lease_time_s is not None:
            raise ConfigError("options and lease time of everyone are the node's own; leave them out of the policy")
        for mac in self.denied:
            if len(mac) != _MAC_SIZE:
                raise ConfigError(f"denied hardware address {mac.hex(':')} does not have {_MAC_SIZE} bytes")
        _require_unique("class", (client_class.name for client_class in self.classes))
        _require_unique("subnet", [each.name for each in self.subnets] + [each.name for each in self.subnets6])
        known_classes = {KNOWN}  # the built-in class; a class may refer only to the classes before it
        for client_class in self.classes:
            referred = (*client_class.any_of, *client_class.all_of, *client_class.none_of)
            _require_known(f"class {client_class.name}", referred, known_classes)
            known_classes.add(client_class.name)
        for subnet in self.subnets:
            _require_known(f"subnet {subnet.name}", subnet.only, known_classes)
        for subnet6 in (*self.subnets6, *self.followed6):
            names6 = [*subnet6.only, *(name for pool in subnet6.prefix_pools for name in pool.only)]
            _require_known(f"subnet {subnet6.name}", names6, known_classes)
        if self.hosts.reservations is not self.reservations:
            object.__setattr__(self, "hosts", host_table(self.reservations))
        self._check_reservations(known_classes)
        object.__setattr__(self, "slots", self._lay_out() if self.subnets6 else None)
        object.__setattr__(self, "domain_tags", domain_tags(self.classes))

    def _lay_out(self) -> SlotPlan:
        """Assign slots to the IPv6 ranges, prefix pools and reservations."""
        from .definitions.slot_plan import SlotPlan  # a DHCPv4 server does not load it

        prefixes = self.followed_prefixes()
        # A reservation such as ``::5`` gives only the host part, and applies in each followed prefix.
        suffixed = [host for host in self.hosts.special if host.has_suffix] if prefixes else []
        hosts = [*self.hosts.special, *(host.in_prefix(prefix) for host in suffixed for prefix in prefixes)]
        classes = [_with_ranges_in(prefixes, each) if each.ranges6 else each for each in self.classes]
        return SlotPlan(self.subnets6, classes, hosts)

    def followed_prefixes(self) -> list[Prefix]:
        """Return the link prefixes from which subnets are derived, except those that the links no longer have."""
        return [each.network for each in self.subnets6 if each.is_followed and not each.is_retired]

    def follower(self, interface: str) -> Subnet6 | None:
        """Return the subnet ``::/64`` of a client interface: the one that names it, else the one that names none."""
        candidates = [subnet for subnet in self.followed6 if subnet.interface in (interface, "")]
        return max(candidates, key=lambda subnet: subnet.interface) if candidates else None

    def _check_reservations(self, known_classes: Set[str]) -> None:
        """Raise ``ConfigError`` if a reservation names an unknown class, or two share an address or identifier.

        The same identifier may appear in two reservations for different subnets.
        """
        for host in self.hosts.special:
            if host.classes:
                _require_known(f"host {host.name}", host.classes, known_classes)
        hosts = self.hosts.overlapping
        addresses = [host.address for host in hosts if host.address is not None]
        if len(set(addresses)) < len(addresses):
            _require_unique("reserved address", map(dotted, addresses))
        for what, field_name in (
            ("hardware address", "hardware_addresses"),
            ("client identifier", "client_ids"),
            ("DUID", "duids"),
            ("circuit and remote id", "ports"),
        ):
            identifiers = [value for host in hosts for value in getattr(host, field_name)]
            if len(set(identifiers)) < len(identifiers):  # only then do the subnets matter
                values = (
                    value.hex(":") + place for host, place in self._places(hosts) for value in getattr(host, field_name)
                )
                _require_unique(f"{what} of two hosts,", values)
        named = self._places([host for host in hosts if host.hostnames])
        names = (name.lower().decode(errors="replace") + place for host, place in named for name in host.hostnames)
        _require_unique("host name", names)

    def _places(self, hosts: Sequence[Reservation]) -> list[tuple[Reservation, str]]:
        """Pair each reservation with a label of the subnet in which its identifiers must be unique."""
        subnet_at = finder([subnet.network for subnet in self.subnets])
        pairs: list[tuple[Reservation, str]] = []
        for reservation in hosts:
            number = subnet_at(reservation.address) if reservation.address is not None else None
            networks = (self.subnets[number].network,) if number is not None else reservation.subnets
            places = [f" in subnet {network}" for network in networks]
            if reservation.address6 is not None:
                places.append(f" in subnet {address_text(reservation.address6 >> 64 << 64)}/64")
            else:
                places += [f" in subnet {network}" for network in reservation.subnets6]
            pairs += [(reservation, place) for place in places or [""]]
        return pairs

    @property
    def has_dhcp6(self) -> bool:
        """Whether DHCPv6 is served."""
        return bool(self.subnets6 or self.followed6) or self.serves_options6

    @property
    def has_relays(self) -> bool:
        """Whether any relay agent is configured."""
        has_relays6 = bool(self.relays6) or any(subnet.relays for subnet in self.subnets6)
        return has_relays6 or bool(self.relays) or any(subnet.relays for subnet in self.subnets)

    def spans(self, known: Iterable[Span] = ()) -> list[Span]:
        """Return the addresses of all subnets, and of the reservations outside them and outside ``known``."""
        subnets = [subnet.network.span for subnet in self.subnets]
        return [*subnets, *((x, x) for x in self.hosts.addresses_outside(AddressSet([*subnets, *known])))]

    def profiles(self) -> list[Profile]:
        """Return the profiles of all clients, subnets, classes and reservations."""
        profiles = [self.everyone]
        for group in (self.subnets, self.subnets6, self.classes, self.hosts.special):
            profiles += [each.profile for each in group]
        return profiles

    def boot_servers(self) -> set[bytes]:
        """Return the boot servers as names or dotted addresses, in whichever field they are given."""
        servers = {self.tftp_server}
        for profile in self.profiles():
            servers.update((profile.server_name or b"", profile.options.get(OPT_TFTP_SERVER, b"")))
            if profile.next_server:
                servers.add(dotted(profile.next_server).encode())
        return servers

    def changed_reservations(self, before: Policy) -> set[Address]:
        """Return the IPv4 addresses and slots that only one of the two policies reserves."""
        if self is before:
            return set()
        old = {} if before.slots is None else before.slots.reserved
        new = {} if self.slots is None else self.slots.reserved
        return self.hosts.changed_addresses(before.hosts) | (old.keys() ^ new.keys())

    def reserves(self, address: Address) -> bool:
        """Return whether an IPv4 address or slot is reserved."""
        return address in self.hosts.by_address or (self.slots is not None and address in self.slots.reserved)

    def differs_only_in_plain_hosts(self, other: Policy) -> bool:
        """Return whether the policies differ at most in shared reservations that only give a MAC an address or name."""
        ours = self.hosts
        theirs = other.hosts
        names = [each.name for each in fields(self) if each.compare and each.name != "reservations"]
        is_rest_equal = all(getattr(self, name) == getattr(other, name) for name in names)
        return is_rest_equal and ours.special == theirs.special and ours.local.fingerprints == theirs.local.fingerprints

    def slot_spans(self) -> tuple[Span, ...]:
        """Return the slots of all IPv6 ranges, prefix pools and reservations."""
        return () if self.slots is None else self.slots.spans

    def check_against(self, pool: Pool) -> None:
        """Raise :class:`ConfigError` when reservations, subnets or ranges do not fit the pool."""
        for _, _, reason in self.misfits(pool):
            raise ConfigError(reason)

    def misfits(self, pool: Pool, links: Sequence[Network] | None = None) -> Iterator[tuple[str, int, str]]:
        """Yield (field name, index in that field, message) for each reservation, subnet or range that cannot be served.

        ``links``: the networks of the client links. If they are not known, any address may be in one.
        """
        subnet_at = finder([subnet.network for subnet in self.subnets])
        other_networks = [*(links or ()), *([Network(pool.prefix, pool.prefix_len)] if self.serves_prefix else [])]

        def network_at(address: int) -> Network | None:
            """Return the subnet of an address, or else the largest other network that contains the address."""
            at = subnet_at(address)
            if at is not None:
                return self.subnets[at].network
            containing = [other for other in other_networks if address in other]
            return min(containing, key=lambda other: other.prefix_len, default=None)

        # Without the links, only a reserved address that is not unicast can be wrong. The check saves a scan of all
        # reservations.
        may_be_unservable = links is not None or bool(self.hosts.addresses_outside(_HOST_ADDRESSES))
        for number, host in enumerate(self.reservations if may_be_unservable else ()):
            if host.address is None:
                continue
            network = network_at(host.address) if links is not None else None
            reason = ""
            if not is_host_address(host.address) or (network is None and links is not None):
                reason = "is in no subnet; correct it or add a [[subnet]]"
            elif network is not None and host.address in (network.prefix, network.last):
                reason = f"is the network or broadcast address of {network}"
            if reason:
                yield "reservations", number, f"host {host.name}: {dotted(host.address)} {reason}"
        yield from self._unservable_subnets()
        yield from self._misfit_ranges(network_at, links)

    def _misfit_ranges(
        self, network_at: Callable[[int], Network | None], links: Sequence[Network] | None
    ) -> Iterator[tuple[str, int, str]]:
        """Yield the global and class ranges that lie in no single subnet, and the overlaps between classes."""
        # Each entry has the field name, the index in that field, the beginning of a message, and the range.
        class_ranges = [
            ("classes", number, f"class {client_class.name}: ", addresses)
            for number, client_class in enumerate(self.classes)
            for addresses in client_class.ranges
        ]
        global_ranges = [("ranges", 0, "", addresses) for addresses in self.ranges]
        for table, number, who, addresses in (*class_ranges, *global_ranges):
            network = network_at(addresses.first)
            if network is None and links is not None:
                yield table, number, f"{who}range {addresses} is in no subnet or network of a client interface"
            elif network != network_at(addresses.last):
                yield table, number, f"{who}range {addresses} is not inside one subnet"
        end = -1  # the highest address of the ranges so far
        owner = 0  # the index of the class that has this address
        for table, number, who, addresses in sorted(class_ranges, key=lambda entry: entry[3].first):
            if addresses.first <= end and owner != number:
                yield table, number, f"{who}range {addresses} overlaps a range of class {self.classes[owner].name}"
            if addresses.last > end:
                end = addresses.last
                owner = number

    def _unservable_subnets(self) -> Iterator[tuple[str, int, str]]:
        """Yield the subnets that are too large, have no unicast addresses, or lie inside another subnet."""
        outer: Subnet | None = None
        for number, subnet in sorted(enumerate(self.subnets), key=lambda each: _outer_first(each[1].network)):
            network = subnet.network
            if network.prefix_len < MIN_PREFIX_LEN:
                yield "subnets", number, f"subnet {subnet.name}: {network} is larger than a /{MIN_PREFIX_LEN}"
            elif not is_host_address(network.prefix):
                yield "subnets", number, f"subnet {subnet.name}: {network} has no addresses that a host may use"
            if outer is not None and network.prefix in outer.network:
                yield "subnets", number, f"subnet {subnet.name} overlaps subnet {outer.name}"
            else:
                outer = subnet


def _with_ranges_in(prefixes: list[Prefix], client_class: ClientClass) -> ClientClass:
    """Add to a class's ranges that give only host parts, such as ::10 to ::20, their copies in each prefix."""
    ranges = [range_in(prefix, span) for span in client_class.ranges6 if span.first in ANY_LINK for prefix in prefixes]
    return replace(client_class, ranges6=(*client_class.ranges6, *ranges))


def _outer_first(network: Network) -> tuple[int, int]:
    return network.prefix, network.prefix_len


def _require_known(who: str, names: Iterable[str], known: Set[str]) -> None:
    for name in names:
        if name not in known:
            raise ConfigError(f"{who}: there is no class {name} before it; there are {', '.join(sorted(known))}")


def _require_unique(what: str, values: Iterable[str]) -> None:
    seen: set[str] = set()
    for value in values:
        if value in seen:
            raise ConfigError(f"{what} {value} is given twice")
        seen.add(value)
