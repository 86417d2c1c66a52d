"""DHCP policy as validated values: subnets, classes, reservations and limits.

Nodes that serve the same clients need the same policy, since any of them may answer. Addresses and
prefixes are integers, hardware addresses 6 bytes, option values the bytes that go on the wire. Errors are
:class:`ConfigError`, one line each.
"""

from __future__ import annotations

import enum
from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field, fields
from typing import TYPE_CHECKING, Final

from ..primitives.identifiers import Address
from .address_set import AddressSet, Span
from .errors import ConfigError
from .host_table import HostTable, host_table
from .ipv6.prefix import BITS, Prefix, Range6, address_text
from .pool import MIN_PREFIX_LEN, Pool, dotted, is_host_address

if TYPE_CHECKING:
    from .ipv6.slot_plan import SlotPlan

DEFAULT_MIN_LEASE_S = 60  # some clients reject shorter leases
DEFAULT_DECLINE_PROBATION_S = 600  # minutes, not a day: a client that declines in a loop must not empty the pool
DEFAULT_PROBE_TIMEOUT_S = 0.2
MAX_PROBE_TIMEOUT_S = 1.0  # clients retransmit or give up after this
INFINITE_LEASE_S: Final = 0xFFFFFFFF  # RFC 2131 3.3
MAX_LEASE_S = INFINITE_LEASE_S
LONGEST_GRANT_S: Final = 65530  # beside classic and older nodes: a claim lasts 65535 s at most, of which 5 s are margin
MAX_CLIENT_ID = 255
_MAC_SIZE = 6
_ETHERNET = b"\1"  # hardware type prefix of a client identifier that merely repeats the MAC
_DUID_AT = 5  # in a client identifier of type 255, after the IAID (RFC 4361 6.1)
_BOOT_FILE_MAX = 254  # option 67 with the NUL that firmware wants
_SERVER_NAME_MAX = 254
_HOST_ADDRESSES = AddressSet([(x << 24, x << 24 | 0xFFFFFF) for x in range(256) if is_host_address(x << 24)])
OWN_OPTIONS = frozenset((0, 50, 51, 52, 53, 54, 55, 56, 57, 58, 59, 61, 82, 255))
OWN_OPTIONS6 = frozenset((1, 2, 3, 4, 5, 6, 8, 9, 11, 12, 13, 14, 18, 19, 20, 25, 26, 39))


class Broadcast(enum.Enum):
    """Selects broadcast or unicast for replies to clients without an address (RFC 2131 4.1)."""

    AS_ASKED = "as-asked"
    ALWAYS = "always"
    NEVER = "never"


class Probe(enum.Enum):
    """Which addresses are probed, by ARP or ICMP echo, before they are offered (RFC 2131 3.1).

    ALWAYS: any that is new to the client. REUSED: those that another client had, or whose block came from another
    node. Only with ALWAYS are free addresses probed in advance.
    """

    NEVER = "never"
    REUSED = "reused"
    ALWAYS = "always"


def _prefix_text(prefix: int, prefix_len: int) -> str:
    return f"{dotted(prefix & 0xFFFFFFFF)}/{prefix_len}"


@dataclass(frozen=True, slots=True)
class Network:
    """An IPv4 prefix; a single address is one of length 32."""

    prefix: Address
    prefix_len: int = 32

    def __post_init__(self) -> None:
        if not 0 <= self.prefix_len <= 32:
            raise ConfigError(f"prefix length /{self.prefix_len} is not between /0 and /32")
        if not 0 <= self.prefix <= 0xFFFFFFFF or self.prefix & (0xFFFFFFFF >> self.prefix_len):
            raise ConfigError(f"{self} has bits set beyond its length; write the network's first address")

    def __contains__(self, address: int) -> bool:
        return address >> (32 - self.prefix_len) == self.prefix >> (32 - self.prefix_len)

    @property
    def last(self) -> int:
        """The last address of the network."""
        return self.prefix | 0xFFFFFFFF >> self.prefix_len

    @property
    def span(self) -> Span:
        """The first and last addresses of the network."""
        return self.prefix, self.last

    def __str__(self) -> str:
        return _prefix_text(self.prefix, self.prefix_len)


