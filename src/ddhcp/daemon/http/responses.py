"""Schemas of the JSON API's responses. Within an API version, properties are only added."""

from __future__ import annotations

from ...control_protocol.classic_responses import STATE_NAMES
from ...control_protocol.protocol import MAX_OPTION_CODE
from ..api import check, subnet_redundancy
from ..api.commands import API_VERSION, LEASE_STATES
from ..api.redundancy import PHASES
from .json_schema import (
    Schema,
    array,
    boolean,
    either,
    integer,
    ipv4,
    mapping,
    nullable,
    number,
    record,
    string,
    unsigned,
    with_optional,
)


def response(title: str = "", /, **properties: Schema) -> Schema:
    """Build the JSON Schema of an API response: the properties plus the API version."""
    return record(title, api=integer("API version", const=API_VERSION), **properties)


def _counts(*names: str) -> Schema:
    return record(**dict.fromkeys(names, unsigned()))


def _changed(title: str, schema: Schema, without: tuple[str, ...], /, **properties: Schema) -> Schema:
    """Derive the schema of a DHCPv6 row from that of an IPv4 row."""
    kept = {name: schema["properties"][name] for name in schema["required"] if name not in without}
    return record(title, **kept | properties)


_NODE_ID = string("Node ID; zeros if unknown", pattern="^[0-9a-f]{16}$")
_WAIT = unsigned("Time for which this node avoids free addresses on which unknown leases may run")
_NODE_NAME = nullable(string("Node name"))
_NODE_ADDRESS = nullable(string("The node's address on the server link"))
_INSTANCE = string("Changes at each start of the daemon, when event numbers restart too")
_IDENTIFIER = string("Stable identifier")
MAC = string("MAC address")
_LABEL = nullable(string("The operator's label of the device; free text"))
_LEASED6 = string("IPv6 address, or delegated prefix with its length")
_DUID = string("DUID in hexadecimal, with colons")
_CLIENT6 = {"duid": _DUID, "mac": nullable(string("MAC address, if the frame or a relay agent has told it"))}
_BINDING6 = {"address": _LEASED6, "type": string(enum=["address", "prefix"]), **_CLIENT6}
_USAGE = _counts("size", "used", "free", "free_here")
OPTION_CODE = integer("DHCP option code", minimum=1, maximum=MAX_OPTION_CODE)

ERROR = record(
    "Error",
    error=with_optional(
        record(kind=_IDENTIFIER, text=string("Human-readable message")),
        problems=array(record(line=nullable(unsigned()), message=string()), "The errors of a configuration document"),
    ),
)

