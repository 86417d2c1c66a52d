"""The commands that read and delete the leases of all nodes."""

from __future__ import annotations

import time
from collections.abc import AsyncIterator, Callable
from ipaddress import IPv4Address
from typing import Final

from ....control_protocol.client_search import FIRST_CURSORS
from ...api.arguments import Arguments, RequestError, address_argument, mac_argument
from ...api.declarations import MAX_PAGE
from ..queries import MAX_STEPS, ROWS_PER_STEP, Object, Queries
from .subnets import Subnets
from .wire import MAX_U32, listing, not_found, octets_argument, reply, text_argument, u32_argument

STATES: Final = {"leased": 0, "declined": 1}  # Kea reclaims or never stores the others
_POLLS: Final = 10  # of up to 1.5 s each, for the peers' leases
_INFINITE_S: Final = 1 << 30  # a peer reports an infinite lease as one of 2**31 s
_NOT_FOUND: Final = "Lease not found."

Wanted = Callable[[Object], bool]


class Incomplete(RequestError):
    """Some leases are unknown. Clients would take a list without them for proof that they have ended."""


async def collect(queries: Queries) -> Object:
    """Have the node ask its peers for their leases, and return the summary of who has answered."""
    for _ in range(_POLLS):
        nodes: Object = (await queries.command("leases", everywhere=True, limit=1))["nodes"]
        if not nodes["waiting"]:
            break
    return nodes


def _require_complete(nodes: Object) -> None:
    if nodes["too_many_clients"]:
        raise Incomplete("the list of leases is incomplete: the other nodes have more than this one collects")
    if nodes["waiting"]:
        raise Incomplete("the list of leases is incomplete: other nodes are still sending theirs; try again")
    if len(missing := nodes["missing"]) + nodes["missing_left_out"] > nodes["taken_over"]:
        names = ", ".join(f"{each['name'] or each['address']} ({each['why']})" for each in missing[:5])
        raise Incomplete(f"the list of leases is incomplete: it lacks those of {names}; see: ddhcpctl peers")


async def _rows(queries: Queries, first: str, about: str | None) -> AsyncIterator[Object]:
    after: str | None = first
    for _ in range(MAX_STEPS):
        limit = MAX_PAGE if about else ROWS_PER_STEP
        page = await queries.command("leases", everywhere=True, after=after, limit=limit, about=about)
        for row in page["leases"]:
            yield row
        if (after := page["next"]) is None:
            return
    raise Incomplete("the list of leases is incomplete: it is too long; use lease4-get-page")


async def _find(
    queries: Queries, wanted: Wanted = lambda lease: True, *, about: str | None = None, first: int = 1,
    last: int = MAX_U32, limit: int = MAX_U32, is_lookup: bool = False,
) -> list[Object]:  # fmt: skip
    """Return the leases from address ``first`` to ``last``, ascending. Raises :class:`Incomplete`.

    ``about``: a MAC address or host name that they have. ``is_lookup``: any one lease is a complete answer.
    """

    async def scan() -> Object:
        nodes, subnets, now = await collect(queries), await Subnets.of(queries), int(time.time())
        found: list[Object] = []
        async for row in _rows(queries, str(IPv4Address(first or FIRST_CURSORS[4])), about):
            if len(found) >= limit or int(IPv4Address(row["address"])) > last:
                break
            if row["state"] in STATES and wanted(lease := _lease(row, subnets, now)):
                found.append(lease)
        if not (found and is_lookup):
            _require_complete(nodes)
        return {"leases": found}

    return list((await queries.scan(scan()))["leases"]) if first <= last else []


def _lease(row: Object, subnets: Subnets, now: int) -> Object:
    number, left_s, age_s = subnets.id_at(row["address"]), row["expires_in_s"], row["heard_ago_s"]
    if age_s is None:  # after a restart, or in a replica
        age_s = max(0, subnets.rows[number]["lease_time_s"] - left_s) if number in subnets.rows else 0
    age_s = age_s if age_s < _INFINITE_S else 0
    is_infinite, has_client = left_s > _INFINITE_S, row["state"] == "leased"
    client_id = bytes.fromhex(row["client_id"] or "") if has_client else b""
    return {
        "ip-address": row["address"],
        "hw-address": row["mac"].lower() if has_client else "",
        **({"client-id": client_id.hex(":")} if client_id else {}),
        "hostname": (row["hostname"] or "").lower() if has_client else "",
        "subnet-id": number,
        "state": STATES[row["state"]],
        "cltt": now - age_s,
        "valid-lft": MAX_U32 if is_infinite else max(0, left_s + age_s),
        "fqdn-fwd": False,
        "fqdn-rev": False,
    }