@dataclass(frozen=True, slots=True)
class AddressRange:
    """Addresses from ``first`` to ``last``, both included."""

    first: int
    last: int

    def __post_init__(self) -> None:
        if not 0 <= self.first <= self.last <= 0xFFFFFFFF:
            raise ConfigError(f"range {self} ends before it begins; write the lower address first")

    def __contains__(self, address: int) -> bool:
        return self.first <= address <= self.last

    def __str__(self) -> str:
        return f"{dotted(self.first & 0xFFFFFFFF)}-{dotted(self.last & 0xFFFFFFFF)}"


@dataclass(frozen=True, slots=True)
class Profile:
    """The options and lease settings of a group of clients.

    Unset values are inherited, in the order reservation, classes, subnet, global.

    ``options``: values by code; an empty value removes an inherited option.
    ``forced``: the codes that are sent even if not requested.
    ``lease_time_s``: the default lease time; ``min_lease_s``, ``max_lease_s``: bounds for a requested one.
    ``renewal_time_s``, ``rebinding_time_s``: T1 and T2.
    ``next_server`` (siaddr), ``boot_file``, ``server_name``: network boot parameters.
    ``broadcast``: overrides the client's broadcast flag.
    ``v6only_wait_s``: the value of option 108 (RFC 8925), which may be 0; None to omit it.
    ``options6``, ``forced6``: as ``options`` and ``forced``, for DHCPv6. There ``lease_time_s`` is the valid lifetime.
    """

    options: Mapping[int, bytes] = field(default_factory=dict)
    forced: frozenset[int] = frozenset()
    lease_time_s: int | None = None
    min_lease_s: int | None = None
    max_lease_s: int | None = None
    next_server: int | None = None
    boot_file: bytes | None = None
    server_name: bytes | None = None
    broadcast: Broadcast | None = None
    v6only_wait_s: int | None = None
    renewal_time_s: int | None = None
    rebinding_time_s: int | None = None
    options6: Mapping[int, bytes] = field(default_factory=dict)
    forced6: frozenset[int] = frozenset()
    preferred_lifetime_s: int | None = None

    def __post_init__(self) -> None:
        for code in (*self.options6, *self.forced6):
            if code in OWN_OPTIONS6 or not 0 < code <= 0xFFFF:
                raise ConfigError(f"DHCPv6 option {code} is set by the server itself; leave it out")
        for code in (*self.options, *self.forced):
            if code in OWN_OPTIONS or not 0 < code < 255:
                raise ConfigError(f"option {code} is set by the server itself; leave it out")
        for name in ("lease_time_s", "min_lease_s", "max_lease_s", "renewal_time_s", "rebinding_time_s"):
            seconds = getattr(self, name)
            if seconds is not None and not 1 <= seconds <= MAX_LEASE_S:
                raise ConfigError(f"{name.removesuffix('_s').replace('_', ' ')} {seconds} s is not a lease time")
        low, default, high = self.min_lease_s, self.lease_time_s, self.max_lease_s
        if low is not None and high is not None and low > high:
            raise ConfigError(f"min lease {low} s is longer than max lease {high} s")
        if default is not None and ((low is not None and default < low) or (high is not None and default > high)):
            raise ConfigError(f"lease time {default} s is not between min lease and max lease")
        t1_s, t2_s = self.renewal_time_s, self.rebinding_time_s
        if t1_s is not None and t2_s is not None and t1_s >= t2_s:
            raise ConfigError(f"renewal time {t1_s} s is not shorter than rebinding time {t2_s} s")
        if self.boot_file is not None and len(self.boot_file) > _BOOT_FILE_MAX:
            raise ConfigError(f"boot file name is longer than {_BOOT_FILE_MAX} bytes")
        if self.server_name is not None and len(self.server_name) > _SERVER_NAME_MAX:
            raise ConfigError(f"boot server name is longer than {_SERVER_NAME_MAX} bytes")
        if self.v6only_wait_s is not None and not 0 <= self.v6only_wait_s <= 0xFFFFFFFF:
            raise ConfigError(f"IPv6-only wait {self.v6only_wait_s} s does not fit option 108")


