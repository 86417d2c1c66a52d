"""Subnets under Kea's ids, and the commands that read them."""

from __future__ import annotations

from ipaddress import IPv4Address, IPv4Network
from typing import TYPE_CHECKING, Final

from ....control_protocol import commands
from ...api.arguments import Arguments, RequestError
from ..queries import Object, Queries
from .options import option_data
from .wire import listing, not_found, reply, text_argument, u32_argument

if TYPE_CHECKING:
    from ....control_protocol import replies

GLOBAL: Final = 0  # the id of a reservation that is for all subnets
_ID_SHIFT: Final = 2  # no subnet is smaller than a /30
_ENCLOSING: Final = 1 << 30  # is added to the id of a link's network that begins where a configured subnet does


class Subnets:
    """The IPv4 subnets of the swarm. ``rows`` and ``networks`` are by id, ascending.

    An id follows from the network address alone, so it is the same on all nodes, survives edits, and is below 2**31.
    """

    def __init__(self, rows: list[replies.Subnet]) -> None:
        found: dict[int, replies.Subnet] = {}
        for network, row in sorted(((IPv4Network(x["network"]), x) for x in rows), key=lambda x: -x[0].prefixlen):
            number = int(network.network_address) >> _ID_SHIFT
            found[number + _ENCLOSING * (number in found)] = row
        self.rows = dict(sorted(found.items()))
        self.networks = {number: IPv4Network(row["network"]) for number, row in self.rows.items()}
        self.ids = {row["network"]: number for number, row in self.rows.items()}
        self._by_prefix = {(int(x.network_address), int(x.netmask)): number for number, x in self.networks.items()}
        self._masks = sorted({mask for _, mask in self._by_prefix}, reverse=True)

    @staticmethod
    async def of(queries: Queries) -> Subnets:
        """Ask the node for its subnets."""
        return Subnets((await queries.command(commands.SUBNETS))["subnets"])

    def id_at(self, address: str) -> int:
        """Return the id of the subnet with this address. As in Kea, a lease in a removed one has an unlisted id."""
        number = int(IPv4Address(address))
        found = (self._by_prefix.get((number & mask, mask)) for mask in self._masks)
        return next(filter(None, found), number >> _ID_SHIFT)

    def holding(self, first: str, last: str) -> int | None:
        """Return the id of the subnet that has all addresses from ``first`` to ``last``, if there is one."""
        number = self.id_at(first)
        low = IPv4Address(first)
        high = IPv4Address(last)
        is_cut = any(low < each.network_address <= high for each in self.networks.values())
        return number if not is_cut and number == self.id_at(last) else None

    def argument(self, arguments: Arguments) -> int:
        """Return the argument ``subnet-id``, which must be that of a subnet, or :data:`GLOBAL`."""
        number = u32_argument(arguments, "subnet-id")
        if number != GLOBAL and number not in self.rows:
            raise RequestError(f"IPv4 subnet with ID of '{number}' is not configured; subnet4-list has the IDs")
        return number

    def element(self, number: int) -> Object:
        """Describe a subnet as Kea's configuration does, with the settings that the list of subnets has."""
        row = self.rows[number]
        options = {"routers": row["routers"], "dns-servers": row["dns_servers"]}
        return {
            "id": number,
            "subnet": row["network"],
            "pools": [{"pool": each, "option-data": []} for each in row["ranges"]],
            "option-data": option_data({name: value for name, value in options.items() if value}),
            "relay": {"ip-addresses": [each for each in row["relays"] if "/" not in each]},
            "valid-lifetime": row["lease_time_s"],
        }


async def list_all(queries: Queries, arguments: Arguments) -> Object:
    """Execute ``subnet4-list``."""
    rows = (await Subnets.of(queries)).rows
    return listing("subnets", [{"id": n, "subnet": x["network"], "shared-network-name": None} for n, x in rows.items()])


async def get(queries: Queries, arguments: Arguments) -> Object:
    """Execute ``subnet4-get``."""
    subnets = await Subnets.of(queries)
    number = u32_argument(arguments, "id") if "id" in arguments else subnets.ids.get(text_argument(arguments, "subnet"))
    if number is None or number not in subnets.rows:
        return not_found("No such subnet found")
    return reply(f"Info about IPv4 subnet {subnets.networks[number]} returned", {"subnet4": [subnets.element(number)]})