async def _one(queries: Queries, arguments: Arguments) -> Object | None:
    """Return the lease that is named by its address, or by its subnet and client."""
    if "ip-address" in arguments:
        address = address_argument(arguments, "ip-address")
        found = await _find(queries, first=address, last=address, is_lookup=True)
    else:
        number, kind = u32_argument(arguments, "subnet-id"), text_argument(arguments, "identifier-type")
        if kind not in ("hw-address", "client-id"):
            raise RequestError('"identifier-type" must be hw-address or client-id')
        identifier = octets_argument(arguments, "identifier").hex(":")
        found = await _find(
            queries, lambda lease: (lease["subnet-id"], lease.get(kind)) == (number, identifier),
            about=identifier if kind == "hw-address" else None, limit=1, is_lookup=True,
        )  # fmt: skip
    return found[0] if found else None


async def get(queries: Queries, arguments: Arguments) -> Object:
    """Execute ``lease4-get``."""
    lease = await _one(queries, arguments)
    return reply("IPv4 lease found.", lease) if lease else not_found(_NOT_FOUND)


async def get_all(queries: Queries, arguments: Arguments) -> Object:
    """Execute ``lease4-get-all``."""
    given = arguments.get("subnets")
    if given is None:
        return listing("leases", await _find(queries))
    if not isinstance(given, list):
        raise RequestError('"subnets" must be a list of subnet IDs')
    numbers, known = {u32_argument({"subnets": each}, "subnets") for each in given}, await Subnets.of(queries)
    networks = [known.networks[number] for number in numbers if number in known.networks]
    first = min((int(each.network_address) for each in networks), default=1)
    last = max((int(each.broadcast_address) for each in networks), default=0)
    return listing("leases", await _find(queries, lambda lease: lease["subnet-id"] in numbers, first=first, last=last))


async def get_page(queries: Queries, arguments: Arguments) -> Object:
    """Execute ``lease4-get-page``. Only the last page is short."""
    after = 0 if text_argument(arguments, "from") == "start" else address_argument(arguments, "from")
    found = await _find(queries, first=after + 1, limit=u32_argument(arguments, "limit", minimum=1))
    return listing("leases", found, count=len(found))


async def get_by_hw_address(queries: Queries, arguments: Arguments) -> Object:
    """Execute ``lease4-get-by-hw-address``. The empty address is that of declined leases."""
    mac = "" if arguments.get("hw-address") == "" else mac_argument(arguments, "hw-address").hex(":")
    return listing("leases", await _find(queries, lambda lease: lease["hw-address"] == mac, about=mac or None))


async def get_by_client_id(queries: Queries, arguments: Arguments) -> Object:
    """Execute ``lease4-get-by-client-id``."""
    identifier = octets_argument(arguments, "client-id").hex(":")
    return listing("leases", await _find(queries, lambda lease: lease.get("client-id") == identifier))


async def get_by_hostname(queries: Queries, arguments: Arguments) -> Object:
    """Execute ``lease4-get-by-hostname``."""
    name = text_argument(arguments, "hostname").lower()
    return listing("leases", await _find(queries, lambda lease: lease["hostname"] == name))


async def delete(queries: Queries, arguments: Arguments) -> Object:
    """Execute ``lease4-del``."""
    lease = await _one(queries, arguments)
    if lease is None:
        return not_found(_NOT_FOUND)
    if lease["state"] == STATES["declined"]:
        raise RequestError("deleting a declined lease is unsupported by ddhcp; it ends after conflicts.probation")
    try:
        await queries.change("release", address=lease["ip-address"], mac=lease["hw-address"])
    except RequestError as error:
        if error.kind != "not-found":
            raise
        return not_found(_NOT_FOUND)
    return reply("IPv4 lease deleted.")
