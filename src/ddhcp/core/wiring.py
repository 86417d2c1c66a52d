"""Construct a node's components in dependency order, and dispatch internal events from lower layers to higher ones."""

from __future__ import annotations

import random

from .bindings.address_space import AddressSpace
from .bindings.granting import Granting
from .bindings.termination import Termination
from .clients.admission.gate import Admission
from .clients.admission.load_balancing import LoadBalancer
from .clients.admission.rate_limits import RateLimits
from .clients.admission.relay_filter import RelayFilter
from .clients.allocation.address_search import AddressSearch
from .clients.allocation.allocator import Allocator
from .clients.allocation.commit import LeaseCommitter
from .clients.allocation.offers import Offers
from .clients.allocation.reservation_moves import ReservationMoves
from .clients.allocation.reserved_offers import ReservedOffers
from .clients.allocation.wait_queue import WaitQueue
from .clients.conflicts.arp_probe import ArpProbes
from .clients.conflicts.detector import ConflictDetector
from .clients.conflicts.duplicate_client_id import DuplicateClientIds
from .clients.conflicts.probed_addresses import ProbedAddresses
from .clients.conflicts.proxy_arp import ProxyArpDetector
from .clients.exchange import Exchanges
from .clients.handlers.ack_nak import AckNakDecider
from .clients.handlers.discover import DiscoverHandler
from .clients.handlers.leasequery import LeaseQueryHandler
from .clients.handlers.release_decline import ReleaseDeclineHandler
from .clients.handlers.remote_request import RemoteRequests
from .clients.handlers.request import RequestHandler
from .clients.replies import ReplySender
from .clients.served_links import ServedLinks
from .clients.server import Server
from .clients.subnets.client_policy import PolicyResolver
from .config import NodeConfig
from .failover.announcement import Announcement
from .failover.balancing import AddressBalancer
from .failover.replica_selection import ReplicaSelector
from .failover.restore import Restorer
from .failover.supervisor import Supervisor
from .failover.takeover import Takeover
from .membership.address_usage import AddressUsage
from .membership.claim_sync import ClaimSync
from .membership.discovery import PeerDiscovery
from .membership.failure_detection import FailureDetector
from .membership.learning import Learning
from .membership.peer_log import PeerLog
from .membership.persisted_claims import PersistedClaims
from .membership.persisted_peers import PersistedPeers
from .membership.placement import Placement
from .membership.subnet_exchange import SubnetExchange
from .ownership.announcer import Announcer
from .ownership.authority import Authority
from .ownership.block_selection import BlockSelector
from .ownership.consents import Consents
from .ownership.foreign_claims import ForeignClaims
from .ownership.holds import Holds
from .ownership.inquirer import Inquirer
from .ownership.keepers import Keepers
from .ownership.orphans import Orphans
from .ownership.own_blocks import OwnBlocks
from .ownership.ownership import Ownership
from .ownership.registry import Registry
from .ownership.relayed_claims import RelayedClaims
from .ownership.spare_addresses import SpareAddresses
from .ownership.unreachable_owners import UnreachableOwners
from .replication.ack_gate import AckGate
from .replication.agreement import Agreement
from .replication.channels import Channels
from .replication.data_loss import DataLoss
from .replication.encoding import Encoder
from .replication.merge import RecordMerger
from .replication.publisher import Publisher
from .replication.receiver import SyncReceiver
from .roaming.client_directory import ClientDirectory
from .roaming.forwarding import Forwarding
from .roaming.lending import Lending
from .roaming.lookup import Lookup
from .roaming.remote_renewals import RemoteRenewals
from .roaming.surrender import Surrenders
from .state.component import State
from .state.internal_events import (
    AddressesFree,
    BlockSettled,
    ClientLocated,
    PeerChanged,
    RecordsStored,
    RenewalAnswered,
)
from .state.peers import Peer


