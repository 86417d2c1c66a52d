"""The effects of a simulated node. A file of its own, as it is compiled wherever the core is: no interpreted class may
derive from a compiled one."""

from __future__ import annotations

from typing import Protocol

from ..core import effects as f
from ..core.outbox import Outbox


class Carrier(Protocol):
    """What carries the effects out: a :class:`~ddhcp.sim.host.OurHost`."""

    incarnation: int

    @property
    def is_all_written(self) -> bool:
        """Whether everything given so far is on disk."""

    def send(self, effect: f.Effect) -> None:
        """Send a datagram, or probe an address."""

    def tell(self, effect: f.Log) -> None:
        """Take a line of the log."""

    def node_stopped(self) -> None:
        """The node is through."""


class HostOutbox(Outbox):
    """The effects of one life of a host's node: none is carried out any more once that has ended."""

    def __init__(self, host: Carrier) -> None:
        super().__init__(True)
        self._host = host
        self._incarnation = host.incarnation

    def send(self, effect: f.Effect, now: float) -> None:
        if self._host.incarnation == self._incarnation:
            self._host.send(effect)

    def tell(self, effect: f.Log) -> None:
        if self._host.incarnation == self._incarnation:
            self._host.tell(effect)

    def call(self, effect: f.RunHook) -> None:
        pass

    def withheld(self) -> None:
        pass

    def is_all_written(self) -> bool:
        return self._host.is_all_written

    def stopped(self) -> None:
        if self._host.incarnation == self._incarnation:
            self._host.node_stopped()