PROBLEM = record(
    "Problem",
    name=_IDENTIFIER,
    level=string(enum=["warning", "failing"]),
    text=string("Cause and remedy"),
    summary=string("The text without client data"),
)
SUBNET_REDUNDANCY = record(
    "SubnetRedundancy",
    state=string("unused: the subnet has nothing to lease", enum=list(subnet_redundancy.STATES)),
    proven=unsigned("Servers that clients' messages demonstrably reach"),
    possible=unsigned("Those, and the servers without evidence either way"),
    text=string("Cause and remedy; empty if the subnet is redundant or unused"),
    servers=array(
        record(
            name=string(),
            state=string(enum=list(subnet_redundancy.SERVER_STATES)),
            evidence=nullable(string('"clients" or "check"')),
            age_s=nullable(unsigned("Age of the evidence")),
            relay=nullable(string("The relay agent whose messages do not reach the server")),
        )
    ),
)
CHECK = response(
    "Check",
    result=string(enum=["ok", "warning", "failing"]),
    servers=array(record(name=string(), state=string(enum=list(check.SERVER_STATES)))),
    servers_left_out=unsigned("In a large swarm only the failover partners take part"),
    subnets=array(record(network=string(), name=string(), redundancy=SUBNET_REDUNDANCY)),
    findings=array(PROBLEM),
)
CONFIG_STATE = record(
    "ConfigState",
    enabled=boolean("Whether this node uses the shared configuration"),
    editable=boolean("Whether this node can change the shared configuration"),
    version=unsigned(),
    changed_at=nullable(number("Unix time")),
    changed_by=_NODE_NAME,
    entries=unsigned(),
    overridden=unsigned("Entries that this node's file overrides"),
    conflicts=unsigned("Edits that lost to concurrent ones"),
)
STATUS = response(
    "Status",
    version=string(),
    build=string(enum=["compiled", "pure Python"]),
    instance=_INSTANCE,
    started_at=number("Unix time"),
    uptime_s=unsigned(),
    node_id=_NODE_ID,
    address=_NODE_ADDRESS,
    name=_NODE_NAME,
    health=string(enum=["ok", "warning", "failing"]),
    problems=array(PROBLEM),
    learning=boolean(),
    waits=nullable(
        record(
            reason=string("Why the node has no addresses yet", enum=["learning", "claiming"]),
            seconds=number("Expected remaining time"),
        )
    ),
    stopping=boolean(),
    server_interface=string(),
    server_link=string(enum=["up", "down"]),
    client_interfaces=array(string()),
    clients_missing=array(string(), "Client interfaces that are not served"),
    store=string(enum=["sqlite", "memory"]),
    store_error=nullable(string()),
    pool=record(network=string(), addresses=unsigned(), block_size=unsigned(), blocks=unsigned()),
    blocks=_counts(*STATE_NAMES),
    leases=_counts("leased", "offered", "free", "remembered", "waiting"),
    peers=_counts("known", "ddhcp", "classic"),
    addresses=_counts("subnets", "size", "used", "free"),
    ipv6=nullable(
        record(
            subnets=unsigned(),
            addresses=_USAGE,
            prefixes=_USAGE,
            leases=_counts("leased", "offered", "free", "remembered", "waiting"),
            interfaces=array(string(), "Where DHCPv6 is served"),
            routes=unsigned("Routes to delegated prefixes that this node keeps"),
        )
        | {"description": "DHCPv6, which the other counts omit; null if no node has an IPv6 subnet"}
    ),
    redundancy=record(
        leases6=unsigned("Active DHCPv6 leases stored on this node, replicas included"),
        unreplicated6=unsigned("DHCPv6 leases stored on fewer reachable nodes than intended"),
        leases=unsigned("Active leases stored on this node, replicas included"),
        unreplicated=unsigned("Leases stored on fewer reachable nodes than intended"),
        peers=array(
            record(
                name=_NODE_NAME,
                address=_NODE_ADDRESS,
                state=string(enum=["up", "unreachable", "down"]),
                silent_s=unsigned("Seconds since the peer's last message"),
                partner=boolean("Whether the peer serves the same clients"),
                on_client_link=boolean("Whether the peer is reachable only on the client network"),
                reached_at=nullable(string("Where messages to the peer are sent now")),
                phase=string("Failover state", enum=list(PHASES)),
                meaning=string("What the failover state means for clients"),
                ends_s=nullable(unsigned("Time until the state, or the wait in it, ends by itself")),
                at_end=nullable(string("What happens after ends_s")),
                command=nullable(string("The command that helps if the peer is off")),
            ),
            "Peers that share leases with this node",
        ),
        recovering_s=unsigned("Time until this node allocates again after losing data"),
        wait_s=_WAIT,
        lease_cap_s=nullable(unsigned("Maximum lease time in the prefix shared with ddhcpd or older ddhcp nodes")),
    ),
    subnet_redundancy=_counts("redundant", "unproven", "single", "none"),
    registry=nullable(
        record(
            is_away=boolean("Whether etcd is unreachable"),
            away_s=unsigned("Duration of the outage"),
            left_s=unsigned("Time until this node's claims expire in etcd"),
            nodes=unsigned("Other registered nodes"),
        )
    ),
    promise_margin_s=nullable(number("Time until this node's first claim expires unless refreshed")),
    times=_counts("tentative_timeout_s", "block_timeout_s", "lease_time_s"),
    spare_leases=unsigned(),
    replicas=unsigned("Configured number of replicas"),
    claiming=record(
        prefers=string(enum=["safety", "availability"]), only_own_share=boolean(), orphans=unsigned(), held=unsigned()
    ),
    key=nullable(record(id=string("Fingerprint of the swarm key"), mode=string())),
    config=CONFIG_STATE,
    latest_event=unsigned(),
    statistics=mapping("All counters", additionalProperties=integer()),
)
TOKEN = response(
    name=nullable(string("Name in the token file; null without a valid token")),
    named=boolean("Whether the token file gives the token a name"),
    may_change=boolean("Whether the token permits changes"),
)
SAMPLES = response(every_s=unsigned("Sampling interval"), samples=array(mapping()))

