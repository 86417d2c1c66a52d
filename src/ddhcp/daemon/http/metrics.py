"""Export Prometheus metrics. A test checks them against docs/how-to/metrics.md.

Each scrape converts the replies of the commands ``status`` and ``subnets``; nothing is counted here. The help text of
each metric says what it means.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Literal, cast

from prometheus_client import CollectorRegistry
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily, InfoMetricFamily
from prometheus_client.exposition import CONTENT_TYPE_LATEST, generate_latest
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from ...control_protocol import replies
from ...primitives.histogram import Histogram
from ..health.device_service import ALL, UNKNOWN
from ..health.findings import FAILING, STATUS_FINDINGS
from ..health.redundancy import PHASES
from ..health.subnet_redundancy import UNUSED

CONTENT_TYPE = CONTENT_TYPE_LATEST

# Statistics that are not counters; they are exported separately or not at all.
_GAUGES = frozenset({"dhcp.waiting", "swarm.forwards", "ddhcp.peers"})
# Initialised to zero, because Prometheus's increase() misses a counter's first sample.
_WATCHED_EVENTS = ("blocks_lost", "disputes_won", "claims_yielded")
_DIRECTIONS = {"recv": "received", "send": "sent"}

_UsageKey = Literal["size", "used", "free"]
Labelled = dict[tuple[str, ...], int]  # a metric's values by their labels; ``values[label,]`` has one label


class DhcpCounters:
    """The counters of DHCPv4 or of DHCPv6."""

    def __init__(self) -> None:
        self.packets: Labelled = {}
        self.messages: Labelled = {}
        self.bytes: Labelled = {}
        self.drops: Labelled = {}
        self.outcomes: Labelled = {}


class Counters:
    """Maps the node's flat, ddhcpd-compatible counter names to labelled metrics."""

    def __init__(self, statistics: Mapping[str, int]) -> None:
        self.dhcp = {"dhcp": DhcpCounters(), "dhcp6": DhcpCounters()}
        self.swarm_packets: Labelled = {}
        self.swarm_bytes: Labelled = {}
        self.swarm_messages: Labelled = {}
        self.swarm_drops: Labelled = {}
        self.swarm_events: Labelled = {(event,): 0 for event in _WATCHED_EVENTS}
        self.daemon_events: Labelled = {}
        for name, value in statistics.items():
            if name not in _GAUGES and not name.startswith("ddhcp."):
                self._classify(name, value)

    def _classify(self, name: str, value: int) -> None:
        """File a counter by its name, such as ``dhcp.recv_pkg``, ``mcast.send_byte`` or ``dhcp.drop.REASON``."""
        area, _, rest = name.partition(".")
        verb, separator, subject = rest.partition("_")
        direction = _DIRECTIONS.get(verb) if separator else None
        match area, direction:
            case "dhcp" | "dhcp6", None if rest.startswith("drop."):
                self.dhcp[area].drops[rest.removeprefix("drop."),] = value
            case "dhcp" | "dhcp6", None:
                self.dhcp[area].outcomes[rest,] = value
            case "dhcp" | "dhcp6", str() if subject == "pkg":
                self.dhcp[area].packets[direction,] = value
            case "dhcp" | "dhcp6", str() if subject == "byte":
                self.dhcp[area].bytes[direction,] = value
            case "dhcp" | "dhcp6", str():
                self.dhcp[area].messages[direction, subject] = value
            case ("mcast" | "direct") as channel, str() if subject in ("pkg", "byte"):
                into = self.swarm_packets if subject == "pkg" else self.swarm_bytes
                into[direction, "multicast" if channel == "mcast" else "unicast"] = value
            case "mcast" | "direct" | "swarm", str():
                key = (direction, subject)
                self.swarm_messages[key] = self.swarm_messages.get(key, 0) + value
            case "swarm", None if rest.startswith("drop."):
                self.swarm_drops[rest.removeprefix("drop."),] = value
            case "daemon", _:
                self.daemon_events[rest,] = value
            case _:
                self.swarm_events[rest if area == "swarm" else name,] = value


