"""What ``ddhcpctl`` tells of all nodes: their clients, and the reservations that they keep together."""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Callable
from ipaddress import AddressValueError, IPv4Address
from typing import Any

from ..control_protocol.client_search import Ranking, is_in_order, matcher, with_maker
from .connection import CtlError
from .daemon import ClassicDaemon, Daemon
from .rows import show_rows

Object = dict[str, Any]
_MAC_SIZE = 6


def show(options: argparse.Namespace, render: Callable[[], Any]) -> None:
    """Print something, unless JSON is asked for."""
    if not options.json:
        from .text import console  # rich is loaded only where something is drawn

        console().print(render())


def no_classic_leases() -> ClassicDaemon:
    """What to raise where a classic daemon is asked for leases."""
    return ClassicDaemon(
        "a classic daemon does not tell its leases, only how many each of its blocks has: ddhcpctl blocks"
    )


def leases_everywhere(daemon: Daemon, options: argparse.Namespace) -> Object | None:
    """Show the clients of all nodes."""
    from . import views

    is_search = bool(options.search or options.state)
    is_told_first = not is_search and is_in_order(options.sort, is_descending=options.reverse)
    most = options.limit or None
    ranking = Ranking(options.sort, most, is_descending=options.reverse)
    matches = matcher(options.search or "")
    try:
        nodes = ask_all_nodes(daemon)
        rows = map(with_maker, daemon.rows("leases", "leases", most if is_told_first else None, everywhere=True))
        ranking.add(row for row in rows if matches(row) and options.state in (None, row["state"]))
    except ClassicDaemon:
        raise no_classic_leases() from None
    found = ranking.rows()
    if options.json:  # programs go on finding this node's own leases where they were
        own = daemon.rows("leases", "leases", options.limit or None, search=options.search, state=options.state)
        return {"leases": list(own), "clients": found, "nodes": nodes}
    show_rows(
        iter(found), lambda few: show(options, lambda: views.clients(few, is_search)), views.CLIENT_COLUMNS,
        views.client_cells,
    )  # fmt: skip
    is_cut = is_told_first and len(found) == most
    more = daemon.count_clients(found[-1]["address"]) - 1 if is_cut else ranking.total - len(found)
    if more:
        print(f"ddhcpctl: {more} more are not shown; --limit 0 shows all", file=sys.stderr)
    tell_missing(nodes)
    return None


def tell_missing(nodes: Object) -> None:
    """Say which nodes did not answer."""
    from . import views

    for line in views.missing_nodes(nodes):
        print(f"ddhcpctl: {line}", file=sys.stderr)


def ask_all_nodes(daemon: Daemon) -> Object:
    """Have the daemon ask all others, and tell on a terminal how far it is. Which nodes answered."""
    is_told = False
    while True:
        nodes: Object = daemon.ask("leases", everywhere=True, limit=1).get("nodes", {})
        if not nodes.get("waiting"):
            if is_told:
                print("\r\x1b[K", end="", file=sys.stderr, flush=True)
            return nodes
        if sys.stderr.isatty():
            is_told = True
            answered = nodes["asked"] - nodes["waiting"]
            print(f"\r{answered} of {nodes['asked']} nodes have answered", end="", file=sys.stderr, flush=True)


def is_address(subject: str) -> bool:
    """Whether this is an IPv4 address, not a hardware address."""
    try:
        IPv4Address(subject)
    except AddressValueError:
        return False
    return True


def reserve_host(daemon: Daemon, options: argparse.Namespace) -> Object:
    """Reserve an address for a device on all nodes, or no more."""
    from .text import safe

    mac = options.subject
    if not re.fullmatch(r"[0-9a-fA-F]{1,2}([:.-]?[0-9a-fA-F]{1,2}){5}", mac):
        raise CtlError(f"{mac!r} is neither a hardware address (02:00:00:00:00:01) nor an IPv4 address (10.0.0.5)")
    if options.remove:
        found = daemon.ask("unreserve-host", mac=mac)
        if not options.json:
            print(f"{safe(mac)} is reserved no more, on all nodes")
        return found
    address = options.address or _address_of(daemon, mac)
    found = daemon.ask("reserve-host", mac=mac, address=address, name=options.name)
    if not options.json:
        called = f", called {options.name}," if options.name else ""
        what = (
            f"gets {address} on all nodes when it next asks"
            if options.address
            else f"keeps {address or 'its address'} on all nodes"
        )
        print(safe(f"{mac}{called} {what}"))
    return found


def _address_of(daemon: Daemon, mac: str) -> str | None:
    """The address that is reserved for a device already (None: it stays), else the one that it has."""
    groups = re.split("[:.-]", mac)
    joined = "".join(group.zfill(2) for group in groups) if len(groups) == _MAC_SIZE else "".join(groups)
    digits = bytes.fromhex(joined).hex(":").upper()
    if any(host["mac"] == digits for host in daemon.reservations().get("shared", ())):
        return None
    ask_all_nodes(daemon)
    for row in daemon.rows("leases", "leases", everywhere=True):
        if row["mac"] == digits and row["state"] == "leased":
            return str(row["address"])
    raise CtlError(f"{mac} has no address now; say which: ddhcpctl reserve {mac} 10.0.0.9")
