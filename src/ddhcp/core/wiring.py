"""Construct a node's components in dependency order, and dispatch internal events from lower layers to higher ones.

A component gets the components of lower layers that it calls as constructor arguments. To reach a higher layer, it
queues an *internal event* or marks a block for review. ``Node`` calls :meth:`Components.settle` after each external
event to work both off. The package's docstring explains the layers and the recurring words.
"""

import random
from typing import TYPE_CHECKING

from ..primitives.identifiers import Address, BlockIndex
from .authority.authority import Authority
from .authority.edits import Edits
from .authority.losses import Losses
from .authority.partners import Partners
from .authority.standing import CURRENT, Standing
from .authority.vouching import Vouching
from .authority.waits import Waits
from .bindings.address_space import AddressSpace
from .bindings.eligibility import Eligibility
from .bindings.ended_reservations import EndedReservations
from .bindings.expiry_agreement import ExpiryAgreement
from .bindings.forgetting import Forgetting
from .bindings.grant_order import GrantOrder
from .bindings.granting import Granting
from .bindings.late_ends import LateEnds
from .bindings.lead_time import AckGate
from .bindings.lease_time import LeaseTimes
from .bindings.node_addresses import NodeAddresses
from .bindings.record_merge import RecordMerger
from .bindings.record_publisher import Publisher
from .bindings.restore import Restorer
from .bindings.termination import Termination
from .bindings.unclaimed_blocks import UnclaimedBlocks
from .clients.admission.gate import Admission
from .clients.admission.load_balancing import LoadBalancer
from .clients.admission.rate_limits import RateLimits
from .clients.admission.relay_filter import RelayFilter
from .clients.admission.triage import Triage
from .clients.allocation.address_search import AddressSearch
from .clients.allocation.allocator import Allocator
from .clients.allocation.commit import LeaseCommitter
from .clients.allocation.offers import Offers
from .clients.allocation.reserved_offers import ReservedOffers
from .clients.allocation.wait_queue import WaitQueue
from .clients.allocation.wished_blocks import WishedBlocks
from .clients.conflicts.arp_probe import ArpProbes
from .clients.conflicts.detector import ConflictDetector
from .clients.conflicts.probed_addresses import ProbedAddresses
from .clients.conflicts.proxy_arp import ProxyArpDetector
from .clients.exchange import Exchanges
from .clients.handlers.discover import DiscoverHandler
from .clients.handlers.leasequery import LeaseQueryHandler
from .clients.handlers.release_decline import ReleaseDeclineHandler
from .clients.handlers.request import RequestHandler
from .clients.replies import ReplySender
from .clients.replies4 import Replies4
from .clients.served_links import ServedLinks
from .clients.server import Server
from .clients.subnets.client_policy import PolicyResolver
from .config import NodeConfig
from .failover.absences import Absences
from .failover.address_balancing import AddressBalancer
from .failover.address_takeover import AddressTakeover
from .failover.claim_takeover import ClaimTakeover
from .failover.first_contact import FirstContact
from .failover.handover import Handover
from .failover.lowered_terms import LoweredTerms
from .failover.own_identity import OwnIdentity
from .failover.prefix_halves import PrefixHalves
from .failover.roster import RosterExchange
from .failover.supervisor import Supervisor
from .identity.peer import Peer
from .membership.address_usage import AddressUsage
from .membership.claim_sync import ClaimSync
from .membership.configuration_delay import ConfigurationDelay
from .membership.discovery import PeerDiscovery
from .membership.failure_detection import FailureDetector
from .membership.foreign_servers import ForeignServers
from .membership.layout import Layout
from .membership.peer_activity import PeerActivity
from .membership.peer_log import PeerLog
from .membership.persisted_claims import PersistedClaims
from .membership.persisted_peers import PersistedPeers
from .membership.ring_placement import Placement
from .membership.rivals import Rivals
from .membership.sightings import Sightings
from .membership.startup_learning import Learning
from .membership.subnet_exchange import SubnetExchange
from .ownership.block_claiming import BlockClaimer
from .ownership.claim_announcements import Announcer
from .ownership.claim_arbitration import ClaimArbitration
from .ownership.claim_consent import ClaimConsent
from .ownership.claims import Claims
from .ownership.etcd_claims import EtcdClaims
from .ownership.inherited_blocks import Inheritance
from .ownership.multicast_claims import MulticastClaims
from .ownership.orphaned_blocks import Orphans
from .ownership.own_blocks import OwnBlocks
from .ownership.ownership import Ownership
from .ownership.peer_claims import PeerClaims
from .ownership.relayed_claims import RelayedClaims
from .replication.data_loss import DataLoss
from .replication.lease_sync import Channels
from .replication.ledger_exchange import LedgerExchange
from .replication.replica_selection import ReplicaSelector
from .replication.sync_encoding import Encoder
from .replication.sync_receiver import SyncReceiver
from .roaming.address_borrowing import AddressBorrowing
from .roaming.client_directory import ClientDirectory
from .roaming.lease_lookup import Lookup
from .roaming.outcomes import ClientLocated, RenewalAnswered
from .roaming.release_forwarding import ReleaseForwarding
from .roaming.remote_renewals import RemoteRenewals
from .roaming.request_forwarding import Forwarding
from .state.absence import Cause
from .state.component import State
from .state.internal_events import (
    AddressesFree,
    BlockSettled,
    Continuation,
    IdentitySettled,
    LinksChanged,
    NoBlockToClaim,
    OtherServerChosen,
    PeerChanged,
    RecordsStored,
    ScopesRenumbered,
    UnknownLeasesExpired,
    UnknownPartnerServes,
    WaitEnded,
)
from .state.timers import Schedule, Step

