"""A client for the JSON commands of ddhcp and the text commands of the classic (ddhcpd) daemon."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from ..control_protocol import commands
from ..control_protocol.classic_responses import parse_blocks, parse_options, parse_statistics
from ..control_protocol.client_search import FIRST_CURSORS
from ..control_protocol.commands import Reply
from ..control_protocol.map_parts import joined_map
from ..control_protocol.protocol import Command, Request
from .connection import TIMEOUT_S, CtlError, ask, collect

if TYPE_CHECKING:
    from ..control_protocol import replies

Object = dict[str, Any]  # JSON without a declared type, such as the tables of a classic daemon
Printed = Mapping[str, object]  # what a subcommand returns for --json
MAX_PAGE_SIZE = 1000  # the daemon's maximum page size
STREAMING_PAGE_SIZE = 250  # page size for long lists, so that DHCP clients are not delayed
LONG_TIMEOUT_S = 120.0
_SLOW_PREFIXES = (
    "check",
    "reload",
    "config-",
    "import-hosts",
    "reserve-host",
    "unreserve-host",
    "deny",
    "allow",
    "partner-setup",
    "test-alert",
    "release",
    "history",
    "rotate-key",
)


class UnsupportedByClassic(CtlError):
    """The control socket belongs to the C daemon ddhcpd, which lacks the requested JSON command."""


class Daemon:
    """A client for the daemon's control socket. All methods raise :class:`CtlError`."""

    def __init__(self, path: Path, timeout_s: float = TIMEOUT_S) -> None:
        self.path = path
        self._timeout_s = timeout_s

    def ask(self, command: commands.Command[Reply], **arguments: object) -> Reply:
        """Send a JSON command to the daemon and return the reply."""
        given = {name: value for name, value in arguments.items() if value is not None}
        timeout_s = max(self._timeout_s, LONG_TIMEOUT_S if command.startswith(_SLOW_PREFIXES) else 0.0)
        answer = collect(ask(self.path, Request(Command.JSON, arguments={"command": command, **given}), timeout_s))
        if not answer:
            raise UnsupportedByClassic(f"the classic daemon at {self.path} does not support {command!r}")
        try:
            value = json.loads(answer)
        except (ValueError, RecursionError):
            value = None
        if not isinstance(value, dict):
            raise CtlError(f"the daemon at {self.path} sent a reply that is not a JSON object")
        return cast("Reply", value)

    def status(self) -> replies.Status:
        """Fetch the node's status."""
        return self.ask(commands.STATUS)

    def _pages(self, command: commands.Command[Reply], after: object, **arguments: object) -> Iterator[Reply]:
        """Yield the pages of a list, from the cursor ``after`` on."""
        while True:
            page = self.ask(command, after=after, **arguments)
            yield page
            if (after := page.get("next")) is None:
                return

    def blocks(self) -> Iterator[replies.Block]:
        """Yield the blocks in use."""
        for page in self._pages(commands.BLOCKS, None, limit=STREAMING_PAGE_SIZE):
            yield from page["blocks"]

    def leases(self, limit: int | None = None, **arguments: object) -> Iterator[replies.AnyLease]:
        """Yield up to ``limit`` leases."""
        after = None
        left = limit
        while left is None or left > 0:
            answer = self.ask(
                commands.LEASES,
                after=after,
                limit=STREAMING_PAGE_SIZE if left is None else min(STREAMING_PAGE_SIZE, left),
                **arguments,
            )
            if answer.get("family") != arguments.get("family"):  # an older daemon, which has answered for IPv4
                return
            rows = answer["leases"]
            yield from rows
            left = None if left is None else left - len(rows)
            after = answer.get("next")
            if after is None:
                return

    def clients_about(self, subject: str, family: int | None = None) -> Iterator[replies.AnyLease]:
        """Yield the clients with this MAC address or host name from the last query. Older daemons yield all.

        With ``family`` 6, the DHCPv6 leases; ``subject`` may then also be a DUID, an address or a prefix.
        """
        first = FIRST_CURSORS[family or 4]
        for answer in self._pages(
            commands.LEASES, first, everywhere=True, family=family, about=subject, limit=MAX_PAGE_SIZE
        ):
            if answer.get("family") != family:
                return
            yield from answer["leases"]

    def reservations(self, about: str | None = None) -> replies.Reservations:
        """Fetch all host reservations from the daemon, page by page, or at least those ``about`` one host."""
        found = self.ask(commands.RESERVATIONS, about=about, limit=STREAMING_PAGE_SIZE)
        while (following := found.get("next")) is not None:
            page = self.ask(commands.RESERVATIONS, skip=following, about=about, limit=STREAMING_PAGE_SIZE)
            found = {
                **page,
                "hosts": found["hosts"] + page["hosts"],
                "shared": found.get("shared", []) + page.get("shared", []),
                "denied": found.get("denied", []) + page.get("denied", []),
            }
        return found

    def count_clients(self, first: str) -> int:
        """Count the leases of all nodes, starting at IP address ``first``."""
        pages = self._pages(commands.LEASES, first, everywhere=True, count=True, limit=MAX_PAGE_SIZE)
        return sum(page.get("count", len(page["leases"])) for page in pages)  # older daemons return rows, not a count

    def map(self, cells: int) -> replies.Map:
        """Fetch the map of which node owns which part of the pool, in at most ``cells`` cells."""
        return joined_map(list(self._pages(commands.MAP, None, cells=cells)))

    # --- text commands of the classic daemon -----------------------------------------------------

    def classic_blocks(self) -> Object:
        """Fetch the block table in ddhcpd's format and add each block's address range."""
        table: Object = parse_blocks(self._text(Command.SHOW_BLOCKS))
        network = IPv4Network(table.get("network", "0.0.0.0/0"), strict=False)
        size = table.get("block_size", 1)
        for row in table["blocks"]:
            first = int(network.network_address) + row["index"] * size
            row["first"], row["last"] = (str(IPv4Address(at & 0xFFFFFFFF)) for at in (first, first + size - 1))
            row["owner"], row["owner_address"] = row["owner"].lower(), None
        return table

    def classic_options(self, request: Request | None = None) -> Object:
        """Fetch the DHCP options in ddhcpd's format, after sending ``request`` if one is given."""
        if request is not None:
            self._request(request)
        found = parse_options(self._text(Command.SHOW_OPTIONS))
        options: Any = found["options"]
        return {
            "lease_time_s": found.get("lease_time_s"),
            "options": [{"code": row["code"], "value": bytes(row["payload"]).hex()} for row in options],
        }

    def classic_statistics(self) -> replies.Statistics:
        """Fetch the daemon's counters in ddhcpd's format."""
        return {"statistics": parse_statistics(self._text(Command.STATISTICS))}

    def _text(self, command: Command) -> str:
        answer = self._request(Request(command))
        if not answer:
            raise CtlError(f"the daemon at {self.path} closed the connection without an answer")
        try:
            return answer.decode("utf-8", "replace")
        except ValueError as error:
            raise CtlError(str(error)) from None

    def _request(self, request: Request) -> bytes:
        return collect(ask(self.path, request, self._timeout_s))


def map_of_blocks(table: Object, cells: int) -> replies.Map:
    """Build the ownership map (see :meth:`Daemon.map`) from a classic (ddhcpd) address block table."""
    count = max(1, table.get("block_count", 1))
    cell_size = 1 << (max(1, -(-count // cells)) - 1).bit_length()
    own = str(table.get("node_id", "")).lower()
    owners: dict[str, int] = {}
    found: dict[int, dict[tuple[int, int], int]] = {}
    for row in table["blocks"]:
        key = (owners.setdefault(row["owner"], len(owners)), row["state"])
        into = found.setdefault(row["index"] // cell_size, {})
        into[key] = into.get(key, 0) + 1
    return {
        "first": 0,
        "end": count,
        "cell_size": cell_size,
        "owners": [{"address": None, "name": None, "node_id": owner, "self": owner == own} for owner in owners],
        "cells": [[cell, [[slot, state, n] for (slot, state), n in at.items()]] for cell, at in sorted(found.items())],
        "next": None,
    }
