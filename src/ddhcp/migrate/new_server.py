"""Determine the interfaces and networks on which this machine will serve DHCPv4 after the import.

The import report, the comparison with a capture and ``ddhcp init --from`` all use this result.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..core.events import Surroundings
from ..core.policy import Network, Policy
from ..settings import Settings, schema
from .host_network import HostNetwork


class NewServer:
    """The interfaces on which this machine would serve DHCPv4 with the imported ``settings``.

    ``wanted``: the interfaces given with ``-c``, which replace ``client-interfaces``. ``interfaces``: all served
    interfaces. ``further``: the served interfaces that only ``auto-interfaces`` adds.
    """

    def __init__(self, settings: Settings, policy: Policy, host_network: HostNetwork, wanted: Sequence[str]) -> None:
        self._host_network = host_network
        listed = wanted or (settings[schema.CLIENT_INTERFACES] if settings.is_given(schema.CLIENT_INTERFACES) else ())
        is_automatic = settings[schema.AUTO_INTERFACES] or not settings.is_given(schema.AUTO_INTERFACES)
        networks = [subnet.network for subnet in policy.subnets]
        further = host_network.further_interfaces(networks, listed) if is_automatic and listed else []
        ipv6_only = settings[schema.IPV6_ONLY_INTERFACES]
        self.interfaces = [name for name in dict.fromkeys((*listed, *further)) if name not in ipv6_only]
        self.further = [name for name in self.interfaces if name not in listed]

    def interfaces_in(self, network: Network) -> list[str]:
        """Return this machine's interfaces in a network, whether or not they are served."""
        return [name for name, address in self._host_network.local if int(address.ip) in network]

    def ignores(self, network: Network) -> bool:
        """Return whether this machine is attached to a network, but would serve only its other interfaces."""
        attached = self.interfaces_in(network)
        is_meant_for_here = not set(self.interfaces).isdisjoint(self._host_network.interfaces)
        return is_meant_for_here and bool(attached) and set(attached).isdisjoint(self.interfaces)

    def surroundings(self, network: Network) -> Surroundings | None:
        """Return the router and DNS servers that this machine would give to a network by default.

        A capture is replayed on a node with the old server's address. So where this machine is the router or DNS
        server, the result names its address. Returns None if this machine is not in the network.
        """
        for name, address in self._host_network.local:
            own = int(address.ip)
            around = self._host_network.surroundings.get(name)
            if around is not None and own in network:
                return Surroundings(
                    gateway=own if around.forwards and around.gateway not in network else around.gateway,
                    name_servers=(own,) if own in around.answers_at else around.name_servers,
                )
        return None