_NO_PROFILE = Profile()


@dataclass(frozen=True, slots=True)
class Reservation:
    """A host reservation.

    It matches any of ``hardware_addresses``, ``client_ids`` (option 61), ``duids`` (RFC 4361) and ``hostnames``
    (case-insensitive), or ``circuit_ids`` and ``remote_ids`` (option 82; both must match if both are given).

    ``address``: the fixed address, None for a dynamic one. ``hostname``: sent as option 12.
    ``deny``: the host is not served.
    ``name``: for display; defaults to the host name or first MAC.
    ``is_shared``: it comes from the swarm-wide list rather than the local configuration.
    ``subnets``, ``subnets6``: where it applies; both empty for all. ``classes``: classes assigned to the host.
    ``address6``, ``prefix6``: its fixed IPv6 address and delegated prefix.
    """

    hardware_addresses: tuple[bytes, ...] = ()
    client_ids: tuple[bytes, ...] = ()
    duids: tuple[bytes, ...] = ()
    hostnames: tuple[bytes, ...] = ()
    address: Address | None = None
    hostname: bytes = b""
    profile: Profile = field(default_factory=Profile, hash=False)
    deny: bool = False
    name: str = ""
    is_shared: bool = False
    circuit_ids: tuple[bytes, ...] = ()
    remote_ids: tuple[bytes, ...] = ()
    subnets: tuple[Network, ...] = ()
    classes: tuple[str, ...] = ()
    address6: int | None = None
    prefix6: Prefix | None = None
    subnets6: tuple[Prefix, ...] = ()

    def __post_init__(self) -> None:
        if not self.name:
            object.__setattr__(self, "name", self._derived_name())
        if not (self.hardware_addresses or self.client_ids or self.duids or self.hostnames or self.ports):
            raise ConfigError(
                f"host {self.name}: give a hardware address, client identifier, DUID, host name or circuit id"
            )
        for mac in self.hardware_addresses:
            if len(mac) != _MAC_SIZE or mac[0] & 1 or not any(mac):
                raise ConfigError(f"host {self.name}: {mac.hex(':') or 'nothing'} is no device's hardware address")
        for client_id in self.client_ids:
            if not 1 <= len(client_id) <= MAX_CLIENT_ID:
                raise ConfigError(f"host {self.name}: a client identifier has 1 to {MAX_CLIENT_ID} bytes")
        if not all((*self.duids, *self.hostnames)):
            raise ConfigError(f"host {self.name}: an empty DUID or host name recognises nobody")
        if len(self.hostname) > 255 or any(byte < 33 or byte == 127 for byte in self.hostname):
            raise ConfigError(f"host {self.name}: its hostname has spaces or control characters, or is too long")

    @property
    def ports(self) -> list[bytes]:
        """The lookup key (:func:`port_key`) of each pair of option 82 circuit and remote id in this reservation."""
        if not self.circuit_ids and not self.remote_ids:
            return []
        return [port_key(x, y) for x in self.circuit_ids or (b"",) for y in self.remote_ids or (b"",)]

    @property
    def is_plain(self) -> bool:
        """Whether it only gives MAC addresses an IPv4 address or a name, as most do."""
        return not (
            self.client_ids or self.duids or self.hostnames or self.circuit_ids or self.remote_ids or self.classes
            or self.subnets or self.subnets6 or self.address6 is not None or self.prefix6 is not None
            or self.profile != _NO_PROFILE
        )  # fmt: skip

    def fingerprint(self) -> bytes:
        """Return the reservation's address and identifiers in a canonical form, for comparison between nodes."""
        names = sorted(name.lower() for name in self.hostnames)
        ids = (sorted(self.hardware_addresses), sorted(self.client_ids), sorted(self.duids), names, self.deny)
        return repr((self.address, ids)).encode() + b"".join(sorted(self.ports))

    @property
    def is_by_mac_alone(self) -> bool:
        """Whether a hardware address is all that can match this reservation."""
        return not (self.client_ids or self.duids or self.hostnames or self.ports)

    def recognises(self, identity: bytes, chaddr: bytes) -> bool:
        """Return whether this reservation matches a client's identity (:func:`ddhcp.dhcp.identity`) and chaddr.

        A host known by name or relay port cannot be identified here; the node that saw its request has done that.
        """
        has_identifiers = bool(self.hardware_addresses or self.client_ids or self.duids)
        return self.lists(identity, chaddr) or not has_identifiers or bool(self.circuit_ids or self.remote_ids)

    def lists(self, identity: bytes, chaddr: bytes) -> bool:
        """Return whether a client matches one of this reservation's MACs, client identifiers or DUIDs."""
        mac = chaddr[:_MAC_SIZE]
        if mac in self.hardware_addresses or _ETHERNET + mac in self.client_ids:
            return True
        if identity[:1] != b"\0":
            return False
        client_id = identity[1:]
        return client_id in self.client_ids or (client_id[:1] == b"\xff" and client_id[_DUID_AT:] in self.duids)

    def _derived_name(self) -> str:
        if self.hostname:
            return self.hostname.decode("ascii", "backslashreplace")
        if self.hardware_addresses:
            return self.hardware_addresses[0].hex(":")
        if self.address is not None:
            return dotted(self.address)
        return address_text(self.address6) if self.address6 is not None else str(self.prefix6 or "without name")


