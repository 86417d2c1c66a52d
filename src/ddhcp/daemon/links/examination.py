"""The input and the results of the network tests of ``ddhcpctl check``.

``trial.py`` sends the packets, and is not loaded until the first check.
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from .other_servers import Sender

SILENT: Final = "does not answer"  # the fault of a DNS server, also in the results that peers send

Neighbour = tuple[str, str]  # an interface, and an IPv4 address on its link


class Link(NamedTuple):
    """One address family on a client interface."""

    name: str
    is_ipv6: bool


class Examination(NamedTuple):
    """The links, DNS servers and routers to test.

    ``seeks_conflicts``: also look for other hosts that have this machine's addresses on these links. This is off in a
    mesh, whose nodes may share those. ``partners``: the IPv4 addresses of this server's partners.
    ``server_interface``: its addresses are each node's own, and are tested in a mesh too.
    """

    links: list[Link]
    resolvers: list[str]
    routers: list[Neighbour]
    seeks_conflicts: bool
    partners: tuple[int, ...] = ()
    server_interface: str = ""


@dataclass(slots=True)
class Results:
    """The results of the network tests.

    ``answers``: the DHCP servers that answered on each tested link. ``resolvers``: why clients cannot use each DNS
    server, or "". ``routers``: whether each tested router answered. ``conflicts``: the MAC address of any other host
    that has one of this machine's addresses. ``asked_as_client``: the DNS servers whose queries took the clients' way.
    """

    answers: dict[Link, list[Sender]]
    resolvers: dict[str, str]
    began_at: float = 0.0
    routers: dict[Neighbour, bool] = field(default_factory=dict)
    conflicts: dict[Neighbour, str] = field(default_factory=dict)
    asked_as_client: set[str] = field(default_factory=set)
