"""Judge each subnet's redundancy: which servers can serve it, and on what evidence.

The evidence is each server's report of the messages that it has heard: those of clients, and the trial requests that
``check`` sends. In a subnet, a server is proven once such messages have reached it, and unproven until then. It is
unreached if it has missed messages that a failover partner received or sent, and silent if its replies to a trial did
not arrive. It is unready while it lacks lease records or free addresses.

Example: a firewall on server B drops DHCP. A's report says that it heard clients ten seconds ago, and B's that it has
heard none for an hour. So A is proven, B is unreached, and the subnet has a single server.

Only failover partners are compared with each other, since in a mesh each node has clients of its own. In tables by
server, ``NO_PEER`` stands for this server.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from ...core import Node
from ...core.inspection.reach import MAX_SERVERS, SubnetReach
from ...primitives.identifiers import NO_PEER, NodeIdentity
from ...settings import Settings, dhcp
from ..cluster.evidence import SETTLE_S, TRIAL_S, Dated, Evidence
from ..cluster.reports import NEVER, Answer, SubnetReport
from .findings import WAITS
from .muted import MUTED
from .occurrences import MAX_NAMED, Finding, counted, finding, listed
from .subnets import node_name

if TYPE_CHECKING:
    from ...control_protocol import replies

EVIDENCE_LASTS_S: Final = 86400.0
SLACK_S: Final = 1.0  # the tolerance when the times in different servers' reports are compared
SUBNETS_PER_S: Final = 500  # judgements are cached for one second per this many subnets, to limit their CPU time

REDUNDANT, UNPROVEN, SINGLE, NONE, UNUSED = STATES = ("redundant", "unproven", "single", "none", "unused")
PROVEN = "proven"
UNREACHED = "unreached"
SILENT = "silent"
NOT_SERVING = "not-serving"
ABSENT = "absent"
UNREADY: Final = "unready"
SERVER_STATES: Final = (PROVEN, UNPROVEN, UNREACHED, SILENT, NOT_SERVING, ABSENT, UNREADY)
BY_CLIENTS = "clients"
BY_CHECK = "check"


@dataclass(slots=True)
class Server:
    """What is known about one server in one subnet.

    ``at``: the time of the evidence. ``relay``: a relay agent whose messages do not reach the server. ``is_settling``:
    the server is unready, but so recently that a start or a new subnet explains it. ``pools_open_at``: for a partner,
    the pools in which it cannot serve new clients yet, and the time when it can.
    """

    name: str
    state: str
    evidence: str | None = None
    at: float = -math.inf
    relay: str = ""
    is_on_link: bool = True
    is_settling: bool = False
    pools_open_at: dict[str, float] | None = None


@dataclass(slots=True)
class Judgement:
    """One subnet, with the state of each of its servers. This server comes first in ``servers``.

    ``is_muted``: this server cannot write to its disk, and so asks no partner for a report. ``has_partners``: this
    server has failover partners, which a mesh node has not. ``unlisted``: how many servers did not fit into
    ``servers``.
    """

    subnet: SubnetReach
    servers: list[Server] = field(default_factory=list)
    is_muted: bool = False
    has_partners: bool = True
    unlisted: int = 0

    def count(self, *states: str) -> int:
        """Return the number of servers in these states."""
        return len([server for server in self.servers if server.state in states])

    @property
    def possible(self) -> int:
        """The number of servers that serve the subnet, or may."""
        return self.count(PROVEN, UNPROVEN) + self.unlisted

    @property
    def is_withheld(self) -> bool:
        """Whether several servers renew leases, but none could serve new clients alone."""
        return self.count(UNREADY) > 1 and not self.possible

    @property
    def state(self) -> str:
        """One of ``STATES``."""
        if self.subnet.key is None:  # neither a range nor a reserved address
            return UNUSED
        if self.count(PROVEN) > 1:
            return REDUNDANT
        if self.possible > 1 or self.is_withheld:
            return UNPROVEN
        return SINGLE if self.possible else NONE

    @property
    def is_at_risk(self) -> bool:
        """Whether the subnet lacks a second ready server because of a lasting fault of a running server."""
        faulty = [x for x in self.servers if x.state in (UNREACHED, SILENT, NOT_SERVING, UNREADY) and not x.is_settling]
        return (self.state == SINGLE or self.is_withheld) and bool(faulty)

    @property
    def text(self) -> str:
        """Why the subnet is not known to be redundant, and what helps."""
        if self.state in (REDUNDANT, UNUSED):
            return ""
        if self.is_muted:
            return MUTED
        if self.is_withheld:
            return (
                "Leases are renewed, but each server lacks free addresses or lease records. "
                "`ddhcpctl status` on each shows what it waits for."
            )
        if self.state == UNPROVEN and not self.has_partners:
            return (
                f"{counted(self.possible, 'server')} announce it. In a mesh each has its own clients, which keep "
                "their addresses when they roam."
            )
        if self.state == UNPROVEN:
            names = listed([server.name for server in self.servers if server.state == UNPROVEN])
            test = "Between failover partners, the next client shows that, or `ddhcpctl check` on a common link."
            return f"It is not known whether clients' messages reach {names}. {test}"
        separated = [x.name for x in self.servers if x.state == UNREACHED and x.evidence == BY_CHECK and x.is_on_link]
        if self.state == NONE and len(separated) > 1:
            return (
                f"{listed(separated)} do not hear each other there: check the cable and VLAN of each, allow UDP port "
                f"{547 if self.subnet.is_ipv6 else 67} from any address in their firewalls, and run `ddhcpctl check`."
            )
        causes = [_cause(server, self.subnet) for server in self.servers if server.state not in (PROVEN, UNPROVEN)]
        if self.state == SINGLE and self.count(NOT_SERVING):
            causes = [*causes[: MAX_NAMED - 1], "If one server is enough, list the subnet in `single-server-subnets`."]
        return " ".join(causes[:MAX_NAMED]) or "Add a server with `ddhcp join`."

    def as_json(self, now: float) -> replies.SubnetRedundancy:
        """Return the subnet's "redundancy" object in the API's format."""
        return {
            "state": self.state,
            "proven": self.count(PROVEN),
            "possible": self.possible,
            "text": self.text,
            "servers": [
                {
                    "name": server.name,
                    "state": server.state,
                    "evidence": server.evidence,
                    "age_s": None if server.evidence is None else max(0, int(now - server.at)),
                    "relay": server.relay or None,
                }
                for server in self.servers
            ],
        }


def _cause(server: Server, subnet: SubnetReach) -> str:
    """Say why a server does not count for a subnet, and what helps."""
    name = server.name
    port, client_port = (547, 546) if subnet.is_ipv6 else (67, 68)
    if server.state == ABSENT:
        return f"{name} is stopped or unreachable; start it, or repair the server link."
    if server.state == NOT_SERVING:
        return (
            f"{name} has no client interface there: give it an address in that network, on an interface that "
            "client-interfaces admits, or list the subnet's relay agent in `relays`."
        )
    if server.state == UNREADY:
        return (
            f"{name} has no free address there, or lacks lease records, so it could not serve alone. That passes "
            f"within seconds of a start or change; otherwise `ddhcpctl status` on {name} shows what it waits for."
        )
    if server.state == SILENT:
        return (
            f"The replies of {name} do not arrive: let its firewall and switch port pass UDP from port {port} to "
            f"{client_port}, make sure that no other host has its address, and run `ddhcpctl check`."
        )
    if server.relay or not server.is_on_link:
        messages = f"Messages from relay {server.relay}" if server.relay else "Clients' messages"
        return (
            f"{messages} do not reach {name}: make the subnet's relay forward to it, and allow UDP port {port} in its "
            "firewall."
        )
    return (
        f"Clients' messages do not reach {name}: allow UDP port {port} from any address in its firewall, check its "
        "cable and VLAN, and run `ddhcpctl check`."
    )


class _Seen:
    """One server's report on one subnet, with its ages converted to this node's clock.

    Evidence older than ``EVIDENCE_LASTS_S`` gets the time ``-math.inf``, which means "never".
    """

    def __init__(self, dated: Dated, report: SubnetReport, now: float) -> None:
        def instant(age: int) -> float:
            at = dated.at - age / 1000
            return at if at > now - EVIDENCE_LASTS_S else -math.inf

        self.identifiers = dated.report.identifiers
        self.is_on_link = report.is_on_link
        self.answers = report.answers
        self.hears_router = report.hears_router
        # The server was listening in this period.
        self.since = dated.at - report.served_age / 1000
        self.until = dated.at
        self.informed_at = instant(report.informed_age)  # when it last answered a trial request
        self.tried_at = instant(report.trial_age)  # when its own last trial began
        self.unready_s = None if report.unready_age == NEVER else report.unready_age / 1000
        self.pools_open_at = {
            x.pool: math.inf if x.wait_ms == NEVER else dated.at + x.wait_ms / 1000 for x in report.pool_waits
        }
        # By relay agent, or "" for the link: when the last message came, and when the third from last.
        self.paths = [(path.relay, instant(path.age), instant(path.thrice_age)) for path in report.paths]
        self.heard_at = max((at for _, at, _ in self.paths), default=-math.inf)

    def heard_from(self, relay: str) -> float:
        """Return when this server last heard the clients that a partner hears through ``relay``.

        Messages on this server's own link count too. If ``relay`` is "" (the partner's link), any path counts.
        """
        if not relay:
            return self.heard_at
        return max((at for path, at, _ in self.paths if path in ("", relay)), default=-math.inf)

    def has_missed(self, relay: str, at: float) -> bool:
        """A partner has got several messages through ``relay`` since ``at``. Return whether this server missed them.

        That is so if this server was listening then, and has heard nothing of those clients since.
        """
        return self.since <= at + SLACK_S < self.until and self.heard_from(relay) < at - SLACK_S

    def has_missed_trial(self, other: _Seen) -> bool:
        """Return whether this server was listening, but has heard nothing since the trial of ``other`` began.

        The trials of one check begin together. If this server ran a trial too, that trial's start gives the instant by
        this server's own clock, so no slack is needed.
        """
        began_at = max(other.tried_at - SLACK_S, min(self.tried_at, other.tried_at))
        return self.since <= other.tried_at + SLACK_S < self.until and self.heard_at < began_at


def is_from(answer: Answer, identifiers: list[str]) -> bool:
    """Return whether a reply to a trial request is from the server with these addresses and DUID."""
    return answer.source in identifiers or answer.server in identifiers


def _unreached(name: str, own: _Seen, others: list[_Seen]) -> Server | None:
    """Judge a server as unreached if it has missed a partner's trial, or messages that a partner has received."""
    for other in others:
        # If two servers miss each other's trials, the one that does not hear the router either is the one cut off.
        is_other_cut_off = own.hears_router and not other.hears_router and other.has_missed_trial(own)
        if own.has_missed_trial(other) and not is_other_cut_off:
            return Server(name, UNREACHED, BY_CHECK, other.tried_at, is_on_link=own.is_on_link)
        for relay, at, thrice_since in other.paths:
            if own.has_missed(relay, thrice_since):
                return Server(name, UNREACHED, BY_CLIENTS, at, relay, own.is_on_link)
    return None