def _counter(name: str, text: str, labels: tuple[str, ...], values: Labelled) -> Metric:
    metric = CounterMetricFamily(name, text, labels=labels)
    for key, value in values.items():
        metric.add_metric(key, value)
    return metric


def _gauge(name: str, text: str, value: float) -> Metric:
    return GaugeMetricFamily(name, text, value=value)


def _gauges(name: str, text: str, label: str, values: Mapping[str, float]) -> Metric:
    metric = GaugeMetricFamily(name, text, labels=(label,))
    for key, value in values.items():
        metric.add_metric((key,), value)
    return metric


def _histogram(name: str, text: str, histogram: Histogram) -> Metric:
    rows = histogram.cumulative()
    buckets = [("+Inf" if bound == float("inf") else repr(bound), number) for bound, number in rows]
    return HistogramMetricFamily(name, text, buckets=buckets, sum_value=histogram.sum_s)


class Measured(replies.Status, replies.Subnets):
    """The replies from which the metrics derive."""


class _Snapshot(Collector):
    def __init__(self, status: Measured, histograms: Mapping[str, Histogram], requests: Labelled) -> None:
        self._status = status
        self._histograms = histograms
        self._requests = requests

    def collect(self) -> Iterator[Metric]:
        yield from _node(self._status)
        yield from _redundancy(self._status["redundancy"])
        yield from _subnet_redundancy([*self._status.get("subnets", ()), *self._status.get("subnets6", ())])
        counters = Counters(self._status["statistics"])
        yield from _dhcp_counters("ddhcp_dhcp", "DHCP", counters.dhcp["dhcp"])
        yield _counter("ddhcp_dhcp_bytes", "Bytes of DHCP packets", ("direction",), counters.dhcp["dhcp"].bytes)
        if ipv6 := self._status.get("ipv6"):
            yield from _ipv6(self._status, ipv6)
            yield from _dhcp_counters("ddhcp_dhcp6", "DHCPv6", counters.dhcp["dhcp6"])
        yield from _counters(counters)
        yield _histogram(
            "ddhcp_dhcp_handling_seconds", "Processing time of a DHCP message, excluding disk writes",
            self._histograms["handling"],
        )  # fmt: skip
        yield _histogram("ddhcp_store_commit_seconds", "Duration of lease store commits", self._histograms["commit"])
        yield _counter("ddhcp_http_requests", "HTTP requests by status", ("status",), self._requests)