BLOCK = record(
    "Block",
    index=unsigned(),
    first=ipv4("First address"),
    last=ipv4("Last address"),
    state=unsigned(maximum=len(STATE_NAMES) - 1),
    state_name=string(enum=list(STATE_NAMES)),
    owner=_NODE_ID,
    owner_address=_NODE_ADDRESS,
    owner_name=_NODE_NAME,
    claim_count=integer("Inquiries that this node has sent in order to claim the block"),
    offered=nullable(integer("Offered addresses; null in a peer's block")),
    leased=nullable(integer("Leased addresses; null in a peer's block")),
    timeout_s=unsigned("Time until the state expires"),
    service=nullable(string("What this node does in the block; null if it does not store it")),
    reason=nullable(string("The authority state behind that, such as normal or syncing")),
)
BLOCKS = response(blocks=array(BLOCK), next=nullable(integer('Value of "after" for the next page')))
MAP = response(
    "Map",
    first=integer("First block of the window"),
    end=integer("First block after the window"),
    cell_size=integer("Blocks per cell"),
    owners=array(record(address=_NODE_ADDRESS, name=_NODE_NAME, node_id=_NODE_ID, self=boolean())),
    cells=array({"type": "array"}, "Non-empty cells as [cell number, [[index in owners, state, blocks], ...]]"),
    next=nullable(integer("First missing block if the map is incomplete")),
)

LEASE = with_optional(
    record(
        "Lease",
        address=ipv4(),
        mac=MAC | {"pattern": "^([0-9A-F]{2}:){5}[0-9A-F]{2}$"},
        client_id=nullable(string("Client identifier in hexadecimal")),
        hostname=nullable(string("Host name; untrusted text")),
        state=string(enum=list(LEASE_STATES)),
        expires_in_s=integer("Time until expiry; negative once expired"),
        block=unsigned("Block index"),
        at=nullable(string("Address of the node where the client last renewed; null for this node")),
        at_name=_NODE_NAME,
        lessor=nullable(string("Address of the node that owns the lease; null for this node")),
        lessor_name=_NODE_NAME,
        node=nullable(string("Name or address of the node that serves the client")),
        there_s=nullable(unsigned("Time since the client arrived at that node")),
        heard_ago_s=nullable(unsigned("Time since the last renewal")),
        reserved=boolean("Whether the address is reserved for a host"),
    ),
    maker=nullable(string("Device vendor; only in swarm-wide client lists")),
    label=_LABEL,
)
LEASE6 = with_optional(
    _changed("Lease6", LEASE, ("client_id", "block"), **_BINDING6, iaid=unsigned()),
    maker=LEASE["properties"]["maker"],
    label=_LABEL,
)
_ANY_LEASES = array(either(LEASE, LEASE6), "Lease6 only if the request has asked for IPv6")
LEASES = response(leases=_ANY_LEASES, next=nullable(string('Value of "after" for the next page')))
CLIENTS = response(
    clients=_ANY_LEASES,
    total=unsigned("Matching clients on all pages"),
    nodes=record(
        asked=unsigned("Peers queried"),
        waiting=unsigned("Peers that are still replying"),
        missing=array(
            record(address=_NODE_ADDRESS, name=_NODE_NAME, why=_IDENTIFIER), "Peers with missing or stale data"
        ),
        missing_left_out=unsigned(),
        taken_over=unsigned("Missing peers that are declared down or retired"),
        too_many_clients=boolean("Whether the list is truncated"),
    ),
)
RELEASED = either(response(released=ipv4(), mac=MAC), response(released=_LEASED6, **_CLIENT6))
PAST_LEASE = record(
    "Past",
    address=ipv4(),
    mac=MAC,
    began_at=integer("Unix time"),
    heard_at=integer("Unix time of the last persisted renewal"),
    ended_at=nullable(integer("Unix time; null if no end was recorded")),
    node=nullable(string("Node that served the client")),
    hostname=nullable(string("The client's host name")),
    circuit_id=nullable(string("The relay's circuit ID, as text or in hexadecimal")),
    remote_id=nullable(string("The relay's remote ID, as text or in hexadecimal")),
)
LEASE_HISTORY = response(
    kept_s=unsigned("Retention time on this node"),
    history=array(PAST_LEASE),
    history6=array(_changed("Past6", PAST_LEASE, (), **_BINDING6)),
    silent=array(string(), "Peers that did not reply"),
)
DECISION = record(
    "Decision",
    mac=MAC,
    ago_s=number("Time since the last occurrence", minimum=0),
    times=integer("Consecutive occurrences", minimum=1),
    message=string("DHCP message type, or RENEWLEASE if a peer forwarded the request"),
    outcome=string(),
    reason=string("Stable identifier; may be empty"),
    why=string("Human-readable reason"),
    address=nullable(ipv4()),
)
EXPLANATION = response(
    "Explanation",
    because=array(string(), "Human-readable sentences"),
    decisions=array(DECISION, "Recent decisions, oldest first"),
    lease=nullable(LEASE),
    clients=array(LEASE, "Matching leases on all nodes"),
    block=nullable(BLOCK),
    clients6=array(LEASE6, "Matching DHCPv6 leases on all nodes"),
)
EXPLANATION = with_optional(
    EXPLANATION,
    decisions6=array(_changed("Decision6", DECISION, (), **_CLIENT6, iaid=unsigned(), address=nullable(_LEASED6))),
)

