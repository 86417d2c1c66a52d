"""What ``ddhcpctl check`` tries, and what it finds. ``trial.py`` has the packets, and is loaded at the first check."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from .other_servers import Sender

Neighbour = tuple[str, str]  # an interface, and an IPv4 address on its link


class Link(NamedTuple):
    """One address family on a client interface."""

    name: str
    is_ipv6: bool


class Examination(NamedTuple):
    """The links on which to ask, the addresses of the DNS servers, and the routers.

    ``seeks_conflicts``: no other host should have this machine's addresses, as the nodes of a mesh do.
    """

    links: list[Link]
    resolvers: list[str]
    routers: list[Neighbour]
    seeks_conflicts: bool


@dataclass(slots=True)
class Results:
    """Who has answered on each link that could be tried, and why clients cannot use each DNS server, or "".

    ``routers``: whether each that could be asked has answered. ``conflicts``: the MAC of another host that has
    one of this machine's addresses.
    """

    answers: dict[Link, list[Sender]]
    resolvers: dict[str, str]
    began_at: float = 0.0
    routers: dict[Neighbour, bool] = field(default_factory=dict)
    conflicts: dict[Neighbour, str] = field(default_factory=dict)
