"""Construct a node's components in dependency order, and dispatch internal events from lower layers to higher ones."""

from __future__ import annotations

import random

from .bindings.endings import Endings
from .bindings.granting import Granting
from .clients.admission.load_balancing import LoadBalancer
from .clients.admission.rate_limits import RateLimits
from .clients.allocation.allocator import Allocator
from .clients.allocation.offers import Offers
from .clients.allocation.reservation_moves import ReservationMoves
from .clients.allocation.wait_queue import WaitQueue
from .clients.conflicts.arp_probe import ArpProbes
from .clients.conflicts.duplicate_client_id import DuplicateClientIds
from .clients.conflicts.probed_addresses import ProbedAddresses
from .clients.conflicts.proxy_arp import ProxyArpDetector
from .clients.exchange import Exchanges
from .clients.handlers.ack_nak import AckNakDecider
from .clients.handlers.discover import DiscoverHandler
from .clients.handlers.leasequery import LeaseQueryHandler
from .clients.handlers.release_decline import ReleaseDeclineHandler
from .clients.handlers.request import RequestHandler
from .clients.replies import ReplySender
from .clients.served_links import ServedLinks
from .clients.server import Server
from .clients.subnets.client_policy import PolicyResolver
from .config import NodeConfig
from .copies.ack_gate import AckGate
from .copies.handover import Handover
from .copies.replicas import Replicas
from .copies.replication import Replication
from .copies.streams import Streams
from .membership.claim_sync import ClaimSync
from .membership.discovery import PeerDiscovery
from .membership.learning import Learning
from .membership.peer_log import PeerLog
from .membership.persisted_claims import PersistedClaims
from .membership.persisted_peers import PersistedPeers
from .membership.placement import Placement
from .ownership.announcer import Announcer
from .ownership.block_selection import BlockSelector
from .ownership.consents import Consents
from .ownership.foreign_claims import ForeignClaims
from .ownership.holds import Holds
from .ownership.inquirer import Inquirer
from .ownership.keepers import Keepers
from .ownership.lease_merge import LeaseMerger
from .ownership.orphans import Orphans
from .ownership.own_blocks import OwnBlocks
from .ownership.ownership import Ownership
from .ownership.registry import Registry
from .ownership.relayed_claims import RelayedClaims
from .ownership.spare_addresses import SpareAddresses
from .ownership.unreachable_owners import UnreachableOwners
from .roaming.client_directory import ClientDirectory
from .roaming.forwarding import Forwarding
from .roaming.lending import Lending
from .roaming.lookup import Lookup
from .roaming.remote_renewals import RemoteRenewals
from .roaming.surrender import Surrenders
from .state.component import State
from .state.internal_events import (
    AddressesFree,
    BlockLost,
    BlockSettled,
    ClientLocated,
    LeasesAcknowledged,
    LeasesInherited,
    RenewalAnswered,
)