PEER = record(
    "Peer",
    address=_NODE_ADDRESS,
    reached_at=nullable(string("Where messages to the peer are sent now")),
    name=_NODE_NAME,
    node_id=_NODE_ID,
    state=string(
        "silent: its messages are overdue. unheard: known only through other peers",
        enum=["up", "silent", "stopped", "unheard"],
    ),
    kind=string(enum=["ddhcp", "classic", "unknown"]),
    software=nullable(string("Reported software and version; untrusted text")),
    heard_ago_s=nullable(number("Seconds since the peer's last message")),
    refresh_s=nullable(number("Mean interval between the peer's block announcements")),
    refreshes=unsigned(),
    loss=nullable(number("Estimated fraction of the peer's announcements that were lost")),
    has_key=boolean("Whether the peer's messages are authenticated with the swarm key"),
)
PEERS = response(peers=array(PEER), left_out=unsigned())
PEER_DOWN = response(
    name=_NODE_NAME, address=_NODE_ADDRESS, already_down=boolean(), lead_time_s=unsigned("Configured lead time"),
    wait_s=_WAIT, needs=array(string("A missing partner that must be back or declared down before the takeover")),
)  # fmt: skip
WAITS_ENDED = response(ended_s=unsigned("What was left of the longest wait"))
RETIRED = response(name=_NODE_NAME, address=_NODE_ADDRESS)
DRAINING = response(draining=boolean(), blocks=integer("Blocks to hand over"), takers=integer("Eligible peers"))

EVENT = record(
    "Event",
    seq=integer("Sequence number", minimum=1),
    time=number("Unix time"),
    level=string(enum=["info", "warning", "error", "critical"]),
    event=string("Event name, as in the log"),
    fields=mapping("Details; values may be untrusted text"),
)
EVENTS = response(
    instance=_INSTANCE,
    events=array(EVENT),
    missed=unsigned("Requested events that are no longer buffered"),
    latest=unsigned("Latest sequence number"),
)

_EFFECTIVE_OPTION = record(
    code=OPTION_CODE, value=string("Hexadecimal; empty if suppressed"), **{"from": string("Origin of the value")}
)
OPTIONS = response(
    "Options",
    lease_time_s=integer(minimum=1),
    lease_times=mapping("Seconds by served subnet, which may override lease_time_s", additionalProperties=integer()),
    options=array(record(code=OPTION_CODE, value=string("Hexadecimal"))),
    networks=array(
        record(interface=string(), network=string(), options=array(_EFFECTIVE_OPTION)),
        "Effective options of each client network",
    ),
    networks6=array(
        record(
            network=string(),
            lease_time_s=unsigned(),
            options=array(record(code=unsigned(), value=string("Hexadecimal"))),
        ),
        "Effective DHCPv6 options of each IPv6 subnet",
    ),
)

_NODE_RESULT = {"name": _NODE_NAME, "address": _NODE_ADDRESS, "note": nullable(string("Human-readable detail"))}
_DIFFERENCE = response(
    version=unsigned("Version of the shared configuration"),
    changes=array(record(key=string(), before=nullable(string()), after=nullable(string()))),
    changes_left_out=unsigned(),
    counts=_counts("added", "changed", "removed"),
)
_OUTCOME = {  # absent after a dry run
    "superseded": array(string(), "Keys that a concurrent change overwrote"),
    "nodes": record(
        confirmed=array(record(**_NODE_RESULT)), unconfirmed=array(record(**_NODE_RESULT, why=_IDENTIFIER))
    ),
}
_CONSEQUENCES = {
    "warning": string("What the absence of a partner means for the change"),
    "clients_affected": unsigned("Running leases whose address the change takes away"),
    "affected": array(record(address=string(), client=nullable(string("Untrusted text"))), "The first of those leases"),
}
CHANGE = with_optional(record("Change", **_DIFFERENCE["properties"]), **_OUTCOME, **_CONSEQUENCES)
IMPORTED = with_optional(
    record(**_DIFFERENCE["properties"], ignored_columns=array(string(), "Columns with content that was not read")),
    **_OUTCOME,
    **_CONSEQUENCES,
)
CHANGE_LOG = response(
    version=unsigned("Current version of the shared configuration"),
    log=array(
        record(
            **{name: schema for name, schema in _DIFFERENCE["properties"].items() if name != "api"},
            at=number("Unix time"),
            by=nullable(string('A UNIX user, or an HTTP caller: "token NAME" or "PERSON (token NAME)"')),
            node=string("Where the change was made"),
            command=nullable(string()),
        ),
        "Newest first",
    ),
)
CONFIG = response(toml=string(), version=unsigned(), local_only=unsigned("Omitted entries of this node's file"))
CONFIG_APPLIED = with_optional(
    _DIFFERENCE,
    **_OUTCOME,
    **_CONSEQUENCES,
    ignored=array(string(), "Local settings, which are never shared"),
    kept=unsigned("Entries kept although the document omits them"),
)