def _silent(name: str, own: _Seen, others: list[_Seen]) -> Server | None:
    """Judge a server as silent if it has answered its partners' trial requests, and none of them got the answer."""
    askers = [other for other in others if own.since <= other.tried_at + SLACK_S <= own.informed_at + SLACK_S]
    if askers and not any(is_from(answer, own.identifiers) for asker in askers for answer in asker.answers):
        return Server(name, SILENT, BY_CHECK, askers[0].tried_at)
    return None


def _compared(name: str, own: _Seen, running: list[_Seen], gone: list[_Seen]) -> Server:
    """Compare a server's ``own`` report with its partners'. ``gone``: the last reports of absent partners."""
    others = [*running, *gone]
    if fault := _unreached(name, own, others) or _silent(name, own, others):
        return fault
    if own.unready_s is not None and running:
        return Server(name, UNREADY, is_settling=own.unready_s < SETTLE_S)
    # The server is proven once it has heard clients on every path on which a partner has.
    relays = {relay for other in others for relay, at, _ in other.paths if at > -math.inf}
    if any(own.heard_from(relay) == -math.inf for relay in ("", *relays)):
        return Server(name, UNPROVEN)
    is_of_trial = any(-SLACK_S <= own.heard_at - other.tried_at <= TRIAL_S for other in others)
    return Server(name, PROVEN, BY_CHECK if is_of_trial else BY_CLIENTS, own.heard_at)