def port_key(circuit_id: bytes, remote_id: bytes) -> bytes:
    """Combine the circuit and remote id of option 82 into one identifier; b"" stands for any."""
    return len(circuit_id).to_bytes(2, "big") + circuit_id + remote_id


KNOWN = "known"  # the class of all hosts that have a reservation


@dataclass(frozen=True, slots=True)
class Sent:
    """A client class criterion: an option equals, starts with (``beginnings``) or contains (``parts``) a value."""

    code: int
    values: tuple[bytes, ...] = ()
    beginnings: tuple[bytes, ...] = ()
    parts: tuple[bytes, ...] = ()


@dataclass(frozen=True, slots=True)
class ClientClass:
    """A client class. A member must meet every given criterion, each by at least one of its values.

    ``vendor_prefixes``: prefixes of option 60. ``user_classes``: values of option 77.
    ``mac_prefixes``: 1 to 6 leading bytes of the MAC.
    ``circuit_ids``, ``remote_ids``: exact values of option 82's sub-options 1 and 2.
    ``sent``: conditions on other options.
    ``any_of``, ``all_of``, ``none_of``: membership of ``KNOWN`` or of classes defined earlier.

    ``ranges``, ``ranges6``: addresses that only members get, in preference to others.
    ``deny``: members are not served.
    ``subnets``, ``subnets6``: where ``profile`` and ``deny`` apply; both empty for all.
    ``is_assigned``: reservations name this class, so it needs no criterion.
    """

    name: str
    vendor_prefixes: tuple[bytes, ...] = ()
    user_classes: tuple[bytes, ...] = ()
    mac_prefixes: tuple[bytes, ...] = ()
    circuit_ids: tuple[bytes, ...] = ()
    remote_ids: tuple[bytes, ...] = ()
    profile: Profile = field(default_factory=Profile)
    deny: bool = False
    sent: tuple[Sent, ...] = ()
    any_of: tuple[str, ...] = ()
    all_of: tuple[str, ...] = ()
    none_of: tuple[str, ...] = ()
    ranges: tuple[AddressRange, ...] = ()
    subnets: tuple[Network, ...] = ()
    is_assigned: bool = False
    ranges6: tuple[Range6, ...] = ()
    subnets6: tuple[Prefix, ...] = ()

    @property
    def has_criteria(self) -> bool:
        """Whether the class has match criteria, rather than being assigned only by reservations."""
        sent = (self.vendor_prefixes, self.user_classes, self.mac_prefixes, self.circuit_ids, self.remote_ids)
        return any((*sent, self.sent, self.any_of, self.all_of, self.none_of))

    def __post_init__(self) -> None:
        criteria = (self.vendor_prefixes, self.user_classes, self.mac_prefixes, self.circuit_ids, self.remote_ids)
        if not self.has_criteria and not self.is_assigned:
            raise ConfigError(f"class {self.name}: give a criterion, else it would be everyone")
        if not all(value for values in criteria for value in values):
            raise ConfigError(f"class {self.name}: an empty value matches nobody or everybody; leave it out")
        if any(len(prefix) > _MAC_SIZE for prefix in self.mac_prefixes):
            raise ConfigError(f"class {self.name}: a hardware address prefix has at most {_MAC_SIZE} bytes")
        if self.name == KNOWN:
            raise ConfigError(f"class {KNOWN} is there already: all hosts with a reservation; use another name")


