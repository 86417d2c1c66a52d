"""Finding out which peers are ddhcp nodes, what they can do, and when one has started anew (HELLO).

A node that comes up asks everybody. The answers come in random slots, and one to all if several nodes asked meanwhile:
when a whole swarm comes up at once, that is a few packets from each node, and not one for each pair of nodes.

Whoever is heard later without having told what it is, is asked for among the ddhcp nodes: a classic one could not read
the question, and would log that. Only one that is about to be taken for classic is asked itself, once.
"""

from __future__ import annotations

import logging
import math
from dataclasses import replace
from itertools import islice

from ...swarm import (
    CAN_CONSENT,
    CAN_HANDOVER,
    CAN_HEARSAY,
    CAN_KEEP,
    CAN_LOOKUP,
    CAN_REDIRECT,
    CAN_SUBNETS,
    CAN_SURRENDER,
    CAN_SYNC,
    CAN_TELL,
    MAX_WANTED,
    VERSION,
    Hello,
)
from ..state.component import Component, State
from ..state.peers import GREETINGS, Peer
from .reply_jitter import MAX_SPREAD_S, spread_s

HELLO_INTERVAL_S = 30.0  # between the first HELLOs to a peer of unknown kind; then it doubles with each,
MOST_DOUBLINGS = 7  # up to an hour, because a partition may have swallowed all of them
ANSWER_PAUSE_S = 5.0  # at least, between two answers to HELLOs that asked everybody
ANSWERED_WITHIN_S = ANSWER_PAUSE_S + MAX_SPREAD_S  # after this node asked everybody
TOGETHER_S = 1.0  # nodes that are heard within this are asked for together
ALL_FROM = 3  # nodes that asked meanwhile are told by one HELLO to all, fewer each by itself
# A stopping 0.1 node hands its leases to any peer that answers its HELLO within 0.4 s, going by the capabilities that
# the peer had before its upgrade, and then deletes them. This version takes no HANDOVER, so it answers later.
HANDOVER_PROBE_S = 1.0
CAPABILITIES = (
    CAN_LOOKUP | CAN_SYNC | CAN_REDIRECT | CAN_SURRENDER | CAN_HEARSAY | CAN_CONSENT | CAN_KEEP | CAN_TELL | CAN_SUBNETS
)