def _by_answers(name: str, identifiers: list[str], askers: Iterable[_Seen]) -> Server:
    """Judge a server by its answers to the trial requests of servers with other addresses."""
    answered = [
        asker.tried_at
        for asker in askers
        if any(is_from(x, identifiers) and not is_from(x, asker.identifiers) for x in asker.answers)
    ]
    latest = max(answered, default=-math.inf)
    return Server(name, PROVEN, BY_CHECK, latest) if latest > -math.inf else Server(name, UNPROVEN)


def _seen_in(network: str, reports: Mapping[NodeIdentity, Dated], now: float) -> dict[NodeIdentity, _Seen]:
    return {peer: _Seen(x, x.subnets[network], now) for peer, x in reports.items() if network in x.subnets}


def _possible_servers(
    subnet: SubnetReach,
    serving: list[NodeIdentity],
    partners: Iterable[NodeIdentity],
    seen: Mapping[NodeIdentity, _Seen],
) -> list[NodeIdentity]:
    """Return the servers that may have clients in a subnet. ``serving``: the peers that announce the subnet."""
    servers = [NO_PEER] * subnet.is_served + serving
    is_on_a_link = subnet.links or any(each.is_on_link for each in seen.values())
    if servers and subnet.takes_any_relay and not is_on_a_link:  # the others may just not have heard the relay
        servers += [NO_PEER, *partners]
    return servers


