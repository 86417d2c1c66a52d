"""Durability beyond this machine: an acknowledgement leaves when another node knows the lease as well.

With ``replicas_before_ack`` at 1, the client of a node whose disk and memory are lost the moment after has its lease at
a replica. The wait is bounded: where no replica answers in time, the client is answered all the same, and that is
counted.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Iterable

from ..effects import Effect, SendDhcp, SendUnicast
from ..state.component import Component, State
from .replication import Replication

WAIT_S = 0.6  # long enough for one repetition of what was lost, far below the seconds after which clients ask again
MAX_HELD = 4096  # answers held back at once; beyond that they leave without waiting


class AckGate(Component):
    """Holds acknowledgements back until enough replicas know what they promise."""

    def __init__(self, state: State, replication: Replication) -> None:
        super().__init__(state)
        self._replication = replication
        self._held: dict[int, list[Effect]] = {}
        self._until: deque[tuple[float, int]] = deque()

    def hold(self, now: float) -> None:
        """An event has been handled: keep those of its effects back that promise what no other node knows yet, and let
        those go that were kept back for long enough."""
        context = self._context
        if context.config.replicas_before_ack:
            kept: list[Effect] = []
            for effect in context.effects:
                address = effect.binding if isinstance(effect, (SendDhcp, SendUnicast)) else None
                if address is None or self._is_known(address):
                    kept.append(effect)
                elif len(self._until) >= MAX_HELD:
                    context.count("swarm.acks_unreplicated")
                    kept.append(effect)
                else:
                    self._held.setdefault(address, []).append(effect)
                    self._until.append((now + WAIT_S, address))
            context.effects[:] = kept
        while self.deadline() <= now:
            self._release(self._until.popleft()[1])

    def _is_known(self, address: int) -> bool:
        known, targets = self._replication.acknowledged(address)
        return known >= min(self._context.config.replicas_before_ack, targets) or not self._context.link_up

    def on_acknowledged(self, addresses: Iterable[int]) -> None:
        """A replica has heard of these leases."""
        for address in addresses:
            if address in self._held and self._is_known(address):
                self._context.effects.extend(self._held.pop(address))

    def deadline(self) -> float:
        """When :meth:`hold` wants to be called next; infinity if never."""
        while self._until and self._until[0][1] not in self._held:
            self._until.popleft()
        return self._until[0][0] if self._until else math.inf

    def release_all(self) -> None:
        """The node stops: answer everybody."""
        for address in list(self._held):
            self._release(address)

    def _release(self, address: int) -> None:
        effects = self._held.pop(address)
        self._context.count("swarm.acks_unreplicated", len(effects))
        self._context.effects.extend(effects)