def _node(status: Measured) -> Iterable[Metric]:
    info = InfoMetricFamily("ddhcp", "Software version, ID, pool and name of the node")
    info.add_metric(
        (),
        {
            "version": status["version"], "node_id": status["node_id"], "pool": status["pool"]["network"],
            "name": status.get("name") or "",
        },
    )  # fmt: skip
    yield info
    yield _gauge("ddhcp_start_time_seconds", "Start time of the daemon, in Unix time", status["started_at"])
    yield _gauge("ddhcp_pool_addresses", "Addresses in the pool", status["pool"]["addresses"])
    gauges: tuple[tuple[str, _UsageKey, str], ...] = (
        ("ddhcp_subnet_addresses", "size", "Dynamic addresses of a subnet"),
        ("ddhcp_subnet_used_addresses", "used", "Dynamic addresses in use in the whole swarm"),
        ("ddhcp_subnet_free_addresses", "free", "Dynamic addresses that are free in the whole swarm"),
    )
    for name, key, text in gauges:
        yield _gauges(name, text, "subnet", {row["network"]: row[key] for row in status.get("subnets", ())})
    yield _gauge("ddhcp_pool_block_size", "Addresses per block", status["pool"]["block_size"])
    yield _gauges(
        "ddhcp_pool_blocks",
        "Blocks in the pool by state, as seen by this node",
        "state",
        cast("Mapping[str, int]", status["blocks"]),
    )
    leases = {state: status["leases"][state] for state in ("leased", "offered", "free")}
    yield _gauges("ddhcp_leases", "Addresses in this node's blocks by state", "state", leases)
    yield _gauge("ddhcp_clients_waiting", "Clients waiting for a free address", status["leases"]["waiting"])
    peers = {kind: status["peers"][kind] for kind in ("ddhcp", "classic")}
    peers["unknown"] = status["peers"]["known"] - sum(peers.values())
    yield _gauges("ddhcp_peers", "Known peers", "kind", peers)
    if registry := status.get("registry"):
        yield _gauge("ddhcp_registry_up", "Whether etcd is reachable", not registry["is_away"])
        yield _gauge(
            "ddhcp_registry_left_seconds", "Time until this node's block claims expire in etcd", registry["left_s"]
        )
    yield _gauge("ddhcp_server_link_up", "Whether the interface to the peers is up", status["server_link"] == "up")
    yield _gauge("ddhcp_client_links_missing", "Unavailable client interfaces", len(status["clients_missing"]))
    yield _gauge("ddhcp_learning", "Whether the node is still learning its peers' address blocks", status["learning"])
    yield _gauge(
        "ddhcp_store_failing", "1 while commits to the lease store fail or hang", status["store_error"] is not None
    )
    margin_s = status["promise_margin_s"]
    if margin_s is not None:
        yield _gauge(
            "ddhcp_promise_margin_seconds", "Time until this node's first address block claim expires", margin_s
        )
    yield _gauge("ddhcp_failing", "Whether a health problem is rated as failing", status["health"] == FAILING)
    unserved = {kind: status["devices"][kind] not in (ALL, UNKNOWN) for kind in ("known", "new")}
    yield _gauges("ddhcp_devices_unserved", "Whether some known or new devices get no address", "devices", unserved)
    present = {problem["name"] for problem in status["problems"]}
    yield _gauges(
        "ddhcp_problem",
        "Whether a health problem is present",
        "name",
        {each.name: each.name in present for each in STATUS_FINDINGS},
    )


def _redundancy(status: replies.Redundancy) -> Iterable[Metric]:
    yield _gauge("ddhcp_leases_stored", "Active leases on this node, replicas included", status["leases"])
    yield _gauge("ddhcp_leases_unreplicated", "Stored leases that lack a reachable replica", status["unreplicated"])
    yield _gauge("ddhcp_recovering_seconds", "Time until allocation resumes after data loss", status["recovering_s"])
    yield _gauge(
        "ddhcp_lease_cap_seconds",
        "Lease time limit due to ddhcpd or older peers; 0 if none",
        status["lease_cap_s"] or 0,
    )
    states = GaugeMetricFamily(
        "ddhcp_peer_state", "State of each peer that shares leases", labels=("peer", "address", "state")
    )
    for peer in status["peers"]:
        address = peer["address"] or ""
        for state in ("up", "unreachable", "down"):
            states.add_metric((peer["name"] or address, address, state), peer["state"] == state)
    yield states
    phases = GaugeMetricFamily(
        "ddhcp_peer_phase", "Failover state of each peer that shares leases", labels=("peer", "address", "phase")
    )
    for peer in status["peers"]:
        address = peer["address"] or ""
        for phase in PHASES:
            phases.add_metric((peer["name"] or address, address, phase), peer["phase"] == phase)
    yield phases
    yield _gauge("ddhcp_wait_seconds", "Time until all waits for unknown leases have ended", status["wait_s"])