if TYPE_CHECKING:
    from .clients.dhcp6.server import Server6


class Components(State):
    """The components of one node, by layer, lowest first."""

    def __init__(self, config: NodeConfig, rng: random.Random) -> None:
        super().__init__(config, rng)

        # authority: what this node may do in each block, given its own absences and those of its partners
        standing = self.standing = Standing(self)
        losses = self.losses = Losses(self, standing)
        partners = self.partners = Partners(self, standing, losses)
        waits = self.waits = Waits(self, standing, losses, partners)
        edits = self.edits = Edits(self)
        vouching = Vouching(self)
        authority = self.authority = Authority(self, standing, partners, waits, edits, vouching)

        # membership: peer discovery and failure detection
        discovery = self.discovery = PeerDiscovery(self)
        self.usage = AddressUsage(self)
        self.configuration_delay = ConfigurationDelay(self)
        self.subnet_exchange = SubnetExchange(self)
        placement = self.placement = Placement(self)
        sync = self.sync = ClaimSync(self)
        learning = self.learning = Learning(self, discovery, sync)
        persisted_claims = self.persisted_claims = PersistedClaims(self)
        detector = self.detector = FailureDetector(self, standing, partners)
        self.layout = Layout(self, discovery, detector)
        self.persisted_peers = PersistedPeers(self, partners, detector, persisted_claims)
        self.sightings = Sightings(self, self.persisted_peers)
        self.peer_log = PeerLog(self)
        self.foreign_servers = ForeignServers(self, learning)
        self.rivals = Rivals(self, discovery, learning, self.foreign_servers)
        activity = self.activity = PeerActivity(self, partners, sync, self.peer_log, self.usage)

        # ownership: block claims
        arbitration = self.arbitration = ClaimArbitration(
            self, standing, partners, waits, discovery, placement, persisted_claims
        )
        claims: Claims = EtcdClaims(self) if config.has_registry else MulticastClaims(self, arbitration)
        self.claims = claims
        announcer = self.announcer = Announcer(self, discovery, self.usage, claims)
        claimer = self.claimer = BlockClaimer(self, standing, waits, learning, placement, arbitration, claims)
        orphans = self.orphans = Orphans(self, placement, claimer)
        relayed = self.relayed = RelayedClaims(self, learning, sync, claims, arbitration, announcer, orphans)
        own_blocks = self.own_blocks = OwnBlocks(self, persisted_claims, arbitration, announcer, claimer, orphans)
        peer_claims = self.peer_claims = PeerClaims(
            self, activity, persisted_claims, arbitration, announcer, claimer, orphans, own_blocks, relayed
        )
        self.consents = ClaimConsent(self, arbitration, claimer, own_blocks, relayed, peer_claims)
        self.inheritance = Inheritance(self, sync, announcer, claimer, orphans, own_blocks)
        ownership = self.ownership = Ownership(
            self, learning, sync, arbitration, announcer, claimer, orphans, own_blocks, self.inheritance
        )

        # replication: replica selection and the exchange of lease records
        encoder = Encoder(self, standing, partners, waits, vouching)
        data_loss = self.data_loss = DataLoss(self, standing, losses)
        ledger_exchange = LedgerExchange(self, losses, partners, data_loss)
        channels = self.channels = Channels(self, partners, edits, detector, encoder, data_loss, ledger_exchange)
        selector = self.selector = ReplicaSelector(self, vouching, placement, detector, channels)

        # bindings: all changes of lease records
        publisher = self.publisher = Publisher(self, channels, data_loss)
        order = GrantOrder(self)
        late_ends = self.late_ends = LateEnds(self, self.usage, publisher)
        agreement = self.agreement = ExpiryAgreement(self, partners, waits, vouching, order, publisher, late_ends)
        merger = RecordMerger(self, order, publisher, agreement)
        self.sync_receiver = SyncReceiver(
            self, partners, vouching, peer_claims, channels, encoder, data_loss, merger.merge
        )
        lease_times = self.lease_times = LeaseTimes(self, partners, authority, self.usage, claims, announcer)
        ack_gate = self.ack_gate = AckGate(self, lease_times, publisher)
        termination = self.termination = Termination(self, partners, authority, publisher, agreement)
        self.address_space = AddressSpace(self, ownership)
        self.node_addresses = NodeAddresses(self, discovery, self.address_space)
        unclaimed = UnclaimedBlocks(self, standing, partners, authority, learning, lease_times)
        self.ended_reservations = EndedReservations(self, edits, losses, publisher, unclaimed)
        granting = self._granting = Granting(
            self, partners, authority, lease_times, order, publisher, ack_gate, selector, termination
        )
        forgetting = Forgetting(self, publisher)
        self.restorer = Restorer(self, own_blocks, order, publisher)

        # failover: takeover and address balancing
        claim_takeover = ClaimTakeover(self, announcer, claimer, own_blocks, channels, lease_times)
        takeover = AddressTakeover(self, partners, waits, publisher)
        balancer = AddressBalancer(self, placement, claimer, publisher, takeover, late_ends)
        halves = self._halves = PrefixHalves(self, partners, waits, arbitration, unclaimed, publisher)
        self.supervisor = Supervisor(
            self,
            own_blocks,
            channels,
            data_loss,
            authority,
            agreement,
            selector,
            claim_takeover,
            takeover,
            balancer,
            halves,
            self.ended_reservations,
            vouching,
        )
        self.absences = Absences(
            self, standing, partners, discovery, detector, ownership, channels, data_loss, self.supervisor
        )
        self.lowered_terms = LoweredTerms(self, channels, publisher, orphans)
        self.first_contact = FirstContact(self, standing, discovery, detector, ownership)
        self.handover = Handover(self, standing, losses, partners, channels, publisher, agreement, balancer)
        roster = self.roster = RosterExchange(
            self, partners, discovery, detector, self.persisted_peers, self.sightings, channels
        )
        self.identity = OwnIdentity(
            self, detector, self.persisted_peers, peer_claims, channels, data_loss, self.restorer, roster, losses
        )

        # who may have an address; its conflict probes run on the client links
        policies = self.policies = PolicyResolver(self)
        probes = ArpProbes(self, termination, ProxyArpDetector(self, termination, policies))
        eligibility = self.eligibility = Eligibility(self, standing, authority, lease_times, granting, probes)

        # roaming: clients whose address is another node's
        directory = self.directory = ClientDirectory(self, placement)
        forwarding = self.forwarding = Forwarding(self, placement, learning, authority, probes)
        self.renewals = RemoteRenewals(
            self, ownership, relayed, authority, eligibility, probes, granting, termination, forwarding
        )
        borrowing = self.borrowing = AddressBorrowing(self, self.claimer, eligibility, probes, granting, termination)
        lookup = self.lookup = Lookup(
            self, placement, authority, eligibility, probes, granting, relayed, directory, borrowing
        )
        release_forwarding = self.release_forwarding = ReleaseForwarding(self, relayed, termination, forwarding)

        # clients: classification and subnet selection, replies
        exchanges = Exchanges(self, orphans)
        replies = ReplySender(self, forwarding)
        replies4 = Replies4(self, policies)

        # clients: admission
        rate_limits = RateLimits(self)
        self.relays = RelayFilter(self, policies)
        self.load_balancer = LoadBalancer(self, standing, self.address_space, policies)
        self.triage = Triage(self, policies, self.relays, self.load_balancer)
        admission = self.admission = Admission(self, policies, self.relays, rate_limits, self.load_balancer, replies4)

        # clients: conflict detection
        probed = ProbedAddresses(self, probes, termination)
        conflicts = self.conflicts = ConflictDetector(self, termination, probes, probed)

        # clients: allocation
        search = AddressSearch(self, granting, termination, conflicts)
        allocator = Allocator(self, authority, unclaimed, claimer, eligibility, conflicts, search)
        committer = LeaseCommitter(self, lease_times, granting, allocator, conflicts, replies, self.configuration_delay)
        self.wait_queue = WaitQueue(self, self.learning, borrowing, rate_limits)
        offers = self.offers = Offers(self, exchanges, allocator, self.wait_queue, conflicts, committer)
        reserved = ReservedOffers(self, authority, unclaimed, arbitration, claimer, lookup, offers)
        wishes = self.wishes = WishedBlocks(self, ownership, claimer, exchanges)

        # clients: message handlers
        discovers = self._discovers = DiscoverHandler(
            self, lookup, exchanges, allocator, conflicts, self.wait_queue, offers, reserved, wishes
        )
        requests = self.requests = RequestHandler(
            self,
            authority,
            ownership,
            claimer,
            lease_times,
            unclaimed,
            eligibility,
            forwarding,
            lookup,
            exchanges,
            admission,
            conflicts,
            allocator,
            committer,
            self.wait_queue,
            wishes,
            replies,
        )
        release_decline = self._release_decline = ReleaseDeclineHandler(
            self, authority, termination, release_forwarding, allocator
        )
        queries = LeaseQueryHandler(self, authority, policies, replies4)
        self.served_links = ServedLinks(self, self.address_space, policies, conflicts, allocator)
        self.server = Server(
            self, policies, admission, self.load_balancer, eligibility, forwarding, exchanges, discovers, requests,
            release_decline, queries, replies, replies4,
        )  # fmt: skip

        self.dhcp6: Server6 | None = None

        # All timed work, in the order in which it runs. A schedule's first argument says when it is enabled.
        # A stopping node only completes its replication.
        context = self.context
        while_linked = Schedule(
            lambda: context.link_up, orphans, claimer, Step(ownership.own_granted), claims, sync, announcer,
            Step(ownership.refresh), self.node_addresses,
        )  # fmt: skip
        while_running = self._while_running = Schedule(
            lambda: not context.stopping, self.other_sizes, self.identity, self.absences, roster, ack_gate, detector,
            context.authenticator.handshakes,
            balancer, discovery, self.subnet_exchange, self.foreign_servers, self.rivals, self.first_contact,
            directory, lookup.pending, borrowing.pending, release_forwarding.pending,
            termination, self.server, conflicts, self.wait_queue, ownership, learning, own_blocks, while_linked,
            self.peer_log, self.lowered_terms, self.persisted_peers, persisted_claims, Step(self.sightings.expire),
            Step(self.settle), Step(self.ensure_supply),
            self.usage, self.configuration_delay, forgetting,
        )  # fmt: skip
        self.schedule = Schedule(
            lambda: True, forwarding.pending, self.supervisor, while_running, Step(self.settle), channels
        )

    def load_dhcp6(self) -> Server6:
        """Return the DHCPv6 server, which a node without IPv6 never loads."""
        if self.dhcp6 is None:
            from .clients.dhcp6.wiring import make_server

            self.dhcp6 = make_server(
                self, self.subnet_exchange, self.authority, self.address_space, self.load_balancer, self.admission,
                self._discovers, self.requests, self._release_decline, self._granting, self.termination, self.waits,
            )  # fmt: skip
            self._while_running.add(self.dhcp6)
        return self.dhcp6

    def on_links_changed(self, now: float, only: set[Address] | None = None) -> None:
        """Apply changed client links, subnets or options, and tell the peers.

        If ``only`` is given, the sole change is that these addresses have gained or lost a reservation.
        """
        if self.dhcp6 is not None:
            self.dhcp6.refresh()
            self.policies.stand_ins = self.dhcp6.links.stand_ins()
            self.load_balancer.own_slots = self.dhcp6.links.own_slots
        self.times.follow_configuration()
        self._advertise_links(now, only)
        self.node_addresses.refresh(now)
        if self.context.served:
            self.times.note_serving(now)
            self.lowered_terms.review(now)
        for peer in self.times.mesh.awaited():
            self.channels.probe(peer, now)

    def _advertise_links(self, now: float, only: set[Address] | None = None) -> None:
        """Tell the peers which subnets this node serves, and have the affected blocks reviewed."""
        served = self.policies.subnets.served()
        if self.dhcp6 is not None:
            served |= self.dhcp6.links.served()
        has_other_subnets = self.subnet_exchange.update(served, now)
        self.layout.set_links(self.policies.all_links(), now)
        if only is None or has_other_subnets:
            self.supervisor.review_all()
        else:
            self.supervisor.review_addresses(only)
        if self.load_balancer.update_served() or has_other_subnets:
            self.discovery.advertise(now)

    def join_swarm(self, now: float) -> None:
        """Count the server link as up: greet the peers, announce this node's blocks and listen for failures."""
        self.context.link_up = True
        self.context.link_up_at = now
        self.discovery.discover_peers(now)
        self.ownership.link_up(now)
        self.layout.set_links(self.policies.all_links(), now)

    def ensure_supply(self, now: float) -> None:
        """Claim blocks for the directly attached clients if few addresses are free.

        The addresses of a new block count as free only after the block's review.
        """
        self.claimer.ensure_supply(now)
        self.served_links.ensure_supply(now)
        if self.dhcp6 is not None:
            for scope in self.dhcp6.links.attached:
                self.claimer.ensure_supply(now, scope)

    def settle(self, now: float) -> None:
        """Finish an event: dispatch internal events, then review and publish changed replica sets."""
        sets = self.replica_sets
        self._dispatch(now)
        # Only a node that is not in its normal state has to check after every event whether that has changed.
        if self.standing.state is not CURRENT or not self.context.can_commit or self.standing.has_forgotten(now):
            self.absences.review(now)
            self._dispatch(now)
        if self.ledger.needs_review:
            self._review_ledger(now)
        if sets.to_review or self.table.changed:
            self.supervisor.review_queued(now)
            self._dispatch(now)
        if self.ledger.needs_review or (
            sets.to_compare and self.context.has_had_partner
        ):  # the members may have changed
            self._review_ledger(now)
        if self.ledger.is_unsaved:
            self.data_loss.save_ledger(now)
        if sets.to_send or sets.to_compare:
            self.channels.send_sets(now)

    def _review_ledger(self, now: float) -> None:
        """Update the ledger (the partners' lease times and losses), and send it to the peers if it has changed."""
        self.losses.review(now)
        if self.ledger.have_waits_changed:
            self.ledger.have_waits_changed = False
            self.supervisor.review_all()
        self.channels.send_ledger(now)

    def _dispatch(self, now: float) -> None:
        """Deliver internal events to the higher layers, including those that this causes."""
        context = self.context
        while context.internal_events:
            batch = context.internal_events
            context.internal_events = []
            are_addresses_free = False
            settled = list[BlockIndex]()
            for event in batch:
                if isinstance(event, AddressesFree):
                    are_addresses_free = True
                elif isinstance(event, RecordsStored):
                    self.ack_gate.on_stored(event, now)
                elif isinstance(event, Continuation):
                    event.step(now)
                elif isinstance(event, LinksChanged):
                    self._advertise_links(now)
                elif isinstance(event, RenewalAnswered):
                    self.requests.owner_answered(event, now)
                elif isinstance(event, ClientLocated):
                    self.server.client_located(event, now)
                elif isinstance(event, OtherServerChosen):
                    self.rivals.on_selection(event, now)
                elif isinstance(event, UnknownPartnerServes):
                    self.absences.on_unknown_partner(now)
                elif isinstance(event, WaitEnded):
                    self.supervisor.review_queued(now)
                    self.ensure_supply(now)
                elif isinstance(event, BlockSettled):
                    settled.append(event.index)
                elif isinstance(event, NoBlockToClaim):
                    self._halves.take(event.scope, now)
                elif isinstance(event, UnknownLeasesExpired):
                    self.termination.require_probes(event.index)
                elif isinstance(event, ScopesRenumbered):
                    self._on_scopes_renumbered(now)
                elif isinstance(event, IdentitySettled):
                    self.context.has_carrier = True
                    self.join_swarm(now)
                    self.absences.on_absence(Cause.NEW_ADDRESS if event.may_be_clone else Cause.LINK_UP, now)
                elif isinstance(event, PeerChanged):
                    self._on_peer_changed(event.peer, now)
            if self.table.changed:  # a block that was just claimed must be open before its clients resume
                self.supervisor.review_queued(now)
            for index in settled:
                self.server.block_settled(index, now)
            if are_addresses_free:
                self.wishes.resume(now)
                self.offers.serve_waiting(now)

    def _on_scopes_renumbered(self, now: float) -> None:
        """After a change of the subnets, redo or drop all pending work that refers to a subnet by its number."""
        self.absent_clients.update_limits(now)
        self.directory.replan()
        self.lookup.pending.clear()  # their clients retransmit
        self.borrowing.pending.clear()
        for exchange in self.wait_queue.take_all():
            self.offers.wait(exchange, now)
        self.context.internal_events.append(AddressesFree())

    def _on_peer_changed(self, peer: Peer, now: float) -> None:
        """Notify the components that a peer has become a partner, failed, returned or restarted."""
        if peer.partner_address and not self.context.has_had_partner:
            self.context.has_had_partner = True
            self.ledger.note_changed()  # the ledger is stored only once there is a partner
        elif peer.is_in_mesh and self.context.has_had_partner and self.context.has_carrier and not self.peers.partners:
            self.context.has_had_partner = False  # the last partner has turned out to be a mesh node
            self.losses.on_last_partner_gone()
            self.absences.end_wait(now)
        self.ledger.needs_review = True
        self.persisted_peers.changed(peer, now)
        if peer.is_down:
            self.orphans.limit_estimates(peer, now)
        self.detector.watch(now)
        self.absences.review(now)
        self.supervisor.on_peer_changed(peer, now)
        if not peer.is_unreachable:
            if self.context.has_had_partner and peer.is_ddhcp and not peer.partner_address and not peer.is_in_mesh:
                self.discovery.probe(peer.address)  # only a HELLO makes a forgotten partner a partner again
            self.roster.on_peer_started(now)
            if self.dhcp6 is not None:
                self.dhcp6.former_prefixes.review(now)
