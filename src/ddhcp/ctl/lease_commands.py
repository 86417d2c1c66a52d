"""Lists and exports the leases of all nodes."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable, Iterator
from typing import Any

from ..control_protocol.client_search import Ranking, is_in_order, matcher, with_vendor
from .daemon_client import Daemon, UnsupportedByClassic
from .streaming import show_rows

Object = dict[str, Any]


def show(options: argparse.Namespace, render: Callable[[], Any]) -> None:
    """Print human-readable output unless ``--json`` is given."""
    if not options.json:
        from .formatting import console  # lazy: rich is slow to import

        console().print(render())


def classic_leases_error() -> UnsupportedByClassic:
    """Return the error for requesting leases from a classic (ddhcpd) daemon."""
    return UnsupportedByClassic("a classic daemon reports only lease counts per block: ddhcpctl blocks")


def show_swarm_leases(daemon: Daemon, options: argparse.Namespace) -> Object | None:
    """Print the leases of all nodes, filtered and sorted as the command line says."""
    from . import views

    is_search = bool(options.search or options.state)
    is_presorted = not is_search and is_in_order(options.sort, is_descending=options.reverse)
    most = options.limit or None
    ranking = Ranking(options.sort, most, is_descending=options.reverse)
    matches = matcher(options.search or "")
    try:
        nodes = query_all_nodes(daemon)
        rows = map(with_vendor, daemon.rows("leases", "leases", most if is_presorted else None, everywhere=True))
        ranking.add(row for row in rows if matches(row) and options.state in (None, row["state"]))
    except UnsupportedByClassic:
        raise classic_leases_error() from None
    found = ranking.rows()
    if options.json:  # "leases" keeps its meaning from version 0.1: this node only
        own = daemon.rows("leases", "leases", options.limit or None, search=options.search, state=options.state)
        return {"leases": list(own), "clients": found, "nodes": nodes}
    show_rows(
        iter(found), lambda few: show(options, lambda: views.clients(few, is_search)), views.CLIENT_COLUMNS,
        views.client_cells,
    )  # fmt: skip
    is_cut = is_presorted and len(found) == most
    more = daemon.count_clients(found[-1]["address"]) - 1 if is_cut else ranking.total - len(found)
    if more:
        print(f"ddhcpctl: {more} more are not shown; --limit 0 shows all", file=sys.stderr)
    warn_missing(nodes)
    return None


def local_leases(daemon: Daemon, options: argparse.Namespace) -> Iterator[Object]:
    """Return this node's own or replicated leases, filtered and sorted as the command line says."""
    filters = {"search": options.search, "state": options.state, "copies": options.copies}
    if is_in_order(options.sort, is_descending=options.reverse):
        return daemon.rows("leases", "leases", options.limit or None, **filters)
    ranking = Ranking(options.sort, options.limit or None, is_descending=options.reverse)
    ranking.add(map(with_vendor, daemon.rows("leases", "leases", None, **filters)))
    return iter(ranking.rows())


def export_leases(daemon: Daemon, options: argparse.Namespace) -> None:
    """Print all matching leases as CSV."""
    from .spreadsheet import write_leases

    is_local = options.here or options.copies
    nodes = {} if is_local else query_all_nodes(daemon)
    rows = map(with_vendor, daemon.rows("leases", "leases", everywhere=not is_local, copies=options.copies))
    ranking, matches = Ranking(options.sort, None, is_descending=options.reverse), matcher(options.search or "")
    ranking.add(row for row in rows if matches(row) and options.state in (None, row["state"]))
    write_leases(sys.stdout, ranking.rows())
    warn_missing(nodes)


def warn_missing(nodes: Object) -> None:
    """Warn about nodes that did not reply to a lease query."""
    from . import views

    for line in views.missing_nodes(nodes):
        print(f"ddhcpctl: {line}", file=sys.stderr)


def query_all_nodes(daemon: Daemon) -> Object:
    """Query all nodes for their leases, showing progress on a terminal. Returns which nodes replied."""
    shows_progress = False
    while True:
        nodes: Object = daemon.ask("leases", everywhere=True, limit=1).get("nodes", {})
        if not nodes.get("waiting"):
            if shows_progress:
                print("\r\x1b[K", end="", file=sys.stderr, flush=True)
            return nodes
        if sys.stderr.isatty():
            shows_progress = True
            answered = nodes["asked"] - nodes["waiting"]
            print(f"\r{answered} of {nodes['asked']} nodes have answered", end="", file=sys.stderr, flush=True)