class Components(State):
    """The components of one node, by layer, lowest first."""

    def __init__(self, config: NodeConfig, rng: random.Random) -> None:
        super().__init__(config, rng)

        # membership: peer discovery and failure detection
        discovery = self.discovery = PeerDiscovery(self)
        self.usage = AddressUsage(self)
        self.subnet_exchange = SubnetExchange(self)
        placement = Placement(self)
        sync = ClaimSync(self)
        learning = self.learning = Learning(self)
        persisted_claims = self.persisted_claims = PersistedClaims(self)
        self.persisted_peers = PersistedPeers(self)
        detector = self.detector = FailureDetector(self)
        self.peer_log = PeerLog(self)

        # ownership: block claims
        keepers = self.keepers = Keepers(self, discovery, placement, persisted_claims)
        registry = self.registry = Registry(self)
        announcer = Announcer(self, discovery, registry)
        supply = SpareAddresses(self)
        choice = BlockSelector(self, placement, keepers)
        inquirer = self.inquirer = Inquirer(self, learning, choice, keepers, supply, registry)
        holds = self.holds = Holds(self, discovery, persisted_claims, keepers, announcer)
        unreachable = UnreachableOwners(self)
        orphans = self.orphans = Orphans(self, placement, unreachable, inquirer, holds)
        relayed = RelayedClaims(self, keepers, unreachable)
        own_blocks = self.own_blocks = OwnBlocks(
            self, persisted_claims, choice, announcer, supply, inquirer, holds, orphans
        )
        foreign_claims = self.foreign_claims = ForeignClaims(
            self,
            learning,
            sync,
            persisted_claims,
            keepers,
            announcer,
            unreachable,
            inquirer,
            holds,
            orphans,
            own_blocks,
            relayed,
        )
        self.consents = Consents(self, keepers, inquirer, holds, relayed, foreign_claims)
        ownership = self.ownership = Ownership(
            self, learning, sync, persisted_claims, keepers, announcer, inquirer, holds, orphans, own_blocks, registry
        )
        authority = self.authority = Authority(self, learning, announcer, holds, registry)

        # replication: how members exchange and merge lease records
        encoder = Encoder(self)
        data_loss = self.data_loss = DataLoss(self)
        channels = self.channels = Channels(self, encoder, data_loss)
        publisher = self.publisher = Publisher(self, channels, data_loss)
        agreement = Agreement(self, publisher)
        merger = RecordMerger(self, publisher, agreement)
        self.sync_receiver = SyncReceiver(self, foreign_claims, channels, encoder, data_loss, merger)
        ack_gate = self.ack_gate = AckGate(self, publisher)

        # failover: replica selection, takeover and address balancing
        selector = ReplicaSelector(self, placement, detector, channels)
        announcement = Announcement(self, announcer, inquirer, own_blocks, registry, channels)
        takeover = Takeover(self, publisher)
        balancer = self.balancer = AddressBalancer(self, placement, inquirer, publisher, takeover)
        self.supervisor = Supervisor(self, holds, channels, agreement, selector, announcement, takeover, balancer)
        self.restorer = Restorer(self, own_blocks, publisher)

        # bindings: granting and ending leases
        termination = self.termination = Termination(self, authority, publisher, agreement)
        self.address_space = AddressSpace(self)
        granting = Granting(self, authority, publisher, ack_gate, selector, termination, self.usage)

        # roaming: clients whose address is another node's
        directory = self.directory = ClientDirectory(self, placement)
        forwarding = self.forwarding = Forwarding(self, placement, learning, authority)
        self.renewals = RemoteRenewals(self, ownership, relayed, authority, granting, termination, forwarding)
        lending = self.lending = Lending(self, authority, granting)
        lookup = self.lookup = Lookup(self, placement, authority, relayed, directory, lending)
        surrenders = self.surrenders = Surrenders(self, relayed, termination, forwarding)

        # clients: classification and subnet selection, replies
        policies = self.policies = PolicyResolver(self)
        exchanges = Exchanges(self, orphans, policies)
        replies = ReplySender(self)

        # clients: admission
        rate_limits = RateLimits(self)
        self.relays = RelayFilter(self, policies)
        self.load_balancer = LoadBalancer(self, self.address_space, policies)
        admission = self.admission = Admission(self, policies, self.relays, rate_limits, self.load_balancer, replies)

        # clients: conflict detection
        probes = self.probes = ArpProbes(self, ProxyArpDetector(self, termination, policies))
        probed, duplicate_ids = ProbedAddresses(self, probes, termination), DuplicateClientIds(self, probes)
        conflicts = self.conflicts = ConflictDetector(self, termination, probes, probed, duplicate_ids)

        # clients: allocation
        search = AddressSearch(self, granting, termination, conflicts)
        allocator = Allocator(self, authority, inquirer, granting, conflicts, search)
        committer = LeaseCommitter(self, authority, granting, allocator, conflicts, replies)
        self.wait_queue = WaitQueue(self, lending, rate_limits, exchanges, replies)
        offers = self.offers = Offers(self, exchanges, allocator, self.wait_queue, conflicts, committer)
        reserved = ReservedOffers(self, authority, inquirer, lookup, offers)
        moves = ReservationMoves(self, inquirer, lookup, allocator, conflicts, replies)

        # clients: message handlers
        discovers = DiscoverHandler(self, lookup, exchanges, allocator, conflicts, offers, reserved)
        ack_nak = AckNakDecider(self, admission, allocator, conflicts, committer, replies)
        remote = RemoteRequests(self, ownership, forwarding, admission, committer, replies)
        requests = self.requests = RequestHandler(self, authority, exchanges, moves, ack_nak, remote)
        release_decline = ReleaseDeclineHandler(self, authority, termination, surrenders, policies, allocator, replies)
        queries = LeaseQueryHandler(self, authority)
        self.served_links = ServedLinks(self, self.address_space, directory, policies, conflicts, allocator)
        self.server = Server(
            self, policies, admission, exchanges, discovers, requests, release_decline, queries, replies
        )

    def settle(self, now: float) -> None:
        """Finish an event: dispatch internal events, then review and publish changed replica sets."""
        sets = self.replica_sets
        self._dispatch(now)
        if sets.to_review or self.table.changed:
            self.supervisor.review_queued(now)
            self._dispatch(now)
        if sets.to_send or sets.to_compare:
            self.publisher.send_sets(now)

    def _dispatch(self, now: float) -> None:
        """Deliver internal events to the higher layers, including those that this causes."""
        context = self.context
        while context.internal_events:
            batch, context.internal_events = context.internal_events, []
            are_addresses_free = False
            for event in batch:
                if isinstance(event, AddressesFree):
                    are_addresses_free = True
                elif isinstance(event, RecordsStored):
                    self.ack_gate.on_stored(event, now)
                elif isinstance(event, RenewalAnswered):
                    self.requests.owner_answered(event, now)
                elif isinstance(event, ClientLocated):
                    self.server.client_located(event, now)
                elif isinstance(event, BlockSettled):
                    self.server.block_settled(event.index, now)
                elif isinstance(event, PeerChanged):
                    self._on_peer_changed(event.peer, now)
            if are_addresses_free:
                self.offers.serve_waiting(now)

    def _on_peer_changed(self, peer: Peer, now: float) -> None:
        if peer.partner_address and not self.context.has_partner:
            self.context.has_partner = True
            self.context.effects.append(self.data_loss.row())
        self.persisted_peers.changed(peer)
        self.detector.watch(now)
        self.supervisor.on_peer_changed(peer, now)