def _subnet_redundancy(subnets: list[replies.SubnetFields]) -> Iterable[Metric]:
    used = {row["network"]: row["redundancy"] for row in subnets if row["redundancy"]["state"] != UNUSED}
    yield _gauges(
        "ddhcp_subnet_proven_servers",
        "Servers that the clients of a subnet demonstrably reach",
        "subnet",
        {network: redundancy["proven"] for network, redundancy in used.items()},
    )
    yield _gauges(
        "ddhcp_subnet_possible_servers",
        "Proven servers of a subnet, and those without evidence",
        "subnet",
        {network: redundancy["possible"] for network, redundancy in used.items()},
    )


def _ipv6(status: Measured, ipv6: replies.Status6) -> Iterable[Metric]:
    pools: dict[tuple[str, str], replies.Usage] = {}
    for subnet in status.get("subnets6", ()):
        pools[subnet["network"], "addresses"] = subnet
        pools.update({(subnet["network"], pool["prefix"]): pool for pool in subnet["prefix_pools"]})
    gauges: tuple[tuple[_UsageKey, str], ...] = (("size", ""), ("used", " that are in use"), ("free", " that are free"))
    for key, text in gauges:
        help_text = f"Dynamic addresses of an IPv6 subnet, or prefixes of a pool{text}, in the whole swarm"
        metric = GaugeMetricFamily(f"ddhcp_dhcp6_pool_{key}", help_text, labels=("subnet", "pool"))
        for labels, usage in pools.items():
            metric.add_metric(labels, usage[key])
        yield metric
    leases = ipv6["leases"]
    redundancy = status["redundancy"]
    by_state = {state: leases[state] for state in ("leased", "offered", "free")}
    yield _gauges("ddhcp_dhcp6_leases", "Addresses and prefixes in this node's blocks by state", "state", by_state)
    yield _gauge("ddhcp_dhcp6_clients_waiting", "IAs waiting for a free address or prefix", leases["waiting"])
    yield _gauge("ddhcp_dhcp6_leases_stored", "Active DHCPv6 leases, replicas included", redundancy["leases6"])
    yield _gauge("ddhcp_dhcp6_leases_unreplicated", "Those that lack a reachable replica", redundancy["unreplicated6"])
    yield _gauge("ddhcp_dhcp6_routes", "Routes to delegated prefixes that this node keeps", ipv6["routes"])


def _dhcp_counters(prefix: str, name: str, counters: DhcpCounters) -> Iterable[Metric]:
    yield _counter(f"{prefix}_packets", f"{name} packets", ("direction",), counters.packets)
    yield _counter(f"{prefix}_messages", f"{name} messages by type", ("direction", "type"), counters.messages)
    yield _counter(f"{prefix}_drops", f"{name} packets dropped", ("reason",), counters.drops)
    text = f"{name} requests with a special outcome, such as no free address"
    yield _counter(f"{prefix}_outcomes", text, ("outcome",), counters.outcomes)


def _counters(counters: Counters) -> Iterable[Metric]:
    labels = ("direction", "channel")
    yield _counter("ddhcp_swarm_packets", "Packets between nodes", labels, counters.swarm_packets)
    yield _counter("ddhcp_swarm_bytes", "Bytes of packets between nodes", labels, counters.swarm_bytes)
    yield _counter("ddhcp_swarm_messages", "Messages between nodes", ("direction", "message"), counters.swarm_messages)
    yield _counter("ddhcp_swarm_drops", "Peer packets dropped", ("reason",), counters.swarm_drops)
    yield _counter(
        "ddhcp_swarm_events", "Peer protocol events, such as lost address blocks", ("event",), counters.swarm_events
    )
    yield _counter(
        "ddhcp_daemon_events", "Internal errors and dropped work by event", ("event",), counters.daemon_events
    )


def exposition(status: Measured, histograms: Mapping[str, Histogram], requests: Labelled) -> bytes:
    """Render the node's status in the Prometheus text format. ``requests`` counts HTTP requests by status code."""
    registry = CollectorRegistry(auto_describe=False)
    registry.register(_Snapshot(status, histograms, requests))
    return generate_latest(registry)