@dataclass(frozen=True, slots=True)
class Subnet:
    """An IPv4 subnet whose clients are directly attached or behind relay agents.

    It is selected by an interface address, by ``relays`` (giaddr), or explicitly (RFC 3527, RFC 3011). Subnets that
    share a link are tried in order.

    ``ranges``: the dynamic addresses; empty for all.
    ``is_dynamic``: false if only reservations and class ranges are served.
    ``routers``: option 3; never leased.
    ``only``: the classes that get dynamic addresses; empty for all.
    ``interface``: the client interface, if that has no address in ``network``.
    """

    network: Network
    name: str = ""
    ranges: tuple[AddressRange, ...] = ()
    routers: tuple[Address, ...] = ()
    relays: tuple[Network, ...] = ()
    profile: Profile = field(default_factory=Profile)
    only: tuple[str, ...] = ()
    interface: str = ""
    is_dynamic: bool = True

    def __post_init__(self) -> None:
        if not self.name:
            object.__setattr__(self, "name", str(self.network))
        _check_ranges(self)


@dataclass(frozen=True, slots=True)
class PrefixPool:
    """The prefixes of ``length`` bits that are delegated from ``prefix``, to the classes in ``only`` or to all."""

    prefix: Prefix
    length: int
    only: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        if not max(1, self.prefix.length) <= self.length < BITS:
            raise ConfigError(f"prefix pool {self.prefix} has no prefixes of length {self.length}")


@dataclass(frozen=True, slots=True)
class Subnet6:
    """An IPv6 subnet. It is selected by an interface address, by a relay's link-address, or by ``relays``.

    The fields are those of :class:`Subnet`. ``is_dynamic`` and ``only`` concern addresses, not ``prefix_pools``.
    """

    network: Prefix
    name: str = ""
    ranges: tuple[Range6, ...] = ()
    prefix_pools: tuple[PrefixPool, ...] = ()
    relays: tuple[Prefix, ...] = ()
    profile: Profile = field(default_factory=Profile)
    only: tuple[str, ...] = ()
    interface: str = ""
    is_dynamic: bool = True

    def __post_init__(self) -> None:
        if not self.name:
            object.__setattr__(self, "name", str(self.network))
        _check_ranges(self)