class Components(State):
    """The components of one node, by layer, lowest first."""

    def __init__(self, config: NodeConfig, rng: random.Random) -> None:
        super().__init__(config, rng)

        # membership: who is there, and what is remembered of them
        discovery = self.discovery = PeerDiscovery(self)
        placement = Placement(self)
        sync = ClaimSync(self)
        learning = self.learning = Learning(self)
        persisted_claims = self.persisted_claims = PersistedClaims(self)
        self.persisted_peers = PersistedPeers(self)
        self.peer_log = PeerLog(self)

        # ownership: which block is whose
        keepers = self.keepers = Keepers(self, discovery, placement, persisted_claims)
        registry = self.registry = Registry(self)
        announcer = Announcer(self, discovery, registry)
        supply = SpareAddresses(self)
        choice = BlockSelector(self, placement, keepers)
        inquirer = self.inquirer = Inquirer(self, learning, choice, keepers, supply, registry)
        holds = self.holds = Holds(self, discovery, persisted_claims, keepers, announcer)
        merger = self.merger = LeaseMerger(self)
        unreachable = UnreachableOwners(self)
        orphans = self.orphans = Orphans(self, placement, unreachable, inquirer, holds, merger)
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

        # copies: leases that other nodes know, or that this one knows of theirs
        replicas = self.replicas = Replicas(self, ownership, foreign_claims, own_blocks, merger, registry)
        streams = self.streams = Streams(self, ownership)
        replication = self.replication = Replication(self, placement, streams)
        self.ack_gate = AckGate(self, replication)
        self.handover = Handover(self, discovery, own_blocks, streams, replication)

        # bindings: how an own address is bound to a client, and how that ends
        endings = self.endings = Endings(self, ownership, streams, replication)
        granting = Granting(self, ownership, endings)

        # roaming: clients whose address is another node's
        directory = self.directory = ClientDirectory(self, placement)
        forwarding = self.forwarding = Forwarding(self, placement, learning, ownership, replicas)
        self.renewals = RemoteRenewals(self, ownership, relayed, replicas, granting, endings, forwarding)
        lending = self.lending = Lending(self, ownership, granting)
        lookup = self.lookup = Lookup(self, placement, ownership, relayed, directory, lending)
        surrenders = self.surrenders = Surrenders(self, relayed, endings)

        # clients: what a client is told
        policies = self.policies = PolicyResolver(self)
        exchanges = Exchanges(self, policies)
        load_balancer = self.load_balancer = LoadBalancer(self, policies)
        replies = ReplySender(self)
        arp_probes = ArpProbes(self, ProxyArpDetector(self, endings, policies))
        probed_addresses, duplicate_ids = (
            ProbedAddresses(self, arp_probes, endings),
            DuplicateClientIds(self, arp_probes),
        )
        allocator = Allocator(self, granting, endings, arp_probes, probed_addresses)
        rate_limits = RateLimits(self)
        wait_queue = WaitQueue(self, lending, rate_limits, exchanges, replies)
        offers = self.offers = Offers(
            self,
            ownership,
            inquirer,
            granting,
            endings,
            exchanges,
            replies,
            arp_probes,
            probed_addresses,
            duplicate_ids,
            allocator,
            wait_queue,
        )
        discovers = DiscoverHandler(
            self,
            orphans,
            ownership,
            inquirer,
            lookup,
            rate_limits,
            exchanges,
            replies,
            duplicate_ids,
            wait_queue,
            offers,
        )
        queries = LeaseQueryHandler(self, ownership)
        moves = ReservationMoves(self, inquirer, endings, lookup, replies, arp_probes, offers)
        ack_nak = AckNakDecider(
            self, ownership, granting, rate_limits, replies, arp_probes, duplicate_ids, moves, offers, queries
        )
        requests = self.requests = RequestHandler(
            self,
            learning,
            orphans,
            ownership,
            forwarding,
            policies,
            exchanges,
            load_balancer,
            rate_limits,
            replies,
            duplicate_ids,
            moves,
            ack_nak,
        )
        release_decline = ReleaseDeclineHandler(self, ownership, endings, forwarding, surrenders, policies, replies)
        self.served_links = ServedLinks(self, directory, policies, arp_probes, offers)
        self.server = Server(
            self,
            endings,
            policies,
            exchanges,
            load_balancer,
            rate_limits,
            replies,
            offers,
            discovers,
            requests,
            release_decline,
            queries,
        )

    def pass_on(self, now: float) -> None:
        """Tell the higher parts what the lower ones have to say. That may lead to more."""
        context, are_addresses_free = self.context, False
        while context.internal_events:
            batch, context.internal_events = context.internal_events, []
            for news in batch:
                if isinstance(news, AddressesFree):
                    are_addresses_free = True
                elif isinstance(news, LeasesAcknowledged):
                    self.ack_gate.on_acknowledged(news.addresses)
                    self.endings.on_acknowledged(news, now)
                elif isinstance(news, RenewalAnswered):
                    self.requests.owner_answered(news, now)
                elif isinstance(news, ClientLocated):
                    self.server.client_located(news, now)
                elif isinstance(news, BlockSettled):
                    self.server.block_settled(news.index, now)
                elif isinstance(news, LeasesInherited):
                    self.handover.inherited(news.index, news.heir, now)
                elif isinstance(news, BlockLost):
                    self.handover.give(news, now)
            if are_addresses_free:
                are_addresses_free = False
                self.offers.serve_waiting(now)