class PeerDiscovery(Component):
    """Says who this node is and notes who the others are."""

    def __init__(self, state: State) -> None:
        super().__init__(state)
        self._asked_by: dict[bytes, None] = {}  # addresses of those who asked everybody, and are to be answered
        self._answer_at = math.inf
        self._answered_at = -math.inf
        self._asked_at = -math.inf
        self._wanted: dict[bytes, None] = {}  # addresses of those that are to tell what they are
        self._ask_at = math.inf
        self._named_at = -math.inf

    def _hello(self, *, wants_answer: bool) -> Hello:
        """Who this node is."""
        context = self._context
        return Hello(
            wants_answer, CAPABILITIES, context.incarnation, context.config.software, plan=self._leases.plan.digest,
            served=context.served, name=context.config.name, subnets=context.subnets_digest,
        )  # fmt: skip

    def _tell_all(self, hello: Hello, now: float) -> None:
        self._context.tell_all(hello, for_ddhcp=not self._peers.earlier(now))

    def greet_all(self, now: float) -> None:
        """Make ourselves known to whoever of ours is there."""
        self._asked_at = now
        self._tell_all(self._hello(wants_answer=True), now)

    def say_here(self, now: float) -> None:
        """Tell everybody that we are there, owning nothing that would be announced."""
        self._tell_all(replace(self._hello(wants_answer=False), owns_nothing=True), now)

    def say_goodbye(self, now: float) -> None:
        """Tell everybody that we stop."""
        if self._context.link_up:
            self._tell_all(replace(self._hello(wants_answer=False), is_leaving=True), now)

    def greet(self, peer: Peer, now: float) -> None:
        """Ask for a peer that did not tell whether it is one of ours, ever less often. All that are there told when
        this node came up, or when they did; but that gets lost."""
        if not self._is_due(peer, now):
            return
        if peer.hello_count == GREETINGS:  # what is said to all may not get through to it
            self.probe(peer.address)
        else:
            self._wanted[peer.address] = None
            self._ask_at = min(self._ask_at, max(now + TOGETHER_S, self._named_at + HELLO_INTERVAL_S))

    def _is_due(self, peer: Peer, now: float) -> bool:
        """Whether to ask what a peer is; that is counted."""
        if now < max(self._due_at(peer), self._asked_at + ANSWERED_WITHIN_S) or self._context.stopping:
            return False
        peer.hello_count += 1
        peer.hello_at = now
        return True

    @staticmethod
    def _due_at(peer: Peer) -> float:
        """When a peer is to be asked next, if it is heard; infinity if it told what it is."""
        if peer.is_ours:
            return math.inf
        doublings = min(max(0, peer.hello_count - GREETINGS + 1), MOST_DOUBLINGS)
        return peer.hello_at + HELLO_INTERVAL_S * 2.0**doublings

    def greet_again(self, peer: Peer, now: float) -> None:
        """A peer that did not tell what it is said something that only nodes of ours say: its answers were lost."""
        peer.hello_count = min(peer.hello_count, GREETINGS - 1)
        if self._is_due(peer, now):
            self.probe(peer.address)

    def probe(self, address: bytes, blocks: tuple[int, ...] = (), *, are_owned: bool = False) -> None:
        """Ask the peer at ``address`` what it is, if it still is there, and whether it consents to our claiming these
        blocks, or agrees that they are ours."""
        self._context.tell(address, replace(self._hello(wants_answer=True), blocks=blocks, are_owned=are_owned))

    def doubt(self, address: bytes, blocks: tuple[int, ...]) -> None:
        """Ask the peer at ``address`` which of these blocks it does not own."""
        self._context.tell(address, replace(self._hello(wants_answer=True), blocks=blocks, are_doubted=True))

    def deadline(self) -> float:
        """When :meth:`run` wants to be called next; infinity if never."""
        return min(self._answer_at, self._ask_at) if self._context.link_up else math.inf

    def run(self, now: float) -> None:
        """Answer those who asked everybody, and ask for others, when that is due."""
        if self._context.link_up and now >= self._ask_at:
            self._ask_for_wanted(now)
        if self._context.link_up and now >= self._answer_at:
            self._answer(now)

    def _ask_for_wanted(self, now: float) -> None:
        wanted = tuple(islice(self._wanted, MAX_WANTED))
        self._context.tell_all(replace(self._hello(wants_answer=True), wanted=wanted), for_ddhcp=True)
        for address in wanted:
            del self._wanted[address]
        self._ask_at, self._named_at = now + TOGETHER_S if self._wanted else math.inf, now

    def _answer(self, now: float) -> None:
        if len(self._asked_by) >= ALL_FROM:
            self.tell_news(now)
        else:
            for address in self._asked_by:
                self._context.tell(address, self._hello(wants_answer=False))
        self._asked_by.clear()
        self._answer_at, self._answered_at = math.inf, now

    def _answer_later(self, peer: Peer, now: float) -> None:
        if len(self._asked_by) < ALL_FROM:  # any more change nothing
            self._asked_by[peer.address] = None
        if self._answer_at == math.inf:
            answer_at = now + spread_s(self._peers) * self._context.rng.random()
            self._answer_at = max(answer_at, self._answered_at + ANSWER_PAUSE_S)

    def on_hello(
        self, message: Hello, peer: Peer, now: float, consents: tuple[int, ...] = (), *, is_to_all: bool = False
    ) -> bool:
        """A peer tells who it is, this node alone or all. ``consents``: to which of the blocks that it names this node
        consents, if it asks. Whether it was not known to be a ddhcp node, or has started anew since."""
        peer.software = message.software
        if peer.name != message.name:
            self._peers.call(peer, message.name)
        if message.lowest > VERSION:
            # It speaks only versions that came after ours: to each other we are classic nodes.
            self._context.count("swarm.drop.incompatible-hello")
            if not peer.is_ours and peer.hello_count < GREETINGS:
                peer.hello_count = GREETINGS
                self._context.log(logging.WARNING, "peer-incompatible", software=message.software)
            return False
        peer.has_left = message.is_leaving
        is_new = not peer.is_ours or peer.incarnation != message.incarnation
        if is_new:
            peer.started_anew_at = now if peer.is_ours else -math.inf
            peer.came_at = now if now > self._context.link_up_at + ANSWERED_WITHIN_S else -math.inf
        peer.is_ours, peer.awaited_until = True, -math.inf
        peer.version = min(VERSION, message.highest)
        peer.capabilities = message.capabilities
        peer.incarnation = message.incarnation
        self._compare(message.plan, peer)
        if message.wants_answer and is_to_all:
            if not message.wanted or self._context.address in message.wanted:
                self._answer_later(peer, now)
        elif message.wants_answer and not message.blocks and peer.can(CAN_HANDOVER) and not peer.can(CAN_KEEP):
            self._answer_later(peer, now + HANDOVER_PROBE_S)
        elif message.wants_answer:
            answer = replace(self._hello(wants_answer=False), blocks=consents, are_doubted=message.are_doubted)
            self._context.tell(peer.address, answer, durable=bool(consents))  # what it says must outlast a crash
        if is_new and not peer.has_left:
            self._peers.turned_out_ours(peer)
        return is_new

    def plan_changed(self, now: float) -> None:
        """Our address plan is another one: compare it with those of the peers, and let them do the same."""
        for peer in self._peers:
            self._compare(peer.plans[1], peer)
        self.tell_news(now)

    def tell_news(self, now: float) -> None:
        """Tell everybody who we are: they asked, or something about us has changed."""
        if self._context.link_up:
            self._tell_all(self._hello(wants_answer=False), now)

    def _compare(self, plan: bytes, peer: Peer) -> None:
        """Whether the peer reserves the same addresses for the same hosts, and knows the same subnets: what one node
        keeps for somebody, another would give to anyone. Told once for each change at either side."""
        before, peer.plans = peer.plans, (self._leases.plan.digest, plan)
        if not peer.can(CAN_SUBNETS) and peer.plan_differs and peer.plans != before:
            self._context.count("swarm.plans_differ")
            self._context.log(logging.WARNING, "peer-plan-differs", **peer.named())
