"""Exchange reports with the failover partners, and run the trials of ``ddhcpctl check``.

A report says over which links and relay agents the clients' messages reach a server. In a trial, a server sends
requests on its links as a client would.

Only partners are asked regularly, by unicast, so a mesh has no such traffic. Older versions do not reply.
"""

from __future__ import annotations

import math
import re
from collections import OrderedDict
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final, TypeVar

from ...core import Node
from ...core.inspection.reach import MAX_SERVERS, SubnetReach
from ...core.state.limits import remember
from ...primitives.identifiers import NO_PEER, NodeIdentity
from ..links.examination import Examination, Link, Results
from ..runtime.deferred import Deferred, settled
from . import messages as m
from .reports import (
    NO_DEVICE_NEWS,
    Absentee,
    Answer,
    Complaint,
    Conflict,
    DeviceNews,
    LocalSetting,
    Offered,
    Path,
    PoolWait,
    Report,
    Resolver,
    Router,
    SubnetReport,
    Trial,
    age,
    pack,
    unpack,
)
from .requests import END, REPLAY_S, Requests, RoundTrips

ASK_EVERY_S: Final = 10.0
SETTLE_S: Final = 15.0  # a server that has just started, or got a subnet, is normally ready within this time
ASK_SOON_S: Final = 2.0  # between rounds while some server has been unready for less than ``SETTLE_S``
SUBNETS_PER_S: Final = 50  # with more than 500 subnets, partners are asked less often
TRIAL_S: Final = 3.0  # from a trial's first request to its last reply, at most
TRIAL_TIMEOUTS_S: Final = (1.0,) * 8  # a peer replies when its trial is over
TRIAL_REPLAY_S: Final = 10.0  # for which a repeated request gets the same result
MAX_PACKED_BYTES: Final = 1 << 19
_LATE_NUMBERS: Final = 1024  # by which a delayed request may be behind; a restarted peer begins at a random number
_DASHBOARD: Final = re.compile(r"https?://([0-9.]+|\[[0-9a-f:]+\]):[0-9]{1,5}/")
_IDENTITY: Final = re.compile("[0-9a-f]{32}")

T = TypeVar("T", Report, Trial)


@dataclass(slots=True)
class Dated:
    """A report, the time on this node's clock to which its ages refer, and its subnets by network."""

    report: Report
    at: float
    subnets: dict[str, SubnetReport]


@dataclass(slots=True)
class _Sending:
    """The encoded report or trial whose pages a peer is fetching, with the number and time of the first request."""

    data: bytes
    number: int
    at: float

    def must_stay(self, request: m.ReportRequest, now: float) -> bool:
        """Return whether to answer a request for the first page from this report, instead of making a new report.

        The request may be a repeated or delayed copy while the peer is fetching further pages. The pages of a new
        report would not fit the pages that the peer already has.
        """
        behind = (self.number - request.number) & 0xFFFFFFFF
        return behind < _LATE_NUMBERS and now < self.at + REPLAY_S and len(self.data) > m.CHUNK_BYTES


def _dated(report: Report, at: float) -> Dated:
    return Dated(report, at, {each.network: each for each in report.subnets})


def _waits_end_at(dated: Dated) -> dict[str, float]:
    return {x.network: dated.at + x.withheld_ms / 1000 for x in dated.report.subnets if x.withheld_ms}