class SubnetRedundancy:
    """Judges the subnets of ``node`` by the servers' latest reports, which ``evidence`` collects."""

    def __init__(self, node: Node, evidence: Evidence) -> None:
        self._node = node
        self._evidence = evidence
        self._latest: dict[str, Judgement] = {}
        self._basis: tuple[object, object, float] = (None, None, -math.inf)  # plan, reports, end of reuse

    def judgements(self, now: float) -> dict[str, Judgement]:
        """Return the judgement of each subnet, by network."""
        plan, reports, until = self._basis
        reach = self._node.subnets.reach
        if plan is not reach.plan or reports is not self._evidence.reports or now >= until:
            self._latest = self.judge(self._evidence.current(now), now)
            self._basis = reach.plan, self._evidence.reports, now + len(self._latest) // SUBNETS_PER_S
        return self._latest

    def judge(self, reports: Mapping[NodeIdentity, Dated], now: float) -> dict[str, Judgement]:
        """Judge each subnet by ``reports``, which the servers gave at about the same time."""
        node = self._node
        inspect = self._node.inspect
        partners, others = self._peers(now)
        subnets = node.subnets.reach.subnets()
        serving = node.subnets.reach.servers(subnets, [*partners, *others])
        compared = {peer: reports[peer] for peer in (NO_PEER, *partners) if peer in reports}
        absent = {peer for peer, is_up in partners.items() if not is_up}
        last_of_absent = [x for peer, x in self._evidence.latest.items() if peer in absent and peer not in reports]
        found = {
            subnet.network: Judgement(subnet, is_muted=inspect.is_muted, has_partners=bool(partners))
            for subnet in subnets
        }
        names = {peer: node_name(node, peer or inspect.address) for peer in (NO_PEER, *partners, *others)}
        for subnet in subnets:
            if subnet.key is None:
                continue
            network = subnet.network
            seen = _seen_in(network, compared, now)
            gone = [_Seen(x, x.subnets[network], now) for x in last_of_absent if network in x.subnets]
            servers = _possible_servers(subnet, serving[network], partners, seen)
            concerned = list(dict.fromkeys([NO_PEER, *partners, *servers]))
            found[network].unlisted = len(concerned[MAX_SERVERS:])
            for peer in concerned[:MAX_SERVERS]:
                name = names[peer]
                if peer in absent:
                    server = Server(name, ABSENT)
                elif peer not in servers:
                    server = Server(name, NOT_SERVING)
                elif peer in seen or peer in partners:
                    server = self._by_report(name, peer, seen, gone)
                    if peer != NO_PEER and peer in seen:
                        server.pools_open_at = seen[peer].pools_open_at
                else:
                    server = self._elsewhere(name, peer, network, now)
                found[network].servers.append(server)
        return found

    def _peers(self, now: float) -> tuple[dict[NodeIdentity, bool], list[NodeIdentity]]:
        """Return whether each partner is up, and the other servers that are up."""
        inspect = self._node.inspect
        known = [peer for peer in inspect.known_peers(now) if peer.is_partner]
        partners = {peer.address: peer.is_running if inspect.is_muted else peer.state == "up" for peer in known}
        others = [peer.address for peer in inspect.peers(now) if peer.state == "up" and peer.address not in partners]
        return partners, others

    def _by_report(
        self, name: str, peer: NodeIdentity, seen: Mapping[NodeIdentity, _Seen], gone: list[_Seen]
    ) -> Server:
        """Judge this server or a partner by its report.

        A partner of an older version sends no report, and is judged by its answers to trial requests.
        """
        if self._node.inspect.is_muted:
            return Server(name, UNREADY if peer == NO_PEER else UNPROVEN)
        if peer in seen:
            return _compared(name, seen[peer], [each for other, each in seen.items() if other != peer], gone)
        return _by_answers(name, [self._node.inspect.client_address(peer)], seen.values())

    def _elsewhere(self, name: str, peer: NodeIdentity, network: str, now: float) -> Server:
        """Judge a server that is no partner by its answers in the last ``check``.

        Its report is not compared, since it may have clients of its own, as in a mesh.
        """
        seen = _seen_in(network, self._evidence.checked, now)
        return _by_answers(name, seen[peer].identifiers if peer in seen else [], seen.values())

    def counts(self, now: float) -> replies.SubnetCounts:
        """Return the status's "subnet_redundancy" object."""
        found = Counter(each.state for each in self.judgements(now).values())
        return {
            "redundant": found[REDUNDANT],
            "unproven": found[UNPROVEN],
            "single": found[SINGLE],
            "none": found[NONE],
        }

    def findings(self, settings: Settings, now: float) -> Iterator[Finding]:
        """Report the subnets without a server, and those that a running partner is meant to serve but cannot."""
        if self._node.inspect.totals().is_learning:  # it may not know its peers yet
            return
        judged = self.judgements(now).values()
        yield from _grouped("subnet-unserved", "No server is known to serve", unserved(judged))
        if self._node.subnets.reach.has_partners:  # a partner's absence has a finding of its own
            single = [x for x in single_by_accident(judged, settings) if x.is_at_risk]
            yield from _grouped("subnet-not-redundant", "Only one server serves", single)
            withheld = [x for x in judged if x.is_withheld and x.is_at_risk]
            yield from _grouped("subnet-not-redundant", "No server could stand alone in", withheld)


