"""The situations in which ddhcp is compared with other servers."""

from dataclasses import dataclass

DDHCP, PURE, KEA, ISC, DNSMASQ, CEILING = "ddhcp", "ddhcp-py", "kea", "isc-dhcpd", "dnsmasq", "ceiling"
UNPROBED, NO_HISTORY, KEA_SYNCED = "ddhcp-unprobed", "ddhcp-no-history", "kea-postgresql"
PROGRAM_TITLES = {
    DDHCP: "ddhcp", PURE: "ddhcp in pure Python", KEA: "Kea", ISC: "ISC dhcpd", DNSMASQ: "dnsmasq",
    UNPROBED: "ddhcp without probes", NO_HISTORY: "ddhcp without the lease history",
    KEA_SYNCED: "Kea on PostgreSQL, which syncs", CEILING: "an echo: the generator's limit",
}  # fmt: skip


@dataclass(frozen=True, slots=True)
class Scenario:
    """A network with one or two servers.

    ``rival`` and ``variants`` run in turn with ddhcp; ``others`` are measured only once. ``is_routed``: the servers
    share no link. ``times_first_client``: the subnet's very first client is timed as well. ``writes_renewals``: the
    servers store even the renewal of a lease that is seconds old. ``is_brief``: the run only serves to time renewals.
    ``addresses``: the size of the IPv4 pool; 0 for nearly all of the network.
    """

    name: str
    title: str
    servers: int = 1
    is_relayed: bool = False
    is_routed: bool = False
    is_ipv6: bool = False
    is_dns: bool = False
    times_first_client: bool = False
    writes_renewals: bool = False
    is_brief: bool = False
    addresses: int = 0
    rival: str = KEA
    variants: tuple[str, ...] = ()
    others: tuple[str, ...] = ()


SINGLE = Scenario(
    "single",
    "one server",
    writes_renewals=True,
    variants=(NO_HISTORY, UNPROBED, PURE, KEA_SYNCED),
    others=(ISC, DNSMASQ, CEILING),
)
PAIR = Scenario("pair", "a pair", 2, writes_renewals=True, variants=(PURE,))
UNWRITTEN = Scenario("unwritten", "one server", is_brief=True)
UNWRITTEN_PAIR = Scenario("unwritten-pair", "a pair", 2, is_brief=True)
RELAYED = Scenario("relayed", "one server, relayed", is_relayed=True, times_first_client=True)
IPV6 = Scenario("ipv6", "DHCPv6, one server", is_ipv6=True, times_first_client=True)
DNS = Scenario("dns", "DNS answers", is_dns=True, rival=DNSMASQ)
SCENARIOS = {
    each.name: each
    for each in (
        SINGLE,
        PAIR,
        UNWRITTEN,
        UNWRITTEN_PAIR,
        RELAYED,
        Scenario("relayed-pair", "a pair, relayed", 2, is_relayed=True),
        Scenario("routed-pair", "a pair 20 ms apart, relayed", 2, is_relayed=True, is_routed=True),
        IPV6,
        Scenario("ipv6-pair", "DHCPv6, a pair", 2, is_ipv6=True),
        DNS,
    )
}


@dataclass(frozen=True, slots=True)
class Rush:
    """Many ``devices`` that start at once, at servers that each have a ``share`` of a core.

    ``is_returning``: the devices have leases. ``is_on_disk``: the servers' stores are not in memory.
    """

    program: str
    servers: int = 1
    is_relayed: bool = False
    is_returning: bool = False
    is_ipv6: bool = False
    is_on_disk: bool = False
    devices: int = 5000
    share: float = 0.125  # about a small board
    limit_s: float = 120.0


# The longest come first, so that the others can run beside them.
RUSHES = {
    "dnsmasq": Rush(DNSMASQ),
    "kea-pair": Rush(KEA, 2),
    "pure-returning": Rush(PURE, is_returning=True),
    "isc-dhcpd": Rush(ISC),
    "pure": Rush(PURE),
    "pure-relayed-pair": Rush(PURE, 2, is_relayed=True),
    "pure-pair": Rush(PURE, 2),
    "ddhcp-pair": Rush(DDHCP, 2),
    "ddhcp": Rush(DDHCP),
    "kea": Rush(KEA),
}