SUBNET_LISTS = {
    "ranges": array(string("FIRST-LAST")),
    "routers": array(ipv4()),
    "dns_servers": array(string("An address of the subnet's family")),
    "relays": array(string("Address or network of relay agents")),
}
SUBNET = record(
    "Subnet",
    name=nullable(string()),
    network=string(),
    **SUBNET_LISTS,
    size=unsigned("Assignable addresses"),
    used=unsigned("Addresses in use on all nodes"),
    free=unsigned(),
    free_here=unsigned("Free addresses that this node can lease without its peers"),
    reservations=unsigned(),
    lease_time_s=unsigned("4294967295 means infinite"),
    interfaces=array(string()),
    servers=array(string(), "Nodes that serve the subnet"),
    redundancy=SUBNET_REDUNDANCY,
)
SUBNET6 = _changed(
    "Subnet6",
    SUBNET,
    ("routers",),
    prefix_pools=array(record(prefix=string(), length=unsigned("Of the delegated prefixes"), **_USAGE["properties"])),
)
SUBNETS = response(subnets=array(SUBNET), subnets6=array(SUBNET6))
SUBNET_SETTINGS = response(
    network=string(),
    **SUBNET_LISTS,
    lease_time=nullable(string()),
    local=array(string(), "Fields set in this node's file"),
)

_HELD = array(ipv4(), "Addresses that an operator withholds from allocation")
_RESERVED6 = {"address6": nullable(string(format="ipv6")), "prefix": nullable(string("The prefix to delegate"))}
HOST_SETTINGS = {
    "boot_file": nullable(string()),
    "next_server": nullable(string("IPv4 address of the boot server")),
    "server_name": nullable(string("Host name of the boot server")),
    "classes": array(string(), "Client classes that the host belongs to"),
    "options": mapping("All of the host's own DHCP options, by name or code"),
}
_HOST_DETAILS = {
    "label": _LABEL,
    "subnets": array(string(), "That of the IPv4 address, or else those to which the reservation is limited"),
    **HOST_SETTINGS,
}
_SHARED_HOSTS = array(
    record(
        mac=MAC,
        address=nullable(ipv4()),
        **_RESERVED6,
        name=nullable(string()),
        deny=boolean(),
        device_name=nullable(string("The name that the device had when it was reserved")),
        in_force=boolean(),
        why_not=nullable(string("Why this node ignores the reservation")),
        **_HOST_DETAILS,
    ),
    "Reservations shared by all nodes",
)
_HELD6 = array(_LEASED6, "The same for DHCPv6")
HELD = response(held=_HELD, held6=_HELD6)
_BLOCKING_LEASE = record(address=ipv4(), mac=MAC, hostname=nullable(string()), expires_in_s=integer())
SHARED_HOSTS = with_optional(
    record(**_DIFFERENCE["properties"], shared=_SHARED_HOSTS),
    **_OUTCOME,
    **_CONSEQUENCES,
    blocked_by=nullable(_BLOCKING_LEASE),
)
_HOSTS = array(
    record(
        name=string(),
        hostname=nullable(string()),
        address=nullable(ipv4()),
        **_RESERVED6,
        macs=array(MAC),
        duids=array(string()),
        client_ids=array(string()),
        circuit_ids=array(string()),
        deny=boolean(),
        shared=boolean(),
        **_HOST_DETAILS,
    ),
    "Reservations in force on this node",
)
HOSTS = response(hosts=_HOSTS)
RESERVATIONS = response(
    hosts=_HOSTS,
    left_out=unsigned(),
    shared=_SHARED_HOSTS,
    held=_HELD,
    held6=_HELD6,
    denied=array(
        record(
            mac=MAC,
            shared=boolean("False if it comes from this node's file"),
            name=nullable(string("The device's name")),
            label=_LABEL,
        )
    ),
    next=nullable(integer('Value of "skip" for the next page')),
)
