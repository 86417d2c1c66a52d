"""What ``ddhcpctl`` tells of all nodes: their clients, and the reservations that they keep together."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable
from typing import Any

from ..control_protocol.client_search import Ranking, is_in_order, matcher, with_maker
from .daemon import ClassicDaemon, Daemon
from .rows import show_rows

Object = dict[str, Any]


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
