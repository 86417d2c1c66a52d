"""Which host names a client may have at all, whatever other clients ask for. Publishing and exporting share this."""

import socket
from collections.abc import Callable, Iterable, Mapping

from ...core import Node, NodeConfig
from ...core.records import StoredLease
from ...core.views import PeerView
from ...dhcp import host_label
from ..host_names import HostNames
from ..runtime.files import ETC_HOSTS, read_text, static_names
from .domains import Domains
from .leases import named_lease
from .table import is_allowed


def reserved_labels(config: NodeConfig) -> set[str]:
    """Return the host names of the reservations."""
    return set(filter(None, (host_label(host.hostname) for host in config.policy.reservations)))


def protected_labels(
    config: NodeConfig, peers: Iterable[PeerView], domains: Domains, reserved: Iterable[str]
) -> Mapping[str, frozenset[int]]:
    """Return the names of nodes, entries in /etc/hosts and reservations, which no client can take.

    Each name comes with the addresses that may still use it. Only entries in /etc/hosts have any.
    """
    nodes = (socket.gethostname(), config.name, *(peer.name for peer in peers))
    node_labels = filter(None, (host_label(name.encode()) for name in nodes))
    no_exemption = frozenset[int]()
    return (
        dict.fromkeys(node_labels, no_exemption)
        | static_names(read_text(ETC_HOSTS), domains.all)
        | dict.fromkeys(reserved, no_exemption)
    )


def publishable_labels(
    node: Node, host_names: HostNames, why_unnamed: Callable[[int], str | None], now: float
) -> Callable[[StoredLease, bytes], str | None]:
    """Return a function that gives the label for a lease and its host name; None if DNS must not have that name.

    It works whether or not this node publishes names. If it does, ``why_unnamed`` knows who has lost a contested name.
    """
    domains = Domains(node.config, None)
    protected = protected_labels(node.config, node.inspect.peers(now), domains, reserved_labels(node.config))

    def label_of(lease: StoredLease, name: bytes) -> str | None:
        named = named_lease(node, lease, name, bool(host_names.configured(lease)), lease.expires_at)
        if named is None or domains.of_lease(named) is None or why_unnamed(named.address):
            return None
        return named.label if is_allowed(named, protected) else None

    return label_of
