"""The one answer to "Would devices be served after another failure?", for the status, dashboard and ``/redundantz``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from ...console.phrases import counted
from ...core.inspection.redundancy import UNCONFIRMED
from ...core.views import RedundancyView
from ...settings import Settings
from .findings import FAILING, WARNING
from .redundancy import is_lone_mesh_node
from .subnet_redundancy import SINGLE, UNPROVEN, UNUSED, Judgement, single_by_accident, unserved

if TYPE_CHECKING:
    from ...control_protocol import replies

_NOT_REDUNDANT: Final = "Not redundant"
_NOTHING_TO_LEASE: Final = "Nothing to lease"


class FailoverVerdict:
    """Sums up the redundancy of all subnets, which ``subnet_redundancy.py`` has judged one by one.

    ``lacking``: how many subnets have fewer servers than intended.
    """

    def __init__(self, judged: Iterable[Judgement], settings: Settings) -> None:
        self._used = [each for each in judged if each.state != UNUSED]
        self._unserved = unserved(self._used)
        self._single = single_by_accident(self._used, settings)
        self._withheld = [each for each in self._used if each.is_withheld]
        self.lacking = len(self._unserved) + len(self._single) + len(self._withheld)

    def as_json(
        self, view: RedundancyView, replicas: int, *, is_ready: bool, is_closed: bool = False
    ) -> replies.Failover:
        """Return the status's "failover" object. ``is_closed``: the configuration admits no device."""
        if is_closed:
            text = "Every device needs a reservation, and there is none."
            return {"redundant": False, "level": WARNING, "headline": _NOTHING_TO_LEASE, "text": text}
        if objection := self._objection(view, replicas, is_ready=is_ready):
            severity = FAILING if self._unserved else WARNING
            return {"redundant": False, "level": severity, "headline": _NOT_REDUNDANT, "text": objection}
        level, headline, text = self._grade(view)
        return {"redundant": True, "level": level, "headline": headline, "text": text}

    def _objection(self, view: RedundancyView, replicas: int, *, is_ready: bool) -> str:
        """Say why the servers are not redundant; "" if they are."""
        if self._unserved:
            return self._share(self._unserved, "no server")
        if not replicas:
            return "Replication is turned off (swarm.replicas)."
        if self._single:
            return self._share(self._single, "only one server")
        if is_lone_mesh_node(view) and view.unreplicated:
            return "No node with copies of the leases is in reach."
        if self._withheld:
            return self._share(self._withheld, "no server that could serve new devices alone")
        # After a start, a stored partner counts as up until it has had the time to answer.
        if {peer.phase for peer in view.peers if peer.is_partner and peer.state == "up"} == {UNCONFIRMED}:
            return "This server has not reached a partner since it returned."
        return "" if is_ready else "This server is starting, stopping or failing."

    def _grade(self, view: RedundancyView) -> tuple[str | None, str, str]:
        """Return level, headline and text. The headline is "Redundant" only if no subnet is unproven."""
        if not self._used:
            return None, _NOTHING_TO_LEASE, "No subnet has a range or a reserved address."
        if view.unreplicated:
            return WARNING, "Degraded", f"Too few copies for {counted(view.unreplicated, 'lease')}."
        up = [peer for peer in view.peers if peer.state == "up"]
        unproven = [each for each in self._used if each.state == UNPROVEN]
        if any(each.is_mesh for each in unproven):
            if view.leases and not view.peers:  # as among ddhcpd nodes
                return None, "Not replicated", "Clients can roam, but no other node keeps copies of the leases."
            return "ok", "Replicated", "All leases are replicated, but clients must roam to reach another server."
        if len(up) < len(view.peers):
            return WARNING, "Degraded", f"{len(up)} of {counted(len(view.peers), 'other server')} up."
        if unproven:
            text = self._share(unproven, "no evidence yet that clients reach two servers")
            return None, "Unproven", f"{text} A check finds out."
        intended = [each for each in self._used if each.state == SINGLE]
        if len(intended) == len(self._used):
            return None, "One server", "Every subnet is listed in single-server-subnets."
        which = "every subnet outside single-server-subnets" if intended else "every subnet"
        return "ok", "Redundant", f"In {which}, clients' messages reach at least two servers."

    def _share(self, subnets: list[Judgement], what: str) -> str:
        """Return a sentence such as "2 of 5 subnets have only one server"."""
        if len(self._used) == 1:
            return f"The subnet has {what}."
        verb = "has" if len(subnets) == 1 else "have"
        return f"{len(subnets):,} of {counted(len(self._used), 'subnet')} {verb} {what}."