def _check_ranges(subnet: Subnet | Subnet6) -> None:
    ranges: Sequence[AddressRange | Range6] = subnet.ranges
    for each in ranges:
        if each.first not in subnet.network or each.last not in subnet.network:
            raise ConfigError(f"subnet {subnet.name}: range {each} is not inside {subnet.network}")
    if ranges and not subnet.is_dynamic:
        raise ConfigError(f"subnet {subnet.name}: reservations-only excludes ranges; remove one of them")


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
        if self.probes_per_s < 0 or self.probes_per_s == 1:
            raise ConfigError(f"probes per second must be at least 2, or 0 for no limit, not {self.probes_per_s}")
        if not 0 < self.probe_timeout_s <= MAX_PROBE_TIMEOUT_S:
            raise ConfigError(f"probe timeout {self.probe_timeout_s:g} s is not between 0 and {MAX_PROBE_TIMEOUT_S} s")
        if not 1 <= self.probation_s <= 86400:
            raise ConfigError(f"decline probation {self.probation_s} s is not between 1 s and a day")
        if self.declines_per_client < 1:
            raise ConfigError(f"declines per client {self.declines_per_client} is not positive")
        if not 0 < self.max_declined_share <= 1:
            raise ConfigError(f"share of declined addresses {self.max_declined_share} is not between 0 and 1")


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

    def __post_init__(self) -> None:
        for limit in fields(self):
            if getattr(self, limit.name) < 0:
                raise ConfigError(f"limit {limit.name.replace('_', '-')} is negative; use 0 for no limit")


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
    ``hosts``: the indices of ``reservations``; built anew unless the given table is of that very tuple.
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
    slots: SlotPlan | None = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        if self.everyone.options or self.everyone.lease_time_s is not None:
            raise ConfigError("options and lease time of everyone are the node's own; leave them out of the policy")
        for mac in self.denied:
            if len(mac) != _MAC_SIZE:
                raise ConfigError(f"denied hardware address {mac.hex(':')} does not have {_MAC_SIZE} bytes")
        _require_unique("class", (each.name for each in self.classes))
        _require_unique("subnet", [each.name for each in self.subnets] + [each.name for each in self.subnets6])
        known = {KNOWN}
        for each in self.classes:
            _require_known(f"class {each.name}", (*each.any_of, *each.all_of, *each.none_of), known)
            known.add(each.name)
        for subnet in self.subnets:
            _require_known(f"subnet {subnet.name}", subnet.only, known)
        for each6 in self.subnets6:
            names6 = [*each6.only, *(name for pool in each6.prefix_pools for name in pool.only)]
            _require_known(f"subnet {each6.name}", names6, known)
        if self.hosts.reservations is not self.reservations:
            object.__setattr__(self, "hosts", host_table(self.reservations))
        self._check_reservations(known)
        object.__setattr__(self, "slots", self._lay_out() if self.subnets6 else None)

    def _lay_out(self) -> SlotPlan:
        from .ipv6.slot_plan import SlotPlan  # a DHCPv4 server does not load it

        return SlotPlan(self)

    def _check_reservations(self, known_classes: Set[str]) -> None:
        for host in self.hosts.special:
            if host.classes:
                _require_known(f"host {host.name}", host.classes, known_classes)
        hosts = self.hosts.rivals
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
                    value.hex(":") + where for r, where in self._places(hosts) for value in getattr(r, field_name)
                )
                _require_unique(f"{what} of two hosts,", values)
        called = self._places([host for host in hosts if host.hostnames])
        _require_unique("host name", (x.lower().decode(errors="replace") + at for r, at in called for x in r.hostnames))

    def _places(self, hosts: Sequence[Reservation]) -> list[tuple[Reservation, str]]:
        """Pair each reservation with a label of the subnet in which its identifiers must be unique."""
        subnet_at = finder([subnet.network for subnet in self.subnets])
        found: list[tuple[Reservation, str]] = []
        for reservation in hosts:
            number = subnet_at(reservation.address) if reservation.address is not None else None
            networks = (self.subnets[number].network,) if number is not None else reservation.subnets
            places = [f" in subnet {network}" for network in networks]
            if reservation.address6 is not None:
                places.append(f" in subnet {address_text(reservation.address6 >> 64 << 64)}/64")
            else:
                places += [f" in subnet {network}" for network in reservation.subnets6]
            found += [(reservation, place) for place in places or [""]]
        return found

    @property
    def has_relays(self) -> bool:
        """Whether any relay agent is configured."""
        has_relays6 = bool(self.relays6) or any(subnet.relays for subnet in self.subnets6)
        return has_relays6 or bool(self.relays) or any(subnet.relays for subnet in self.subnets)

    def spans(self, known: Iterable[Span] = ()) -> list[Span]:
        """Return the addresses of all subnets, and of the reservations outside them and outside ``known``."""
        subnets = [subnet.network.span for subnet in self.subnets]
        return [*subnets, *((x, x) for x in self.hosts.addresses_outside(AddressSet([*subnets, *known])))]

    def changed_reservations(self, before: Policy) -> set[Address]:
        """Return the IPv4 addresses and slots that only one of the two policies reserves."""
        old = set() if before.slots is None else set(before.slots.reserved)
        new = set() if self.slots is None else set(self.slots.reserved)
        return self.hosts.changed_addresses(before.hosts) | (old ^ new)

    def reserves(self, address: Address) -> bool:
        """Return whether an IPv4 address or slot is reserved."""
        return address in self.hosts.by_address or (self.slots is not None and address in self.slots.reserved)

    def differs_only_in_plain_hosts(self, other: Policy) -> bool:
        """Return whether the policies are equal but for shared reservations that are :attr:`~Reservation.is_plain`."""
        ours, theirs = self.hosts, other.hosts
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
        """Yield field, position and reason for each reservation, subnet or range that cannot be served.

        ``links``: the networks of the client links. If they are not known, any address may be in one.
        """
        subnet_at = finder([subnet.network for subnet in self.subnets])
        others = [*(links or ()), *([Network(pool.prefix, pool.prefix_len)] if self.serves_prefix else [])]

        def network_at(address: int) -> Network | None:
            at = subnet_at(address)
            if at is not None:
                return self.subnets[at].network
            return min((x for x in others if address in x), key=lambda x: x.prefix_len, default=None)

        may_misfit = links is not None or bool(self.hosts.addresses_outside(_HOST_ADDRESSES))
        for number, host in enumerate(self.reservations if may_misfit else ()):
            if host.address is None:
                continue
            network, reason = network_at(host.address) if links is not None else None, ""
            if not is_host_address(host.address) or (network is None and links is not None):
                reason = "is in no subnet; correct it or add a [[subnet]]"
            elif network is not None and host.address in (network.prefix, network.last):
                reason = f"is the network or broadcast address of {network}"
            if reason:
                yield "reservations", number, f"host {host.name}: {dotted(host.address)} {reason}"
        yield from self._subnet_misfits()
        ranges = [("classes", at, f"class {x.name}: ", each) for at, x in enumerate(self.classes) for each in x.ranges]
        for table, number, who, addresses in (*ranges, *(("ranges", 0, "", each) for each in self.ranges)):
            network = network_at(addresses.first)
            if network is None and links is not None:
                yield table, number, f"{who}range {addresses} is in no subnet or network of a client interface"
            elif network != network_at(addresses.last):
                yield table, number, f"{who}range {addresses} is not inside one subnet"
        end, owner = -1, 0
        for table, number, who, addresses in sorted(ranges, key=lambda each: each[3].first):
            if addresses.first <= end and owner != number:
                yield table, number, f"{who}range {addresses} overlaps a range of class {self.classes[owner].name}"
            if addresses.last > end:
                end, owner = addresses.last, number

    def _subnet_misfits(self) -> Iterator[tuple[str, int, str]]:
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


def network_of(address: int, prefix_len: int) -> Network:
    """Return the network of an interface address."""
    return Network(Address(address >> (32 - prefix_len) << (32 - prefix_len)), prefix_len)


def _outer_first(network: Network) -> tuple[int, int]:
    return network.prefix, network.prefix_len


def finder(networks: Sequence[Network]) -> Callable[[int], int | None]:
    """Return a function that maps an address to the index of its network in a disjoint list, or to None."""
    order = sorted(range(len(networks)), key=lambda number: networks[number].prefix)
    prefixes = [networks[number].prefix for number in order]

    def find(address: int) -> int | None:
        at = bisect_right(prefixes, address) - 1
        return order[at] if at >= 0 and address in networks[order[at]] else None

    return find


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