def unserved(judged: Iterable[Judgement]) -> list[Judgement]:
    """Return the subnets that are meant to have a server, and have none."""
    return [x for x in judged if x.state == NONE and (x.subnet.is_configured or x.subnet.is_served)]


def single_by_accident(judged: Iterable[Judgement], settings: Settings) -> list[Judgement]:
    """Return the subnets with one server that `single-server-subnets` does not list."""
    on_purpose = set(map(str, settings[dhcp.SINGLE_SERVER_SUBNETS]))
    return [x for x in judged if x.state == SINGLE and x.subnet.network not in on_purpose]


def _grouped(name: str, lead: str, judged: list[Judgement]) -> Iterator[Finding]:
    """Yield one finding for the subnets of each cause. Its text begins with ``lead``."""
    by_cause: dict[str, list[str]] = {}
    for each in judged:
        by_cause.setdefault(each.text, []).append(each.subnet.network)
    groups = list(by_cause.items())
    waiting = {each.text for each in judged if each.count(UNREADY)}
    for text, networks in groups[:MAX_NAMED]:
        causes = WAITS if text in waiting else ()
        yield finding(name, f"{lead} {listed(networks)}. {text}", subjects=networks, subnets=networks, causes=causes)
    if more := [network for _, networks in groups[MAX_NAMED:] for network in networks]:
        yield finding(name, f"{lead} {counted(len(more), 'further subnet')}. See `ddhcpctl subnets`.", subjects=more)