class Evidence:
    """Fetches the reports and trial results of peers, and answers their requests.

    ``reports``: the reports of the last round by node, with this node's under ``NO_PEER``. ``checked``: the reports of
    the last ``ddhcpctl check``, which also asks servers that are not partners. ``latest``: each peer's last report.
    After a peer has gone, its report still shows which messages this node has missed.

    The daemon sets three functions: ``addresses`` returns this machine's IP addresses, ``examine`` sends a trial's
    packets, and ``problems`` returns this node's health findings.
    """

    def __init__(self, node: Node, send: m.Send, round_trips: RoundTrips) -> None:
        self._node = node
        self._send = send
        self.round_trips = round_trips
        self.addresses: Callable[[], list[str]] = list
        self.dashboard: Callable[[], str] = str  # the URL of this node's dashboard, if any
        self.settings: Callable[[], list[LocalSetting]] = list  # those that partners compare
        self.examine: Callable[[Examination], Deferred[Results]] = lambda _: settled(Results({}, {}))
        self.problems: Callable[[], list[Complaint]] = list
        self.device_news: Callable[[NodeIdentity], DeviceNews] = lambda _: NO_DEVICE_NEWS  # for a partner
        self.on_device_news: Callable[[NodeIdentity, DeviceNews], None] = lambda *_: None
        self.reports: dict[NodeIdentity, Dated] = {}
        self.checked: dict[NodeIdentity, Dated] = {}
        self.latest: OrderedDict[NodeIdentity, Dated] = OrderedDict()
        self._report_requests: Requests[m.ReportReply] = Requests(round_trips)
        self._trial_requests: Requests[m.ReportReply] = Requests(round_trips, TRIAL_TIMEOUTS_S, measures=False)
        self._due_at = 0.0
        self._collected_at = -math.inf  # when the latest round began
        self._served_since: dict[object, float] = {}  # by network, interfaces and their IPv4 addresses
        self._unready_since: dict[str, float] = {}  # by network
        self._tried: dict[Link, tuple[float, list[Answer]]] = {}
        self._with_router: set[str] = set()  # the interfaces on which a router answered in the last trial
        self._trial: Deferred[Trial] | None = None  # while it runs
        self._trials: OrderedDict[NodeIdentity, tuple[int, float, Deferred[Trial]]] = OrderedDict()  # by who asked
        # the peers that asked for a trial, but not yet for the report after it
        self._checking: set[NodeIdentity] = set()
        self._sending: OrderedDict[tuple[NodeIdentity, bool], _Sending] = OrderedDict()

    def deadline(self) -> float:
        """Return when :meth:`run` is due; infinity on a node without partners."""
        return min(self._next_round_at(), self._report_requests.deadline(), self._trial_requests.deadline())

    def _next_round_at(self) -> float:
        """Return when to ask for reports again.

        A slow round must end first, because a new request makes a peer discard its previous report.
        """
        is_idle = self._report_requests.is_idle and self._trial_requests.is_idle
        if self._node.subnets.reach.has_partners and is_idle:
            return self._due_at
        return math.inf

    def run(self, now: float) -> None:
        """Repeat unanswered requests, and ask the partners if that is due."""
        self._report_requests.run(now)
        self._trial_requests.run(now)
        if now >= self._next_round_at():
            self._ask_partners(now)

    def _ask_partners(self, now: float) -> None:
        if self._node.subnets.reach.has_partners:
            peers = self._node.inspect.known_peers(now)
            self.collect([peer.address for peer in peers if peer.is_partner and peer.state == "up"], now)

    # --- asking -----------------------------------------------------------------------------------

    def collect(self, peers: Sequence[NodeIdentity], now: float) -> Deferred[dict[NodeIdentity, Dated]]:
        """Fetch new ``reports`` from this node and ``peers``. Only reports of the same round can be compared."""
        own = _dated(self._report(now), now)
        self._collected_at = now
        self._due_at = now + max(ASK_EVERY_S, len(own.subnets) / SUBNETS_PER_S)

        def keep(found: dict[NodeIdentity, tuple[Report, float]]) -> dict[NodeIdentity, Dated]:
            reports = {NO_PEER: own} | {peer: _dated(*each) for peer, each in found.items()}
            was_cut_short = now < self._collected_at and len(found) < len(peers)  # rounds may overlap
            if now >= self.reports.get(NO_PEER, own).at and not was_cut_short:
                self.reports = reports
                for peer in found:
                    remember(self.latest, peer, reports[peer], MAX_SERVERS)
                    self.on_device_news(peer, reports[peer].report.device_news)
                self._node.inspect.waits.note_told({peer: _waits_end_at(reports[peer]) for peer in found})
            for identity, absentee in self.absentees().items():
                self._node.inspect.introduce(identity, absentee.name)
            if any(x.unready_age < 1000 * SETTLE_S for each in reports.values() for x in each.report.subnets):
                self._due_at = min(self._due_at, now + max(ASK_SOON_S, len(own.subnets) / SUBNETS_PER_S))
            return reports

        return self._fetch(Report, self._report_requests, peers, now).map(keep)

    def absentees(self) -> dict[NodeIdentity, Absentee]:
        """Return the servers that peers report as missing, by identity. This node may have joined after they left."""
        told = [
            x for peer, each in self.reports.items() if peer != NO_PEER for x in each.report.absentees[:MAX_SERVERS]
        ]
        return {NodeIdentity(bytes.fromhex(x.identity)): x for x in told if _IDENTITY.fullmatch(x.identity)}

    def dashboard_of(self, peer: NodeIdentity) -> str:
        """Return the URL of a peer's dashboard, or "". The URL becomes a link, so it must be at the peer's address."""
        report = self.latest[peer].report if peer in self.latest else None
        found = _DASHBOARD.fullmatch(report.dashboard) if report else None
        return found[0] if report and found and found[1].strip("[]") in report.identifiers else ""

    def current(self, now: float) -> dict[NodeIdentity, Dated]:
        """Return the reports of the last round. A node without partners gets only a fresh report of its own."""
        return self.reports if self._node.subnets.reach.has_partners else {NO_PEER: _dated(self._report(now), now)}

    def trials(self, peers: Sequence[NodeIdentity], now: float) -> Deferred[dict[NodeIdentity, Trial]]:
        """Run a trial on this node and on ``peers``, and return the results of those that replied."""
        self._due_at = now + TRIAL_S  # the next request for a report tells the peers that all trials are over
        theirs = self._fetch(Trial, self._trial_requests, peers, now)
        return self._run_trial(now).chain(
            lambda own: theirs.map(lambda found: {NO_PEER: own} | {peer: each[0] for peer, each in found.items()})
        )

    def _fetch(
        self, kind: type[T], requests: Requests[m.ReportReply], peers: Sequence[NodeIdentity], now: float
    ) -> Deferred[dict[NodeIdentity, tuple[T, float]]]:
        received: dict[NodeIdentity, tuple[bytearray, float]] = {}

        def request(peer: NodeIdentity, number: int, offset: int) -> None:
            self._send(peer, m.ReportRequest(number, offset, requests is self._trial_requests))

        def accept(peer: NodeIdentity, reply: m.ReportReply, offset: int, at: float) -> int:
            sent_at = at - self.round_trips.seconds(peer) / 2
            data, _ = received.setdefault(peer, (bytearray(), sent_at))
            data += reply.data
            return len(data) if reply.has_more and reply.data and len(data) < MAX_PACKED_BYTES else END

        def decode(silent: set[NodeIdentity]) -> dict[NodeIdentity, tuple[T, float]]:
            found = {peer: (unpack(kind, bytes(data)), at) for peer, (data, at) in received.items()}
            return {peer: (record, at) for peer, (record, at) in found.items() if record is not None}

        return requests.fetch_all(peers, request, accept, now).map(decode)

    def handle_reply(self, source: NodeIdentity, reply: m.ReportReply, now: float) -> None:
        """Take a page of a peer's report or trial."""
        requests = self._trial_requests if reply.is_trial else self._report_requests
        requests.handle_reply(source, reply.number, reply, now)

    # --- answering --------------------------------------------------------------------------------

    def handle_request(self, source: NodeIdentity, request: m.ReportRequest, now: float) -> None:
        """Send a peer a page of this node's report, or of its trial once that is over."""
        key = (source, request.is_trial)
        end = request.offset + m.CHUNK_BYTES

        def reply(record: Report | Trial | Exception | None) -> None:
            if isinstance(record, Report | Trial):
                remember(self._sending, key, _Sending(pack(record), request.number, now), MAX_SERVERS)
            if not isinstance(record, Exception):
                data = self._sending[key].data if key in self._sending else b""
                self._send(source, m.ReportReply(request.number, key[1], end < len(data), data[request.offset : end]))

        if request.offset or (key in self._sending and self._sending[key].must_stay(request, now)):
            reply(None)
        elif not request.is_trial:
            if source in self._checking:  # ask before replying, so that both have the outcome when the check ends
                self._checking.remove(source)
                self._ask_partners(now)
            reply(self._report(now)._replace(device_news=self._device_news_for(source, now)))
        else:
            before = self._trials.get(source)
            if before is None or before[0] != request.number or now > before[1] + TRIAL_REPLAY_S:
                remember(self._trials, source, (request.number, now, self._run_trial(now)), MAX_SERVERS)
                self._checking = self._trials.keys() & {source, *self._checking}
            self._trials[source][2].then(reply)

    def _device_news_for(self, peer: NodeIdentity, now: float) -> DeviceNews:
        """Return the device news for a peer. Only a partner gets any, since it hears the same clients anyway."""
        is_partner = any(x.address == peer and x.is_partner for x in self._node.inspect.known_peers(now))
        return self.device_news(peer) if is_partner else NO_DEVICE_NEWS

    def _used(self) -> list[SubnetReach]:
        return [subnet for subnet in self._node.subnets.reach.subnets() if subnet.key is not None]

    def _served(self) -> dict[object, SubnetReach]:
        """Return the subnets to report on. Evidence against this node counts only while a subnet's key stays the same.

        A DHCPv4 reply to a trial is recognised by its address, so a trial says nothing about a later address.
        """
        addresses = {link.name: link.addresses for link in self._node.client_links()[0]}
        found: dict[object, SubnetReach] = {}
        for subnet in self._used():
            if subnet.is_served or subnet.takes_any_relay:
                own = () if subnet.is_ipv6 else tuple(map(addresses.get, subnet.links))
                found[subnet.network, tuple(subnet.links), own] = subnet
        return found

    def _report(self, now: float) -> Report:
        served = self._served()
        self._served_since = {key: self._served_since.get(key, now) for key in served}
        reach = self._node.subnets.reach
        unready = reach.unready([x for x in served.values() if x.is_served], now) if reach.has_partners else ()
        self._unready_since = {network: self._unready_since.get(network, now) for network in unready}
        ends_at = self._node.inspect.waits.ends_by_subnet(now)
        supply = self._node.subnets.supply.waits(now) if reach.has_partners else {}
        subnets = [
            self._subnet_report(
                subnet, self._served_since[key], ends_at.get(subnet.network, now), supply.get(subnet.network, {}), now
            )
            for key, subnet in served.items()
        ]
        absentees = [
            Absentee(x.address.hex(), x.name, self._node.inspect.client_address(x.address))
            for x in (self._node.inspect.known_peers(now) if reach.has_partners else ())
            if x.is_partner and x.state != "up" and not x.is_running
        ]
        identifiers = [*self.addresses(), *filter(None, [reach.duid()])]
        return Report(identifiers, subnets, absentees, self.dashboard(), self._node.config.lead_time_s, self.settings())

    def _subnet_report(
        self, subnet: SubnetReach, since: float, waits_end_at: float, pool_waits: dict[str, float], now: float
    ) -> SubnetReport:
        arrivals = [*(("", each) for each in subnet.links.values()), *subnet.relays.items()]
        tried = [self._tried[link] for name in subnet.links if (link := Link(name, subnet.is_ipv6)) in self._tried]
        return SubnetReport(
            subnet.network, age(since, now), bool(subnet.links),
            [Path(relay, age(x.at, now), age(x.thrice_since, now)) for relay, x in arrivals if x.at > -math.inf],
            age(max((each.informed_at for each in subnet.links.values()), default=-math.inf), now),
            age(max((at for at, _ in tried), default=-math.inf), now), [x for _, answers in tried for x in answers],
            age(self._unready_since.get(subnet.network, -math.inf), now),
            not self._with_router.isdisjoint(subnet.links), age(now, waits_end_at),
            [PoolWait(pool, age(0.0, wait_s)) for pool, wait_s in pool_waits.items()],
        )  # fmt: skip

    def _run_trial(self, now: float) -> Deferred[Trial]:
        """Ask on each link as a client would, and ask the clients' DNS servers. Concurrent callers share one trial."""
        if self._trial is not None:
            return self._trial
        served = [subnet for subnet in self._used() if subnet.is_served]
        reach = self._node.subnets.reach
        told = {subnet.network: reach.told(subnet) for subnet in served}
        offered = [
            Offered(network, x.lacks_router, x.lacks_dns, x.dns_servers, x.stray_routers, x.routers)
            for network, x in told.items()
        ]
        links = dict.fromkeys(Link(name, subnet.is_ipv6) for subnet in served for name in subnet.links)
        routers = [(name, x) for subnet in served for name in subnet.links for x in told[subnet.network].routers]
        resolvers = dict.fromkeys(address for each in offered for address in each.dns_servers)

        def conclude(results: Results) -> Trial:
            self._tried = {
                link: (results.began_at, [Answer(*each) for each in found]) for link, found in results.answers.items()
            }
            self._due_at = min(self._due_at, now + TRIAL_S)  # when the peers' trials are over too
            asked = [Resolver(*each) for each in results.resolvers.items()]
            self._with_router = {name for (name, _), has_answered in results.routers.items() if has_answered}
            found = [Router(address, has_answered) for (_, address), has_answered in results.routers.items()]
            conflicts = [Conflict(*own, mac) for own, mac in results.conflicts.items()]
            return Trial(offered, asked, self.problems(), found, conflicts)

        def end(outcome: Trial | Exception) -> None:
            self._trial = None

        is_on_lan = reach.has_partners or not self._node.inspect.peers(now)
        trial = self._trial = self.examine(Examination(list(links), list(resolvers), routers, is_on_lan)).map(conclude)
        trial.then(end)
        return trial
