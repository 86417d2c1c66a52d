"""The ``partner-setup`` command: what ``ddhcp init`` and ``ddhcp join`` need to know of the other servers."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from ...core import Node
from ...core.inspection.reach import MAX_SERVERS
from ...primitives.identifiers import NO_PEER, NodeIdentity
from ...settings import schema
from ..cluster.dispatcher import ClusterDispatcher
from ..cluster.evidence import Dated
from ..health.local_settings import ON, values_in
from ..health.subnets import node_name
from ..rows import address_text
from ..runtime.deferred import Deferred

if TYPE_CHECKING:
    from ...control_protocol import replies

Reports = Mapping[NodeIdentity, Dated]


def partner_setup(
    node: Node, cluster: ClusterDispatcher, clock: Callable[[], float], *, with_alert_urls: bool
) -> Deferred[replies.PartnerSetup]:
    """Execute ``partner-setup``. Partners are asked first, then other servers: a new server may have no partner."""

    def fetch_urls(reports: Reports) -> Deferred[replies.PartnerSetup]:
        values = {peer: values_in(each.report) for peer, each in reports.items()}
        senders = [peer for peer in values if peer != NO_PEER and values[peer].get(schema.ALERT_URL_FILE.key) == ON]
        return cluster.alert_urls.fetch(senders if with_alert_urls else [], clock()).map(
            lambda urls: {
                "own": values[NO_PEER],
                "servers": [
                    {
                        "name": node_name(node, peer),
                        "addresses": each.report.identifiers,
                        "settings": values[peer],
                        "alert_urls": urls.get(peer, b"").decode(errors="replace"),
                    }
                    for peer, each in reports.items()
                    if peer != NO_PEER
                ],
                "missing": _missing(node, cluster, reports, clock()),
            }
        )

    partners = {peer.address for peer in node.inspect.known_peers(clock()) if peer.is_partner}
    peers = sorted(cluster.reachable(clock()), key=lambda peer: peer not in partners)
    return cluster.evidence.collect(peers[:MAX_SERVERS], clock()).chain(fetch_urls)


def _missing(node: Node, cluster: ClusterDispatcher, answered: Reports, now: float) -> list[str]:
    """Return the partners that this server or another misses, by a name or address that ``retire`` accepts here."""
    known = node.inspect.known_peers(now)
    missing = {identity: each.name for identity, each in cluster.evidence.absentees().items()}
    missing |= {x.address: x.name for x in known if x.is_partner and x.state != "up" and not x.is_running}
    present = {node.inspect.address, *answered, *node.inspect.retired()}
    names = [name.lower() for name in (missing | {x.address: x.name for x in known}).values()]
    return sorted(
        name if name and names.count(name.lower()) == 1 else str(address_text(identity))
        for identity, name in missing.items()
        if identity not in present
    )
